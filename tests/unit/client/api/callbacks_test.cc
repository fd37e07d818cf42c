// The asynchronous calls: callbacks that start more, take long, close.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <atomic>
#include <future>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "tests/unit/client/api/handle_fixture.h"

namespace kv739 {
namespace {

using ::testing::HasSubstr;
using testing::Reaction;
using testing::Seen;

struct Counter {
  std::promise<void> all;
  std::atomic<int> left{1000};
  std::atomic<int> done{0};
  std::atomic<int> once[1000] = {};
};
struct Slot {
  Counter* counter;
  int index;
};

TEST_F(HandleTest, AThousandInFlight) {
  Counter counter;
  std::vector<Slot> slots(1000);
  ASSERT_EQ(Put("warm", "up"), 1);
  const uint64_t before = cluster_.messages();
  for (int i = 0; i < 1000; ++i) {
    slots[i] = {&counter, i};
    const std::string key = "k" + std::to_string(i);
    ASSERT_EQ(kv739_client_put_async(
                  client_, key.data(), key.size(), "v", 1, 0,
                  [](void* context, int code, const kv739_result* result) {
                    auto* slot = static_cast<Slot*>(context);
                    if (code == 1 && result != nullptr) ++slot->counter->done;
                    ++slot->counter->once[slot->index];
                    if (--slot->counter->left == 0)
                      slot->counter->all.set_value();
                  },
                  &slots[i]),
              KV739_OK);
  }
  counter.all.get_future().wait();
  EXPECT_EQ(counter.done, 1000);
  for (const auto& times : counter.once) EXPECT_EQ(times, 1);
  EXPECT_LT(cluster_.messages() - before, 500u);
}

TEST_F(HandleTest, CallbacksMayStartMoreAndMayNotWait) {
  struct State {
    kv739_client* client;
    std::promise<void> done;
    int sync_code = 0;
    int second_code = -99;
  } state{client_, {}};
  const kv739_callback second = [](void* context, int code,
                                   const kv739_result*) {
    auto* s = static_cast<State*>(context);
    s->second_code = code;
    s->done.set_value();
  };
  static kv739_callback second_callback;
  second_callback = second;
  ASSERT_EQ(
      kv739_client_put_async(
          client_, "k", 1, "v", 1, 0,
          [](void* context, int, const kv739_result*) {
            auto* s = static_cast<State*>(context);
            s->sync_code = kv739_client_get(s->client, "k", 1, 0, nullptr);
            kv739_client_get_async(s->client, "k", 1, 0, second_callback, s);
          },
          &state),
      KV739_OK);
  state.done.get_future().wait();
  EXPECT_EQ(state.sync_code, KV739_E_INVALID);
  EXPECT_EQ(state.second_code, 0);
}

// A callback that does not come back holds up neither answers nor deadlines of
// calls that wait.
TEST_F(HandleTest, ASlowCallbackIsNobodyElsesDelay) {
  struct State {
    std::promise<void> begun;
    std::promise<void> go_on;
    std::promise<void> ended;
  } state;
  ASSERT_EQ(Put("k", "v"), 1);
  ASSERT_EQ(kv739_client_get_async(
                client_, "k", 1, 0,
                [](void* context, int, const kv739_result*) {
                  auto* s = static_cast<State*>(context);
                  s->begun.set_value();
                  s->go_on.get_future().wait();
                  s->ended.set_value();
                },
                &state),
            KV739_OK);
  state.begun.get_future().wait();
  EXPECT_EQ(Get("k"), 0) << kv739_last_error();
  EXPECT_EQ(Put("k", "w"), 0) << kv739_last_error();
  cluster_.SetScript([](const Seen&) {
    return Reaction{Reaction::kSilent, {}};
  });
  EXPECT_EQ(Get("k", nullptr, 200), KV739_E_TIMEOUT);
  EXPECT_THAT(kv739_last_error(), HasSubstr("has not responded yet"));
  // Callbacks come one after the other.
  std::atomic<int> second{0};
  const kv739_callback count = [](void* context, int, const kv739_result*) {
    ++*static_cast<std::atomic<int>*>(context);
  };
  ASSERT_EQ(kv739_client_get_async(client_, "k", 1, 50, count, &second),
            KV739_OK);
  EXPECT_EQ(Get("k", nullptr, 200), KV739_E_TIMEOUT);
  EXPECT_EQ(second, 0);
  state.go_on.set_value();
  state.ended.get_future().wait();
  kv739_close(client_);
  client_ = nullptr;
  EXPECT_EQ(second, 1);
}

// Both deadlines pass at once, and the call that waits is told first.
TEST_F(HandleTest, ACallbackIsNoDelayForACallThatEndsWithIt) {
  cluster_.SetScript([](const Seen&) {
    return Reaction{Reaction::kSilent, {}};
  });
  struct State {
    std::promise<void> told;
    std::promise<bool> in_time;
  } state;
  ASSERT_EQ(kv739_client_get_async(
                client_, "k", 1, 200,
                [](void* context, int, const kv739_result*) {
                  auto* s = static_cast<State*>(context);
                  s->in_time.set_value(s->told.get_future().wait_for(kLate) ==
                                       std::future_status::ready);
                },
                &state),
            KV739_OK);
  EXPECT_EQ(Get("k", nullptr, 200), KV739_E_TIMEOUT);
  state.told.set_value();
  EXPECT_TRUE(state.in_time.get_future().get());
}

TEST_F(HandleTest, CloseEndsWhatWaitsThoughACallbackIsSlow) {
  std::promise<void> begun;
  std::promise<void> go_on;
  std::pair<std::promise<void>*, std::promise<void>*> state(&begun, &go_on);
  ASSERT_EQ(kv739_client_get_async(
                client_, "k", 1, 0,
                [](void* context, int, const kv739_result*) {
                  const auto& [b, g] = *static_cast<decltype(state)*>(context);
                  b->set_value();
                  g->get_future().wait();
                },
                &state),
            KV739_OK);
  begun.get_future().wait();
  std::promise<void> arrived;
  cluster_.SetScript([&, first = true](const Seen&) mutable {
    if (std::exchange(first, false)) arrived.set_value();
    return Reaction{Reaction::kSilent, {}};
  });
  std::thread caller([&] {
    EXPECT_EQ(Get("k", nullptr, 60'000), KV739_E_CLOSED);
    go_on.set_value();
  });
  arrived.get_future().wait();
  kv739_close(client_);
  client_ = nullptr;
  caller.join();
}

TEST_F(HandleTest, ACallbackCannotCloseItsClient) {
  struct State {
    kv739_client* client;
    std::promise<int> code;
  } state{client_, {}};
  ASSERT_EQ(kv739_client_get_async(
                client_, "k", 1, 0,
                [](void* context, int, const kv739_result*) {
                  auto* s = static_cast<State*>(context);
                  kv739_close(s->client);
                  s->code.set_value(kv739_last_error_code());
                },
                &state),
            KV739_OK);
  EXPECT_EQ(state.code.get_future().get(), KV739_E_INVALID);
  EXPECT_EQ(Put("k", "v"), 1) << "it is open still";
}

}  // namespace
}  // namespace kv739

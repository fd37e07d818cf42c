// The handle-based calls against servers in this process: outcomes, redirects,
// deadlines, batches, many threads.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <atomic>
#include <chrono>
#include <future>
#include <set>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "tests/unit/client/api/handle_fixture.h"

namespace kv739 {
namespace {

using ::testing::AnyOf;
using testing::ErrorReaction;
using testing::FakeCluster;
using ::testing::HasSubstr;
using testing::Reaction;
using testing::Seen;
using Clock = std::chrono::steady_clock;
using std::chrono::milliseconds;

TEST_F(HandleTest, EveryOperation) {
  kv739_result* result = nullptr;
  ASSERT_EQ(kv739_client_put(client_, "k", 1, "a\0b", 3, 0, &result), 1);
  EXPECT_EQ(kv739_result_found(result), 0);
  const uint64_t version = kv739_result_version(result);
  EXPECT_GT(version, 0u);
  size_t length = 9;
  EXPECT_STREQ(kv739_result_value(result, &length), "");
  EXPECT_EQ(length, 0u);
  kv739_result_free(result);

  ASSERT_EQ(kv739_client_append(client_, "k", 1, "c", 1, 0, &result), 0);
  EXPECT_GT(kv739_result_version(result), version);
  kv739_result_free(result);
  ASSERT_EQ(kv739_client_get(client_, "k", 1, 0, &result), 0);
  EXPECT_EQ(std::string(kv739_result_value(result, &length), 4),
            std::string("a\0bc", 4));
  EXPECT_EQ(length, 4u);
  EXPECT_EQ(kv739_result_value(result, nullptr)[4], '\0');
  const uint64_t now = kv739_result_version(result);
  EXPECT_EQ(kv739_result_server(result), cluster_.address(0)) << "the leader";
  EXPECT_STREQ(kv739_result_server(nullptr), "");
  kv739_result_free(result);

  ASSERT_EQ(kv739_client_cas(client_, "k", 1, version, "x", 1, 0, &result), 1);
  EXPECT_EQ(kv739_result_version(result), now) << "what is there";
  EXPECT_EQ(kv739_result_found(result), 1);
  kv739_result_free(result);
  EXPECT_EQ(kv739_client_cas(client_, "k", 1, now, "x", 1, 0, nullptr), 0);
  EXPECT_EQ(cluster_.value("k"), "x");
  EXPECT_EQ(kv739_client_cas(client_, "new", 3, 0, "y", 1, 0, nullptr), 0);

  EXPECT_EQ(kv739_client_delete_if(client_, "k", 1, 0, 0, nullptr),
            KV739_E_INVALID);
  ASSERT_EQ(kv739_client_delete_if(client_, "new", 3, version, 0, &result), 1);
  const uint64_t there = kv739_result_version(result);
  EXPECT_GT(there, now);
  kv739_result_free(result);
  EXPECT_EQ(kv739_client_delete_if(client_, "new", 3, there, 0, nullptr), 0);
  EXPECT_EQ(Get("new"), 1);

  ASSERT_EQ(kv739_client_delete(client_, "k", 1, 0, &result), 0);
  EXPECT_STREQ(kv739_result_value(result, nullptr), "x");
  kv739_result_free(result);
  EXPECT_EQ(kv739_client_delete(client_, "k", 1, 0, nullptr), 1);
  EXPECT_EQ(Get("k"), 1);

  // The same answer whatever was there, though this server tells.
  for (const char* value : {"1", "2"}) {
    ASSERT_EQ(kv739_client_set(client_, "k", 1, value, 1, 0, &result), 0);
    EXPECT_EQ(kv739_result_found(result), 0);
    EXPECT_STREQ(kv739_result_value(result, nullptr), "");
    EXPECT_GT(kv739_result_version(result), there);
    kv739_result_free(result);
    EXPECT_EQ(cluster_.value("k"), value);
  }
}

TEST_F(HandleTest, FollowsALeaderThatIsNamedOrNot) {
  for (bool named : {true, false}) {
    cluster_.SetLeader(raft::GroupId(0), 3);
    cluster_.SetScript([this, named](const Seen& seen) {
      if (seen.server == 3) return Reaction{};
      return ErrorReaction(v1::NOT_LEADER, named ? cluster_.address(3) : "");
    });
    EXPECT_GE(Put("k", "v"), 0) << kv739_last_error();
    EXPECT_EQ(Get("k"), 0);
    cluster_.SetScript(nullptr);
    cluster_.SetLeader(raft::GroupId(0), 1);
    EXPECT_EQ(Get("k"), 0) << "the old leader names the new one";
  }
  EXPECT_EQ(cluster_.writes("k"), 2);
}

// K1: the answer is lost after the write was done.
TEST_F(HandleTest, ALostAnswerIsNotAnotherWrite) {
  ASSERT_EQ(Put("k", "first"), 1);
  Once({Reaction::kApplyAndDrop, {}});
  kv739_result* result = nullptr;
  EXPECT_EQ(kv739_client_append(client_, "k", 1, "x", 1, 0, nullptr), 0);
  ASSERT_EQ(kv739_client_put(client_, "k", 1, "second", 6, 0, &result), 0);
  EXPECT_STREQ(kv739_result_value(result, nullptr), "firstx")
      << "a put never finds its own value";
  kv739_result_free(result);
  EXPECT_EQ(cluster_.writes("k"), 3);
  const std::vector<Seen> puts = Puts();
  ASSERT_GE(puts.size(), 3u);
  EXPECT_EQ(puts[1].session, puts[2].session);
  EXPECT_EQ(puts[1].sequence, puts[2].sequence);
}

TEST_F(HandleTest, ABrokenStreamBeforeTheWriteIsHarmless) {
  Once({Reaction::kDrop, {}});
  EXPECT_EQ(Put("k", "v"), 1) << kv739_last_error();
  EXPECT_EQ(cluster_.writes("k"), 1);
}

TEST_F(HandleTest, SilenceAfterAWriteIsAnUnknownOutcome) {
  ASSERT_EQ(Put("warm", "up", kPatient), 1);
  cluster_.SetScript([](const Seen& seen) {
    return Reaction{IsPut(seen) ? Reaction::kApplySilently : Reaction::kHonest,
                    {}};
  });
  const auto start = Clock::now();
  EXPECT_EQ(Put("k", "v", 2000), KV739_E_UNKNOWN);
  EXPECT_GE(Clock::now() - start, milliseconds(2000));
  EXPECT_LT(Clock::now() - start, kLate);
  EXPECT_EQ(kv739_last_error_code(), KV739_E_UNKNOWN);
  EXPECT_EQ(kv739_maybe_applied(KV739_E_UNKNOWN), 1);
  EXPECT_EQ(cluster_.writes("k"), 1);
}

TEST_F(HandleTest, WhatWasRefusedEveryTimeTookNoEffect) {
  ASSERT_EQ(Put("warm", "up", kPatient), 1);
  for (v1::ErrorCode code : {v1::OVERLOADED, v1::UNAVAILABLE, v1::NOT_LEADER}) {
    cluster_.SetScript([code](const Seen& seen) {
      return IsPut(seen) ? ErrorReaction(code) : Reaction{};
    });
    // Unknown when the deadline finds a try on its way; the engine's tests
    // tell the two apart on virtual time.
    EXPECT_THAT(Put("k", "v", 1000), AnyOf(KV739_E_TIMEOUT, KV739_E_UNKNOWN));
    EXPECT_EQ(cluster_.writes("k"), 0);
  }
}

TEST_F(HandleTest, ATransientRefusalIsTriedAgain) {
  for (v1::ErrorCode code :
       {v1::OVERLOADED, v1::UNAVAILABLE, v1::UNKNOWN, v1::SESSION_UNKNOWN}) {
    Once(ErrorReaction(code));
    EXPECT_GE(Put("k", "v"), 0) << code << kv739_last_error();
  }
  EXPECT_EQ(cluster_.writes("k"), 4);
}

TEST_F(HandleTest, FinalRefusalsEndAtOnce) {
  Once(ErrorReaction(v1::VALUE_TOO_LARGE));
  EXPECT_EQ(Put("k", "v"), KV739_E_INVALID);
  EXPECT_THAT(kv739_last_error(), HasSubstr("scripted"));
  Once(ErrorReaction(v1::PERMISSION_DENIED));
  EXPECT_EQ(Put("k", "v"), KV739_E_DENIED);
  Once(ErrorReaction(v1::INTERNAL));
  EXPECT_EQ(Put("k", "v"), KV739_E_INTERNAL);
  EXPECT_EQ(cluster_.writes("k"), 0);
}

TEST_F(HandleTest, ForgottenSessionsAreOpenedAgain) {
  ASSERT_EQ(Put("k", "v"), 1);
  cluster_.ForgetSessions();
  EXPECT_EQ(Put("k", "v"), 0) << kv739_last_error();
  EXPECT_EQ(cluster_.writes("k"), 2);
}

TEST_F(HandleTest, AllServersDown) {
  ASSERT_EQ(Put("k", "v"), 1);
  for (int i = 0; i < 5; ++i) cluster_.Stop(i);
  EXPECT_LT(Get("k", nullptr, 500), 0) << "finds the streams broken";
  const auto start = Clock::now();
  EXPECT_EQ(Put("k", "w", 500), KV739_E_UNAVAILABLE) << kv739_last_error();
  const auto took = Clock::now() - start;
  EXPECT_GE(took, milliseconds(500));
  EXPECT_LT(took, kLate);
  EXPECT_THAT(kv739_last_error(), HasSubstr("127.0.0.1:"));
  for (int i = 0; i < 5; ++i) cluster_.Start(i);
  EXPECT_EQ(Put("k", "w", kPatient), 0) << kv739_last_error();
}

TEST_F(HandleTest, AllServersSilent) {
  ASSERT_EQ(Get("warm", nullptr, kPatient), 1);
  cluster_.SetScript([](const Seen&) {
    return Reaction{Reaction::kSilent, {}};
  });
  const auto start = Clock::now();
  EXPECT_EQ(Get("k", nullptr, 800), KV739_E_TIMEOUT);
  EXPECT_EQ(Put("k", "v", 800), KV739_E_TIMEOUT) << "it was never sent";
  const auto took = Clock::now() - start;
  EXPECT_GE(took, milliseconds(1600));
  EXPECT_LT(took, kLate);
}

// One server that hangs is not a client that hangs.
TEST_F(HandleTest, AHangingServerIsLeft) {
  ASSERT_EQ(Put("k", "v"), 1);
  cluster_.SetScript([](const Seen& seen) {
    if (seen.server == 0) return Reaction{Reaction::kSilent, {}};
    return Reaction{};
  });
  cluster_.SetLeader(raft::GroupId(0), 2);
  EXPECT_EQ(Put("k", "w"), 0) << kv739_last_error();
  EXPECT_EQ(cluster_.writes("k"), 2);
}

TEST_F(HandleTest, ALateAnswerCounts) {
  Once({Reaction::kHold, {}});
  std::future<int> put =
      std::async(std::launch::async, [&] { return Put("k", "v"); });
  // The second try asks a follower that knows no leader.
  cluster_.AwaitSeen(1);
  while (Puts().empty()) cluster_.AwaitSeen(cluster_.operations() + 1);
  cluster_.SetLeader(raft::GroupId(0), -1);
  while (Puts().size() < 2) cluster_.AwaitSeen(cluster_.operations() + 1);
  EXPECT_EQ(put.wait_for(milliseconds(0)), std::future_status::timeout);
  cluster_.Release();
  EXPECT_EQ(put.get(), 1);
  EXPECT_EQ(cluster_.writes("k"), 1);
}

TEST_F(HandleTest, ARestartedServerIsFoundAgain) {
  ASSERT_EQ(Put("k", "v"), 1);
  for (int round = 0; round < 3; ++round) {
    cluster_.Stop(0);
    cluster_.SetLeader(raft::GroupId(0), 1);
    EXPECT_EQ(Put("k", "w"), 0) << kv739_last_error();
    cluster_.Start(0);
    cluster_.SetLeader(raft::GroupId(0), 0);
    EXPECT_EQ(Put("k", "v"), 0) << kv739_last_error();
  }
  EXPECT_EQ(cluster_.writes("k"), 7);
}

class TwoGroupsTest : public HandleTest {
 protected:
  TwoGroupsTest() : HandleTest(10) {}
};

TEST_F(TwoGroupsTest, KeysGoToTheirGroups) {
  for (int i = 0; i < 50; ++i) {
    ASSERT_EQ(Put("key" + std::to_string(i), "v"), 1) << kv739_last_error();
  }
  std::set<int> servers;
  for (const Seen& seen : Puts()) servers.insert(seen.server);
  EXPECT_TRUE(servers.contains(0) && servers.contains(5));
}

TEST_F(TwoGroupsTest, FollowsTheMap) {
  ASSERT_EQ(Put("k", "v"), 1);
  EXPECT_LE(cluster_.map_fetches(), 1) << "whether the file is right";
  kv::ClusterMap map = cluster_.map();
  const raft::GroupId from = map.OwnerOf(kv::HashSlotOf("k"));
  const raft::GroupId to = map.groups[from == map.groups[0].id ? 1 : 0].id;
  map.epoch = 9;
  map.slots.assign(kv::kSlotCount, to);
  cluster_.SetMap(map);
  EXPECT_EQ(Put("k", "w"), 0) << kv739_last_error();
  EXPECT_EQ(Puts().back().group, to);
  EXPECT_GE(cluster_.map_fetches(), 1);
  EXPECT_LE(cluster_.map_fetches(), 4);
  EXPECT_EQ(cluster_.writes("k"), 2);
}

// Whether it was done before the slot moved or not.
TEST_F(TwoGroupsTest, AWriteInDoubtIsDoneOnceWhileItsSlotMoves) {
  kv::ClusterMap map = cluster_.map();
  map.feature_level = 1;
  ++map.epoch;
  cluster_.SetMap(map);
  for (const Reaction::What what :
       {Reaction::kApplySilently, Reaction::kSilent}) {
    const std::string key = "key" + std::to_string(what);
    const size_t before = Puts().size();
    Once({what, {}});
    std::future<int> put =
        std::async(std::launch::async, [&] { return Put(key, "v"); });
    while (Puts().size() == before) {
      cluster_.AwaitSeen(cluster_.operations() + 1);
    }
    const Seen lost = Puts().back();
    const kv::Slot slot = kv::HashSlotOf(key);
    const raft::GroupId to(1 - map.OwnerOf(slot).value());
    cluster_.GiveSlots({slot}, to);
    cluster_.Stop(lost.server);
    cluster_.Start(lost.server);
    EXPECT_EQ(put.get(), 1) << kv739_last_error();
    EXPECT_EQ(cluster_.writes(key), 1);
    EXPECT_EQ(Puts().back().group, what == Reaction::kSilent ? to : lost.group);
    EXPECT_EQ(Get(key), 0) << kv739_last_error();
  }
}

TEST_F(HandleTest, SixtyFourThreadsOnOneHandle) {
  constexpr int kThreads = 64;
  constexpr int kEach = 200;
  std::vector<std::thread> threads;
  std::atomic<int> failures{0};
  for (int t = 0; t < kThreads; ++t) {
    threads.emplace_back([&, t] {
      const std::string key = "thread" + std::to_string(t);
      std::string before;
      for (int i = 0; i < kEach; ++i) {
        kv739_result* result = nullptr;
        const std::string value = std::to_string(i);
        const int code =
            kv739_client_put(client_, key.data(), key.size(), value.data(),
                             value.size(), 60'000, &result);
        // The old values of a key are one chain.
        if (code != (i == 0 ? 1 : 0) ||
            kv739_result_value(result, nullptr) != before) {
          ++failures;
        }
        kv739_result_free(result);
        before = value;
      }
    });
  }
  for (std::thread& thread : threads) thread.join();
  EXPECT_EQ(failures, 0);
}

// A server that answers all at once, as one that commits in batches does.
TEST_F(HandleTest, WhatWaitsTogetherTravelsTogether) {
  constexpr int kThreads = 64;
  constexpr int kRounds = 100;
  cluster_.SetLeader(raft::GroupId(0), 0);
  ASSERT_EQ(Put("warm", "up"), 1);
  cluster_.SetScript([](const Seen& seen) {
    return Reaction{IsPut(seen) ? Reaction::kHold : Reaction::kHonest, {}};
  });
  const uint64_t messages = cluster_.messages();
  const uint64_t operations = cluster_.operations();
  std::vector<std::thread> threads;
  std::atomic<int> failures{0};
  for (int t = 0; t < kThreads; ++t) {
    threads.emplace_back([&, t] {
      for (int i = 0; i < kRounds; ++i) {
        if (Put("thread" + std::to_string(t), "v", 60'000) < 0) ++failures;
      }
    });
  }
  for (int i = 1; i <= kRounds; ++i) {
    cluster_.AwaitSeen(operations + uint64_t{kThreads} * i);
    cluster_.Release();
  }
  for (std::thread& thread : threads) thread.join();
  EXPECT_EQ(failures, 0);
  const uint64_t sent = cluster_.messages() - messages;
  RecordProperty("messages", static_cast<int>(sent));
  EXPECT_LT(sent, uint64_t{kThreads} * kRounds / 4);
}

TEST_F(HandleTest, CloseEndsWhatWaits) {
  cluster_.SetScript([](const Seen&) {
    return Reaction{Reaction::kSilent, {}};
  });
  std::atomic<int> closed{0};
  for (int i = 0; i < 100; ++i) {
    ASSERT_EQ(kv739_client_get_async(
                  client_, "k", 1, 0,
                  [](void* context, int code, const kv739_result* result) {
                    if (code == KV739_E_CLOSED && result == nullptr) {
                      ++*static_cast<std::atomic<int>*>(context);
                    }
                  },
                  &closed),
              KV739_OK);
  }
  kv739_close(client_);
  client_ = nullptr;
  EXPECT_EQ(closed, 100);
}

TEST_F(HandleTest, BatchesAnswerForEachItem) {
  constexpr size_t kCount = 5000;
  std::vector<std::string> keys;
  for (size_t i = 0; i < kCount; ++i) keys.push_back("k" + std::to_string(i));
  std::vector<kv739_slice> slices;
  for (const std::string& key : keys)
    slices.push_back({key.data(), key.size()});
  std::vector<int> codes(kCount, -99);
  std::vector<kv739_result*> results(kCount);
  ASSERT_EQ(kv739_client_batch_put(client_, slices.data(), slices.data(),
                                   kCount, 0, codes.data(), nullptr),
            KV739_OK)
      << kv739_last_error();
  EXPECT_EQ(codes, std::vector<int>(kCount, 1));
  ASSERT_EQ(kv739_client_batch_get(client_, slices.data(), kCount, 0,
                                   codes.data(), results.data()),
            KV739_OK);
  for (size_t i = 0; i < kCount; ++i) {
    EXPECT_EQ(codes[i], 0);
    EXPECT_EQ(kv739_result_value(results[i], nullptr), keys[i]);
    kv739_result_free(results[i]);
  }
  slices[2].length = 0;
  EXPECT_EQ(kv739_client_batch_get(client_, slices.data(), 4, 0, codes.data(),
                                   results.data()),
            KV739_E_INVALID);
  EXPECT_THAT(kv739_last_error(), HasSubstr("item 2"));
  EXPECT_EQ(codes[3], 0);
  EXPECT_EQ(results[2], nullptr);
  for (int i : {0, 1, 3}) kv739_result_free(results[i]);
}

TEST_F(HandleTest, TooManyPending) {
  cluster_.SetScript([](const Seen&) {
    return Reaction{Reaction::kSilent, {}};
  });
  kv739_options options = {sizeof(options), 1000, 10};
  kv739_client* small = nullptr;
  ASSERT_EQ(kv739_open(cluster_.config_file().c_str(), &options, &small),
            KV739_OK);
  const kv739_callback ignore = [](void*, int, const kv739_result*) {};
  for (int i = 0; i < 10; ++i) {
    ASSERT_EQ(kv739_client_get_async(small, "k", 1, 0, ignore, nullptr), 0);
  }
  EXPECT_EQ(kv739_client_get_async(small, "k", 1, 0, ignore, nullptr),
            KV739_E_OVERLOADED);
  EXPECT_THAT(kv739_last_error(), HasSubstr("10"));
  kv739_close(small);
}

TEST_F(HandleTest, BadArguments) {
  kv739_options options = {3, 0, 0};
  kv739_client* none = nullptr;
  EXPECT_EQ(kv739_open(cluster_.config_file().c_str(), &options, &none),
            KV739_E_INVALID);
  options = {sizeof(options), -1, 0};
  EXPECT_EQ(kv739_open(cluster_.config_file().c_str(), &options, &none),
            KV739_E_INVALID);
  EXPECT_EQ(kv739_open("/nonexistent", nullptr, &none), KV739_E_CONFIG);
  options = {sizeof(options), 0, 0, -2, 0};
  EXPECT_EQ(kv739_open(cluster_.config_file().c_str(), &options, &none),
            KV739_E_INVALID);
  EXPECT_EQ(kv739_open("/nonexistent", nullptr, nullptr), KV739_E_INVALID);
  EXPECT_EQ(none, nullptr);
  EXPECT_EQ(Get("k", nullptr, -1), KV739_E_INVALID);
  EXPECT_EQ(kv739_client_get(nullptr, "k", 1, 0, nullptr), KV739_E_INVALID);
  EXPECT_EQ(kv739_client_put(client_, "k", 1, nullptr, 1, 0, nullptr),
            KV739_E_INVALID);
  EXPECT_EQ(kv739_client_get_async(client_, "k", 1, 0, nullptr, nullptr),
            KV739_E_INVALID);
  EXPECT_EQ(Put("k", std::string(KV739_MAX_VALUE + 1, 'x')), KV739_E_INVALID);
  EXPECT_THAT(kv739_last_error(), HasSubstr("1024001"));
  EXPECT_EQ(cluster_.operations(), 0u);
  kv739_close(nullptr);
  kv739_result_free(nullptr);
}

TEST_F(HandleTest, DieWaitsUntilTheServerIsGone) {
  const std::string name = cluster_.address(4);
  EXPECT_EQ(kv739_client_die(client_, name.c_str(), 1, 0), KV739_OK)
      << kv739_last_error();
  EXPECT_EQ(kv739_client_die(client_, name.c_str(), 1, 2000),
            KV739_E_UNAVAILABLE);
  EXPECT_THAT(kv739_last_error(), HasSubstr("already be stopped"));
  EXPECT_EQ(kv739_client_die(client_, "localhost:1", 1, 0), KV739_E_INVALID);
  EXPECT_THAT(kv739_last_error(), HasSubstr(cluster_.address(0)));
  EXPECT_THAT(kv739_last_error(), HasSubstr(cluster_.address(4)));
  cluster_.RefuseDie(true);
  EXPECT_EQ(kv739_client_die(client_, cluster_.address(1).c_str(), 0, 0),
            KV739_E_DENIED);
}

TEST(ErrorsTest, EveryCodeHasATextAndItsProperties) {
  for (int code = KV739_E_GONE; code <= KV739_E_INVALID; ++code) {
    EXPECT_STRNE(kv739_strerror(code), kv739_strerror(-1000)) << code;
  }
  EXPECT_EQ(kv739_maybe_applied(KV739_E_TIMEOUT), 0);
  EXPECT_EQ(kv739_maybe_applied(KV739_OK), 1);
  EXPECT_EQ(kv739_is_retryable(KV739_E_UNAVAILABLE), 1);
  EXPECT_EQ(kv739_is_retryable(KV739_E_INVALID), 0);
  EXPECT_THAT(kv739_version(), HasSubstr("0.8.0 ("));
}

TEST_F(HandleTest, ACallIsWaitedForInSteps) {
  // So many calls in a row make the caller read the sockets.
  for (int i = 0; i < 20; ++i) ASSERT_GE(Put("k", "old"), 0);
  Once({testing::Reaction::kHold, {}});
  const size_t seen = cluster_.seen().size();
  const kv739_operation put = {KV739_PUT, {"k", 1}, {"new", 3}, 0};
  kv739_result* result = nullptr;
  kv739_call* call = nullptr;
  ASSERT_EQ(kv739_client_begin(client_, &put, 0, 5, &result, &call),
            KV739_PENDING);
  cluster_.AwaitSeen(seen + 1);
  EXPECT_EQ(kv739_call_wait(call, 5, &result), KV739_PENDING);
  EXPECT_EQ(result, nullptr);
  cluster_.Release();
  ASSERT_EQ(kv739_call_wait(call, kPatient, &result), 0);
  EXPECT_STREQ(kv739_result_value(result, nullptr), "old");
  kv739_result_free(result);
  EXPECT_EQ(kv739_call_wait(call, 0, nullptr), KV739_E_INVALID);
  kv739_call_free(call);

  EXPECT_EQ(kv739_client_begin(client_, &put, 0, kPatient, nullptr, &call), 0);
  EXPECT_EQ(call, nullptr);
  EXPECT_EQ(kv739_client_begin(client_, &put, 0, -1, nullptr, &call),
            KV739_E_INVALID);
}

TEST_F(HandleTest, APendingCallOutlivesItsClient) {
  Once({testing::Reaction::kSilent, {}},
       [](const testing::Seen&) { return true; });
  const kv739_operation get = {KV739_GET, {"k", 1}, {}, 0};
  kv739_call* call = nullptr;
  ASSERT_EQ(kv739_client_begin(client_, &get, 0, 0, nullptr, &call),
            KV739_PENDING);
  kv739_close(client_);
  client_ = nullptr;
  EXPECT_EQ(kv739_call_wait(call, kPatient, nullptr), KV739_E_CLOSED);
  kv739_call_free(call);
}

}  // namespace
}  // namespace kv739

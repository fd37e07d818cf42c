// Batches of operations of all kinds, and waiting for what is under way.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <atomic>
#include <future>
#include <string>
#include <utility>
#include <vector>

#include "tests/unit/client/api/handle_fixture.h"

namespace kv739 {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using testing::Reaction;
using testing::Seen;

kv739_slice Slice(const std::string& text) {
  return {text.data(), text.size()};
}

// What an asynchronous batch was told.
struct Told {
  int code = -99;
  std::vector<int> codes;
  std::vector<std::string> values;
  std::string error;
  std::promise<void> done;

  static void Call(void* context, int code, size_t count, const int* codes,
                   const kv739_result* const* results) {
    auto* told = static_cast<Told*>(context);
    told->code = code;
    told->codes.assign(codes, codes + count);
    for (size_t i = 0; i < count; ++i) {
      told->values.emplace_back(kv739_result_value(results[i], nullptr));
    }
    if (code < 0) told->error = kv739_last_error();
    told->done.set_value();
  }
};

class BatchTest : public HandleTest {
 protected:
  // Each kind once, and two that are wrong.
  std::vector<kv739_operation> Mixture(uint64_t version) const {
    return {{KV739_GET, Slice(a_), {}, 0},
            {KV739_PUT, Slice(b_), Slice(value_), 0},
            {KV739_CAS, Slice(c_), Slice(value_), version},
            {KV739_APPEND, Slice(d_), Slice(value_), 0},
            {KV739_DELETE, Slice(e_), {}, 0},
            {KV739_DELETE_IF, Slice(f_), {}, 7},
            {KV739_GET_STALE, Slice(a_), {}, 0},
            {KV739_GET, Slice(empty_), {}, 0},
            {99, Slice(a_), {}, 0}};
  }
  void SetUp() override {
    HandleTest::SetUp();
    ASSERT_EQ(Put(a_, "old"), 1);
    ASSERT_EQ(Put(d_, "old"), 1);
  }

  const std::string a_ = "a", b_ = "b", c_ = "c", d_ = "d", e_ = "e", f_ = "f";
  const std::string empty_, value_ = "new";
};

TEST_F(BatchTest, EveryKindInOneCall) {
  const std::vector<kv739_operation> all = Mixture(0);
  std::vector<int> codes(all.size(), -99);
  std::vector<kv739_result*> results(all.size());
  EXPECT_EQ(kv739_client_batch(client_, all.data(), all.size(), 0, codes.data(),
                               results.data()),
            KV739_E_INVALID);
  EXPECT_THAT(kv739_last_error(), HasSubstr("item 7: the key is empty"));
  EXPECT_THAT(codes, ElementsAre(0, 1, 0, 0, 1, 1, 0, KV739_E_INVALID,
                                 KV739_E_INVALID));
  EXPECT_STREQ(kv739_result_value(results[0], nullptr), "old");
  EXPECT_STREQ(kv739_result_value(results[3], nullptr), "old");
  EXPECT_EQ(results[8], nullptr);
  for (kv739_result* result : results) kv739_result_free(result);
  EXPECT_EQ(cluster_.value("d"), "oldnew");
  EXPECT_EQ(kv739_client_batch(client_, nullptr, 1, 0, codes.data(), nullptr),
            KV739_E_INVALID);
  EXPECT_EQ(kv739_client_batch(client_, nullptr, 0, 0, nullptr, nullptr), 0);
}

TEST_F(BatchTest, TheSameWithACallback) {
  Told told;
  const std::vector<kv739_operation> all = Mixture(0);
  ASSERT_EQ(kv739_client_batch_async(client_, all.data(), all.size(), 0,
                                     Told::Call, &told),
            KV739_OK);
  told.done.get_future().wait();
  EXPECT_EQ(told.code, KV739_E_INVALID);
  EXPECT_THAT(told.error, HasSubstr("item 7: the key is empty"));
  EXPECT_THAT(told.codes, ElementsAre(0, 1, 0, 0, 1, 1, 0, KV739_E_INVALID,
                                      KV739_E_INVALID));
  EXPECT_THAT(told.values,
              ElementsAre("old", "", "", "old", "", "", "old", "", ""));
  EXPECT_EQ(
      kv739_client_batch_async(client_, all.data(), 0, 0, Told::Call, &told),
      KV739_E_INVALID);
  EXPECT_EQ(kv739_client_batch_async(client_, all.data(), 1, 0, nullptr, &told),
            KV739_E_INVALID);
}

// More than are under way at once, and some that are refused at once.
TEST_F(BatchTest, ALargeOneEndsWhole) {
  constexpr size_t kCount = 10'000;
  std::vector<std::string> keys;
  for (size_t i = 0; i < kCount; ++i) keys.push_back("k" + std::to_string(i));
  std::vector<kv739_operation> all;
  all.reserve(keys.size());
  for (const std::string& key : keys) {
    all.push_back({KV739_PUT, Slice(key), Slice(key), 0});
  }
  Told told;
  ASSERT_EQ(kv739_client_batch_async(client_, all.data(), kCount, 0, Told::Call,
                                     &told),
            KV739_OK);
  EXPECT_EQ(kv739_flush(client_, kPatient), KV739_OK) << kv739_last_error();
  EXPECT_EQ(told.code, KV739_OK) << told.error;
  EXPECT_EQ(told.codes, std::vector<int>(kCount, 1));

  kv739_options options = {sizeof(options), kPatient, 10, -1, 0};
  kv739_client* narrow = nullptr;
  ASSERT_EQ(kv739_open(cluster_.config_file().c_str(), &options, &narrow), 0);
  Told refused;
  ASSERT_EQ(kv739_client_batch_async(narrow, all.data(), kCount, 0, Told::Call,
                                     &refused),
            KV739_OK);
  refused.done.get_future().wait();
  EXPECT_EQ(refused.code, KV739_E_OVERLOADED);
  EXPECT_EQ(refused.codes.size(), kCount);
  EXPECT_EQ(refused.codes[0], 0);
  kv739_close(narrow);
}

// The parameter: the form with a callback, or the one that waits.
class BatchOrderTest : public BatchTest,
                       public ::testing::WithParamInterface<bool> {
 protected:
  void RunAll(const std::vector<kv739_operation>& all) {
    if (GetParam()) {
      ASSERT_EQ(kv739_client_batch_async(client_, all.data(), all.size(), 0,
                                         Told::Call, &told_),
                KV739_OK);
      told_.done.get_future().wait();
      return;
    }
    told_.codes.resize(all.size());
    std::vector<kv739_result*> results(all.size());
    told_.code = kv739_client_batch(client_, all.data(), all.size(), 0,
                                    told_.codes.data(), results.data());
    for (kv739_result* result : results) {
      told_.values.emplace_back(kv739_result_value(result, nullptr));
      kv739_result_free(result);
    }
  }
  // Answers the first attempts on key "a" with these errors.
  void Reject(std::vector<v1::ErrorCode> errors) {
    cluster_.SetScript([errors = std::move(errors),
                        next = size_t{0}](const Seen& seen) mutable {
      return seen.key == "a" && next < errors.size()
                 ? testing::ErrorReaction(errors[next++])
                 : Reaction{};
    });
  }

  Told told_;
};
INSTANTIATE_TEST_SUITE_P(, BatchOrderTest, ::testing::Bool());

TEST_P(BatchOrderTest, ARetriedWriteIsNotOvertaken) {
  Reject({v1::OVERLOADED});
  RunAll({{KV739_PUT, Slice(a_), Slice(b_), 0},
          {KV739_GET, Slice(a_), {}, 0},
          {KV739_GET, Slice(a_), {}, 0},
          {99, Slice(a_), {}, 0},
          {KV739_APPEND, Slice(a_), Slice(c_), 0},
          {KV739_DELETE, Slice(a_), {}, 0},
          {KV739_GET, Slice(a_), {}, 0}});
  EXPECT_THAT(told_.codes, ElementsAre(0, 0, 0, KV739_E_INVALID, 0, 0, 1));
  EXPECT_THAT(told_.values, ElementsAre("old", "b", "b", "", "b", "bc", ""));
}

TEST_P(BatchOrderTest, ARetriedReadIsNotOvertaken) {
  Reject({v1::OVERLOADED});
  RunAll({{KV739_GET, Slice(a_), {}, 0}, {KV739_SET, Slice(a_), Slice(b_), 0}});
  EXPECT_THAT(told_.values, ElementsAre("old", ""));
}

TEST_P(BatchOrderTest, NothingFollowsAnUnknownWriteOnItsKey) {
  Reject({v1::UNKNOWN, v1::SESSION_UNKNOWN});
  RunAll({{KV739_PUT, Slice(a_), Slice(b_), 0},
          {KV739_GET, Slice(a_), {}, 0},
          {KV739_PUT, Slice(a_), Slice(c_), 0},
          {KV739_PUT, Slice(d_), Slice(c_), 0},
          {KV739_GET, Slice(d_), {}, 0}});
  EXPECT_THAT(told_.codes, ElementsAre(KV739_E_UNKNOWN, KV739_E_TIMEOUT,
                                       KV739_E_TIMEOUT, 0, 0));
  EXPECT_EQ(cluster_.value("a"), "old");
}

TEST_P(BatchOrderTest, OtherKeysDoNotWait) {
  // The write of "a" is rejected until the second operation on "d" has arrived.
  cluster_.SetScript([others = 0](const Seen& seen) mutable {
    if (seen.key == "d") ++others;
    return seen.key == "a" && others < 2
               ? testing::ErrorReaction(v1::OVERLOADED)
               : Reaction{};
  });
  RunAll({{KV739_PUT, Slice(a_), Slice(b_), 0},
          {KV739_GET, Slice(a_), {}, 0},
          {KV739_PUT, Slice(d_), Slice(c_), 0},
          {KV739_GET, Slice(d_), {}, 0}});
  EXPECT_THAT(told_.values, ElementsAre("old", "b", "old", "c"));
}

TEST_F(BatchTest, WhatIsHeldTravelsTogether) {
  const auto put = [&] {
    return kv739_client_put_async(
        client_, "a", 1, "1", 1, 0,
        [](void* /*context*/, int /*code*/, const kv739_result* /*result*/) {},
        nullptr);
  };
  ASSERT_EQ(put(), KV739_OK);
  ASSERT_EQ(kv739_flush(client_, kPatient), KV739_OK);  // it has a session
  const uint64_t before = cluster_.messages();
  ASSERT_EQ(kv739_client_hold(client_, 1), KV739_OK);
  for (int i = 0; i < 50; ++i) ASSERT_EQ(put(), KV739_OK);
  ASSERT_EQ(kv739_client_hold(client_, 0), KV739_OK);
  ASSERT_EQ(kv739_flush(client_, kPatient), KV739_OK);
  EXPECT_LT(cluster_.messages() - before, 25u);
}

TEST_F(BatchTest, CloseEndsIt) {
  cluster_.SetScript([](const Seen&) {
    return Reaction{Reaction::kSilent, {}};
  });
  std::vector<kv739_operation> all(9000, {KV739_GET, Slice(a_), {}, 0});
  Told told;
  ASSERT_EQ(kv739_client_batch_async(client_, all.data(), all.size(), 0,
                                     Told::Call, &told),
            KV739_OK);
  kv739_close(client_);
  client_ = nullptr;
  EXPECT_EQ(told.codes, std::vector<int>(9000, KV739_E_CLOSED));
}

TEST_F(BatchTest, FlushWaitsForWhatWasBegunBefore) {
  EXPECT_EQ(kv739_flush(client_, 0), KV739_OK) << "nothing is open";
  Once({Reaction::kHold, {}});
  std::atomic<int> called{0};
  const kv739_callback count = [](void* context, int, const kv739_result*) {
    ++*static_cast<std::atomic<int>*>(context);
  };
  ASSERT_EQ(kv739_client_put_async(client_, "k", 1, "v", 1, 0, count, &called),
            KV739_OK);
  EXPECT_EQ(kv739_flush(client_, 50), KV739_E_TIMEOUT);
  EXPECT_EQ(called, 0);
  std::future<int> flushed =
      std::async(std::launch::async, [&] { return kv739_flush(client_, 0); });
  while (Puts().size() < 3) cluster_.AwaitSeen(cluster_.operations() + 1);
  cluster_.Release();
  EXPECT_EQ(flushed.get(), KV739_OK);
  EXPECT_EQ(called, 1);
  // In a callback it would wait for itself.
  std::promise<int> code;
  std::pair<kv739_client*, std::promise<int>*> state(client_, &code);
  ASSERT_EQ(kv739_client_get_async(
                client_, "k", 1, 0,
                [](void* context, int, const kv739_result*) {
                  auto* s = static_cast<decltype(state)*>(context);
                  s->second->set_value(kv739_flush(s->first, 0));
                },
                &state),
            KV739_OK);
  EXPECT_EQ(code.get_future().get(), KV739_E_INVALID);
}

}  // namespace
}  // namespace kv739

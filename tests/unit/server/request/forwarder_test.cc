// Forwarded calls against servers in this process.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <condition_variable>
#include <memory>
#include <mutex>
#include <string>
#include <utility>
#include <vector>

#include "absl/time/clock.h"
#include "kv/request/range.h"
#include "server/request/embedded_client.h"
#include "tests/support/fake_kv_server.h"
#include "tests/support/requests.h"

namespace kv739::server {
namespace {

using kv739::testing::ErrorReaction;
using kv739::testing::FakeCluster;
using kv739::testing::Reaction;
using kv739::testing::Seen;
using ::testing::HasSubstr;

constexpr raft::GroupId kGroup(0);
constexpr absl::Duration kLong = absl::Seconds(60);

class Caller : public ForwardedCaller {
 public:
  void Deliver(kv::Result reply) override {
    const std::lock_guard lock(mutex_);
    EXPECT_EQ(++answers_, 1);
    reply_ = std::move(reply);
    answered_.notify_all();
  }
  void Flush() override {}
  bool IsAwaited() const override { return awaited_; }

  const kv::Result& Wait() {
    std::unique_lock lock(mutex_);
    answered_.wait(lock, [this] { return answers_ > 0; });
    return reply_;
  }
  bool answered() {
    const std::lock_guard lock(mutex_);
    return answers_ > 0;
  }
  void Leave() { awaited_ = false; }

 private:
  std::atomic<bool> awaited_{true};
  std::mutex mutex_;  // guards what follows
  std::condition_variable answered_;
  int answers_ = 0;
  kv::Result reply_;
};

class ForwarderTest : public ::testing::Test {
 protected:
  explicit ForwarderTest(const ForwardLimits& limits = {})
      : cluster_(5),
        maps_(std::make_shared<const kv::ClusterMap>(cluster_.map())),
        forwarder_(EmbeddedClient::Make(
            &maps_, {.limits = limits, .counts = counts_})) {}

  static Operation Make(kv::Label kind, const std::string& key,
                        const std::string& value = "") {
    Operation operation;
    label::Set(&operation, kind);
    operation.key = key;
    operation.value = value;
    return operation;
  }
  std::shared_ptr<Caller> Forward(Operation operation,
                                  absl::Duration time_left = kLong) {
    auto caller = std::make_shared<Caller>();
    operation.group = kGroup;
    forwarder_->Forward({.operation = std::move(operation),
                         .caller = caller,
                         .time_left = time_left});
    return caller;
  }
  static bool IsAppend(const Seen& seen) {
    return seen.action == kv::Action::kAppend;
  }
  // The first append meets this.
  void Once(const Reaction& reaction) {
    cluster_.SetScript([reaction, done = false](const Seen& seen) mutable {
      if (done || !IsAppend(seen)) return Reaction{};
      done = true;
      return reaction;
    });
  }

  FakeCluster cluster_;
  MapHolder maps_;
  const std::shared_ptr<RequestCounts> counts_ =
      std::make_shared<RequestCounts>();
  std::unique_ptr<EmbeddedClient> forwarder_;
};

TEST_F(ForwarderTest, AWriteWhoseAnswerIsLostIsDoneOnce) {
  cluster_.SetValue("k", "a");
  Once({Reaction::kApplyAndDrop, {}});
  const kv::Result reply = Forward(Make(label::kAppend, "k", "b"))->Wait();
  EXPECT_EQ(reply.code, kv::Code::kOk) << reply.message;
  EXPECT_EQ(reply.value, "a");
  EXPECT_EQ(cluster_.value("k"), "ab");
  EXPECT_EQ(cluster_.violation(), "");
  EXPECT_EQ(counts_->forwarded[label::kAppend.index()]
                              [static_cast<int>(kv::Code::kOk)],
            1u);
  EXPECT_EQ(counts_->forwarding, 0u);
}

TEST_F(ForwarderTest, FollowsTheLeader) {
  cluster_.SetLeader(kGroup, 3);
  EXPECT_EQ(Forward(Make(label::kPut, "k", "v"))->Wait().code, kv::Code::kOk);
  cluster_.SetLeader(kGroup, 1);
  const kv::Result get = Forward(Make(label::kGet, "k"))->Wait();
  EXPECT_TRUE(get.found);
  EXPECT_EQ(get.value, "v");
  const kv::Result none = Forward(Make(label::kGet, "none"))->Wait();
  EXPECT_EQ(none.code, kv::Code::kOk);
  EXPECT_FALSE(none.found);
}

TEST_F(ForwarderTest, SwapsSayWhetherTheyWereDone) {
  Operation swap = Make(label::kCompareAndSwap, "k", "v");
  const kv::Result first = Forward(swap)->Wait();
  EXPECT_TRUE(first.swapped);
  const kv::Result second = Forward(swap)->Wait();
  EXPECT_FALSE(second.swapped);
  EXPECT_EQ(second.value, "v");
  EXPECT_EQ(second.version, first.version);
}

// The caller keeps its sessions itself.
TEST_F(ForwarderTest, AGivenIdentityTravelsAsItIs) {
  Operation open;
  label::Set(&open, label::kOpenSession);
  open.group = kGroup;
  const uint64_t session = Forward(open)->Wait().session;
  ASSERT_NE(session, 0u);
  Operation append = Make(label::kAppend, "k", "x");
  append.session = session;
  append.sequence = 7;
  append.floor = 5;
  EXPECT_EQ(Forward(append)->Wait().code, kv::Code::kOk);
  const Seen seen = cluster_.seen().back();
  EXPECT_EQ(seen.session, session);
  EXPECT_EQ(seen.sequence, 7u);
  EXPECT_EQ(seen.floor, 5u);
  EXPECT_EQ(Forward(append)->Wait().code, kv::Code::kOk);
  EXPECT_EQ(cluster_.value("k"), "x") << "a repetition";

  cluster_.ForgetSessions();
  append.sequence = 8;
  const kv::Result refused = Forward(append)->Wait();
  EXPECT_EQ(refused.code, kv::Code::kSessionUnknown) << refused.message;
  EXPECT_EQ(cluster_.value("k"), "x");
}

// The slot has moved: only the caller can send it with another session.
TEST_F(ForwarderTest, ASettledRefusalOfAGivenIdentityIsTheCallers) {
  cluster_.SetScript([](const Seen&) {
    Reaction reaction = ErrorReaction(v1::WRONG_GROUP);
    reaction.error.settled = true;
    return reaction;
  });
  Operation append = Make(label::kAppend, "k", "x");
  append.session = 100;
  append.sequence = 7;
  append.floor = 5;
  const kv::Result reply = Forward(append)->Wait();
  EXPECT_EQ(reply.code, kv::Code::kWrongGroup);
  EXPECT_TRUE(reply.settled);
  EXPECT_THAT(reply.message, HasSubstr("scripted"));
  EXPECT_EQ(cluster_.seen().size(), 1u);
}

TEST_F(ForwarderTest, OutcomesAtTheDeadline) {
  EXPECT_EQ(Forward(Make(label::kAppend, "k", "1"))->Wait().code,
            kv::Code::kOk);
  cluster_.SetScript([](const Seen&) { return ErrorReaction(v1::NOT_LEADER); });
  const absl::Time start = absl::Now();
  const kv::Result nobody =
      Forward(Make(label::kAppend, "k", "2"), absl::Milliseconds(400))->Wait();
  EXPECT_GE(absl::Now() - start, absl::Milliseconds(300)) << "not tried again";
  EXPECT_EQ(nobody.code, kv::Code::kUnavailable);
  EXPECT_THAT(nobody.message, HasSubstr("nothing took effect"));

  cluster_.SetScript([](const Seen& seen) {
    const bool at_leader = IsAppend(seen) && seen.server == 0;
    return Reaction{at_leader ? Reaction::kApplySilently : Reaction::kHonest,
                    {}};
  });
  const kv::Result silent =
      Forward(Make(label::kAppend, "k", "3"), absl::Milliseconds(400))->Wait();
  EXPECT_EQ(silent.code, kv::Code::kUnknown);
  EXPECT_THAT(silent.message, HasSubstr("may take effect"));
  EXPECT_EQ(cluster_.value("k"), "13");

  cluster_.SetScript([](const Seen&) { return ErrorReaction(v1::OVERLOADED); });
  EXPECT_EQ(
      Forward(Make(label::kGet, "k"), absl::Milliseconds(400))->Wait().code,
      kv::Code::kOverloaded);
}

// Without this its group would be asked for a minute.
TEST_F(ForwarderTest, ACallerThatHasGoneIsNotServedAnyMore) {
  cluster_.SetScript([](const Seen&) { return ErrorReaction(v1::NOT_LEADER); });
  const auto caller = Forward(Make(label::kGet, "k"));
  cluster_.AwaitSeen(6);
  EXPECT_FALSE(caller->answered());
  caller->Leave();
  EXPECT_EQ(caller->Wait().code, kv::Code::kUnavailable);
  EXPECT_EQ(counts_->forwarding, 0u);
}

TEST_F(ForwarderTest, TheEndAnswersEverybody) {
  cluster_.SetScript([](const Seen&) {
    return Reaction{Reaction::kSilent, {}};
  });
  const auto get = Forward(Make(label::kGet, "k"));
  cluster_.AwaitSeen(1);
  forwarder_->Stop();
  EXPECT_EQ(get->Wait().code, kv::Code::kUnavailable);
  EXPECT_EQ(Forward(Make(label::kGet, "k"))->Wait().code,
            kv::Code::kUnavailable);
}

class FullForwarderTest : public ForwarderTest {
 protected:
  FullForwarderTest()
      : ForwarderTest({.group_calls = 3, .group_bytes = 10'000}) {}
};

TEST_F(FullForwarderTest, RangesAreCountedApartFromTheGroups) {
  const auto caller = std::make_shared<Caller>();
  forwarder_->Forward({.operation = {kv::RangeRequest({})}, .caller = caller});
  EXPECT_EQ(caller->Wait().code, kv::Code::kOverloaded);
  EXPECT_THAT(caller->Wait().message, HasSubstr("for ranges"));
}

TEST_F(FullForwarderTest, RefusesAtOnceWhatIsTooMuch) {
  const kv::Result large =
      Forward(Make(label::kPut, "k", std::string(10'000, 'x')))->Wait();
  EXPECT_EQ(large.code, kv::Code::kOverloaded);
  EXPECT_THAT(large.message, HasSubstr("10000"));

  cluster_.SetScript([](const Seen&) { return Reaction{Reaction::kHold, {}}; });
  std::vector<std::shared_ptr<Caller>> callers;
  callers.reserve(3);
  for (int i = 0; i < 3; ++i) {
    callers.push_back(Forward(Make(label::kGet, "k")));
  }
  const kv::Result fourth = Forward(Make(label::kGet, "k"))->Wait();
  EXPECT_EQ(fourth.code, kv::Code::kOverloaded);
  EXPECT_THAT(fourth.message, HasSubstr("limits are 3"));
  cluster_.AwaitSeen(3);
  cluster_.SetScript(nullptr);
  cluster_.Release();
  for (const auto& caller : callers) {
    EXPECT_EQ(caller->Wait().code, kv::Code::kOk);
  }
  EXPECT_EQ(Forward(Make(label::kGet, "k"))->Wait().code, kv::Code::kOk);
}

}  // namespace
}  // namespace kv739::server

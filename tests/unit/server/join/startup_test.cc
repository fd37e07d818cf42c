// How a server waits during a start. Time is simulated.
#include "server/join/startup.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <deque>
#include <functional>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "tests/support/raft/sim_random.h"

namespace kv739::server {
namespace {

// This is h:50 of h:10 to h:59, unless a test changes it.
class StartupTest : public ::testing::Test {
 protected:
  static constexpr uint64_t kReserved = 7;
  static constexpr uint16_t kVoucherPort = 10;
  using Reply = absl::StatusOr<InquiryReply>;

  StartupTest() {
    for (uint16_t port = kVoucherPort; port < 60; ++port) {
      options_.cluster.servers.push_back({.address = {"h", port}});
    }
    options_.listen = {"h", 50};
  }

  // Returns the step with the decision, or an empty one after `limit`.
  StartStep Run(absl::Duration limit,
                const std::function<Reply(uint16_t port)>& reply_of) {
    map_ = std::make_shared<const kv::ClusterMap>(
        kv::InitialClusterMap(options_.cluster));
    Startup startup(options_, {}, &random_, {});
    std::deque<StartEvent> events(1);
    for (elapsed_ = {}; elapsed_ < limit; events.pop_front()) {
      StartStep step = startup.Next(absl::UnixEpoch() + elapsed_, events[0]);
      for (const auto& line : step.log) log_.push_back(line.text);
      if (step.decision) return step;
      elapsed_ += step.pause;
      if (step.reserve) events.emplace_back(ReservedIncarnation{kReserved});
      for (const Inquiry& inquiry : step.inquiries) {
        asked_.insert(inquiry.to.port);
        events.emplace_back(
            InquiryResult{inquiry.number, reply_of(inquiry.to.port)});
      }
      if (events.size() == 1) events.emplace_back();
    }
    return {};
  }

  static Reply Silent() { return absl::UnavailableError("refused"); }
  Reply New(uint64_t incarnation = 1) const {
    return InquiryReply{
        .map = map_, .is_new = true, .incarnation = incarnation};
  }
  Reply Vouching(bool met = false) const {
    return InquiryReply{
        .map = map_,
        .met = met,
        .vouched = {{map_->FindNode(options_.listen)->id, kReserved}}};
  }
  static bool Decides(const StartStep& step, StartDecision::Kind kind) {
    return step.decision && step.decision->ok() &&
           (*step.decision)->kind == kind;
  }

  StartOptions options_;
  sim::SimRandom random_{1};
  std::shared_ptr<const kv::ClusterMap> map_;
  absl::Duration elapsed_;
  std::set<uint16_t> asked_;
  std::vector<std::string> log_;
};

TEST_F(StartupTest, ASlowVoucherDoesNotMakeEveryServerAskAll) {
  int rounds = 0;
  const StartStep step = Run(absl::Minutes(1), [&](uint16_t port) {
    return port == kVoucherPort && ++rounds > 25 ? Vouching() : New();
  });
  EXPECT_TRUE(Decides(step, StartDecision::Kind::kBegin));
  EXPECT_FALSE(step.vouched.empty());
  EXPECT_LE(asked_.size(), 6u);
}

TEST_F(StartupTest, AnUnchangedWaitIsLoggedOnceAMinute) {
  EXPECT_FALSE(Run(absl::Seconds(150), [&](uint16_t port) {
                 return port == kVoucherPort ? Silent() : New();
               }).decision);
  EXPECT_THAT(log_, ::testing::SizeIs(3));
  EXPECT_THAT(log_, ::testing::Each(::testing::HasSubstr(
                        "waiting for h:10, which is not responding")));
}

TEST_F(StartupTest, NeighborsReplyInPlaceOfAVoucherThatIsDown) {
  const StartStep step = Run(absl::Minutes(1), [&](uint16_t port) {
    return port == kVoucherPort ? Silent() : Vouching();
  });
  EXPECT_TRUE(Decides(step, StartDecision::Kind::kBegin));
  EXPECT_FALSE(step.vouched.empty());
  EXPECT_THAT(asked_,
              ::testing::ElementsAre(10, 11, 12, 13, 14, 51, 52, 53, 54));
}

// The directory is a copy from the time when the server was waiting.
TEST_F(StartupTest, ANeighborThatHasMetTheServerOverridesTheVouching) {
  const StartStep step = Run(absl::Minutes(1), [&](uint16_t port) {
    return port == kVoucherPort ? Silent() : Vouching(/*met=*/port == 54);
  });
  EXPECT_TRUE(Decides(step, StartDecision::Kind::kJoin));
  EXPECT_THAT(log_, ::testing::ElementsAre(
                        ::testing::HasSubstr("another server has met it")));
}

TEST_F(StartupTest, AVoucherThatIsASpareIsNotWaitedForForEver) {
  options_.cluster.servers.push_back({.address = {"h", 1}});
  const StartStep step = Run(absl::Minutes(1), [&](uint16_t port) {
    return port == 1 ? Silent() : New();
  });
  EXPECT_TRUE(Decides(step, StartDecision::Kind::kBegin));
  EXPECT_TRUE(step.vouched.empty());
}

TEST_F(StartupTest, AServerOfAnEarlierReleasePreventsVouching) {
  options_.listen.port = kVoucherPort;
  for (const uint64_t incarnation : {0, 1}) {
    const StartStep step = Run(absl::Minutes(1), [&](uint16_t port) {
      return New(port == 30 ? incarnation : 1);
    });
    EXPECT_TRUE(Decides(step, StartDecision::Kind::kBegin));
    EXPECT_EQ(step.vouched.size(), 50 * incarnation);
  }
}

TEST_F(StartupTest, AServerWithDataKeepsItsClustersHashTags) {
  for (const bool had_tags : {false, true}) {
    options_.cluster.hash_tags = had_tags;
    const kv::ClusterMap first = kv::InitialClusterMap(options_.cluster);
    const Identity identity = {first.cluster_id,
                               first.FindNode(options_.listen)->id, "h:50"};
    options_.cluster.hash_tags = !had_tags;
    // Without a saved map, only the id tells.
    Startup startup(options_, {identity, true, nullptr}, &random_, {});
    const StartStep step = startup.Next(absl::UnixEpoch(), {});
    ASSERT_TRUE(Decides(step, StartDecision::Kind::kResume));
    EXPECT_EQ(*(*step.decision)->map, first);
    EXPECT_EQ((*step.decision)->first.slot_function, first.slot_function);
  }
}

TEST_F(StartupTest, ALateServerTakesTheRunningClustersHashTags) {
  options_.cluster.servers.resize(5);
  options_.listen.port = kVoucherPort;
  kv::ClusterMap running = kv::InitialClusterMap(options_.cluster);
  running.epoch = 3;
  options_.cluster.hash_tags = true;
  const StartStep step = Run(absl::Minutes(1), [&](uint16_t /*port*/) {
    return InquiryReply{.map = std::make_shared<const kv::ClusterMap>(running)};
  });
  ASSERT_TRUE(Decides(step, StartDecision::Kind::kBegin));
  const kv::ClusterMap& first = (*step.decision)->first;
  EXPECT_EQ(first.cluster_id, running.cluster_id);
  EXPECT_EQ(first.slot_function, kv::SlotFunction::kHash);
}

}  // namespace
}  // namespace kv739::server

// How a server waits during a start. Time is simulated.
#include "server/join/startup.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <deque>
#include <functional>
#include <memory>
#include <optional>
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
    Startup startup(options_, stored_, &random_, {});
    if (call_) startup.OnCall(*call_);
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
  StoredIdentity stored_;
  std::optional<MemberCall> call_;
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

TEST_F(StartupTest, AServerWithoutAnIncarnationPreventsVouching) {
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

// This is h:10 of h:10 to h:12. `running_` is the map of their cluster.
class ThreeServersTest : public StartupTest {
 protected:
  ThreeServersTest() {
    options_.cluster.servers.resize(3);
    options_.listen.port = 10;
    *running_ = kv::InitialClusterMap(options_.cluster);
    running_->feature_level = kv::kFeatureLevel;
    running_->generation = 5;
    running_->epoch = 2;
  }

  // The server has its data, and its file gives it the port 20.
  void Move() {
    stored_ = {Identity{running_->cluster_id, running_->nodes[0].id, "h:10"},
               true, running_};
    options_.listen.port = options_.cluster.servers[0].address.port = 20;
  }
  Reply Member(bool connected = false) const {
    return InquiryReply{.map = running_, .met = true, .connected = connected};
  }
  static std::string ErrorOf(const StartStep& step) {
    return step.decision ? std::string(step.decision->status().message()) : "";
  }

  const std::shared_ptr<kv::ClusterMap> running_ =
      std::make_shared<kv::ClusterMap>();
};

TEST_F(ThreeServersTest, ACreatorListensFirst) {
  options_.listen_time = absl::Seconds(4);
  const auto all_new = [&](uint16_t /*port*/) { return New(); };
  EXPECT_TRUE(
      Decides(Run(absl::Minutes(1), all_new), StartDecision::Kind::kBegin));
  EXPECT_GE(elapsed_, options_.listen_time);
  call_ = {"far", nullptr};
  EXPECT_FALSE(Run(absl::Minutes(1), all_new).decision);
  call_ = {"far", running_};
  EXPECT_TRUE(
      Decides(Run(absl::Minutes(1), all_new), StartDecision::Kind::kJoin));
  options_.new_cluster = true;
  EXPECT_TRUE(
      Decides(Run(absl::Seconds(1), all_new), StartDecision::Kind::kBegin));
}

TEST_F(ThreeServersTest, ADeclaredClusterIsJoinedButNeverCreated) {
  options_.cluster_exists = true;
  EXPECT_FALSE(
      Run(absl::Minutes(1), [&](uint16_t /*port*/) { return New(); }).decision);
  EXPECT_TRUE(Decides(
      Run(absl::Minutes(1), [&](uint16_t /*port*/) { return Member(); }),
      StartDecision::Kind::kJoin));
}

TEST_F(ThreeServersTest, AMoveWaitsForAnotherMember) {
  Move();
  // Its old name leads to its own port.
  EXPECT_FALSE(Run(absl::Minutes(5), [&](uint16_t port) {
                 return port == 10 ? Member() : Silent();
               }).decision);
  const StartStep step = Run(absl::Minutes(1), [&](uint16_t port) {
    return port == 12 ? Member() : Silent();
  });
  ASSERT_TRUE(Decides(step, StartDecision::Kind::kResume));
  EXPECT_EQ((*step.decision)->self.id, running_->nodes[0].id);
  EXPECT_EQ((*step.decision)->self.address, options_.listen);
}

TEST_F(ThreeServersTest, ACopyOfAConnectedMemberDoesNotMove) {
  Move();
  EXPECT_THAT(ErrorOf(Run(absl::Minutes(1),
                          [&](uint16_t port) {
                            return port == 10
                                       ? Silent()
                                       : Member(/*connected=*/port == 11);
                          })),
              ::testing::HasSubstr("still running, as h:11 reports"));
}

TEST_F(ThreeServersTest, AFileOfAnotherClusterIsNoMove) {
  Move();
  EXPECT_THAT(ErrorOf(Run(absl::Minutes(1),
                          [&](uint16_t port) {
                            return port == 10 ? Silent() : New();
                          })),
              ::testing::HasSubstr("in the cluster file belong to cluster"));
}

TEST_F(ThreeServersTest, TheOriginalStaysOutAfterItsCopyHasMoved) {
  Move();
  running_->nodes[0].address.port = 30;
  options_.listen.port = options_.cluster.servers[0].address.port = 10;
  const StartStep step =
      Startup(options_, stored_, &random_,
              {[](const std::string& host) { return std::vector{host}; }})
          .Next(absl::UnixEpoch(), {});
  EXPECT_THAT(ErrorOf(step), ::testing::HasSubstr("has this server at h:30"));
}

}  // namespace
}  // namespace kv739::server

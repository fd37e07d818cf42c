// When a server with an empty directory begins, joins, or waits.
#include "server/join/first_start.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "kv/directory/directory.h"

namespace kv739::server {
namespace {

using ::testing::AllOf;
using ::testing::HasSubstr;
using ::testing::Not;
using Kind = FirstStart::Kind;

constexpr char kFive[] = "h:1\nh:2\nh:3\nh:4\nh:5\n";

kv::ClusterMap Map(const std::string& file) {
  return kv::InitialClusterMap(*kv::ParseClusterFile(file, "test"));
}
kv::Address At(const std::string& text) { return *kv::Address::Parse(text); }

// This is h:1 of five; the others are one letter each:
//   n  new, too   r  runs   m  runs, and has met this one   -  does not answer
class FirstStartTest : public testing::Test {
 protected:
  absl::StatusOr<FirstStart> Decide(const std::string& others,
                                    MayLack may_lack = MayLack::kNobody) {
    std::vector<Asked> asked;
    for (size_t i = 0; i < others.size(); ++i) {
      Asked other{At(absl::StrCat("h:", i + 2)),
                  absl::UnavailableError("refused")};
      if (others[i] != '-') {
        InquiryReply reply{std::make_shared<kv::ClusterMap>(
            others[i] == 'n' ? Map(theirs_) : cluster_)};
        reply.is_new = others[i] == 'n';
        reply.met = others[i] == 'm';
        other.reply = std::move(reply);
      }
      asked.push_back(std::move(other));
    }
    return DecideFirstStart(Map(ours_), At("h:1"), asked, may_lack);
  }
  Kind KindOf(const std::string& others, MayLack may_lack = MayLack::kNobody) {
    const auto start = Decide(others, may_lack);
    EXPECT_TRUE(start.ok()) << start.status();
    return start.ok() ? start->kind : Kind::kWait;
  }

  std::string ours_ = kFive;
  std::string theirs_ = kFive;           // of new ones
  kv::ClusterMap cluster_ = Map(kFive);  // of those that run
};

TEST_F(FirstStartTest, ItBeginsWhenAllOthersAreNewOrHaveNeverMetIt) {
  EXPECT_EQ(KindOf("nnnn"), Kind::kBegin);
  EXPECT_EQ(KindOf("rnnn"), Kind::kBegin);
  EXPECT_EQ(KindOf("rrrr"), Kind::kBegin);
}

TEST_F(FirstStartTest, ItWaitsForEachThatMayHaveTheData) {
  for (const char* others : {"----", "nnn-", "-nnn", "nn--", "rnn-", "rr--"}) {
    EXPECT_EQ(KindOf(others), Kind::kWait) << others;
  }
  EXPECT_EQ(Decide("nnn-")->reason,
            "waiting for h:5, which is not responding and may hold data of "
            "this cluster. Start it, list servers that joined later in the "
            "cluster file, or use --new-cluster to start without it "
            "if it is permanently lost (refused)");
}

// Its disk was replaced, whoever else is there.
TEST_F(FirstStartTest, WhoWasMetJoinsAsANewServer) {
  for (const char* others : {"m---", "rrrm", "nnnm", "nnmm", "mmmm"}) {
    EXPECT_EQ(KindOf(others), Kind::kJoin) << others;
    EXPECT_EQ(KindOf(others, MayLack::kAnybody), Kind::kJoin) << others;
  }
}

TEST_F(FirstStartTest, AGroupWhoseMajorityRunsHasDoneNothingWithAStranger) {
  EXPECT_EQ(KindOf("rrr-"), Kind::kBegin);
  // Those that run are of other groups.
  ours_ = theirs_ = absl::StrCat(kFive, "h:6\nh:7\nh:8\nh:9\nh:10\n");
  cluster_ = Map(ours_);
  EXPECT_EQ(KindOf("rr--rrrrr"), Kind::kWait);
  EXPECT_EQ(KindOf("----rrrrr"), Kind::kWait);
  EXPECT_EQ(KindOf("rrr------"), Kind::kBegin);
}

// Twenty servers. The first five others are group 0, and the next four are in
// this server's group.
class LargeFirstStartTest : public FirstStartTest {
 protected:
  LargeFirstStartTest() {
    ours_ = "h:2\nh:3\nh:4\nh:5\nh:6\nh:1\n";
    for (int port = 7; port <= 20; ++port) {
      absl::StrAppend(&ours_, "h:", port, "\n");
    }
    theirs_ = ours_;
    cluster_ = Map(ours_);
  }
};

TEST_F(LargeFirstStartTest, TheMapShowsThatItHasRun) {
  cluster_.generation = 77;
  cluster_.has_unseen_servers = true;
  EXPECT_EQ(KindOf("nnnnnnnnnnnnnnnnnnr"), Kind::kBegin);
  cluster_.has_unseen_servers = false;
  EXPECT_EQ(KindOf("nnnnnnnnnrrrrrrrrrr"), Kind::kJoin);
  EXPECT_EQ(KindOf("------------------r", MayLack::kAnybody), Kind::kJoin);
  // Group 0 may have new members that never met this server.
  EXPECT_EQ(KindOf("rrrrrnnnnrrrrrrrrrr"), Kind::kJoin);
}

TEST_F(LargeFirstStartTest, TheLevelOfHashTagsDoesNotShowThatItHasRun) {
  ours_ = theirs_ = "hash_tags=on\n" + ours_;
  cluster_ = Map(ours_);
  EXPECT_EQ(KindOf("nnnnnnnnnnnnnnnnnnr"), Kind::kBegin);
}

TEST_F(FirstStartTest, SparesThatAreLateHoldNobodyUp) {
  ours_ = theirs_ = absl::StrCat(kFive, "h:6\nh:7\n");
  cluster_ = Map(ours_);
  EXPECT_EQ(KindOf("nnnn--"), Kind::kWait);
  EXPECT_EQ(KindOf("nnnn--", MayLack::kSpares), Kind::kBegin);
  EXPECT_EQ(KindOf("nnn-nn", MayLack::kSpares), Kind::kWait);
  EXPECT_EQ(KindOf("nnnnm-", MayLack::kSpares), Kind::kJoin);
}

TEST_F(FirstStartTest, ASpareThatMayHaveBeenMetJoinsAsANewServer) {
  ours_ = theirs_ = "h:2\nh:3\nh:4\nh:5\nh:6\nh:1\n";
  cluster_ = Map(ours_);
  EXPECT_EQ(KindOf("rrrrr"), Kind::kBegin);
  EXPECT_EQ(KindOf("nnnnn"), Kind::kBegin);
  // Who is only slow at a first start has a moment.
  EXPECT_EQ(KindOf("rrrr-"), Kind::kWait);
  EXPECT_EQ(
      Decide("rrrr-")->reason,
      "waiting briefly for h:6 to check whether this server has lost its data");
  EXPECT_EQ(KindOf("rrrr-", MayLack::kSpares), Kind::kJoin);
  EXPECT_EQ(KindOf("r----", MayLack::kSpares), Kind::kJoin);
  EXPECT_EQ(KindOf("rrrr-", MayLack::kAnybody), Kind::kJoin);
  EXPECT_EQ(KindOf("----n", MayLack::kSpares), Kind::kWait);
}

TEST_F(FirstStartTest, AnOperatorMaySayThatTheMissingAreGone) {
  EXPECT_EQ(KindOf("----", MayLack::kAnybody), Kind::kBegin);
  EXPECT_EQ(KindOf("nn--", MayLack::kAnybody), Kind::kBegin);
  EXPECT_EQ(KindOf("rn--", MayLack::kAnybody), Kind::kBegin);
}

TEST_F(FirstStartTest, ALostServerJoinsEvenIfItsDiskWasReplacedBefore) {
  kv::NodeInfo former = *cluster_.FindNode(At("h:1"));
  std::erase(cluster_.nodes, former);
  former.state = kv::NodeState::kLeft;
  for (const uint64_t id : {2, 1}) {
    former.id = raft::NodeId(id);
    cluster_.nodes.insert(cluster_.nodes.begin(), former);
  }
  EXPECT_THAT(std::string(Decide("rrrr").status().message()),
              HasSubstr("not a member of the cluster (4 servers"));
  for (const uint64_t id : {1, 2}) {
    cluster_.recovery.order.lost = {raft::NodeId(id)};
    EXPECT_EQ(KindOf("rrrr"), Kind::kJoin) << id;
  }
}

TEST_F(FirstStartTest, AStrangerIsToldTheNamesOfTheCluster) {
  cluster_ = Map("localhost:1\nlocalhost:2\nlocalhost:3\n");
  EXPECT_THAT(std::string(Decide("rrrr").status().message()),
              AllOf(HasSubstr("h:1 is not a member of the cluster"),
                    HasSubstr("--join"),
                    HasSubstr("localhost:1, localhost:2 and localhost:3")));
  EXPECT_FALSE(Decide("rrrr", MayLack::kAnybody).ok());
}

TEST_F(FirstStartTest, TheOrderOfOneFivesLinesMeansNothing) {
  theirs_ = "h:2\nh:1\nh:3\nh:5\nh:4\n";
  const auto here = Decide("nnnn");
  ASSERT_TRUE(here.ok());
  EXPECT_EQ(here->kind, Kind::kBegin);
  std::swap(ours_, theirs_);
  const auto there = Decide("nnnn");
  EXPECT_EQ(there->kind, Kind::kBegin);
  EXPECT_EQ(here->map->cluster_id, there->map->cluster_id);
  EXPECT_EQ(here->map->groups, there->map->groups);
  // Whoever comes later takes what the others have.
  EXPECT_EQ(Decide("rrnn")->map->cluster_id, cluster_.cluster_id);
}

TEST_F(FirstStartTest, FilesThatContradictEachOtherAreNamedWithWhatTheySay) {
  const auto reason = [&](const std::string& ours, const std::string& theirs) {
    ours_ = ours;
    theirs_ = theirs;
    const auto start = Decide("nnnn");
    EXPECT_EQ(start->kind, Kind::kWait);
    EXPECT_EQ(Decide("nnnn", MayLack::kAnybody)->kind, Kind::kWait);
    return start->reason;
  };
  EXPECT_THAT(reason(kFive, "h:1\nh:2\nh:3\nh:4\nx:5\n"),
              AllOf(HasSubstr("the cluster file of h:2 is different"),
                    HasSubstr("only there: x:5; only here: h:5"),
                    Not(HasSubstr("waiting for"))));
  EXPECT_THAT(reason(kFive, absl::StrCat("groups_per_five=3\n", kFive)),
              HasSubstr("groups_per_five is 3 there and 1 here"));
  EXPECT_THAT(reason(kFive, absl::StrCat("group_size=3\n", kFive)),
              HasSubstr("group_size is 3 there and 5 here"));
  EXPECT_THAT(reason(kFive, absl::StrCat("hash_tags=on\n", kFive)),
              HasSubstr("hash_tags is on there and off here"));
  const std::string more = "h:6\nh:7\nh:8\nh:9\nh:10\n";
  EXPECT_THAT(
      reason(kFive + more, more + kFive),
      HasSubstr(
          "the order of its lines gives group 0 the servers h:10, h:6, h:7, "
          "h:8 and h:9, but here the group has h:1, h:2, h:3, h:4 and h:5"));
}

}  // namespace
}  // namespace kv739::server

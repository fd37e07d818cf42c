// Transactions and log entries wait for cold keys outside the loop.
#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "tests/unit/server/host/data_model_fixture.h"

namespace kv739::server {
namespace {

class ColdKeysHostTest : public DataModelHostTest {
 protected:
  void SetUp() override {
    Start();
    cold_ = KeyIn(0, "cold");
    ASSERT_TRUE(Put(cold_, "old").ok());
    cluster_->Tick(10);
    leader_ = cluster_->ElectLeader(Group(0));
  }
  // Its disk does not answer until Thaw().
  void Freeze(int node) {
    cluster_->engine(node)->SetCold(
        [](absl::string_view key) { return absl::StrContains(key, "cold"); });
    cluster_->StallReaders(node, true);
  }
  void FreezeFollowers() {
    for (int node = 0; node < cluster_->size(); ++node) {
      if (node != leader_) Freeze(node);
    }
  }
  void Thaw() {
    for (int node = 0; node < cluster_->size(); ++node) {
      cluster_->StallReaders(node, false);
    }
    cluster_->Tick(20);
  }
  raft::CoreStatus CoreOf(int node) {
    return cluster_->Stats(node).replicas.at(0).core;
  }
  void ExpectEqualStates() {
    for (int node = 0; node < cluster_->size(); ++node) {
      EXPECT_EQ(cluster_->Hash(node, Group(0)).hash,
                cluster_->Hash(leader_, Group(0)).hash);
    }
  }
  kv::Transaction BlindPuts() const {
    kv::Transaction puts;
    for (const std::string& key : {cold_, KeyIn(0)}) {
      puts.branches[kv::kThen]
          .emplace_back(Write(Action::kPut, key, "new"))
          .options.Set(kv::Option::kBlind);
    }
    return puts;
  }

  std::string cold_;
  int leader_ = 0;
};

TEST_F(ColdKeysHostTest, OthersOvertakeATransactionThatWaitsForTheDisk) {
  Freeze(leader_);
  const uint64_t read = Send(Steps({{Action::kGet, cold_}}));
  const uint64_t write = Send(Steps({Write(Action::kAppend, cold_, "er")}));
  EXPECT_TRUE(Do(Steps({Write(Action::kPut, KeyIn(0), "v")})).ok());
  EXPECT_EQ(Get(KeyIn(0)).value, "v");
  EXPECT_FALSE(Answered(read) || Answered(write));
  Thaw();
  EXPECT_TRUE(Await(read).transaction->results.at(0).found);
  EXPECT_TRUE(Await(write).ok());
  EXPECT_EQ(Get(cold_).value, "older");
}

TEST_F(ColdKeysHostTest, AColdKeyAfterManyOthersIsFetchedToo) {
  Freeze(leader_);
  kv::Transaction gets;
  for (size_t n = 0; n <= kv::kMaxReadTogether; ++n) {
    gets.branches[kv::kThen].push_back(
        {Action::kGet, KeyIn(0, absl::StrCat("warm", n, "-"))});
  }
  gets.branches[kv::kThen].push_back({Action::kGet, cold_});
  kv::Transaction with_write = gets;
  with_write.branches[kv::kThen].push_back(Write(Action::kPut, KeyIn(0), "v"));
  const uint64_t read = Send(*kv::TransactionRequest(gets));
  const uint64_t write = Send(*kv::TransactionRequest(with_write));
  EXPECT_FALSE(Get(KeyIn(0)).found);
  EXPECT_FALSE(Answered(read) || Answered(write));
  Thaw();
  EXPECT_EQ(Await(read).transaction->results.back().value, "old");
  EXPECT_TRUE(Await(write).ok());
}

TEST_F(ColdKeysHostTest, HomeWaitsForAParticipantsDisk) {
  Freeze(leader_);
  const uint64_t tag = Send(Steps(
      {Write(Action::kPut, KeyIn(1), "v"), Write(Action::kDelete, cold_)}));
  cluster_->Tick(100);
  EXPECT_FALSE(Answered(tag));
  Thaw();
  EXPECT_TRUE(Await(tag).transaction->results.at(1).found);
  ExpectNothingOpen();
}

TEST_F(ColdKeysHostTest, AServerThatStopsAnswersWhatWaitsForTheDisk) {
  Freeze(leader_);
  const uint64_t tag = Send(Steps({{Action::kGet, cold_}}));
  cluster_->host(leader_)->Stop();
  ASSERT_TRUE(Answered(tag));
  EXPECT_EQ(cluster_->answers()->Of(tag).code, kv::Code::kUnavailable);
}

TEST_F(ColdKeysHostTest, FollowersAcknowledgeWhileTheyFetch) {
  FreezeFollowers();
  const raft::CoreStatus before = CoreOf(leader_);
  ASSERT_TRUE(Do(Steps({Write(Action::kAppend, cold_, "er")})).ok());
  cluster_->Tick(100);
  EXPECT_TRUE(Answered(Send({Write(Action::kPut, KeyIn(0), "v")})));
  EXPECT_LE(CoreOf((leader_ + 1) % 5).applied, before.last_index);
  Thaw();
  EXPECT_EQ(CoreOf(leader_).hard.term, before.hard.term);
  ExpectEqualStates();
}

TEST_F(ColdKeysHostTest, FollowersThatFetchForLongSlowTheLeader) {
  FreezeFollowers();
  ASSERT_TRUE(Do(Steps({Write(Action::kAppend, cold_, "er")})).ok());
  cluster_->Tick(300);
  const uint64_t put = Send({Write(Action::kPut, KeyIn(0), "v")});
  EXPECT_FALSE(Answered(put));
  Thaw();
  EXPECT_TRUE(Await(put).ok());
}

TEST_F(ColdKeysHostTest, ExpiryFetchesItsKeysBeforeItProposes) {
  ASSERT_TRUE(Put(cold_, "v", 100).ok());
  Freeze(leader_);
  cluster_->Tick(50);
  EXPECT_TRUE(Put(KeyIn(0), "v").ok());
  EXPECT_EQ(StatsOf(0).expired_keys, 0u);
  Thaw();
  EXPECT_EQ(StatsOf(0).expired_keys, 1u);
}

TEST_F(ColdKeysHostTest, ExtendedBlindPutsReadNothing) {
  Freeze(leader_);
  FreezeFollowers();
  ASSERT_TRUE(Do(*kv::TransactionRequest(BlindPuts(), kv::Extend())).ok());
  cluster_->Tick(10);
  ExpectEqualStates();
  Thaw();
  EXPECT_EQ(Get(cold_).value, "new");
}

TEST_F(ColdKeysHostTest, OtherBlindPutsStillSayWhetherTheKeyExisted) {
  const kv::Result result = Do(*kv::TransactionRequest(BlindPuts()));
  EXPECT_TRUE(result.transaction->results.at(0).found);
}

}  // namespace
}  // namespace kv739::server

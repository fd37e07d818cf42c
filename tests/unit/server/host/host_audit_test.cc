// Audits through whole hosts: stores that are damaged behind their backs.
#include <gtest/gtest.h>

#include <memory>
#include <optional>
#include <set>
#include <string>
#include <thread>
#include <utility>
#include <variant>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "kv/format/records.h"
#include "server/host/host.h"
#include "server/replica/audit/audit_task.h"
#include "server/replica/replica.h"
#include "tests/support/host_cluster.h"
#include "tests/support/requests.h"

namespace kv739::server {
namespace {

using testing::HostCluster;
using testing::kGroup;
using testing::Make;

class HostAuditTest : public ::testing::Test {
 protected:
  static HostOptions Options() {
    HostOptions options;
    options.audit.collect_ticks = 100;
    options.audit.step_bytes = 100;
    return options;
  }
  explicit HostAuditTest(HostOptions options = Options())
      : cluster(5, options) {
    for (int i = 0; i < 20; ++i) {
      EXPECT_EQ(
          cluster.Call(Make(label::kPut, absl::StrCat("key", i), "v")).code,
          kv::Code::kOk);
    }
    leader = cluster.ElectLeader(kGroup);
    cluster.Tick(10);
  }

  // Another value in the store of this node alone.
  void Damage(int node) {
    std::string key;
    kv::SetDataKey(kGroup, kv::SlotFunction::kHash, "key7", &key);
    std::string record;
    ASSERT_TRUE(*cluster.engine(node)->Get(key, &record));
    record.back() ^= 1;
    auto batch = cluster.engine(node)->NewBatch();
    batch->Put(key, record);
    ASSERT_TRUE(cluster.engine(node)->Apply(batch.get()).ok());
  }
  using Found = std::shared_ptr<std::optional<absl::StatusOr<AuditResult>>>;
  Found Ask(int node) {
    auto found = std::make_shared<Found::element_type>();
    cluster.host(node)->Call(
        RequestAudit(kGroup, [found](auto r) { *found = std::move(r); }));
    return found;
  }
  // Followers of an idle group hear of a commit with the next heartbeat.
  absl::StatusOr<AuditResult> Check(int node, int ticks = 10) {
    const Found found = Ask(node);
    cluster.Tick(ticks);
    EXPECT_TRUE(found->has_value());
    return found->value_or(absl::UnknownError("no answer"));
  }
  std::string ReadStale(int node) {
    Operation read = Make(label::kGetStale, "key7");
    const uint64_t tag = read.tag = ++tag_;
    cluster.Submit(node, std::move(read));
    return cluster.answers()->Of(tag).value;
  }
  ReplicaStats Stats(int node) { return cluster.Stats(node).replicas.at(0); }

  HostCluster cluster;
  int leader = 0;

 private:
  uint64_t tag_ = 5000;
};

TEST_F(HostAuditTest, EqualReplicasAreClean) {
  const auto result = Check(leader);
  ASSERT_TRUE(result.ok()) << result.status();
  EXPECT_TRUE(result->Clean());
  ASSERT_EQ(result->replicas.size(), 5u);
  for (const AuditedReplica& replica : result->replicas) {
    EXPECT_EQ(replica.finding, AuditedReplica::Finding::kEqual);
    EXPECT_EQ(replica.keys, 20u);
  }
  EXPECT_EQ(Stats(leader).audits, 1u);
  EXPECT_EQ(Stats(leader).audit_mismatches, 0u);
}

// A replica that is behind by many audits hashes the first, because nothing
// waits then, and the last.
TEST_F(HostAuditTest, OfTheStatesThatWaitOnlyTheNewestIsHashed) {
  const int slow = (leader + 1) % 5;
  cluster.StallBackground(slow, true);
  const raft::Index first = Check(leader, 150).value().at.index;
  ASSERT_TRUE(Check(leader, 150).ok());
  const raft::Index last = Check(leader, 150).value().at.index;
  std::set<raft::Index> reported;
  cluster.SetArrivalHook([&](const NodeMessage& message) {
    if (message.kind != NodeMessage::Kind::kAudit) return true;
    const AuditMessage decoded = DecodeAuditMessage(message.payload).value();
    reported.insert(std::get<AuditReport>(decoded).at.index);
    return true;
  });
  cluster.StallBackground(slow, false);
  cluster.Settle();
  EXPECT_EQ(reported, (std::set{first, last}));
}

TEST_F(HostAuditTest, ADamagedFollowerIsFoundAndRebuilt) {
  const int damaged = (leader + 1) % 5;
  Damage(damaged);
  const auto result = Check(leader);
  ASSERT_TRUE(result.ok()) << result.status();
  ASSERT_EQ(result->Convicted().size(), 1u);
  EXPECT_EQ(cluster.NodeOf(result->Convicted()[0]), damaged);
  EXPECT_EQ(Stats(leader).audit_mismatches, 1u);
  cluster.Tick(100);
  for (int node = 0; node < 5; ++node) {
    EXPECT_EQ(Stats(node).received.done, node == damaged ? 1 : 0) << node;
    EXPECT_EQ(Stats(node).fault, "");
    EXPECT_TRUE(Stats(node).core.fit);
  }
  EXPECT_EQ(ReadStale(damaged), "v");
  const auto again = Check(leader);
  ASSERT_TRUE(again.ok()) << again.status();
  EXPECT_TRUE(absl::StrContains(again->Describe(), "5 of 5"))
      << again->Describe();
}

class LongRebuildTest : public HostAuditTest {
 protected:
  LongRebuildTest() : HostAuditTest(SmallLimits()) {}
  static HostOptions SmallLimits() {
    HostOptions options = Options();
    options.raft.max_uncommitted_bytes = 20'000;
    options.snapshot = {.entries = 20,
                        .log_bytes = 100'000,
                        .trailing_entries = 5,
                        .min_gap_ms = 0};
    return options;
  }
};

TEST_F(LongRebuildTest, TheLeaderKeepsTheEntriesThatDoNotFitInMemory) {
  const int damaged = (leader + 1) % 5;
  cluster.SetStreamFault(
      [](int, int, int, std::string*) { return HostCluster::Fault::kHold; });
  Damage(damaged);
  ASSERT_TRUE(Check(leader).ok());
  for (int i = 0; i < 200; ++i) {
    ASSERT_TRUE(
        cluster.Call(Make(label::kPut, "large", std::string(1000, 'v'))).ok());
    cluster.Tick(2);  // so slowly that no put is delayed
  }
  const raft::CoreStatus waiting = Stats(damaged).core;
  EXPECT_LT(waiting.last_index - waiting.applied, 30u);
  EXPECT_LE(Stats(leader).core.first_index, waiting.last_index + 1);
  cluster.SetStreamFault(nullptr);
  cluster.Tick(200);
  EXPECT_EQ(Stats(damaged).received.done, 1u);
  EXPECT_EQ(Stats(damaged).core.applied, Stats(leader).core.applied);
}

TEST_F(HostAuditTest, ADamagedLeaderGivesUpItsLeadershipAndIsRebuilt) {
  Damage(leader);
  ASSERT_TRUE(Check(leader).ok());
  cluster.Tick(100);
  const int next = cluster.ElectLeader(kGroup);
  EXPECT_NE(next, leader);
  EXPECT_EQ(cluster.Call(Make(label::kGet, "key7")).value, "v");
  EXPECT_EQ(ReadStale(leader), "v");
  const auto again = Check(next);
  ASSERT_TRUE(again.ok()) << again.status();
  EXPECT_TRUE(absl::StrContains(again->Describe(), "5 of 5"))
      << again->Describe();
}

// A read that meets the damage is reason enough, without any audit.
TEST_F(HostAuditTest, ALeaderThatCannotReadAValueHandsOverAndIsRebuilt) {
  Damage(leader);
  const kv::Result reply = cluster.Call(Make(label::kGet, "key7"));
  EXPECT_EQ(reply.code, kv::Code::kUnavailable) << "others have it";
  cluster.Tick(50);
  EXPECT_NE(cluster.ElectLeader(kGroup), leader);
  EXPECT_EQ(cluster.Call(Make(label::kGet, "key7")).value, "v");
  cluster.Tick(100);
  EXPECT_EQ(Stats(leader).received.done, 1u);
  EXPECT_EQ(Stats(leader).fault, "");
  EXPECT_EQ(ReadStale(leader), "v");
}

// The put is committed, and whoever leads next has done it.
TEST_F(HostAuditTest, APutThatNeedsTheDamagedValueEndsNoServer) {
  Damage(leader);
  Operation put = Make(label::kPut, "key7", "new");
  put.tag = 7;
  cluster.Submit(leader, std::move(put));
  cluster.Tick(100);
  ASSERT_TRUE(cluster.answers()->Has(7));
  EXPECT_EQ(cluster.answers()->Of(7).code, kv::Code::kUnknown);
  EXPECT_TRUE(cluster.running(leader));
  EXPECT_EQ(cluster.Call(Make(label::kGet, "key7")).value, "new");
  cluster.Tick(100);
  EXPECT_EQ(ReadStale(leader), "new");
}

TEST_F(HostAuditTest, WithoutAnybodyElseWhatCanBeReadIsServed) {
  for (int node = 0; node < 5; ++node) {
    if (node != leader) Damage(node);
  }
  Damage(leader);
  // One after the other finds it out.
  for (int i = 0; i < 20; ++i) {
    EXPECT_NE(cluster.Call(Make(label::kGet, "key7")).code, kv::Code::kOk);
    cluster.Tick(20);
  }
  bool served = false;
  for (int i = 0; i < 100 && !served; ++i) {
    served = cluster.Call(Make(label::kGet, "key8")).value == "v";
    cluster.Tick(20);
  }
  EXPECT_TRUE(served);
}

// ---- replicas that lack keys ----

class HostAuditKeysTest : public HostAuditTest {
 protected:
  // This node's store alone, as after a snapshot that ended too early.
  void Lose(int node) {
    auto batch = cluster.engine(node)->NewBatch();
    for (int i = 0; i < 10; ++i) {
      std::string key;
      kv::SetDataKey(kGroup, kv::SlotFunction::kHash, absl::StrCat("key", i),
                     &key);
      batch->Delete(key);
    }
    ASSERT_TRUE(cluster.engine(node)->Apply(batch.get()).ok());
  }
  void EndsWithAllKeysOnAll() {
    for (int i = 0; i < 4000; ++i) {
      cluster.Tick();
      bool all = true;
      for (int node = 0; node < 5; ++node) {
        all = all && cluster.Hash(node, kGroup).keys == 20 &&
              Stats(node).fault.empty();
      }
      if (all) return;
    }
    ADD_FAILURE() << "somebody still lacks keys";
  }
};

TEST_F(HostAuditKeysTest, TheLeaderAloneHasAllAndTheOthersGetThem) {
  for (int node = 0; node < 5; ++node) {
    if (node != leader) Lose(node);
  }
  ASSERT_TRUE(Check(leader).ok());
  EndsWithAllKeysOnAll();
}

TEST_F(HostAuditKeysTest, OneFollowerAloneHasAllAndLeadsSoon) {
  const int rich = (leader + 2) % 5;
  for (int node = 0; node < 5; ++node) {
    if (node != rich) Lose(node);
  }
  const auto result = Check(leader);
  ASSERT_TRUE(result.ok()) << result.status();
  EXPECT_TRUE(result->richest);
  EndsWithAllKeysOnAll();
}

TEST_F(HostAuditTest, OnlyALeaderChecks) {
  const auto result = Check((leader + 1) % 5);
  EXPECT_EQ(result.status().code(), absl::StatusCode::kFailedPrecondition);
}

TEST_F(HostAuditTest, WhoIsAwayIsNotWaitedForLong) {
  cluster.Isolate((leader + 1) % 5, true);
  const auto result = Check(leader, 110);
  ASSERT_TRUE(result.ok()) << result.status();
  EXPECT_TRUE(result->Clean());
  EXPECT_TRUE(absl::StrContains(result->Describe(), "4 of 5"));
}

TEST_F(HostAuditTest, AGroupThatIsNotHereIsNotFound) {
  absl::Status status;
  cluster.host(leader)->Call(RequestAudit(
      raft::GroupId(9), [&](const absl::StatusOr<AuditResult>& result) {
        status = result.status();
      }));
  EXPECT_TRUE(absl::IsNotFound(status)) << status;
}

using TaskDeathTest = HostAuditTest;

TEST_F(TaskDeathTest, OnlyTheOwnerOfTheLoopActsForATask) {
  std::optional<TaskContext> context;
  cluster.host(leader)->ForEachReplica([&](const Replica& replica) {
    context.emplace(const_cast<Replica*>(&replica));
  });
  const auto propose = [&] {
    context->Propose(kv::Op::kAudit, "").IgnoreError();
  };
  EXPECT_DEATH(propose(), "does not own it");
  const auto from_another_thread = [&](ReplicaTask*) {
    std::thread(propose).join();
  };
  EXPECT_DEATH(
      cluster.host(leader)->Call({&kAuditTask, kGroup, from_another_thread}),
      "does not own it");
}

TEST_F(HostAuditTest, WhoHasLittleTimeGetsWhatThereIsByThen) {
  cluster.Isolate((leader + 1) % 5, true);
  const Found found = Ask(leader);
  cluster.host(leader)->Call(HurryAudit(kGroup, 30));
  cluster.Tick(30);
  ASSERT_TRUE(found->has_value() && (*found)->ok());
  EXPECT_TRUE(absl::StrContains((**found)->Describe(), "4 of 5"))
      << (**found)->Describe();
}

TEST_F(HostAuditTest, AnAuditOfALeaderThatIsReplacedHasNoResult) {
  cluster.Isolate(leader, true);
  const Found found = Ask(leader);
  cluster.Tick(99);
  ASSERT_TRUE(found->has_value());
  EXPECT_EQ((*found)->status().code(), absl::StatusCode::kUnavailable);
}

TEST_F(HostAuditTest, ALongAuditWaitsForWhoWasSilentAndIsBack) {
  for (int node = 0; node < 5; ++node) cluster.StallBackground(node, true);
  const Found found = Ask(leader);
  for (int follower = 1; follower < 5; ++follower) {
    cluster.Tick(10);
    cluster.Isolate((leader + follower) % 5, true);
    cluster.Tick(30);
    cluster.Isolate((leader + follower) % 5, false);
  }
  cluster.Tick(1000);
  for (int node = 0; node < 5; ++node) cluster.StallBackground(node, false);
  cluster.Tick(10);
  ASSERT_TRUE(found->has_value() && (*found)->ok());
  EXPECT_TRUE(absl::StrContains((**found)->Describe(), "5 of 5"))
      << (**found)->Describe();
}

TEST_F(HostAuditTest, WritesMeanwhileChangeNothing) {
  const Found found = Ask(leader);
  for (int i = 0; i < 50; ++i) {
    Operation put = Make(label::kPut, "key7", absl::StrCat(i));
    put.tag = 100 + i;
    cluster.Submit(leader, std::move(put));
    if (i % 10 == 0) cluster.Tick();
  }
  cluster.Tick(10);
  ASSERT_TRUE(found->has_value() && (*found)->ok());
  EXPECT_TRUE((**found)->Clean()) << (**found)->Describe();
}

class HostAuditIntervalTest : public HostAuditTest {
 protected:
  static HostOptions WithInterval() {
    HostOptions options = Options();
    options.audit.interval_ticks = 100;
    return options;
  }
  HostAuditIntervalTest() : HostAuditTest(WithInterval()) {}
};

TEST_F(HostAuditIntervalTest, AuditsComeByThemselves) {
  const uint64_t before = Stats(leader).audits;
  cluster.Tick(505);
  EXPECT_GE(Stats(leader).audits, before + 4);
  EXPECT_LE(Stats(leader).audits, before + 6);
}

}  // namespace
}  // namespace kv739::server

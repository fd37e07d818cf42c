// Whether the replicas of a group hold the same, and what follows.
#include "server/replica/audit/audit.h"

#include <gtest/gtest.h>

#include <string>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/types/span.h"
#include "kv/format/command.h"
#include "kv/store/engine.h"
#include "server/replica/audit/audit_task.h"
#include "server/replica/task_table.h"
#include "tests/support/storage/memory_engine.h"

namespace kv739::server {
namespace {

using Finding = AuditedReplica::Finding;
using raft::Index;
using raft::LogPosition;
using raft::NodeId;
using raft::Term;
using NodeIds = std::vector<NodeId>;

constexpr raft::GroupId kGroup{3};
constexpr LogPosition kAt{Term(2), Index(40)};
constexpr uint64_t kInterval = 1000;
constexpr uint64_t kCollect = 100;

NodeIds Ids(std::initializer_list<uint64_t> ids) {
  NodeIds nodes;
  for (uint64_t id : ids) nodes.push_back(NodeId(id));
  return nodes;
}

AuditReport Hash(uint64_t hash, LogPosition at = kAt) {
  AuditReport report;
  report.group = kGroup;
  report.at = at;
  report.hash = hash;
  report.keys = 7;
  report.shares.resize(kv::kCountedShares);
  report.shares[0] = 7;
  return report;
}

// So many keys in the first shares of the slots, none in the others.
AuditReport Counted(uint64_t hash, std::vector<uint64_t> shares) {
  AuditReport report = Hash(hash);
  report.keys = 0;
  for (uint64_t keys : shares) report.keys += keys;
  shares.resize(kv::kCountedShares);
  report.shares = std::move(shares);
  return report;
}

AuditReport Error(absl::StatusCode code, std::string text) {
  AuditReport report;
  report.group = kGroup;
  report.at = kAt;
  report.code = code;
  report.error = std::move(text);
  return report;
}

// ---- the judgement ----

class AuditLeaderTest : public ::testing::Test {
 protected:
  AuditLeaderTest() : leader({kInterval, kCollect}, kGroup, 0) {}

  void Begin(std::initializer_list<uint64_t> voters,
             std::initializer_list<uint64_t> learners = {}) {
    leader.Begin(kAt, {Ids(voters), {}, Ids(learners)}, now);
  }
  bool Report(uint64_t from, uint64_t hash) {
    return leader.Report(NodeId(from), Hash(hash));
  }
  AuditResult End() {
    now += kCollect;
    auto result = leader.Poll(now);
    EXPECT_TRUE(result.has_value());
    return result.value_or(AuditResult());
  }
  static Finding Of(const AuditResult& result, uint64_t node) {
    for (const AuditedReplica& replica : result.replicas) {
      if (replica.node == NodeId(node)) return replica.finding;
    }
    ADD_FAILURE() << "nothing of " << node;
    return Finding::kNotTold;
  }

  AuditLeader leader;
  uint64_t now = 50;
};

TEST_F(AuditLeaderTest, EqualReplicasAreClean) {
  Begin({1, 2, 3});
  EXPECT_TRUE(Report(1, 11));
  EXPECT_TRUE(Report(2, 11));
  EXPECT_FALSE(leader.Poll(now).has_value()) << "one is missing";
  EXPECT_TRUE(Report(3, 11));
  const auto result = leader.Poll(now);
  ASSERT_TRUE(result.has_value()) << "all have reported";
  EXPECT_TRUE(result->Clean());
  EXPECT_TRUE(result->majority);
  EXPECT_EQ(result->hash, 11u);
  EXPECT_EQ(result->at, kAt);
  EXPECT_TRUE(result->Convicted().empty());
  EXPECT_EQ(result->replicas[2].keys, 7u);
  EXPECT_EQ(
      result->Describe(),
      "consistency check of group 3 at index 40: 3 of 3 replicas are equal");
  EXPECT_FALSE(leader.Poll(now + 5000).has_value()) << "a result comes once";
  ASSERT_TRUE(leader.last().has_value());
  EXPECT_EQ(leader.last()->hash, 11u);
}

TEST_F(AuditLeaderTest, WhoDiffersFromTheMajorityIsConvicted) {
  Begin({1, 2, 3, 4, 5});
  for (uint64_t id : {1, 2, 4, 5}) Report(id, 11);
  Report(3, 12);
  const AuditResult result = End();
  EXPECT_EQ(result.Convicted(), Ids({3}));
  EXPECT_FALSE(result.Clean());
  EXPECT_EQ(result.Finding(result.replicas[2]),
            "differs from the majority: 000000000000000c instead of "
            "000000000000000b");
  EXPECT_EQ(result.Finding(result.replicas[0]), "");
}

TEST_F(AuditLeaderTest, ALeaderThatDiffersConvictsItself) {
  Begin({1, 2, 3});
  Report(1, 99);
  Report(2, 11);
  Report(3, 11);
  EXPECT_EQ(End().Convicted(), Ids({1}));
}

TEST_F(AuditLeaderTest, WhoCannotReadItsStateIsConvicted) {
  Begin({1, 2, 3});
  Report(1, 11);
  EXPECT_TRUE(leader.Report(
      NodeId(2), Error(absl::StatusCode::kDataLoss, "block checksum")));
  Report(3, 11);
  const AuditResult result = End();
  EXPECT_EQ(result.Convicted(), Ids({2}));
  EXPECT_EQ(result.Finding(result.replicas[1]),
            "cannot be read: block checksum");
}

TEST_F(AuditLeaderTest, OtherErrorsSayNothingAboutTheState) {
  Begin({1, 2, 3});
  Report(1, 11);
  EXPECT_TRUE(leader.Report(NodeId(2),
                            Error(absl::StatusCode::kUnavailable, "stopping")));
  Report(3, 11);
  const AuditResult result = End();
  EXPECT_TRUE(result.Convicted().empty());
  EXPECT_TRUE(result.Clean());
  EXPECT_EQ(Of(result, 2), Finding::kNotTold);
  EXPECT_EQ(result.Finding(result.replicas[1]),
            "could not be checked: UNAVAILABLE: stopping");
}

TEST_F(AuditLeaderTest, TwoAgainstTwoIsNoMajority) {
  Begin({1, 2, 3, 4});
  Report(1, 11);
  Report(2, 11);
  Report(3, 12);
  Report(4, 12);
  const AuditResult result = End();
  EXPECT_FALSE(result.majority);
  EXPECT_TRUE(result.Convicted().empty());
  EXPECT_FALSE(result.Clean()) << "it is reported";
  EXPECT_TRUE(
      absl::StrContains(result.Describe(), "none is known to be correct"))
      << result.Describe();
  EXPECT_TRUE(absl::StrContains(result.Describe(), "000000000000000c"))
      << "people need the hashes: " << result.Describe();
}

TEST_F(AuditLeaderTest, NorAreThreeDifferentOnes) {
  Begin({1, 2, 3});
  Report(1, 11);
  Report(2, 12);
  Report(3, 13);
  EXPECT_TRUE(End().Convicted().empty());
}

TEST_F(AuditLeaderTest, NorIsOneThatCanReadAmongThoseThatCannot) {
  Begin({1, 2, 3});
  Report(1, 11);
  leader.Report(NodeId(2), Error(absl::StatusCode::kDataLoss, "x"));
  const AuditResult result = End();
  EXPECT_FALSE(result.majority);
  EXPECT_TRUE(result.Convicted().empty());
  EXPECT_FALSE(result.Clean());
}

TEST_F(AuditLeaderTest, NorOneAlone) {
  Begin({1, 2, 3}, {4});
  Report(1, 11);
  leader.Report(NodeId(4), Hash(11));
  const AuditResult result = End();
  EXPECT_FALSE(result.majority);
  EXPECT_TRUE(result.Clean());
  EXPECT_EQ(result.Finding(result.replicas[0]),
            "no other replica to compare with");
}

TEST_F(AuditLeaderTest, ThoseThatReportInTimeAreComparedWithoutTheOthers) {
  Begin({1, 2, 3, 4, 5});
  Report(1, 11);
  Report(2, 11);
  Report(3, 12);
  EXPECT_FALSE(leader.Poll(now + kCollect - 1).has_value());
  const AuditResult result = End();
  EXPECT_EQ(result.Convicted(), Ids({3}));
  EXPECT_EQ(Of(result, 4), Finding::kNotTold);
  EXPECT_EQ(result.Finding(result.replicas[3]), "has not reported");
}

TEST_F(AuditLeaderTest, LearnersAreJudgedAndDoNotJudge) {
  Begin({1, 2, 3}, {4, 5, 6});
  Report(1, 11);
  Report(2, 11);
  Report(3, 12);
  for (uint64_t id : {4, 5, 6}) Report(id, 12);
  EXPECT_EQ(End().Convicted(), Ids({3, 4, 5, 6}));
}

TEST_F(AuditLeaderTest, BothHalvesOfAJointConfigurationReport) {
  leader.Begin(kAt, {Ids({1, 2, 4}), Ids({1, 2, 3}), {}}, now);
  for (uint64_t id : {1, 2, 3}) EXPECT_TRUE(Report(id, 11));
  EXPECT_TRUE(Report(4, 12));
  EXPECT_EQ(leader.Poll(now)->Convicted(), Ids({4}));
}

TEST_F(AuditLeaderTest, AGroupOfOneIsItsOwnMajority) {
  Begin({1});
  Report(1, 11);
  EXPECT_TRUE(leader.Poll(now)->Clean());
}

// ---- who has more is not convicted by who has less ----

class AuditKeysTest : public AuditLeaderTest {
 protected:
  void Report(uint64_t from, uint64_t hash, std::vector<uint64_t> shares) {
    EXPECT_TRUE(leader.Report(NodeId(from), Counted(hash, std::move(shares))));
  }
  // Two of three lack what the third one has.
  AuditResult OneOfThreeHasMore() {
    Begin({1, 2, 3});
    Report(1, 11, {5, 0});
    Report(2, 12, {5, 5});
    Report(3, 11, {5, 0});
    return End();
  }
};

TEST_F(AuditKeysTest, TheOneThatHasAllIsToLead) {
  const AuditResult result = OneOfThreeHasMore();
  EXPECT_FALSE(result.majority);
  EXPECT_TRUE(result.richest);
  EXPECT_EQ(result.hash, 12u);
  EXPECT_FALSE(result.Clean());
  EXPECT_EQ(result.Finding(result.replicas[0]),
            "is missing keys: it has 5 of 10");
  AuditSteps steps;
  steps.successor = NodeId(2);
  steps.again = true;
  EXPECT_EQ(result.Steps(NodeId(1)), steps) << "nobody is rebuilt from less";
}

TEST_F(AuditKeysTest, ItRebuildsFewerThanHalfAtOnce) {
  AuditSteps steps;
  steps.rebuild = Ids({1});
  steps.from_me_alone = true;
  steps.again = true;
  EXPECT_EQ(OneOfThreeHasMore().Steps(NodeId(2)), steps);
  Begin({1, 2, 3, 4, 5}, {6});
  for (uint64_t id : {1, 3, 4, 6}) Report(id, 11, {5, 0});
  Report(2, 12, {5, 5});
  const AuditResult result = End();
  EXPECT_EQ(result.Convicted(), Ids({1, 3, 4, 6}));
  EXPECT_EQ(result.Steps(NodeId(2)).rebuild, Ids({1, 3, 6}))
      << "two voters of five, and the learner";
}

TEST_F(AuditKeysTest, WhoHasLessIsConvictedByTheMajority) {
  Begin({1, 2, 3});
  Report(1, 11, {5, 5});
  Report(2, 12, {5, 4});
  Report(3, 11, {5, 5});
  const AuditResult result = End();
  EXPECT_TRUE(result.majority);
  AuditSteps steps;
  steps.rebuild = Ids({2});
  EXPECT_EQ(result.Steps(NodeId(1)), steps);
}

TEST_F(AuditKeysTest, EachHasWhatTheOtherLacksAndNobodyIsRebuilt) {
  Begin({1, 2, 3});
  Report(1, 11, {5, 5});
  Report(2, 12, {9, 4});
  Report(3, 11, {5, 5});
  const AuditResult result = End();
  EXPECT_FALSE(result.majority);
  EXPECT_FALSE(result.Clean());
  EXPECT_EQ(result.Steps(NodeId(1)), AuditSteps());
  EXPECT_TRUE(
      absl::StrContains(result.Describe(), "none is known to be correct"))
      << result.Describe();
}

// As after disks were put back to copies of different moments.
TEST_F(AuditKeysTest, OfPartedHistoriesThatOfMostCountsIfNobodyHasMore) {
  Begin({1, 2, 3});
  Report(1, 11, {5, 5});
  Report(2, 12, {6, 4});
  Report(3, 11, {5, 5});
  EXPECT_EQ(End().Steps(NodeId(1)).rebuild, Ids({2}));
}

TEST_F(AuditKeysTest, TwoRichOnesThatDifferAreLeftToPeople) {
  Begin({1, 2, 3});
  Report(1, 11, {5, 6});
  Report(2, 12, {5, 6});
  Report(3, 13, {5, 5});
  EXPECT_EQ(End().Steps(NodeId(1)), AuditSteps());
}

TEST_F(AuditKeysTest, ALearnerThatHasMoreSavesItselfAndNobodyElse) {
  Begin({1, 2, 3}, {4});
  for (uint64_t id : {1, 2, 3}) Report(id, 11, {5});
  Report(4, 12, {6});
  const AuditResult result = End();
  EXPECT_EQ(result.Steps(NodeId(1)), AuditSteps());
  EXPECT_FALSE(result.Clean());
}

TEST_F(AuditKeysTest, WhatIsLeftToDoBringsAnotherAudit) {
  leader.Applied(now);
  const AuditResult result = OneOfThreeHasMore();
  EXPECT_FALSE(leader.Due(now));
  leader.AskLater(now);
  EXPECT_FALSE(leader.Due(now));
  EXPECT_TRUE(leader.Due(now + kInterval - 1));
  Begin({1, 2, 3});
  EXPECT_FALSE(leader.Due(now + kInterval - 1));
}

// ---- reports that do not count ----

TEST_F(AuditLeaderTest, TheFirstReportOfAReplicaCounts) {
  Begin({1, 2, 3});
  EXPECT_TRUE(Report(2, 11));
  EXPECT_FALSE(Report(2, 12));
  EXPECT_TRUE(
      leader.Report(NodeId(3), Error(absl::StatusCode::kUnavailable, "")));
  EXPECT_FALSE(Report(3, 11));
  EXPECT_TRUE(Report(1, 11));
  EXPECT_TRUE(leader.Poll(now)->Clean());
}

TEST_F(AuditLeaderTest, ReportsOfStrangersAndOtherPositionsAreIgnored) {
  EXPECT_FALSE(Report(1, 11)) << "no audit is open";
  Begin({1, 2, 3});
  EXPECT_FALSE(Report(9, 11));
  EXPECT_FALSE(leader.Report(NodeId(1), Hash(11, {Term(2), Index(39)})));
  EXPECT_FALSE(leader.Report(NodeId(1), Hash(11, {Term(1), Index(40)})));
  AuditReport other = Hash(11);
  other.group = raft::GroupId(4);
  EXPECT_FALSE(leader.Report(NodeId(1), other));
  EXPECT_EQ(Of(End(), 1), Finding::kNotTold);
}

TEST_F(AuditLeaderTest, LateReportsAreIgnored) {
  Begin({1, 2, 3});
  Report(1, 11);
  Report(2, 11);
  End();
  EXPECT_FALSE(Report(3, 12));
  EXPECT_TRUE(leader.last()->Convicted().empty());
}

// ---- when ----

TEST_F(AuditLeaderTest, AuditsComeOnceInAnInterval) {
  uint64_t begun = 0;
  uint64_t last = 0;
  for (now = 0; now < 10 * kInterval; ++now) {
    if (leader.Due(now)) {
      EXPECT_EQ(now - last, begun > 0 ? kInterval : now);
      last = now;
      ++begun;
      Begin({1});
      Report(1, 11);
    }
    leader.Poll(now);
  }
  EXPECT_GE(begun, 9u);
  EXPECT_LE(begun, 10u);
}

TEST_F(AuditLeaderTest, AProposalThatWasRefusedComesAgain) {
  now = 2 * kInterval;
  EXPECT_TRUE(leader.Due(now));
  EXPECT_TRUE(leader.Due(now + 1));
  Begin({1, 2, 3});
  EXPECT_FALSE(leader.Due(now + 1));
}

TEST_F(AuditLeaderTest, AnAuditThatAnotherLeaderBeganCountsForTheInterval) {
  now = kInterval - 1;
  leader.Applied(now);
  EXPECT_FALSE(leader.Due(2 * kInterval - 2));
  EXPECT_TRUE(leader.Due(2 * kInterval - 1));
}

TEST_F(AuditLeaderTest, OneThatIsAskedForComesAtOnce) {
  leader.Applied(now);
  EXPECT_FALSE(leader.Due(now));
  leader.Ask();
  EXPECT_TRUE(leader.Due(now));
  Begin({1, 2, 3});
  EXPECT_FALSE(leader.Due(now));
}

TEST_F(AuditLeaderTest, OneThatIsAskedForWhileAnotherRunsFollowsIt) {
  Begin({1, 2, 3});
  leader.Ask();
  EXPECT_FALSE(leader.Due(now));
  End();
  EXPECT_TRUE(leader.Due(now));
}

TEST_F(AuditLeaderTest, WithoutAnIntervalOnlyWhenAsked) {
  AuditLeader quiet({0, kCollect}, kGroup, 0);
  EXPECT_FALSE(quiet.Due(1000000));
  quiet.Ask();
  EXPECT_TRUE(quiet.Due(1000000));
}

TEST_F(AuditLeaderTest, GroupsAreSpreadOverTheInterval) {
  int early = 0;
  for (uint64_t g = 0; g < 100; ++g) {
    AuditLeader other({kInterval, kCollect}, raft::GroupId(g), 0);
    EXPECT_FALSE(other.Due(0));
    EXPECT_TRUE(other.Due(kInterval));
    early += other.Due(kInterval / 2) ? 1 : 0;
  }
  EXPECT_GT(early, 30);
  EXPECT_LT(early, 70);
}

// A leader that is deposed in the middle has no result; what the others report
// to the new one is of an audit that it did not begin.
TEST_F(AuditLeaderTest, AChangeOfLeadersEndsAnAudit) {
  AuditLeader next({kInterval, kCollect}, kGroup, 0);
  Begin({1, 2, 3});
  Report(1, 11);
  leader.StepDown();
  next.Applied(now);
  EXPECT_FALSE(leader.open());
  EXPECT_FALSE(Report(2, 12));
  EXPECT_FALSE(next.Report(NodeId(2), Hash(12)));
  EXPECT_FALSE(leader.Poll(now + kCollect).has_value());
  EXPECT_TRUE(next.Due(now + kInterval));
}

TEST_F(AuditLeaderTest, TheLastResultOutlivesTheLeadership) {
  Begin({1, 2, 3});
  Report(1, 11);
  End();
  leader.StepDown();
  ASSERT_TRUE(leader.last().has_value());
  EXPECT_EQ(leader.last()->at, kAt);
}

// ---- messages ----

TEST(AuditMessageTest, GoesThereAndBack) {
  for (const AuditMessage& message :
       {AuditMessage(Hash(~uint64_t{0})),
        AuditMessage(Error(absl::StatusCode::kDataLoss, "torn")),
        AuditMessage(Counted(9, {1, 2, 3})),
        AuditMessage(AuditVerdict{kGroup, kAt, "differs", {}, false}),
        AuditMessage(AuditVerdict{kGroup, kAt, "is missing keys", 300, true}),
        AuditMessage(AuditCall{kGroup, kAt}),
        AuditMessage(AuditPosition{kGroup, kAt})}) {
    const auto back = DecodeAuditMessage(EncodeAuditMessage(message));
    ASSERT_TRUE(back.ok()) << back.status();
    EXPECT_EQ(*back, message);
  }
}

TEST(AuditMessageTest, EveryDamageOfLengthAndHeadIsRefused) {
  for (const std::string& bytes :
       {EncodeAuditMessage(Hash(5)),
        EncodeAuditMessage(Error(absl::StatusCode::kDataLoss, "torn")),
        EncodeAuditMessage(AuditVerdict{kGroup, kAt, "differs", {}, false}),
        EncodeAuditMessage(AuditVerdict{kGroup, kAt, "differs", 300, true}),
        EncodeAuditMessage(Counted(9, {1, 2, 3})),
        EncodeAuditMessage(AuditCall{kGroup, kAt})}) {
    for (size_t size = 0; size < bytes.size(); ++size) {
      EXPECT_FALSE(DecodeAuditMessage(bytes.substr(0, size)).ok()) << size;
    }
    EXPECT_FALSE(DecodeAuditMessage(bytes + "x").ok());
    for (size_t i : {0, 1}) {
      std::string other = bytes;
      other[i] = 9;
      EXPECT_FALSE(DecodeAuditMessage(other).ok());
    }
  }
  // A code that there is none, no code without counts, a hash beside an error.
  const auto with_code = [](AuditReport report, int code) {
    report.shares.clear();
    report.code = static_cast<absl::StatusCode>(code);
    return DecodeAuditMessage(EncodeAuditMessage(report));
  };
  EXPECT_FALSE(with_code(Error(absl::StatusCode::kDataLoss, ""), 17).ok());
  EXPECT_FALSE(with_code(Hash(5), 0).ok());
  EXPECT_FALSE(with_code(Hash(5), 15).ok());
}

TEST(AuditMessageTest, CountsThatDoNotAddUpAreRefused) {
  AuditReport report = Counted(9, {1, 2, 3});
  ++report.keys;
  EXPECT_FALSE(DecodeAuditMessage(EncodeAuditMessage(report)).ok());
  report = Counted(9, {1, 2, 3});
  report.shares[1] = ~uint64_t{0};
  EXPECT_FALSE(DecodeAuditMessage(EncodeAuditMessage(report)).ok());
}

TEST(AuditMessageTest, LongTextsAreCut) {
  const auto back = DecodeAuditMessage(EncodeAuditMessage(
      Error(absl::StatusCode::kDataLoss, std::string(10000, 'x'))));
  ASSERT_TRUE(back.ok());
  EXPECT_EQ(std::get<AuditReport>(*back).error.size(), kMaxAuditText);
}

TEST(AuditMessageTest, AHashOfAnotherIndexIsNoReport) {
  kv::StateMachine::StateHash hash;
  hash.index = Index(41);
  EXPECT_EQ(MakeAuditReport(kGroup, kAt, hash).code,
            absl::StatusCode::kInternal);
  hash.index = Index(40);
  hash.hash = 5;
  EXPECT_EQ(MakeAuditReport(kGroup, kAt, hash).hash, 5u);
  EXPECT_EQ(MakeAuditReport(kGroup, kAt, absl::DataLossError("x")).code,
            absl::StatusCode::kDataLoss);
}

// ---- hashing at exactly one index ----

raft::Entry Entry(uint64_t index, const kv::Command& command) {
  return {Term(1), Index(index), raft::EntryKind::kCommand,
          raft::MakePayload(kv::EncodeCommand(command))};
}
raft::Entry Put(uint64_t index, absl::string_view key,
                absl::string_view value) {
  kv::Command command;
  command.stamp = index << 16;
  command.key = key;
  command.value = value;
  return Entry(index, command);
}
raft::Entry Audit(uint64_t index) {
  kv::Command command;
  command.op = kv::Op::kAudit;
  command.stamp = index << 16;
  return Entry(index, command);
}

TEST(ApplyBatchTest, AnEntryOfATaskIsAlone) {
  const raft::Entry noop{Term(1), Index(2), raft::EntryKind::kNoop,
                         raft::MakePayload("")};
  std::deque<raft::Entry> rest = {noop, Put(3, "a", "1"), Audit(4), Audit(5),
                                  Put(6, "b", "2")};
  EXPECT_EQ(NextBatch(rest, 1).count, 1u);
  using Batches = std::vector<std::pair<size_t, const TaskType*>>;
  Batches batches;
  while (!rest.empty()) {
    const ApplyBatch batch = NextBatch(rest, 6);
    batches.emplace_back(batch.count, batch.task);
    rest.erase(rest.begin(),
               rest.begin() + static_cast<ptrdiff_t>(batch.count));
  }
  EXPECT_EQ(
      batches,
      (Batches{
          {2, nullptr}, {1, &kAuditTask}, {1, &kAuditTask}, {1, nullptr}}));
}

// One replica, and what it reports while it applies entries in batches that end
// where NextBatch says, or are cut elsewhere too.
class AuditedMachine {
 public:
  AuditedMachine() : engine_(kv::NewMemoryEngine()) {
    EXPECT_TRUE(kv::StateMachine::Create(engine_.get(), kGroup,
                                         {Ids({1, 2, 3}), {}, {}})
                    .ok());
    machine_ = *kv::StateMachine::Open(engine_.get(), kGroup);
  }

  void Apply(const std::vector<raft::Entry>& entries, size_t at_most) {
    auto rest = absl::MakeConstSpan(entries);
    while (!rest.empty()) {
      const ApplyBatch batch = NextBatch({rest.begin(), rest.end()}, at_most);
      std::vector<kv::ApplyResult> results;
      ASSERT_TRUE(machine_->Apply(rest.subspan(0, batch.count), &results).ok());
      rest.remove_prefix(batch.count);
      if (batch.task != &kAuditTask) continue;
      jobs_.emplace_back(machine_->applied(), machine_->BeginHash());
    }
  }
  // The background thread comes to it only now.
  std::vector<AuditReport> Run() {
    std::vector<AuditReport> reports;
    for (const auto& [at, job] : std::exchange(jobs_, {})) {
      reports.push_back(MakeAuditReport(kGroup, at, job->Run()));
    }
    return reports;
  }
  kv::StateMachine& machine() { return *machine_; }

 private:
  std::unique_ptr<kv::MemoryEngine> engine_;
  std::unique_ptr<kv::StateMachine> machine_;
  std::vector<
      std::pair<raft::LogPosition, std::unique_ptr<kv::StateMachine::HashJob>>>
      jobs_;
};

std::vector<raft::Entry> Writes(uint64_t first, uint64_t last, uint64_t audit) {
  std::vector<raft::Entry> entries;
  for (uint64_t i = first; i <= last; ++i) {
    const std::string key = "key" + std::to_string(i % 7);
    entries.push_back(i == audit ? Audit(i) : Put(i, key, std::to_string(i)));
  }
  return entries;
}

TEST(AuditHashTest, IsOfTheEntryWhateverIsAppliedMeanwhile) {
  uint64_t hash = 0;
  for (size_t at_most : {1, 3, 100}) {
    AuditedMachine replica;
    replica.Apply(Writes(2, 60, /*audit=*/20), at_most);
    const auto reports = replica.Run();
    ASSERT_EQ(reports.size(), 1u);
    EXPECT_EQ(reports[0].code, absl::StatusCode::kOk) << reports[0].error;
    EXPECT_EQ(reports[0].at.index, Index(20));
    EXPECT_EQ(reports[0].keys, 7u);
    if (hash == 0) hash = reports[0].hash;
    EXPECT_EQ(reports[0].hash, hash);
    EXPECT_NE(replica.machine().Hash()->hash, hash) << "it has gone on";
  }
}

TEST(AuditHashTest, AnotherValueIsAnotherHash) {
  AuditedMachine a;
  AuditedMachine b;
  auto entries = Writes(2, 20, /*audit=*/20);
  a.Apply(entries, 100);
  entries[4] = Put(6, "key6", "7");
  b.Apply(entries, 100);
  // Overwritten or not: versions and values of the state count.
  EXPECT_EQ(a.Run()[0].hash, b.Run()[0].hash) << "6 was overwritten by 13";
  AuditedMachine c;
  entries[11] = Put(13, "key6", "other");
  c.Apply(entries, 100);
  a.Apply({Audit(21)}, 1);
  c.Run();
  c.Apply({Audit(21)}, 1);
  EXPECT_NE(a.Run()[0].hash, c.Run()[0].hash);
}

TEST_F(AuditLeaderTest, ALargeStateIsWaitedForAndReadLessOften) {
  constexpr uint64_t kHashing = 5 * kCollect;
  Begin({1, 2, 3});
  leader.Applied(now);
  now += kHashing;
  EXPECT_FALSE(leader.Poll(now));
  leader.Hashed(now);
  Report(1, 7);
  EXPECT_FALSE(leader.Poll(now + kCollect));
  Report(2, 7);
  Report(3, 7);
  EXPECT_TRUE(leader.Poll(now + kCollect).value_or(AuditResult()).majority);
  EXPECT_FALSE(leader.Due(now + 99 * kHashing));
  EXPECT_TRUE(leader.Due(now + 100 * kHashing));
}

}  // namespace
}  // namespace kv739::server

// The decisions of a recovery, and what it does to one group's state.
#include <gtest/gtest.h>

#include <memory>
#include <string>
#include <vector>

#include "absl/strings/match.h"
#include "client/recovery/rules.h"
#include "kv/apply/renewal.h"
#include "kv/apply/state_machine.h"
#include "kv/base/fields.h"
#include "kv/feed/feed_writer.h"
#include "kv/format/command.h"
#include "kv/format/control.h"
#include "tests/simulation/machine/sim_store.h"

namespace kv739::recovery {
namespace {

using raft::GroupId;
using raft::Index;
using raft::NodeId;
using raft::Term;

kv::SurveyedMap MapOfGroups(uint64_t count) {
  kv::SurveyedMap map;
  for (uint64_t id = 0; id < count; ++id) {
    map.groups.emplace_back().id = GroupId(id);
  }
  map.owners.assign(kv::kSlotCount, GroupId(0));
  return map;
}

TEST(RecoveryRules, TheCopyFromTheLatestMoveOwnsASlot) {
  const kv::SurveyedMap map = MapOfGroups(2);
  std::vector<GroupId> expected = map.owners;
  expected[1] = GroupId(1);
  expected[3] = GroupId(7);  // removed
  Holdings holdings;
  holdings[GroupId(0)] = {true, {{0, 4}, {1, 4}}, {}, {}};
  holdings[GroupId(1)] = {true, {{0, 5}}, {}, {}};
  const Assignment assignment = AssignSlots(map, expected, holdings);
  EXPECT_EQ(assignment.owners[0], GroupId(1));  // the map missed the cutover
  EXPECT_EQ(assignment.owners[1], GroupId(0));  // the cutover was lost
  EXPECT_EQ(assignment.owners[2], GroupId(0));
  EXPECT_EQ(assignment.owners[3], GroupId(1));  // it has fewer slots
  EXPECT_EQ(assignment.lost.front(), 2);
  EXPECT_EQ(assignment.lost.size(), kv::kSlotCount - 2);
}

TEST(RecoveryRules, ListsOnlyTransactionsThatMayBeHalfDone) {
  const GroupId healthy(0);
  const GroupId broken(1);
  kv::SurveyedMap map = MapOfGroups(2);
  map.recovery.closed = {broken};
  Plan plan;
  GroupPlan& group = plan.groups.emplace_back();
  group.id = broken;
  group.chosen = "a:1";
  group.survivors = {{NodeId(1), "a:1", {Term(2), Index(60)}, Index(50), ""}};
  Holdings holdings;
  holdings[healthy].intents = {
      {{broken, Term(2), 1}, Index(7), {"undecided"}, {0}},
      {{broken, Term(2), 2}, Index(8), {"decided"}, {0}}};
  holdings[broken].decisions = {
      {{broken, Term(2), 2}, Index(55), {{healthy, Index(8)}}}};
  holdings[healthy].decisions = {
      {{healthy, Term(2), 3}, Index(9), {{broken, Index(40)}}},  // finished
      {{healthy, Term(2), 4}, Index(10), {{broken, Index(70)}}}};
  const std::vector<HalfDone> found = FindHalfDone(plan, map, holdings);
  ASSERT_EQ(found.size(), 2u);
  EXPECT_EQ(found[0].cause, HalfDone::Cause::kPrepareLost);
  EXPECT_EQ(found[0].groups, std::vector{broken});
  EXPECT_EQ(found[1].cause, HalfDone::Cause::kDecisionLost);
  EXPECT_EQ(found[1].keys, std::vector<std::string>{"undecided"});
}

TEST(RecoveryRules, AChangedOrCutPlanIsRejected) {
  Plan plan;
  plan.lost = {"a:1"};
  plan.groups.emplace_back().slots = {0, 9, 4095};
  const std::string bytes = EncodePlan(plan);
  EXPECT_EQ(DecodePlan(bytes).value().groups[0].slots, plan.groups[0].slots);
  for (size_t n = 0; n < bytes.size(); n += n < 40 ? 1 : 37) {
    std::string changed = bytes;
    changed[n] = static_cast<char>(changed[n] ^ 1);
    EXPECT_FALSE(DecodePlan(changed).ok()) << n;
    EXPECT_FALSE(DecodePlan(bytes.substr(0, n)).ok()) << n;
  }
}

// Servers a:1 and a:2 have survived from five. The first has the longer log.
class TwoSurvivors : public Environment {
 public:
  TwoSurvivors() {
    report.map = MapOfGroups(1);
    report.map.epoch = 1;
    report.map.generation = 7;
    kv::SurveyedReplica& replica = report.replicas.emplace_back();
    for (uint64_t id = 1; id <= 5; ++id) {
      report.map.servers.push_back({NodeId(id), "a:" + std::to_string(id)});
      replica.voters.emplace_back(id);
    }
    report.map.groups[0].members = replica.voters;
    replica.backups.emplace_back().name = "nightly";
  }

  uint64_t NowMillis() override { return 0; }
  uint64_t WallMillis() override { return 0; }
  uint64_t Random() override { return 4; }
  void Sleep(uint64_t /*ms*/) override {}
  bool stop_requested() override { return false; }
  std::vector<absl::StatusOr<std::string>> Ask(
      const std::vector<Question>& questions, uint64_t /*ms*/) override {
    std::vector<absl::StatusOr<std::string>> responses;
    responses.reserve(questions.size());
    for (const Question& one : questions) responses.push_back(Respond(one));
    return responses;
  }
  absl::StatusOr<Plan> Make() {
    return MakePlan(this, {"a:2"}, {"a:3", "a:4", "a:5"});
  }

  kv::SurveyReport report;
  uint64_t corrupt_up_to = 0;

 private:
  absl::StatusOr<std::string> Respond(const Question& question) {
    const auto id = static_cast<uint64_t>(question.server.back() - '0');
    if (id > 2) return absl::UnavailableError("down");
    if (kv::DecodeRecoveryRequest(question.request)->index() != 0) {
      if (id <= corrupt_up_to) return absl::DataLossError("bad block");
      return kv::EncodeFields(uint64_t{42});
    }
    report.self = NodeId(id);
    report.replicas[0].last = {Term(3), Index(100 - id)};
    report.replicas[0].backups[0].point_unix_ms = 1000 - id;
    return kv::EncodeFields(report);
  }
};

TEST(RecoveryRules, AMajorityInDoubtCannotElectALeader) {
  TwoSurvivors cluster;
  kv::SurveyedReplica& replica = cluster.report.replicas[0];
  replica.voters.resize(3);
  cluster.report.map.groups[0].members = replica.voters;
  EXPECT_TRUE(absl::StrContains(cluster.Make().status().message(),
                                "nothing to recover"));
  replica.fault = kv::SurveyedReplica::kInDoubt;
  EXPECT_EQ(cluster.Make().value().groups.at(0).chosen, "a:1");
}

TEST(RecoveryRules, ChoosesTheLongestLogThatIsReadable) {
  TwoSurvivors cluster;
  GroupPlan group = cluster.Make().value().groups.at(0);
  EXPECT_EQ(group.chosen, "a:1");
  EXPECT_EQ(group.keys, 42u);
  EXPECT_TRUE(group.newer_backups.empty());
  cluster.corrupt_up_to = 1;
  group = cluster.Make().value().groups.at(0);
  EXPECT_EQ(group.chosen, "a:2");
  EXPECT_EQ(group.survivors[0].fault, "corrupt: bad block");
  EXPECT_EQ(group.newer_backups, std::vector<std::string>{"nightly"});
  cluster.corrupt_up_to = 2;
  EXPECT_TRUE(absl::IsFailedPrecondition(cluster.Make().status()));
}

TEST(RecoveryRules, NeedsAClusterThatHasOpened) {
  TwoSurvivors cluster;
  cluster.report.map.generation = 0;
  EXPECT_TRUE(
      absl::StrContains(cluster.Make().status().message(), "has never opened"));
}

TEST(RecoveryRules, RenewalEndsSessionsAndSubscriptions) {
  world::SimStore store(kv::NewMemoryEngine());
  const GroupId group(1);
  ASSERT_TRUE(
      kv::StateMachine::Create(&store, group, {{NodeId(5)}, {}, {}}).ok());
  const auto machine = kv::StateMachine::Open(&store, group).value();
  const auto apply = [&](kv::Op op, const std::string& value) {
    kv::Command command;
    command.op = op;
    command.value = value;
    command.weight = op == kv::Op::kControl ? 1 : 0;
    const raft::Entry entry{Term(1), machine->applied().index + 1,
                            raft::EntryKind::kCommand,
                            raft::MakePayload(kv::EncodeCommand(command))};
    ASSERT_TRUE(machine->Apply({&entry, 1}, nullptr).ok());
  };
  kv::HoldFeed hold;
  hold.info.name = "nightly";
  hold.info.mode = kv::BackupInfo::Mode::kContinuous;
  hold.lifetime_ms = 1000;
  apply(kv::Op::kOpenSession, "");
  apply(kv::Op::kControl, kv::EncodeControl(hold));
  apply(kv::Op::kControl, kv::EncodeControl(kv::Subscribe{"p", 1000}));
  ASSERT_EQ(machine->feed().table().subscriptions().size(), 2u);
  ASSERT_EQ(machine->session_count(), 1u);

  auto map = std::make_shared<kv::ClusterMap>();
  map->recovery.floor = 777;
  const kv::Renewal renewal{{Term(9), Index(900)}, NodeId(6), map};
  ASSERT_TRUE(kv::RenewState(&store, group, renewal).ok());
  store.Crash();
  ASSERT_TRUE(machine->Reload().ok());
  EXPECT_EQ(machine->applied(), renewal.start);
  EXPECT_EQ(machine->configuration().voters, std::vector{NodeId(6)});
  EXPECT_EQ(machine->last_version(), 777u);
  EXPECT_EQ(machine->session_count(), 0u);
  EXPECT_GT(machine->last_session_number(), uint64_t{1} << 30);
  EXPECT_FALSE(machine->feed().subscribed());
  EXPECT_TRUE(machine->feed().table().named().at(0).info.chain_lost);
}

}  // namespace
}  // namespace kv739::recovery

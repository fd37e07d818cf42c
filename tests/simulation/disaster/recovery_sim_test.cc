// Recoveries from a lost majority, in whole simulated clusters.
// KV739_DISASTERS=FIRST-LAST runs other seeds; a single seed is also traced.
#include <gtest/gtest.h>

#include <cstdlib>
#include <string>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_split.h"
#include "kv/request/recovery.h"
#include "server/log/logging.h"
#include "tests/simulation/disaster/disaster.h"
#include "tests/simulation/machine/sim_server.h"

namespace kv739::world {
namespace {

class RecoveryTest : public ::testing::Test {
 protected:
  static void Log(const char* level) {
    server::LogOptions options;
    options.level = level;
    ASSERT_TRUE(server::StartLogging(options).ok());
  }
  void SetUp() override { Log("error"); }

  static void ExpectError(const absl::Status& status, absl::StatusCode code,
                          absl::string_view words) {
    EXPECT_EQ(status.code(), code) << status;
    EXPECT_TRUE(absl::StrContains(status.message(), words)) << status;
  }
};

TEST_F(RecoveryTest, AnyLossAtAnyStep) {
  uint64_t first = 1;
  uint64_t last = 20;
  if (const char* const seeds = std::getenv("KV739_DISASTERS")) {
    const std::pair<std::string, std::string> range =
        absl::StrSplit(seeds, '-');
    ASSERT_TRUE(absl::SimpleAtoi(range.first, &first));
    if (!absl::SimpleAtoi(range.second, &last)) last = first;
  }
  if (first == last) Log("info");
  size_t lost = 0;
  size_t reassigned = 0;
  size_t half_done = 0;
  for (uint64_t seed = first; seed <= last; ++seed) {
    Disaster disaster(seed, DrawDisaster(seed), /*trace=*/first == last);
    EXPECT_EQ(disaster.Run(), "") << "KV739_DISASTERS=" << seed;
    lost += disaster.report().lost_slots.size();
    reassigned += disaster.report().reassigned_slots.size();
    half_done += disaster.report().half_done.size();
  }
  if (last - first < 19) return;
  EXPECT_GT(lost, 0u);
  EXPECT_GT(reassigned, 0u);
  EXPECT_GT(half_done, 0u);
}

TEST_F(RecoveryTest, GroupsOfThreeStayAtThree) {
  uint64_t seed = 0;
  for (DisasterShape shape : std::vector<DisasterShape>{{8, 1, {0, 1}},
                                                        {7, 2, {3, 4}},
                                                        {9, 1, {0, 1, 2}},
                                                        {6, 1, {3, 4, 5}}}) {
    shape.group_size = 3;
    EXPECT_EQ(Disaster(++seed, shape).Run(), "") << seed;
  }
}

TEST_F(RecoveryTest, PlansMustNameExactlyTheLostServers) {
  Disaster disaster(1, {5, 1, {0, 1, 2}});
  disaster.RunUntilLoss();
  const auto plan = [&](const std::vector<std::string>& lost) {
    return recovery::MakePlan(&disaster.command(), {"sim:5000", "sim:5004"},
                              lost)
        .status();
  };
  ExpectError(plan({"sim:5000", "sim:5001"}), absl::StatusCode::kUnavailable,
              "no response from sim:5002");
  ExpectError(plan({"sim:5000", "sim:5001", "sim:5002", "sim:5003"}),
              absl::StatusCode::kFailedPrecondition,
              "sim:5003 is named as lost, but it responds");
  ExpectError(plan({"sim:7"}), absl::StatusCode::kInvalidArgument,
              "not a server of this cluster");
  disaster.world().servers()[0]->Start();
  disaster.Pass(3 * kSecond);
  ExpectError(plan({"sim:5001", "sim:5002"}),
              absl::StatusCode::kFailedPrecondition, "nothing to recover");
}

TEST_F(RecoveryTest, IsRefusedWhileASurvivorHearsALostServer) {
  Disaster disaster(2, {5, 1, {0, 1, 2}});
  disaster.RunUntilLoss();
  const recovery::Plan plan = disaster.MakePlan().value();
  disaster.command().unreachable = {"sim:5000"};
  disaster.world().servers()[0]->Start();
  disaster.Pass(3 * kSecond);
  ExpectError(disaster.MakePlan().status(),
              absl::StatusCode::kFailedPrecondition, "still hears from");
  ExpectError(ApplyPlan(&disaster.command(), plan).status(),
              absl::StatusCode::kFailedPrecondition, "still hears from");
  SimClient* const client = disaster.world().clients()[1].get();
  disaster.Await(20 * kSecond, [&] {
    return disaster.Put(client, "filler/key").ok() ? "" : "no write succeeds";
  });
  EXPECT_EQ(disaster.world().checks().failure(), "");
}

TEST_F(RecoveryTest, AnOutdatedPlanChangesNothing) {
  Disaster disaster(2, {5, 1, {0, 1, 2}});
  disaster.RunUntilLoss();
  const recovery::Plan plan = disaster.MakePlan().value();
  DisasterOperator& command = disaster.command();
  command.InterruptAfter(2);  // with the barrier raised
  ASSERT_TRUE(absl::IsCancelled(ApplyPlan(&command, plan).status()));

  SimServer& returned = *disaster.world().servers()[0];
  SimClient* const client = disaster.world().clients()[1].get();
  returned.Start();
  disaster.Pass(2 * kSecond);
  EXPECT_FALSE(disaster.Put(client, "filler/key").ok());
  ExpectError(ApplyPlan(&command, plan).status(),
              absl::StatusCode::kFailedPrecondition, "but it responds");
  disaster.Await(20 * kSecond, [&] {
    return disaster.Put(client, "filler/key").ok() ? "" : "no write succeeds";
  });

  returned.Crash(true, 0);
  disaster.Pass(2 * kSecond);
  ExpectError(ApplyPlan(&command, plan).status(), absl::StatusCode::kAborted,
              "have changed since the plan was made");
  EXPECT_TRUE(ApplyPlan(&command, disaster.MakePlan().value()).ok());
  ExpectError(ApplyPlan(&command, plan).status(),
              absl::StatusCode::kFailedPrecondition, "outdated");
  EXPECT_EQ(disaster.world().checks().failure(), "");
}

TEST_F(RecoveryTest, APlanThatHasBegunStands) {
  Disaster disaster(3, {5, 2, {0, 1, 2}});
  disaster.RunUntilLoss();
  const recovery::Plan plan = disaster.MakePlan().value();
  const recovery::Plan rival = disaster.MakePlan().value();
  DisasterOperator& command = disaster.command();
  command.InterruptAfter(4);  // with the first request to the seed sent
  ASSERT_TRUE(absl::IsCancelled(ApplyPlan(&command, plan).status()));

  EXPECT_TRUE(absl::IsFailedPrecondition(ApplyPlan(&command, rival).status()));
  const recovery::Plan again = disaster.MakePlan().value();
  EXPECT_TRUE(again.resumes);
  EXPECT_EQ(EncodePlan(again), EncodePlan(plan));
  const recovery::Report report = ApplyPlan(&command, again).value();
  EXPECT_FALSE(report.was_done);
  EXPECT_EQ(report.short_groups.size(), 2u);
  EXPECT_TRUE(ApplyPlan(&command, plan).value().was_done);
}

TEST_F(RecoveryTest, ServersRejectBadRequests) {
  Disaster disaster(4, {5, 1, {}});
  disaster.RunUntilLoss();
  const auto ask = [&](const std::string& request) {
    return disaster.command()
        .Ask({{"sim:5000", request}}, 1000)
        .front()
        .status();
  };
  EXPECT_TRUE(absl::IsInvalidArgument(ask("")));
  EXPECT_TRUE(absl::IsInvalidArgument(ask("\x01\x7f")));
  EXPECT_TRUE(absl::IsInvalidArgument(
      ask(kv::EncodeRecoveryRequest(kv::RaiseBarrier()))));
  EXPECT_TRUE(absl::IsFailedPrecondition(
      ask(kv::EncodeRecoveryRequest(kv::PromoteSeed{7, raft::GroupId(0)}))));
  EXPECT_TRUE(absl::IsUnavailable(
      ask(kv::EncodeRecoveryRequest(kv::AdoptOwners{7, raft::GroupId(0)}))));
  EXPECT_TRUE(absl::IsUnavailable(
      ask(kv::EncodeRecoveryRequest(kv::ReadReplica{raft::GroupId(9)}))));
  EXPECT_TRUE(
      disaster.Put(disaster.world().clients()[1].get(), "filler/k").ok());
}

}  // namespace
}  // namespace kv739::world

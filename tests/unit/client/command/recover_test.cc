// recover: what the plan and the result say, and which plan files are read.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <nlohmann/json.hpp>
#include <sstream>
#include <string>

#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "client/command/recover/plan_file.h"
#include "client/command/recover/report_view.h"
#include "tests/unit/client/command/harness.h"

namespace kv739::command {
namespace {

using ::testing::HasSubstr;
using ::testing::Not;

// Group 0 has two survivors, and group 1 has none.
recovery::Plan TwoBrokenGroups() {
  recovery::Plan plan;
  plan.cluster_id = 0xc1;
  plan.order.id = 0xabc;
  plan.lost = {"db3:1", "db4:1", "db5:1"};
  plan.servers = {"db1:1", "db2:1"};
  plan.groups.resize(2);
  recovery::GroupPlan& kept = plan.groups[0];
  kept.chosen = "db2:1";
  kept.survivors = {{raft::NodeId(2),
                     "db2:1",
                     {raft::Term(3), raft::Index(70)},
                     raft::Index(68),
                     ""},
                    {raft::NodeId(1), "db1:1", {}, {}, "corrupt\x1b[2J"}};
  kept.slots = {0, 1, 2, 7};
  kept.newer_backups = {"new"};
  plan.groups[1].id = raft::GroupId(1);
  plan.groups[1].action = recovery::GroupPlan::Action::kRemove;
  plan.groups[1].slots = {3, 4};
  plan.backups.resize(2);
  plan.backups[0].name = "new";
  plan.backups[0].point_unix_ms = 2000;
  plan.backups[1].name = "old";
  plan.backups[1].prefix = "\xff\n-----BEGIN KV739 RECOVERY PLAN-----";
  plan.backups[1].point_unix_ms = 1000;
  return plan;
}

std::string Unwrapped(const std::string& text) {
  return absl::StrJoin(
      absl::StrSplit(text, absl::ByAnyChar(" \n"), absl::SkipEmpty()), " ");
}

// "" if the file is read as TwoBrokenGroups().
std::string PlanFileError(const std::string& file) {
  std::istringstream in(file);
  const absl::StatusOr<recovery::Plan> plan = ReadPlanFile(in);
  if (!plan.ok()) return std::string(plan.status().message());
  EXPECT_EQ(EncodePlan(*plan), EncodePlan(TwoBrokenGroups()));
  return "";
}

TEST(RecoveryPlanFile, SaysWhatMayBeLost) {
  const std::string text = Unwrapped(FormatPlanFile(TwoBrokenGroups(), false));
  for (const char* words :
       {"db3:1 db4:1 db5:1 These servers must stay off",
        "db2:1 becomes the only voter", "any after log index 70",
        "new has a restore point of 1970-01-01T00:00:02Z, which is NEWER",
        "00:00:01Z, which is not newer", "ALL KEYS of its 2 slots",
        "Slots of group 0: 0-2, 7"}) {
    EXPECT_THAT(text, HasSubstr(words));
  }
  EXPECT_THAT(text, Not(HasSubstr("\x1b")));

  const auto groups =
      nlohmann::json::parse(FormatPlanFile(TwoBrokenGroups(), true))["groups"];
  EXPECT_EQ(groups[0]["newer_backups"].dump(), R"(["new"])");
  EXPECT_EQ(groups[1]["newer_backups"].dump(), R"(["new","old"])");
  EXPECT_EQ(groups[0]["slots"], "0-2,7");
}

TEST(RecoveryPlanFile, SurvivesEditorsAndFormatters) {
  const std::string text = FormatPlanFile(TwoBrokenGroups(), false);
  const std::string object = FormatPlanFile(TwoBrokenGroups(), true);
  for (const std::string& file :
       {text, object, "\xef\xbb\xbf" + text, text.substr(0, text.size() - 1),
        absl::StrReplaceAll(text, {{"\n", "\r\n"}}),
        absl::StrReplaceAll(text, {{"\n", " \n\n  "}}),
        nlohmann::json::parse(object).dump(2)}) {
    EXPECT_EQ(PlanFileError(file), "") << file;
  }
}

TEST(RecoveryPlanFile, ATruncatedOrEditedFileIsRejected) {
  EXPECT_THAT(PlanFileError(""), HasSubstr("empty"));
  for (const bool as_json : {false, true}) {
    const std::string file = FormatPlanFile(TwoBrokenGroups(), as_json);
    EXPECT_THAT(PlanFileError(file.substr(0, file.size() - 3)),
                HasSubstr("truncated"));
    EXPECT_THAT(PlanFileError(absl::StrReplaceAll(file, {{"db5", "db6"}})),
                HasSubstr(as_json ? "a field differs" : "line 5 differs"));
    std::string flipped = file;
    char& encoded = flipped[file.size() - 100];
    encoded = encoded == 'B' ? 'C' : 'B';
    EXPECT_NE(PlanFileError(flipped), "");
    EXPECT_NE(PlanFileError(file + file), "");
  }
}

TEST(RecoveryPlanFile, IsAppliedOnlyIfTheLossIsAccepted) {
  const Ran ran = RunCommand({"recover", "apply", "-"},
                             FormatPlanFile(TwoBrokenGroups(), false));
  EXPECT_EQ(ran.exit, kUsage);
  EXPECT_EQ(ran.err,
            "kv739: the plan may lose acknowledged writes of group 0, and "
            "gives up all keys of group 1; read it, and add "
            "--accept-data-loss\n");
}

TEST(RecoveryResult, ListsTheKeysOfHalfDoneTransactions) {
  recovery::Report report;
  report.version_floor = uint64_t{1} << 60;
  report.half_done.push_back({recovery::HalfDone::Cause::kDecisionLost,
                              raft::GroupId(1),
                              {raft::GroupId(2)},
                              {"a\nb", "\xff"}});
  EXPECT_THAT(HalfDoneText(report),
              HasSubstr("group 1 lost its outcome, and its writes in group 2 "
                        "were dropped\n    a\\nb\n    \\xff\n"));
  const auto result = RecoveryReportJson(TwoBrokenGroups(), report, true);
  EXPECT_EQ(result["version_floor"], "1152921504606846976");
  EXPECT_EQ(result["half_done_transactions"][0]["keys"].dump(),
            R"(["a\nb",{"base64":"/w=="}])");
}

}  // namespace
}  // namespace kv739::command

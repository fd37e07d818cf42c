#include "client/command/recover/report_view.h"

#include "absl/strings/str_cat.h"
#include "client/command/base/admin_names.h"
#include "client/command/recover/words.h"

namespace kv739::command {
namespace {

using recovery::HalfDone;

bool LostItsDecision(const HalfDone& transaction) {
  return transaction.cause == HalfDone::Cause::kDecisionLost;
}

std::string HalfDoneCause(const HalfDone& transaction) {
  if (LostItsDecision(transaction)) {
    return absl::StrCat("group ", transaction.home.value(),
                        " lost its outcome, and its writes in ",
                        NameGroups(transaction.groups), " were dropped");
  }
  return absl::StrCat("group ", transaction.home.value(),
                      " committed it, and its writes in ",
                      NameGroups(transaction.groups), " may be missing");
}

nlohmann::ordered_json HalfDoneJson(const HalfDone& transaction) {
  nlohmann::ordered_json keys = nlohmann::ordered_json::array();
  for (const std::string& key : transaction.keys) {
    keys.push_back(ValueJson(key));
  }
  return {{"cause",
           LostItsDecision(transaction) ? "decision_lost" : "prepare_lost"},
          {"home_group", transaction.home.value()},
          {"groups", GroupNumbers(transaction.groups)},
          {"keys", keys}};
}

}  // namespace

std::string HalfDoneText(const recovery::Report& report) {
  if (report.half_done.empty()) return "";
  std::string text = absl::StrCat(Count(report.half_done.size(), "transaction"),
                                  " may be half done. Save this list.\n");
  size_t number = 0;
  for (const HalfDone& transaction : report.half_done) {
    absl::StrAppend(&text, "  Transaction ", ++number, ": ",
                    HalfDoneCause(transaction), "\n");
    if (transaction.keys.empty()) text += "    (its keys are unknown)\n";
    for (const std::string& key : transaction.keys) {
      absl::StrAppend(&text, "    ", Escape(key), "\n");
    }
  }
  return text;
}

std::string RecoveryReportText(const recovery::Plan& plan,
                               const recovery::Report& report) {
  std::string text = absl::StrCat(
      "Recovery ", HexId(plan.order.id),
      report.was_done ? " had already finished.\n" : " has finished.\n");
  if (!report.reassigned_slots.empty()) {
    text += LabeledText(
        "Slot moves",
        absl::StrCat("These slots were moving and have a new owner: ",
                     JoinSlots(report.reassigned_slots, ", ")));
  }
  if (!report.short_groups.empty()) {
    text += LabeledText("Replicas",
                        absl::StrCat("Too few voters are left for ",
                                     NameGroups(report.short_groups),
                                     ". Add servers with empty disks."));
  }
  if (!report.lost_slots.empty()) {
    text += LabeledText(
        "Closed",
        absl::StrCat("The keys of ", Count(report.lost_slots.size(), "slot"),
                     " are lost. Run `kv739 restore URL --slots lost`, or "
                     "`kv739 recover open` to go on without them."));
  }
  return text + LabeledText("Next",
                            "Run `kv739 check`, and make a new backup. Never "
                            "start a lost server on its old data directory.");
}

nlohmann::ordered_json RecoveryReportJson(const recovery::Plan& plan,
                                          const recovery::Report& report,
                                          bool finished) {
  nlohmann::ordered_json half_done = nlohmann::ordered_json::array();
  for (const HalfDone& transaction : report.half_done) {
    half_done.push_back(HalfDoneJson(transaction));
  }
  return {{"plan", HexId(plan.order.id)},
          {"finished", finished},
          {"already_finished", report.was_done},
          {"generation", HexId(report.generation)},
          {"version_floor", absl::StrCat(report.version_floor)},
          {"lost_slot_count", report.lost_slots.size()},
          {"lost_slots", JoinSlots(report.lost_slots)},
          {"reassigned_slots", JoinSlots(report.reassigned_slots)},
          {"short_groups", GroupNumbers(report.short_groups)},
          {"half_done_transactions", half_done}};
}

}  // namespace kv739::command

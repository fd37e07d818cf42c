#include "client/command/recover/plan_view.h"

#include <algorithm>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "client/admin/report/backup_view.h"
#include "client/command/base/admin_names.h"
#include "client/command/recover/words.h"
#include "client/command/report/table.h"
#include "kv/base/help_layout.h"

namespace kv739::command {
namespace {

using recovery::GroupPlan;
using recovery::Plan;
using recovery::Survivor;

constexpr char kStayOffText[] =
    "These servers must stay off. The recovered cluster rejects them, but "
    "among themselves they could form an old group again and accept writes "
    "that are then lost. Start them only with empty data directories, after "
    "the recovery.";
constexpr char kAllGroupsText[] =
    "Transactions across groups may be half done. `recover apply` lists those "
    "that have left a trace; others may have been in the lost part of a Raft "
    "log. Clients get new sessions, and new versions are higher than all "
    "earlier ones. A recovery cannot be undone.";

bool KeepsData(const GroupPlan& group) {
  return group.action == GroupPlan::Action::kPromote;
}

bool IsNewerBackup(const GroupPlan& group, const kv::BackupInfo& backup) {
  return backup.point_unix_ms != 0 &&
         (!KeepsData(group) ||
          std::find(group.newer_backups.begin(), group.newer_backups.end(),
                    backup.name) != group.newer_backups.end());
}

const char* PlanActionName(GroupPlan::Action action) {
  switch (action) {
    case GroupPlan::Action::kPromote:
      return "promote";
    case GroupPlan::Action::kRecreate:
      return "recreate";
    case GroupPlan::Action::kRemove:
      return "remove";
  }
  return "";
}

std::string PlanActionText(const GroupPlan& group) {
  switch (group.action) {
    case GroupPlan::Action::kPromote:
      return absl::StrCat(
          Escape(group.chosen), " becomes the only voter, with its ",
          Count(group.keys, "key"),
          " and its whole Raft log. The other replicas are rebuilt from it.");
    case GroupPlan::Action::kRecreate:
      return absl::StrCat("The group starts again on ", Escape(group.chosen),
                          ", with the newest cluster map and no keys.");
    case GroupPlan::Action::kRemove:
      return "The group is removed, and other groups take its slots.";
  }
  return "";
}

std::string LostWritesText(const GroupPlan& group) {
  const auto chosen = std::find_if(
      group.survivors.begin(), group.survivors.end(),
      [&](const Survivor& one) { return one.address == group.chosen; });
  std::string text = "Acknowledged writes that only the lost servers had";
  if (chosen != group.survivors.end()) {
    absl::StrAppend(&text, ": any after log index ", chosen->last.index.value(),
                    ". Writes that were never acknowledged may take effect");
  }
  if (group.last_write_unix_ms != 0) {
    absl::StrAppend(&text, ". The survivor's newest version is dated ",
                    admin::UtcText(group.last_write_unix_ms),
                    " (up to a day ahead after a restore or a recovery)");
  }
  return text + ".";
}

std::string LostKeysText(const GroupPlan& group) {
  if (group.slots.empty()) return "No keys: the group owns no slots.";
  return absl::StrCat(
      "ALL KEYS of its ", Count(group.slots.size(), "slot"),
      ", except those that another group still has from a slot move. The "
      "slots stay closed until `kv739 restore URL --slots lost` or `kv739 "
      "recover open`.");
}

std::string PlanBackupText(const GroupPlan& group,
                           const kv::BackupInfo& backup) {
  std::string text = Escape(backup.name);
  if (!backup.prefix.empty()) {
    absl::StrAppend(&text, " (only the prefix ", Escape(backup.prefix), ")");
  }
  absl::StrAppend(&text, " has a restore point of ",
                  admin::UtcText(backup.point_unix_ms));
  if (!KeepsData(group)) return text + ".";
  return text + (IsNewerBackup(group, backup)
                     ? ", which is NEWER than the survivor and may have writes "
                       "that it lacks."
                     : ", which is not newer than the survivor.");
}

std::string PlanBackupLines(const Plan& plan, const GroupPlan& group) {
  std::string lines;
  for (const kv::BackupInfo& backup : plan.backups) {
    if (backup.point_unix_ms == 0) continue;
    lines += LabeledText("Backup", PlanBackupText(group, backup));
  }
  if (!lines.empty()) return lines;
  return LabeledText("Backup",
                     "The surviving servers know of none, but may have missed "
                     "it. Check with `kv739 backup list`.");
}

std::string SurvivorTable(const GroupPlan& group) {
  constexpr Table::Align kRight = Table::Align::kRight;
  Table table({{"SURVIVOR"},
               {"LAST TERM", kRight},
               {"LAST INDEX", kRight},
               {"COMMITTED", kRight},
               {"NOTE"}});
  for (const Survivor& survivor : group.survivors) {
    table.Add({survivor.address, absl::StrCat(survivor.last.term.value()),
               absl::StrCat(survivor.last.index.value()),
               absl::StrCat(survivor.commit.value()),
               KeepsData(group) && survivor.address == group.chosen
                   ? "chosen"
                   : survivor.fault});
  }
  const std::string rows = table.Format(/*use_color=*/false);
  std::string text;
  for (absl::string_view row : absl::StrSplit(rows, '\n', absl::SkipEmpty())) {
    absl::StrAppend(&text, "  ", row, "\n");
  }
  return text;
}

std::string GroupPlanText(const Plan& plan, const GroupPlan& group) {
  std::string text = absl::StrCat(
      "\nGroup ", group.id.value(), " (", Count(group.slots.size(), "slot"),
      KeepsData(group) ? ") has lost its majority.\n"
                       : ") has no replica left.\n");
  if (!group.survivors.empty()) text += SurvivorTable(group);
  text += LabeledText("Action", PlanActionText(group));
  text += KeepsData(group) ? LabeledText("May be lost", LostWritesText(group))
                           : LabeledText("Lost", LostKeysText(group));
  if (group.id.value() == 0) {
    text += LabeledText("Metadata",
                        "Changes of members and tokens that no surviving "
                        "server has seen are lost. A revoked token may work "
                        "again.");
  }
  return text + PlanBackupLines(plan, group);
}

nlohmann::ordered_json GroupPlanJson(const Plan& plan, const GroupPlan& group) {
  using Json = nlohmann::ordered_json;
  Json survivors = Json::array();
  for (const Survivor& survivor : group.survivors) {
    survivors.push_back({{"server", survivor.address},
                         {"last_term", survivor.last.term.value()},
                         {"last_index", survivor.last.index.value()},
                         {"commit_index", survivor.commit.value()},
                         {"fault", survivor.fault}});
  }
  Json newer = Json::array();
  for (const kv::BackupInfo& backup : plan.backups) {
    if (IsNewerBackup(group, backup)) newer.push_back(backup.name);
  }
  return {{"group", group.id.value()},
          {"action", PlanActionName(group.action)},
          {"chosen", group.chosen.empty() ? Json() : Json(group.chosen)},
          {"lost_members", group.lost_members},
          {"survivors", survivors},
          {"keys", group.keys},
          {"last_write", group.last_write_unix_ms == 0
                             ? Json()
                             : Json(admin::UtcText(group.last_write_unix_ms))},
          {"newer_backups", newer},
          {"slot_count", group.slots.size()},
          {"slots", JoinSlots(group.slots)}};
}

}  // namespace

std::string RecoveryPlanText(const Plan& plan) {
  std::string text = absl::StrCat(
      "Recovery plan ", HexId(plan.order.id), " for cluster ",
      HexId(plan.cluster_id), "\nMade at ", admin::UtcText(plan.made_unix_ms),
      ". Do not edit this file.\n\nLost servers:\n",
      kv::WrapAfter("  ", Escape(absl::StrJoin(plan.lost, " "))),
      kv::WrapAfter("", kStayOffText));
  for (const GroupPlan& group : plan.groups) text += GroupPlanText(plan, group);
  if (!plan.weakened.empty()) {
    absl::StrAppend(
        &text, "\n",
        kv::WrapAfter(
            "", absl::StrCat("Fewer members, but a majority and all data: ",
                             NameGroups(plan.weakened), ".")));
  }
  absl::StrAppend(&text, "\n", kv::WrapAfter("", kAllGroupsText),
                  "\nTo carry out this plan, run:\n"
                  "  kv739 recover apply FILE --accept-data-loss\n");
  // Last, because a group's slots can fill many lines.
  for (const GroupPlan& group : plan.groups) {
    if (group.slots.empty()) continue;
    absl::StrAppend(&text, "\nSlots of group ", group.id.value(), ":\n",
                    kv::WrapAfter("  ", JoinSlots(group.slots, ", ")));
  }
  return text;
}

nlohmann::ordered_json RecoveryPlanJson(const Plan& plan) {
  using Json = nlohmann::ordered_json;
  Json groups = Json::array();
  for (const GroupPlan& group : plan.groups) {
    groups.push_back(GroupPlanJson(plan, group));
  }
  Json backups = Json::array();
  for (const kv::BackupInfo& backup : plan.backups) {
    if (backup.point_unix_ms == 0) continue;
    backups.push_back(
        {{"name", backup.name},
         {"prefix", ValueJson(backup.prefix)},
         {"restore_point", admin::UtcText(backup.point_unix_ms)}});
  }
  return {{"plan", HexId(plan.order.id)},
          {"cluster_id", HexId(plan.cluster_id)},
          {"made", admin::UtcText(plan.made_unix_ms)},
          {"lost_servers", plan.lost},
          {"servers", plan.servers},
          {"groups", groups},
          {"weakened_groups", GroupNumbers(plan.weakened)},
          {"backups", backups}};
}

std::string SummarizeLosses(const Plan& plan) {
  std::vector<raft::GroupId> promoted;
  std::vector<raft::GroupId> emptied;
  for (const GroupPlan& group : plan.groups) {
    (KeepsData(group) ? promoted : emptied).push_back(group.id);
  }
  std::vector<std::string> losses;
  if (!promoted.empty()) {
    losses.push_back(
        absl::StrCat("may lose acknowledged writes of ", NameGroups(promoted)));
  }
  if (!emptied.empty()) {
    losses.push_back(
        absl::StrCat("gives up all keys of ", NameGroups(emptied)));
  }
  return absl::StrCat("the plan ", absl::StrJoin(losses, ", and "));
}

}  // namespace kv739::command

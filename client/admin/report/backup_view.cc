#include "client/admin/report/backup_view.h"

#include <algorithm>
#include <cmath>
#include <map>
#include <nlohmann/json.hpp>
#include <tuple>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/time/time.h"
#include "kv/request/backup_status.h"
#include "kv/text/text.h"
#include "kv/text/value_json.h"

namespace kv739::admin {
namespace {

using Json = nlohmann::ordered_json;
using BackupMode = kv::BackupInfo::Mode;

// Of each group, the replica that has applied the most; null if none responded.
std::map<uint64_t, const v1::ReplicaStatus*> NewestReplicas(
    const ClusterAnswers& answers) {
  std::map<uint64_t, const v1::ReplicaStatus*> newest;
  for (const v1::Group& group : answers.map->groups()) {
    newest[group.id()] = nullptr;
  }
  const auto rank = [](const v1::ReplicaStatus& replica) {
    return std::tuple(replica.applied(), replica.role() == v1::LEADER);
  };
  for (const ServerAnswer& server : answers.servers) {
    if (server.response.cluster_id() != answers.map->cluster_id()) continue;
    for (const v1::ReplicaStatus& replica : server.response.replicas()) {
      const auto known = newest.find(replica.group());
      if (known == newest.end()) continue;
      if (known->second == nullptr || rank(replica) > rank(*known->second)) {
        known->second = &replica;
      }
    }
  }
  return newest;
}

std::string WhyLate(const std::string& delay) {
  return delay.empty() ? "" : absl::StrCat(" (", delay, ")");
}

BackupProblem ProblemOfBackup(const BackupView& backup) {
  const kv::BackupInfo& info = backup.info;
  if (absl::StartsWith(info.holder, kv::kBackupRefuses)) {
    return {absl::StrCat("backup ", Escape(info.name),
                         " is of another cluster, and saves nothing"),
            absl::StrCat("restore it here first, or give `kv739 backup follow` "
                         "another URL or --new-cluster, "
                         "or stop it and run `kv739 backup forget ",
                         Escape(info.name), "`")};
  }
  const bool behind = backup.age_seconds * 1000 >= kv::kBackupBehindMs;
  if (info.mode != BackupMode::kContinuous || !(behind || info.chain_lost)) {
    return {};
  }
  const std::string name = Escape(info.name);
  const std::string age = AgeText(backup.age_seconds);
  return {absl::StrCat("backup ", name,
                       info.chain_lost ? " has lost its chain"
                       : info.point_unix_ms == 0
                           ? " has no restore point after " + age
                           : " is " + age + " behind",
                       WhyLate(backup.delay)),
          absl::StrCat(info.chain_lost || info.point_unix_ms == 0
                           ? "`kv739 backup follow` must write a new base: "
                             "check that it runs and "
                           : "restart `kv739 backup follow`, check that it ",
                       "can reach its storage, or run `kv739 backup forget ",
                       name, "` if the backup is no longer needed")};
}

BackupView DecodeBackup(const v1::BackupStatus& status) {
  BackupView backup;
  backup.info.name = status.name();
  backup.info.prefix = status.prefix();
  if (v1::BackupStatus::Mode_IsValid(status.mode())) {
    backup.info.mode = static_cast<BackupMode>(status.mode());
  }
  backup.info.holder = status.holder();
  backup.info.began_unix_ms = status.began_unix_ms();
  backup.info.point_unix_ms = status.point_unix_ms();
  backup.info.chain_lost = status.chain_lost();
  backup.redacted = status.redacted();
  backup.age_seconds = status.age_seconds();
  backup.delay = status.delay();
  backup.problem = ProblemOfBackup(backup);
  return backup;
}

Json JsonOrNull(bool known, Json value) {
  return known ? std::move(value) : Json(nullptr);
}

Json SlotsJson(const google::protobuf::RepeatedField<uint32_t>& slots) {
  return std::vector<uint32_t>(slots.begin(), slots.end());
}

Json StandbyJson(const v1::StandbyStatus& standby) {
  const bool has_point = standby.point() != 0;
  return {{"point", JsonOrNull(has_point, standby.point())},
          {"age_seconds", JsonOrNull(has_point, standby.age_seconds())},
          {"promoting", standby.promoting()},
          {"delay", JsonOrNull(!standby.delay().empty(), standby.delay())}};
}

Json RestoreJson(const v1::RunningRestore& restore, bool with_keys) {
  const bool named = with_keys && !restore.redacted();
  return {{"id", restore.id()},
          {"source", JsonOrNull(named, ValueJson(restore.source()))},
          {"point", restore.point()},
          {"prefix", JsonOrNull(named, ValueJson(restore.prefix()))},
          {"slots",
           JsonOrNull(!restore.slots().empty(), SlotsJson(restore.slots()))},
          {"replaces", restore.replaces()},
          {"written_slots", restore.next_slot()}};
}

}  // namespace

std::vector<BackupView> BuildBackups(const ClusterAnswers& answers) {
  std::map<std::string, BackupView> by_name;
  for (const auto& [group, replica] : NewestReplicas(answers)) {
    if (replica == nullptr) continue;
    for (const v1::BackupStatus& status : replica->backups()) {
      BackupView backup = DecodeBackup(status);
      const auto [known, is_new] = by_name.try_emplace(status.name(), backup);
      if (!is_new && kv::Supersedes(backup.info, known->second.info)) {
        known->second = std::move(backup);
      }
    }
  }
  std::vector<BackupView> backups;
  backups.reserve(by_name.size());
  for (auto& [name, backup] : by_name) backups.push_back(std::move(backup));
  // Runs that failed come last, so that they hide no restore point.
  const auto rank = [](const BackupView& backup) {
    return std::tie(backup.info.mode, backup.info.point_unix_ms,
                    backup.info.began_unix_ms);
  };
  std::stable_sort(backups.begin(), backups.end(),
                   [&](const BackupView& a, const BackupView& b) {
                     return rank(a) > rank(b);
                   });
  return backups;
}

std::vector<BackupProblem> ClosedKeyProblems(const v1::ClosedKeys& closed) {
  std::vector<BackupProblem> problems;
  const v1::StandbyStatus& standby = closed.standby();
  if (closed.demoted()) {
    problems.push_back(
        {"the cluster is demoted, and all keys are closed",
         "make it a standby, or run `kv739 standby demote --undo`"});
  } else if (standby.promoting()) {
    problems.push_back(
        {"the promotion of the standby is unfinished",
         "if `kv739 standby promote` has stopped, run it again"});
  } else if (closed.has_standby()) {
    if (standby.age_seconds() * 1000 < kv::kBackupBehindMs) return problems;
    const std::string age = AgeText(standby.age_seconds()) + " behind";
    problems.push_back(
        {absl::StrCat("the standby is ",
                      standby.point() == 0 ? "being rebuilt" : age,
                      WhyLate(standby.delay())),
         "check `kv739 standby follow`, and the primary's backup"});
  } else if (closed.has_restore()) {
    problems.push_back(
        {absl::StrCat(closed.awaits_restore() ? "all keys" : "keys",
                      " are closed for a restore (",
                      closed.restore().next_slot(), " of ", kv::kSlotCount,
                      " slots written)"),
         "if `kv739 restore` has stopped, run the same command again to resume "
         "it, or run `kv739 restore --abandon`"});
  } else if (closed.awaits_restore()) {
    problems.push_back({"all keys are closed until the cluster is restored",
                        "run `kv739 restore URL`, or `kv739 restore --abandon` "
                        "to open the cluster empty"});
  }
  if (const int lost = closed.lost_slots_size(); lost > 0) {
    problems.push_back(
        {absl::StrCat("the keys of ", Count(lost, "slot"),
                      " were lost with their group and are closed"),
         "run `kv739 restore URL --slots lost`, or `kv739 recover open` to "
         "open them empty"});
  }
  return problems;
}

std::string ModeName(BackupMode mode) {
  switch (mode) {
    case BackupMode::kOnce:
      return "once";
    case BackupMode::kIncremental:
      return "incremental";
    case BackupMode::kContinuous:
      return "continuous";
  }
  return "";
}

std::string AgeText(double seconds) {
  constexpr std::pair<double, const char*> kUnits[] = {
      {86'400, "d"}, {3'600, "h"}, {60, "min"}};
  for (const auto& [length, unit] : kUnits) {
    if (seconds < 2 * length) continue;
    return absl::StrFormat("%.0f %s", std::floor(seconds / length), unit);
  }
  return absl::StrFormat("%.0f s", std::floor(seconds));
}

std::string UtcText(uint64_t unix_ms) {
  return absl::FormatTime("%Y-%m-%dT%H:%M:%SZ",
                          absl::FromUnixMillis(static_cast<int64_t>(unix_ms)),
                          absl::UTCTimeZone());
}

std::string StandbyText(const v1::ClosedKeys& closed) {
  const v1::StandbyStatus& standby = closed.standby();
  const v1::RunningRestore& step = closed.restore();
  return absl::StrCat(
      "standby", step.redacted() ? "" : " of " + Escape(step.source()), ": ",
      standby.point() == 0
          ? absl::StrCat("being rebuilt, at slot ", step.next_slot())
          : absl::StrCat("point ", standby.point(), ", ",
                         AgeText(standby.age_seconds()), " old"),
      WhyLate(standby.delay()));
}

std::string RestoreText(const v1::RunningRestore& restore) {
  std::string text = "restoring ";
  if (restore.redacted()) {
    text += "keys";
  } else if (restore.prefix().empty()) {
    text += "all keys";
  } else {
    absl::StrAppend(&text, "the prefix \"", Escape(restore.prefix()), "\"");
  }
  if (!restore.slots().empty()) {
    absl::StrAppend(&text, " in ", Count(restore.slots_size(), "slot"));
  }
  absl::StrAppend(&text, " from restore point ", restore.point());
  if (!restore.redacted()) {
    absl::StrAppend(&text, " of ", Escape(restore.source()));
  }
  if (restore.replaces()) text += ", with --replace";
  return text;
}

Json BackupsJson(const std::vector<BackupView>& backups, bool with_keys) {
  Json json = Json::array();
  for (const BackupView& backup : backups) {
    const kv::BackupInfo& info = backup.info;
    const bool named = with_keys && !backup.redacted;
    const bool has_point = info.point_unix_ms != 0;
    const bool has_problem = !backup.problem.summary.empty();
    json.push_back(
        {{"name", info.name},
         {"mode", ModeName(info.mode)},
         {"prefix", JsonOrNull(named, ValueJson(info.prefix))},
         {"holder", JsonOrNull(named, ValueJson(info.holder))},
         {"began", UtcText(info.began_unix_ms)},
         {"newest_point", JsonOrNull(has_point, UtcText(info.point_unix_ms))},
         {"age_seconds", JsonOrNull(has_point, backup.age_seconds)},
         {"chain_lost", info.chain_lost},
         {"delay", JsonOrNull(!backup.delay.empty(), backup.delay)},
         {"problem", JsonOrNull(has_problem, backup.problem.summary)},
         {"advice", JsonOrNull(has_problem, backup.problem.advice)}});
  }
  return json;
}

Json ClosedKeysJson(const v1::ClosedKeys& closed, bool with_keys) {
  Json reasons = Json::array();
  for (const BackupProblem& problem : ClosedKeyProblems(closed)) {
    reasons.push_back(
        {{"problem", problem.summary}, {"advice", problem.advice}});
  }
  return {{"restore", JsonOrNull(closed.has_restore(),
                                 RestoreJson(closed.restore(), with_keys))},
          {"awaits_restore", closed.awaits_restore()},
          {"lost_slots", SlotsJson(closed.lost_slots())},
          {"standby",
           JsonOrNull(closed.has_standby(), StandbyJson(closed.standby()))},
          {"demoted", closed.demoted()},
          {"reasons", std::move(reasons)}};
}

}  // namespace kv739::admin

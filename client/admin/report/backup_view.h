// Backups, and the keys that a restore or a recovery has closed, for people and
// for programs.
#ifndef KV739_CLIENT_ADMIN_REPORT_BACKUP_VIEW_H_
#define KV739_CLIENT_ADMIN_REPORT_BACKUP_VIEW_H_

#include <nlohmann/json_fwd.hpp>
#include <string>
#include <vector>

#include "client/admin/cluster_client.h"
#include "kv/request/named_subscription.h"

namespace kv739::admin {

// What makes the cluster degraded. It names no prefix and no URL, because
// every role may read it.
struct BackupProblem {
  std::string summary;  // empty: none
  std::string advice;
};

struct BackupView {
  kv::BackupInfo info;
  bool redacted = false;   // the caller may not see its prefix and holder
  double age_seconds = 0;  // see kv::BackupAgeSeconds()
  std::string delay;       // why it is late
  BackupProblem problem;
};

// One for each name: the continuous backups, the incremental ones, then the
// others; the newest first.
std::vector<BackupView> BuildBackups(const ClusterAnswers& answers);
std::vector<BackupProblem> ClosedKeyProblems(const v1::ClosedKeys& closed);

// "once", "incremental" or "continuous".
std::string ModeName(kv::BackupInfo::Mode mode);
// "42 s", "17 min", "5 h", "3 d".
std::string AgeText(double seconds);
// "2027-12-21T08:30:00Z".
std::string UtcText(uint64_t unix_ms);
// Such as "standby of URL: point 812, 7 s old".
std::string StandbyText(const v1::ClosedKeys& closed);
// What the restore writes, and from which backup.
std::string RestoreText(const v1::RunningRestore& restore);

// Prefixes, holders and URLs are null unless `with_keys` is set.
nlohmann::ordered_json BackupsJson(const std::vector<BackupView>& backups,
                                   bool with_keys);
nlohmann::ordered_json ClosedKeysJson(const v1::ClosedKeys& closed,
                                      bool with_keys);

}  // namespace kv739::admin

#endif  // KV739_CLIENT_ADMIN_REPORT_BACKUP_VIEW_H_

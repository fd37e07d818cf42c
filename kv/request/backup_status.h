// How the records that groups keep of a backup become what operators see, in
// `kv739 status` and in the metrics.
#ifndef KV739_KV_REQUEST_BACKUP_STATUS_H_
#define KV739_KV_REQUEST_BACKUP_STATUS_H_

#include <algorithm>
#include <cstdint>
#include <tuple>

#include "absl/strings/escaping.h"
#include "kv/request/named_subscription.h"

namespace kv739::kv {

// Begins the holder of a name whose program does not save this cluster.
inline constexpr char kBackupRefuses[] =
    "refuses this cluster, since its backup is of another one: ";

// Why a backup or a standby is late. Metrics have these as labels.
inline constexpr char kDelayOfPauses[] = "pause budget exhausted";
inline constexpr char kDelayOfGroups[] = "group unavailable or slow";
inline constexpr char kDelayOfStorage[] = "storage failure";
inline constexpr char kDelayOfChanges[] = "too many changes";
inline constexpr char kDelayOfCopy[] = "copying all keys";
inline constexpr char kDelayOfBackup[] = "no new restore point";

// A backup's holder ends with this and the reason, which any release can store.
inline constexpr char kBackupDelayed[] = "; delayed: ";
inline std::string DelayOf(const BackupInfo& backup) {
  const size_t at = backup.holder.rfind(kBackupDelayed);
  if (at == std::string::npos) return "";
  return absl::CHexEscape(
      backup.holder.substr(at + sizeof(kBackupDelayed) - 1));
}

// For two records of one name. The newest restore point counts, and its chain
// is lost if any group has lost events since then.
inline bool Supersedes(const BackupInfo& record, const BackupInfo& other) {
  return std::tie(record.point_unix_ms, record.chain_lost) >
         std::tie(other.point_unix_ms, other.chain_lost);
}

// Of the newest restore point or, without one, of the backup's beginning.
inline uint64_t BackupDate(const BackupInfo& backup) {
  return backup.point_unix_ms != 0 ? backup.point_unix_ms
                                   : backup.began_unix_ms;
}

// The backup program's clock may be ahead. A date far in the future is as bad
// as one far in the past: it must not silence the alerts.
inline double BackupAgeSeconds(const BackupInfo& backup, uint64_t now_unix_ms) {
  const double ms = static_cast<double>(now_unix_ms) -
                    static_cast<double>(BackupDate(backup));
  return (-ms >= kBackupBehindMs ? -ms : std::max(0.0, ms)) / 1000;
}

}  // namespace kv739::kv

#endif  // KV739_KV_REQUEST_BACKUP_STATUS_H_

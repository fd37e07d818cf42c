// Restores a backup into a cluster (docs/internals/backup.md). The calls block,
// and do all their waiting in the environment.
//
// Errors are those of backup.h and of the repository. NOT_FOUND: no such point.
// FAILED_PRECONDITION also if the target has keys, too little room or lower
// limits. If keys stay closed, the message says how to go on.
#ifndef KV739_CLIENT_BACKUP_RESTORE_H_
#define KV739_CLIENT_BACKUP_RESTORE_H_

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "client/backup/environment.h"
#include "client/backup/files/repository.h"
#include "client/backup/files/state_reader.h"

namespace kv739::backup {

struct RestoreOptions {
  PointChoice point;
  std::string prefix;             // within the backup's; empty: all of it
  std::optional<std::string> as;  // takes the place of the prefix
  std::vector<kv::Slot> slots;    // of the target; sorted; empty: all
  bool lost_slots = false;        // instead: those that a recovery has closed
  bool replace = false;
  bool dry_run = false;
  bool ttl_as_then = false;  // keys get the time that they had left at the cut
  bool with_tokens = false;
  bool without_namespaces = false;
  // For a cluster that awaits a restore. A partial restore needs one of them.
  bool keep_closed = false;
  bool open = false;
  kv::Version version_floor = 0;
  uint64_t patience_ms = 60'000;

  // For tests.
  uint64_t batch_bytes = 256 << 10;
  uint64_t progress_every_ms = 3000;
  MergeLimits merge;
};

struct RestoreResult {
  PointInfo point;
  std::string prefix;  // in the target
  bool resumed = false;
  uint64_t keys = 0;  // of the point, or that a dry run would write
  uint64_t bytes = 0;
  uint64_t expired = 0;  // left out, because their date has passed
  uint64_t deleted = 0;  // by `replace`; 0 in a dry run
  uint64_t tokens = 0;
  uint64_t namespaces = 0;        // that the target lacked
  kv::Version version_floor = 0;  // all restored versions are higher
};

absl::StatusOr<RestoreResult> RestoreBackup(Environment* environment,
                                            Repository* repository,
                                            Storage* scratch,
                                            const RestoreOptions& options);

class Cluster;
class RestoreSource;
class RestoreTarget;
// Checks and writes one step of a standby, and leaves its keys closed.
absl::Status WriteStandbyStep(Cluster* cluster, RestoreSource* source,
                              RestoreTarget* target,
                              const RestoreOptions& options);
// Only warns if the cluster cannot store them.
absl::Status RestoreRevocations(Cluster* cluster, const Chain& chain);

struct AbandonResult {
  // None if the cluster only awaited a restore.
  std::optional<kv::Restore> restore;
  uint64_t deleted = 0;
  bool still_awaited = false;  // a second call opens the cluster
};
// Deletes what an unfinished restore has written, unless it replaced keys, and
// opens its keys. NOT_FOUND if no restore runs or is awaited.
absl::StatusOr<AbandonResult> AbandonRestore(Environment* environment,
                                             uint64_t patience_ms);

}  // namespace kv739::backup

#endif  // KV739_CLIENT_BACKUP_RESTORE_H_

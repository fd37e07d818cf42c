// Makes backups (docs/internals/backup.md). The calls block, and do all their
// waiting in the environment.
//
// Errors: INVALID_ARGUMENT for options; FAILED_PRECONDITION if the name is
// held, the folder has other files or another cluster's backup, or the cluster
// is too old; UNAVAILABLE if there was no progress for `patience_ms`; DATA_LOSS
// if the files do not match the replicas; CANCELLED after a stop request; and
// those of the storage.
#ifndef KV739_CLIENT_BACKUP_BACKUP_H_
#define KV739_CLIENT_BACKUP_BACKUP_H_

#include <cstdint>
#include <string>

#include "absl/status/statusor.h"
#include "client/backup/environment.h"
#include "client/backup/files/repository.h"
#include "client/backup/files/state_reader.h"

namespace kv739::backup {

struct BackupOptions {
  std::string name;    // empty: DefaultName()
  std::string holder;  // for people, such as "process 17 on host"
  std::string prefix;
  bool keep_feed = false;         // of CreateBackup()
  uint64_t bytes_per_second = 0;  // of a base; 0: only give way to clients
  uint64_t patience_ms = 60'000;
  bool new_cluster = false;  // take the backup over from another cluster

  // Of FollowBackup().
  uint64_t point_every_ms = 10'000;
  uint64_t verify_every_ms = 3'600'000;
  uint64_t base_every_ms = 86'400'000;
  uint64_t keep_ms = 0;  // prune after each new base; 0: never

  // For tests.
  uint64_t file_bytes = 16 << 20;  // before compression
  uint32_t page_keys = 0;
  MergeLimits merge;
};

struct BackupResult {
  std::string name;
  PointInfo point;
  bool incremental = false;   // no new base was needed
  uint64_t keys = 0;          // at the point
  uint64_t bytes = 0;         // of these keys and their values
  uint64_t events = 0;        // that this run saved
  uint64_t stored_bytes = 0;  // that this run wrote
};

// The end of the URL and a hash of all of it, so that each place has its own.
std::string DefaultName(const std::string& url);

// Returns when a restore point is durable and matches the replicas' counts.
absl::StatusOr<BackupResult> CreateBackup(Environment* environment,
                                          Repository* repository,
                                          Storage* scratch,
                                          const BackupOptions& options);
// Returns OK after a stop request. Once it has begun it outlasts failures of
// the cluster and the storage, and reports them as warnings.
absl::Status FollowBackup(Environment* environment, Repository* repository,
                          Storage* scratch, const BackupOptions& options);
// Ends the subscription, and removes the name from `status`. NOT_FOUND lists
// the names.
absl::Status ForgetBackup(Environment* environment, const std::string& name,
                          uint64_t patience_ms);

}  // namespace kv739::backup

#endif  // KV739_CLIENT_BACKUP_BACKUP_H_

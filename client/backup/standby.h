// Keeps a cluster at a backup's newest restore point, and changes the roles of
// clusters (docs/internals/backup.md#a-standby). The calls block, and may be
// repeated after any failure. The errors are those of restore.h.
#ifndef KV739_CLIENT_BACKUP_STANDBY_H_
#define KV739_CLIENT_BACKUP_STANDBY_H_

#include "client/backup/restore.h"
#include "kv/cluster/restore_state.h"

namespace kv739::backup {

struct StandbyJob {
  Environment* environment = nullptr;
  Repository* repository = nullptr;  // Demote() needs none
  Storage* scratch = nullptr;
  // Of these, only `replace`, `patience_ms` and those for tests.
  RestoreOptions options = {};
  uint64_t at_least = 0;
  bool force = false;
  bool incomplete = false;
  bool undo = false;
  // With `replace`: the point at which this cluster was promoted.
  uint64_t discard_after = 0;
  bool gives_up = false;  // a follower ends if its first attempt times out
  std::string token_hash = {};  // of the program's own token, if it has one
  uint64_t poll_ms = 1000;
  uint64_t takeover_ms = 30'000;  // of another program's unfinished step
};

// Returns OK when the cluster is promoted, and ABORTED if it cannot follow.
// Environment::OnPoint() gets each point that is written or verified.
absl::Status FollowAsStandby(const StandbyJob& job);
// Returns the state after the cluster has opened.
absl::StatusOr<kv::Standby> Promote(const StandbyJob& job);
// Returns the number of a point that has all writes; 0 without a repository.
absl::StatusOr<uint64_t> Demote(const StandbyJob& job);

}  // namespace kv739::backup

#endif  // KV739_CLIENT_BACKUP_STANDBY_H_

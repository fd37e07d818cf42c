// Removes old chains from a backup.
#ifndef KV739_CLIENT_BACKUP_FILES_PRUNE_H_
#define KV739_CLIENT_BACKUP_FILES_PRUNE_H_

#include <cstdint>
#include <deque>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "client/backup/files/repository.h"

namespace kv739::backup {

struct PruneOptions {
  uint64_t now_unix_ms = 0;
  uint64_t keep_ms = 0;  // every moment since then stays restorable
  bool dry_run = false;
  // A chain whose files the caller has just verified; they are not read again.
  // The other chains that began within `keep_ms` are then not even listed.
  std::string intact_chain = {};
};

struct PruneResult {
  std::vector<std::string> chains;  // that were removed
  uint64_t files = 0;  // also leftovers of runs that crashed a day ago or more
  uint64_t bytes = 0;
  uint64_t kept_chains = 0;
  std::vector<std::string> warnings;  // about old chains that are kept
  // Of PlanPrune(): the files to delete, one batch after the other.
  std::deque<std::vector<std::string>> batches;
};

// Removes whole chains, manifests first and the newest of them first. For each
// name and cluster, it never removes the newest chain whose files matched the
// replicas, nor a chain that is newer than that one and may still be written. A
// chain that lacks a file does not count as the newest, and one that cannot be
// read is kept. The next call finishes a call that was interrupted.
absl::StatusOr<PruneResult> Prune(Repository* repository,
                                  const PruneOptions& options);
// Only marks the chains as pruned, for a caller that cannot block for long.
absl::StatusOr<PruneResult> PlanPrune(Repository* repository,
                                      const PruneOptions& options);

}  // namespace kv739::backup

#endif  // KV739_CLIENT_BACKUP_FILES_PRUNE_H_

// Decides whether a run may continue a backup, and which of its chains.
#ifndef KV739_CLIENT_BACKUP_RESUMPTION_H_
#define KV739_CLIENT_BACKUP_RESUMPTION_H_

#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "client/backup/cluster.h"
#include "client/backup/files/repository.h"

namespace kv739::backup {

struct Resumption {
  struct Resumed {
    std::string folder;
    Chain chain;
  };
  // Oldest first. Two if a continuous backup was copying its next base.
  std::vector<Resumed> chains;
  std::string why_new_base;  // if there are none; empty: nothing to explain
  std::vector<std::string> warnings;
  uint64_t next_number = 1;
};

// `info` describes the new run, and `facts` are from before it took the name.
// FAILED_PRECONDITION if the place holds something else; the repository's
// errors but DATA_LOSS.
absl::StatusOr<Resumption> PlanResumption(Repository* repository,
                                          const Catalog& catalog,
                                          const kv::BackupInfo& info,
                                          const kv::ClusterFacts& facts);

// Whether the backup has restore points, and its newest chain is of a cluster
// that is neither this one nor one that it was recovered from.
absl::StatusOr<bool> BelongsToAnother(Cluster* cluster, Repository* repository,
                                      uint64_t generation);

}  // namespace kv739::backup

#endif  // KV739_CLIENT_BACKUP_RESUMPTION_H_

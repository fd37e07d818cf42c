// Decides which chains of a backup a run continues.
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
                                          const kv::BackupInfo& info,
                                          const kv::ClusterFacts& facts);

// FAILED_PRECONDITION if a cluster that was in the backup before this one has
// saved a point since this one began its newest chain.
absl::Status CheckNotACopy(Repository* repository, const Catalog& catalog,
                           uint64_t generation);

// After a restore of all keys of the chain. Does nothing below level 10.
absl::Status NoteRestoredFrom(Cluster* cluster, const ChainHead& head,
                              const Catalog& catalog);

// Whether the backup has restore points, but none of this cluster or of one
// that it was recovered from, and it was not restored from there after the last
// of them. Below level 10, any restore makes a cluster related. It warns if
// only a restore does, because the original may still run.
absl::StatusOr<bool> IsUnrelated(Cluster* cluster, Repository* repository,
                                 const kv::ClusterFacts& facts);

}  // namespace kv739::backup

#endif  // KV739_CLIENT_BACKUP_RESUMPTION_H_

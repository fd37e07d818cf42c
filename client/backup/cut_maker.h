// The program's side of a cut: one instant of the whole cluster
// (docs/internals/backup.md).
#ifndef KV739_CLIENT_BACKUP_CUT_MAKER_H_
#define KV739_CLIENT_BACKUP_CUT_MAKER_H_

#include <cstdint>
#include <optional>
#include <vector>

#include "absl/status/statusor.h"
#include "client/backup/cluster.h"
#include "client/backup/files/manifest.h"

namespace kv739::backup {

class CutMaker {
 public:
  explicit CutMaker(Cluster* cluster) : cluster_(*cluster) {}

  // One attempt. UNAVAILABLE says why it does not count. With `checksum`,
  // replicas count their keys at the cut. A cut for a restore point does not
  // count while keys are closed.
  absl::StatusOr<Cut> Try(const std::optional<kv::ChecksumScope>& checksum,
                          bool for_point = false);
  // Tries until the cluster's patience ends.
  absl::StatusOr<Cut> Make(const std::optional<kv::ChecksumScope>& checksum);

  // Another attempt is pointless before this time.
  uint64_t next_attempt() const { return next_attempt_; }
  // As of the last cut that counted.
  const kv::ClusterFacts& facts() const { return facts_; }
  const std::vector<kv::NamespaceSettings>& namespaces() const {
    return namespaces_;
  }

 private:
  using Groups = std::vector<raft::GroupId>;

  // Returns the groups that are to take part, so that none is paused in vain.
  absl::StatusOr<Groups> Probe(bool for_point);
  absl::Status UpdateNamespaces();
  absl::StatusOr<Cut> CutAlone(kv::CutRound round);
  absl::StatusOr<Cut> CutTogether(const Groups& groups, kv::CutRound round);
  // Fails unless all groups accept.
  absl::StatusOr<Cluster::Answers> Round(const Groups& groups,
                                         const kv::CutRound& round);
  void Postpone(uint64_t ms);

  Cluster& cluster_;
  kv::ClusterFacts facts_;
  std::vector<kv::NamespaceSettings> namespaces_;
  uint64_t namespaces_epoch_ = 0;  // they are of this map, or of a later one
  uint64_t pause_ms_ = 0;
  uint64_t next_attempt_ = 0;
};

}  // namespace kv739::backup

#endif  // KV739_CLIENT_BACKUP_CUT_MAKER_H_

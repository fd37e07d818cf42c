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
#include "kv/request/cut_run.h"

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
  // Those within the prefix.
  std::vector<kv::NamespaceSettings> namespaces(absl::string_view prefix) const;
  const kv::ClusterTraits& traits() const { return traits_; }
  // Fetches these three without a cut, in one attempt.
  absl::Status Describe(bool for_point = false);

 private:
  absl::Status UpdateLists();
  absl::StatusOr<Cut> AskForCut(
      const std::optional<kv::ChecksumScope>& checksum);
  void Postpone(uint64_t ms);

  Cluster& cluster_;
  kv::ClusterFacts facts_;
  std::vector<kv::NamespaceSettings> namespaces_;
  kv::ClusterTraits traits_;
  uint64_t lists_epoch_ = 0;  // both are of this map, or of a later one
  uint64_t next_attempt_ = 0;
};

}  // namespace kv739::backup

#endif  // KV739_CLIENT_BACKUP_CUT_MAKER_H_

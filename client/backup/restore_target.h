// The keys of a cluster that one restore closes, fills and opens again.
#ifndef KV739_CLIENT_BACKUP_RESTORE_TARGET_H_
#define KV739_CLIENT_BACKUP_RESTORE_TARGET_H_

#include <cstdint>
#include <optional>
#include <string>
#include <utility>

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "client/backup/cluster.h"

namespace kv739::backup {

// On return no replica takes writes that were accepted under a cluster map
// before this epoch. Returns the highest version that any group has given.
absl::StatusOr<kv::Version> PutBarrier(Cluster* cluster, uint64_t map_epoch);
// Leaders then serve open keys, and reject late writes of a restore.
void AnnounceMap(Cluster* cluster, const kv::ClusterFacts& facts);
// Sends a change of the restore state, and updates `facts`. A rejection is
// FAILED_PRECONDITION.
absl::Status ChangeMap(Cluster* cluster, const kv::BackupRequest& change,
                       kv::ClusterFacts* facts);

class RestoreTarget {
 public:
  // `restore` has no id unless it has begun. With `step`, it is a standby's.
  RestoreTarget(Cluster* cluster, kv::ClusterFacts facts, kv::Restore restore,
                std::optional<kv::ChangeStandby> step = std::nullopt)
      : cluster_(*cluster),
        facts_(std::move(facts)),
        restore_(std::move(restore)),
        step_(std::move(step)) {}

  bool is_standby() const { return step_.has_value(); }
  const kv::ClusterFacts& facts() const { return facts_; }
  const kv::Restore& restore() const { return restore_; }

  // Any key that is there. Before Close() it does not see closed keys.
  absl::StatusOr<std::optional<std::string>> FindKey();
  // Whether a key that begins with `prefix` matches, among all keys.
  absl::StatusOr<bool> HasKey(
      absl::string_view prefix,
      absl::FunctionRef<bool(absl::string_view)> matches) const;

  // On return no replica that has the restore's writes serves clients. Returns
  // the highest version that any group has given.
  absl::StatusOr<kv::Version> Close();
  // Notes the floor and how far the writes have come. FAILED_PRECONDITION if
  // another command has ended the restore or restarted it.
  absl::Status Note(kv::Version floor, uint32_t next_slot);
  absl::Status RaiseVersions();
  // Deletes the keys whose versions are at most this; returns their number,
  // with pages. A root is deleted before its pages.
  absl::StatusOr<uint64_t> DeleteUpTo(kv::Version version,
                                      uint64_t batch_bytes);
  uint64_t deleted_keys() const { return deleted_keys_; }  // without pages
  // What the replicas have of the keys that do not expire.
  absl::StatusOr<kv::KeySum> Count();
  // kFinish or kAbandon.
  absl::Status Open(kv::ChangeRestore::Step step);

 private:
  // Until `visit` returns false.
  using Visit =
      absl::FunctionRef<absl::StatusOr<bool>(kv::Slot, kv::ScanPage::Entry&)>;
  absl::Status Scan(uint32_t page_keys, Visit visit);
  bool IsScanned(uint32_t slot) const;
  absl::Status Change(kv::ChangeRestore::Step step);

  Cluster& cluster_;
  kv::ClusterFacts facts_;
  kv::Restore restore_;
  std::optional<kv::ChangeStandby> step_;
  uint64_t deleted_keys_ = 0;
};

}  // namespace kv739::backup

#endif  // KV739_CLIENT_BACKUP_RESTORE_TARGET_H_

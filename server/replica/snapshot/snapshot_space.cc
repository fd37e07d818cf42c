#include "server/replica/snapshot/snapshot_space.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "raft/planted.h"
#include "server/membership/disk_space.h"

namespace kv739::server {
namespace {

// A snapshot below this part of the reserve is always admitted, so that a full
// disk does not keep an empty group from forming.
constexpr int64_t kNegligiblePartOfReserve = 256;

int64_t OldCopyBytes(const ClusterSpace::Server& own, raft::GroupId group) {
  const auto old = own.replicas.find(group);
  return old == own.replicas.end() ? 0 : old->second;
}

}  // namespace

absl::Status SnapshotSpace::Admit(raft::GroupId group, uint64_t raw_bytes) {
  Release(group);
  if (disk_ == nullptr || !disk_->known() ||
      KV739_PLANTED(D7_snapshot_fills_the_disk)) {
    return absl::OkStatus();
  }
  const int64_t reserve = BoundedBytes(disk_->reserve_bytes());
  if (BoundedBytes(raw_bytes) <= reserve / kNegligiblePartOfReserve) {
    return absl::OkStatus();
  }
  const int64_t bytes = BoundedBytes(reports_->OnDisk(group, raw_bytes));
  const ClusterSpace::Server own = reports_->ServerOf(self_);
  const int64_t old_bytes = OldCopyBytes(own, group);

  const std::lock_guard lock(mutex_);
  int64_t free = BoundedBytes(disk_->free_bytes());
  for (const auto& [other, promised] : admitted_) free -= promised.bytes;
  free = std::max<int64_t>(0, free);
  if (bytes <= ReplicaCapacity({free - reserve, reserve, own.disk.data})) {
    admitted_[group] = {bytes, old_bytes > 0 ? reserve / 8 : reserve};
    return absl::OkStatus();
  }
  if (old_bytes > 0 && bytes <= RepairCapacity(free, reserve, old_bytes)) {
    admitted_[group] = {bytes, std::min(bytes, reserve / 4) / 2};
    return absl::OkStatus();
  }
  return absl::ResourceExhaustedError(absl::StrCat(
      "not enough disk space for a snapshot of ", DescribeBytes(bytes), ": ",
      DescribeBytes(free), " are free and the reserve is ",
      DescribeBytes(reserve), "; free disk space, or replace this server"));
}

absl::Status SnapshotSpace::MayContinue(raft::GroupId group) const {
  const std::lock_guard lock(mutex_);
  const auto admitted = admitted_.find(group);
  if (admitted == admitted_.end()) return absl::OkStatus();
  const int64_t free = BoundedBytes(disk_->free_bytes());
  if (free >= admitted->second.stop_below) return absl::OkStatus();
  return absl::ResourceExhaustedError(absl::StrCat(
      "not enough disk space to finish a snapshot of ",
      DescribeBytes(admitted->second.bytes), ": only ", DescribeBytes(free),
      " are free; free disk space, or replace this server"));
}

bool SnapshotSpace::FitsInstead(raft::GroupId group, uint64_t raw_bytes) const {
  if (disk_ == nullptr) return false;
  const ClusterSpace::Server own = reports_->ServerOf(self_);
  const int64_t old_bytes = OldCopyBytes(own, group);
  const int64_t reserve = BoundedBytes(disk_->reserve_bytes());
  const int64_t free = BoundedBytes(disk_->free_bytes()) + old_bytes - reserve;
  return old_bytes > 0 &&
         BoundedBytes(reports_->OnDisk(group, raw_bytes)) <=
             ReplicaCapacity({free, reserve, own.disk.data - old_bytes});
}

void SnapshotSpace::Release(raft::GroupId group) {
  const std::lock_guard lock(mutex_);
  admitted_.erase(group);
}

}  // namespace kv739::server

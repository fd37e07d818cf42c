#include "server/replica/snapshot/snapshot_space.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "raft/planted.h"
#include "server/membership/disk_space.h"

namespace kv739::server {
namespace {

using Line = kv::SpaceLedger::Line;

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

  const int64_t free = disk_->Measure();
  const std::lock_guard lock(mutex_);
  const int64_t room = disk_->Above(Line::kFull);
  // A replacement may borrow from the reserve, as far as deleting the old copy
  // pays that back.
  const int64_t as_replacement = std::min(
      disk_->Above(Line::kFloor), old_bytes + std::max<int64_t>(room, 0));
  if (bytes > ReplicaCapacity({room, reserve, own.disk.data}) &&
      (old_bytes == 0 || bytes > as_replacement)) {
    return absl::ResourceExhaustedError(absl::StrCat(
        "not enough disk space for a snapshot of ", DescribeBytes(bytes), ": ",
        DescribeBytes(free), " are free and the reserve is ",
        DescribeBytes(reserve), "; free disk space, or replace this server"));
  }
  admitted_[group] = {bytes, free, old_bytes > 0 ? Line::kFloor : Line::kFull};
  disk_->Owe(bytes);
  return absl::OkStatus();
}

absl::Status SnapshotSpace::MayContinue(raft::GroupId group) {
  const int64_t free = disk_ == nullptr ? 0 : disk_->Measure();
  const std::lock_guard lock(mutex_);
  const auto found = admitted_.find(group);
  if (found == admitted_.end()) return absl::OkStatus();
  Admitted& admitted = found->second;
  // Compression hides what a chunk takes, so the disk tells what is paid.
  const int64_t paid = std::clamp<int64_t>(
      std::exchange(admitted.free, free) - free, 0, admitted.owed);
  admitted.owed -= paid;
  disk_->Owe(-paid);
  if (disk_->Above(admitted.line) + admitted.owed >= 0) return absl::OkStatus();
  return absl::ResourceExhaustedError(absl::StrCat(
      "not enough disk space to finish a snapshot: only ", DescribeBytes(free),
      " are free; free disk space, or replace this server"));
}

bool SnapshotSpace::FitsInstead(raft::GroupId group, uint64_t raw_bytes) const {
  if (disk_ == nullptr) return false;
  const ClusterSpace::Server own = reports_->ServerOf(self_);
  const int64_t old_bytes = OldCopyBytes(own, group);
  const int64_t reserve = BoundedBytes(disk_->reserve_bytes());
  const int64_t free = disk_->Above(Line::kFull) + old_bytes;
  return old_bytes > 0 &&
         BoundedBytes(reports_->OnDisk(group, raw_bytes)) <=
             ReplicaCapacity({free, reserve, own.disk.data - old_bytes});
}

void SnapshotSpace::Release(raft::GroupId group) {
  const std::lock_guard lock(mutex_);
  if (const auto node = admitted_.extract(group)) {
    disk_->Owe(-node.mapped().owed);
  }
}

}  // namespace kv739::server

// Watches the free space of the store and of the log. Below the reserve this
// node refuses writes that take room, hands its leaderships to nodes that have
// some, and goes on otherwise: deletes, reads, replication and compaction need
// little and make room. It is over when the space is back above the reserve by
// an eighth, so that it does not flicker.
//
// Threads: Check() by one at a time; it asks the file system.
#ifndef KV739_SERVER_DISK_MONITOR_H_
#define KV739_SERVER_DISK_MONITOR_H_

#include <sys/statvfs.h>

#include <algorithm>
#include <atomic>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"

namespace kv739::server {

// A write is then rejected as overloaded, and only this tells the reason.
inline constexpr char kDiskIsFull[] = "the disk is full";

class DiskMonitor {
 public:
  // Free bytes of the file system, nothing when it does not say.
  using Probe = std::function<std::optional<uint64_t>()>;

  DiskMonitor(Probe probe, uint64_t reserve_bytes)
      : probe_(std::move(probe)), reserve_(reserve_bytes) {}

  // A file system that runs out of inodes is full too, so each free inode
  // stands for at most one small table file. Some report no inodes at all.
  static uint64_t FreeBytes(const struct statvfs& space) {
    constexpr uint64_t kBytesPerInode = 8 << 20;
    const uint64_t free = uint64_t{space.f_bavail} * space.f_frsize;
    return space.f_files > 0 && space.f_favail < free / kBytesPerInode
               ? space.f_favail * kBytesPerInode
               : free;
  }

  // The lesser of two directories, which may be on disks of their own. One that
  // was made for the log alone may be small and full of it by design: it counts
  // where the reserve is no more than an eighth of it.
  static Probe OfStoreAndLog(const std::string& store, const std::string& log,
                             uint64_t reserve_bytes) {
    return [=]() -> std::optional<uint64_t> {
      struct statvfs space;
      if (::statvfs(store.c_str(), &space) != 0) return std::nullopt;
      const uint64_t free = FreeBytes(space);
      if (::statvfs(log.c_str(), &space) != 0 ||
          uint64_t{space.f_blocks} * space.f_frsize / 8 < reserve_bytes) {
        return free;
      }
      return std::min(free, FreeBytes(space));
    };
  }

  // True when it has changed whether there is room; see low() and Describe().
  bool Check() {
    const std::optional<uint64_t> free = probe_();
    if (!free) return false;
    free_.store(*free, std::memory_order_relaxed);
    const bool low =
        *free < reserve_ || (low_ && *free < reserve_ + reserve_ / 8);
    nearly_full_checks_ = *free / kNearlyFullReserves < reserve_
                              ? kNearlyFullChecks
                              : std::max(nearly_full_checks_ - 1, 0);
    known_.store(true, std::memory_order_relaxed);
    return low_.exchange(low) != low;
  }
  // As last seen; any thread.
  bool low() const { return low_; }
  // Now or in about the last five minutes, which peers may need to compact the
  // same data.
  bool was_nearly_full() const { return nearly_full_checks_ > 0; }
  // Half of the reserve is used.
  bool critical() const { return low() && free_bytes() < reserve_ / 2; }
  std::string Describe() const {
    return absl::StrCat(
        kDiskIsFull, ": ", free_bytes() >> 20, " MiB are free, ",
        reserve_ >> 20,
        " MiB are kept in reserve; only reads and deletes are accepted until ",
        (reserve_ + reserve_ / 8) >> 20, " MiB are free");
  }
  uint64_t free_bytes() const { return free_.load(std::memory_order_relaxed); }
  // The bytes that clients may write until the next check without taking more
  // than a quarter of the reserve.
  int64_t WriteAllowance() const {
    if (!known() || reserve_ == 0 || low()) return INT64_MAX;
    return AllowanceOf(static_cast<int64_t>(free_bytes() - reserve_),
                       static_cast<int64_t>(reserve_));
  }
  static int64_t AllowanceOf(int64_t free_above_reserve, int64_t reserve) {
    constexpr int64_t kCopies = 4;  // log, store, event, and old value
    return (free_above_reserve + reserve / 4) / kCopies;
  }
  uint64_t reserve_bytes() const { return reserve_; }
  // False until the file system has said something.
  bool known() const { return known_.load(std::memory_order_relaxed); }

 private:
  static constexpr uint64_t kNearlyFullReserves = 4;
  static constexpr int kNearlyFullChecks = 300;

  const Probe probe_;
  const uint64_t reserve_;
  std::atomic<bool> low_{false};
  std::atomic<bool> known_{false};
  std::atomic<int> nearly_full_checks_{0};
  std::atomic<uint64_t> free_{0};
};

}  // namespace kv739::server

#endif  // KV739_SERVER_DISK_MONITOR_H_

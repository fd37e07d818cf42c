// One server's account of its disk space (docs/internals/resources.md,
// "Disk space"). All thresholds of admission are here.
//
// The *room* is the free space plus the ballast, minus the debts: unflushed
// writes, and what snapshots have yet to write. The output of a running
// compaction is only borrowed, and still counts as room.
//
// Threads: any. Measure(), Check() and Allocate() use the disk.
#ifndef KV739_KV_STORE_SPACE_LEDGER_H_
#define KV739_KV_STORE_SPACE_LEDGER_H_

#include <sys/statvfs.h>

#include <algorithm>
#include <atomic>
#include <condition_variable>
#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <utility>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"

namespace kv739::kv {

inline constexpr char kDiskIsFull[] = "the disk is full";

class SpaceLedger {
 public:
  enum class Line : uint8_t {
    kFull,   // requests that add data stop here
    kFloor,  // all others stop here, so that a compaction step still fits
    kLast,   // compaction steps stop here, and leave the rest to small files
  };
  // Returns the free bytes, or nothing if the file system does not tell.
  using Probe = std::function<std::optional<uint64_t>()>;
  // Changes the size of the ballast as far as possible, and returns that size.
  using ResizeBallast = std::function<int64_t(int64_t by_bytes)>;

  // Space for a write that was accepted, and has not reached the disk or the
  // write buffer. It is a worst case, so it does not make the disk full.
  class Hold {
   public:
    explicit Hold(SpaceLedger* ledger = nullptr) : ledger_(ledger) {}
    Hold(Hold&& other) noexcept
        : ledger_(other.ledger_), bytes_(std::exchange(other.bytes_, 0)) {}
    Hold& operator=(Hold&& other) noexcept {
      Set(0);
      ledger_ = other.ledger_;
      bytes_ = std::exchange(other.bytes_, 0);
      return *this;
    }
    ~Hold() { Set(0); }

    int64_t bytes() const { return bytes_; }
    void Set(int64_t bytes) {
      if (bytes != bytes_)
        ledger_->held_ += bytes - std::exchange(bytes_, bytes);
    }

   private:
    SpaceLedger* ledger_;
    int64_t bytes_ = 0;
  };

  SpaceLedger(Probe probe, uint64_t reserve_bytes,
              ResizeBallast resize_ballast = nullptr);
  // For the store and the WAL in these directories. Unless `max_bytes` is 0, it
  // limits what the store's parent directory holds on the store's disk.
  static std::unique_ptr<SpaceLedger> Open(const std::string& store,
                                           const std::string& log,
                                           uint64_t reserve_bytes,
                                           uint64_t max_bytes = 0);
  static SpaceLedger* Unlimited();
  static std::optional<uint64_t> FreeBytes(const struct statvfs& disk);

  // The account of the WAL: this one, unless the WAL has a disk of its own.
  SpaceLedger* log() { return log_ != nullptr ? log_.get() : this; }

  // ---- as last measured ----

  // The room above a line, on the fuller disk. It may be negative.
  int64_t Above(Line line) const;
  // Whether the room above the floor has `bytes` beside all holds.
  bool Fits(int64_t bytes) const {
    return Room() - BytesOf(Line::kFloor) - held_ >= bytes;
  }
  // What can be allocated above a line right now.
  int64_t Writable(Line line) const { return Free() - BytesOf(line); }
  // What leaders may send to this server. They learn of it late, so it ends a
  // little above the floor.
  int64_t Credit() const { return Above(Line::kFloor) - SafetyMargin(); }
  // No group needs to count against this disk.
  bool ample() const { return IsAmple(Above(Line::kFull), reserve_); }
  static bool IsAmple(int64_t above_full, int64_t reserve) {
    return above_full >= (kAmpleReserves - 1) * reserve;
  }
  // As of the last Check().
  bool full() const { return full_; }
  bool over_quota() const {
    return over_quota_ || (log_ != nullptr && log_->over_quota_);
  }
  std::string Describe() const;
  bool known() const { return free_ != kUnknown; }
  uint64_t free_bytes() const;
  uint64_t reserve_bytes() const { return reserve_; }
  int64_t held() const { return held_; }
  bool compacting() const { return borrowed_ > 0; }
  bool has_waiters() const { return waiters_ > 0; }

  // ---- entries ----

  // Returns the free bytes. Call it after a write, before its debt is lowered.
  int64_t Measure();
  // Also restores the ballast. True if full() has changed. One thread.
  bool Check();
  void SetUnflushed(uint64_t bytes) {
    unflushed_ = static_cast<int64_t>(bytes);
  }
  void Owe(int64_t bytes) { owed_ += bytes; }  // negative: paid
  void Borrow(uint64_t bytes) { borrowed_ += static_cast<int64_t>(bytes); }
  void Repay() {
    Measure();
    borrowed_ = 0;
  }
  void SetLargestTable(uint64_t bytes) {
    largest_table_ = static_cast<int64_t>(bytes);
  }

  // ---- for writes that the server cannot do without ----

  // Calls `allocate`, and shrinks the ballast while it returns
  // RESOURCE_EXHAUSTED. The disk may report free space that it does not grant,
  // as under a quota, so none counts until the ballast is restored.
  absl::Status Allocate(uint64_t bytes,
                        absl::FunctionRef<absl::Status()> allocate);
  // Repeats `write` while it returns RESOURCE_EXHAUSTED, and counts no free
  // space meanwhile. During a start or a stop, waiting is off, and it calls
  // `write` only once.
  void RetryWhileFull(absl::FunctionRef<absl::Status()> write);
  void SetWaiting(bool waits);
  bool waits() const { return waits_; }

 private:
  static constexpr int64_t kUnknown = int64_t{1} << 60;
  static constexpr int64_t kAmpleReserves = 16;
  static constexpr int64_t kMostWorkingBytes = 1 << 30;

  // The server works in the lowest part of a large reserve, and leaves the rest
  // to deletes.
  int64_t LowestFloor() const {
    return std::min(reserve_, kMostWorkingBytes) / 2;
  }
  // A full disk needs this much more to accept data again.
  int64_t ResumeMargin() const { return reserve_ / 8; }
  // The size of the ballast, and the room below the last line.
  int64_t SafetyMargin() const { return LowestFloor() / 8; }
  int64_t BytesOf(Line line) const;
  int64_t Granted() const {
    return has_waiters() || denied_ ? 0 : free_.load();
  }
  int64_t Free() const { return Granted() - unflushed_ - owed_; }
  int64_t Room() const { return Free() + ballast_ + borrowed_; }
  void RestoreBallast();
  // Also notes whether a quota is the cause.
  bool IsOutOfSpace(const absl::Status& status);

  const Probe probe_;
  const int64_t reserve_;
  const ResizeBallast resize_ballast_;
  std::unique_ptr<SpaceLedger> log_;
  std::string ballast_path_;  // empty in simulations
  uint64_t max_bytes_ = 0;
  std::atomic<int> spare_inodes_{0};  // known to exist
  std::atomic<bool> denied_{false};   // see Allocate()
  std::atomic<bool> over_quota_{false};
  std::atomic<int64_t> free_{kUnknown};
  std::atomic<int64_t> ballast_{0};
  std::atomic<int64_t> unflushed_{0};
  std::atomic<int64_t> owed_{0};
  std::atomic<int64_t> borrowed_{0};
  std::atomic<int64_t> held_{0};
  std::atomic<int64_t> largest_table_{0};
  std::atomic<int> waiters_{0};
  std::atomic<bool> full_{false};
  std::atomic<bool> waits_{false};
  std::mutex mutex_;  // for waits_ended_
  std::condition_variable waits_ended_;
};

}  // namespace kv739::kv

#endif  // KV739_KV_STORE_SPACE_LEDGER_H_

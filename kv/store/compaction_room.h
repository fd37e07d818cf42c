// Whether compactions find room on the disk. One borrows the space of its
// output from the ledger, and is aborted when that is owed to others. Nothing
// is lost by that: the store goes on with more files.
//
// The steps of rocks_compaction.h may use the floor, and never run
// beside an automatic compaction. Even one that has failed keeps RocksDB from
// deleting newer files, for the second that it waits afterwards.
//
// Threads: any; Begin() and End() by the one that compacts.
#ifndef KV739_KV_COMPACTION_ROOM_H_
#define KV739_KV_COMPACTION_ROOM_H_

#include <algorithm>
#include <atomic>
#include <chrono>
#include <condition_variable>
#include <cstdint>
#include <functional>
#include <mutex>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "kv/store/space_ledger.h"

namespace kv739::kv {

class CompactionRoom {
 public:
  using Clock = std::chrono::steady_clock;
  // What was merged may have become less; then it fits where it did not.
  static constexpr Clock::duration kTriedAgainAfter = std::chrono::minutes(5);

  explicit CompactionRoom(SpaceLedger* space) : space_(space) {}

  SpaceLedger* space() const { return space_; }

  // `start` queues RocksDB's job for an automatic compaction, which ends with
  // EndJob(). It is called now, or by ReleaseAutomatic().
  void AddJob(std::function<void()> start) {
    {
      const std::lock_guard lock(mutex_);
      if (held_) return held_jobs_.push_back(std::move(start));
      ++jobs_;
    }
    start();
  }
  void EndJob() {
    space_->Repay();
    const std::lock_guard lock(mutex_);
    --jobs_;
    ended_.notify_all();
  }
  // Starts no more jobs, and returns when none is running, or after Stop().
  void HoldAutomatic() {
    std::unique_lock lock(mutex_);
    held_ = true;
    ended_.wait(lock, [this] { return jobs_ == 0 || stopped_; });
  }
  void ReleaseAutomatic() {
    std::unique_lock lock(mutex_);
    held_ = false;
    auto jobs = std::exchange(held_jobs_, {});
    lock.unlock();
    for (auto& start : jobs) AddJob(std::move(start));
  }

  // RocksDB rewrites a compaction's output a second time if a view older than
  // its input was open at the start. So a job lets such views end first, unless
  // one of them is long.
  Clock::time_point OpenView() {
    const std::lock_guard lock(mutex_);
    return *views_.insert(Clock::now());
  }
  void CloseView(Clock::time_point opened) {
    const std::lock_guard lock(mutex_);
    views_.erase(views_.find(opened));
    ended_.notify_all();
  }
  void AwaitShortViews() {
    constexpr std::chrono::seconds kShortView(1);
    std::unique_lock lock(mutex_);
    if (views_.empty()) return;
    const Clock::time_point newest = *views_.rbegin();
    ended_.wait_until(lock, *views_.begin() + kShortView, [&] {
      return stopped_ || views_.empty() || *views_.begin() > newest;
    });
  }

  // Of an automatic compaction, inside its job.
  void Begin() { compacting_ = this; }
  enum class Outcome { kDone, kNoRoom, kOther };
  // kNoRoom: the disk was full, or MayBegin() or MayWrite() said no.
  void End(Outcome outcome) {
    compacting_ = nullptr;
    const std::lock_guard lock(mutex_);
    if (outcome == Outcome::kOther) return;
    if (outcome == Outcome::kDone) {
      too_little_ = 0;
    } else if (tried_) {
      too_little_ = std::max<uint64_t>(began_with_, 1);
      failed_at_ = Clock::now();
    }
    tried_ = false;
    lacking_.store(outcome == Outcome::kNoRoom, std::memory_order_release);
  }
  // The last one found no room.
  bool lacking() const { return lacking_.load(std::memory_order_acquire); }

  // All files have been compacted since.
  void ForgetFailure() {
    const std::lock_guard lock(mutex_);
    too_little_ = 0;
    lacking_.store(false, std::memory_order_release);
  }

  // Lets an ingestion finish, whose end RocksDB does not announce to a step.
  void WaitAfterConflict() {
    constexpr std::chrono::milliseconds kPause(50);
    std::unique_lock lock(mutex_);
    ended_.wait_for(lock, kPause, [this] { return stopped(); });
  }
  // Like Begin() and End(), for a step.
  void BeginStep() {
    compacting_ = this;
    stepping_ = true;
  }
  void EndStep() {
    compacting_ = nullptr;
    stepping_ = false;
    space_->Repay();
  }
  // Steps may write no more files.
  void Stop() {
    const std::lock_guard lock(mutex_);
    stopped_ = true;
    ended_.notify_all();
  }
  bool stopped() const { return stopped_; }

  // Between Begin() and End(), in that thread.
  bool compacting() const { return compacting_ == this; }
  // Before each of its files.
  bool MayBegin() {
    space_->Measure();
    const auto free = static_cast<uint64_t>(std::max<int64_t>(Writable(), 0));
    const std::lock_guard lock(mutex_);
    if (!tried_ && !stepping_) {
      if (free < too_little_ + too_little_ / 8 &&
          Clock::now() - failed_at_ < kTriedAgainAfter) {
        return false;
      }
      tried_ = true;
      began_with_ = free;
    }
    return free > 0;
  }
  bool MayWrite(uint64_t bytes) {
    space_->Measure();
    if ((stepping_ && stopped_) || Writable() < static_cast<int64_t>(bytes)) {
      return false;
    }
    space_->Borrow(bytes);
    return true;
  }

  // Tables that lack the current master key, by names such as "/000007.sst".
  void AddPending(std::string name) {
    const std::lock_guard lock(mutex_);
    pending_.insert(std::move(name));
  }
  bool IsPending(const std::string& name) {
    const std::lock_guard lock(mutex_);
    return pending_.contains(name);
  }

  // After the store is closed, so that no job outlives the ledger.
  void AwaitJobs() {
    std::unique_lock lock(mutex_);
    ended_.wait(lock, [this] { return jobs_ == 0; });
  }

 private:
  int64_t Writable() const {
    using enum SpaceLedger::Line;
    return space_->Writable(stepping_ ? kLast : kFloor);
  }

  static inline constinit thread_local const CompactionRoom* compacting_ =
      nullptr;
  static inline constinit thread_local bool stepping_ = false;

  SpaceLedger* const space_;
  std::atomic<bool> stopped_{false};
  std::atomic<bool> lacking_{false};
  std::mutex mutex_;  // guards what follows
  std::condition_variable ended_;
  int jobs_ = 0;  // started, and not ended
  bool held_ = false;
  std::set<std::string> pending_;
  std::multiset<Clock::time_point> views_;  // when the open ones were opened
  std::vector<std::function<void()>> held_jobs_;
  bool tried_ = false;       // the one under way has begun to write
  uint64_t began_with_ = 0;  // so much was free then
  uint64_t too_little_ = 0;  // the same of one that failed; 0: none has
  Clock::time_point failed_at_;
};

}  // namespace kv739::kv

#endif  // KV739_KV_COMPACTION_ROOM_H_

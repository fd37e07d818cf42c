// Which nodes are short of disk space: this one, and peers that said so.
//
// A node in need repeats it every kRepeatTicks; what was not repeated for
// kForgetTicks is over. So nobody has to be told of the end, and a node that
// has nothing to say says nothing.
//
// Threads: any. Time is in the host's ticks.
#ifndef KV739_SERVER_NODE_CONDITIONS_H_
#define KV739_SERVER_NODE_CONDITIONS_H_

#include <atomic>
#include <cstdint>
#include <mutex>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "raft/types.h"

namespace kv739::server {

class NodeConditions {
 public:
  static constexpr uint64_t kRepeatTicks = 50;
  static constexpr uint64_t kForgetTicks = 4 * kRepeatTicks;

  // Empty: there is room. Otherwise what clients are told.
  void SetDiskLow(std::string why) {
    const std::lock_guard lock(mutex_);
    why_ = std::move(why);
    low_.store(!why_.empty(), std::memory_order_relaxed);
  }
  bool disk_low() const { return low_.load(std::memory_order_relaxed); }
  std::string why() const {
    const std::lock_guard lock(mutex_);
    return why_;
  }

  // See DiskMonitor::WriteAllowance(). `bytes` fit this server and most members
  // of each of its groups, `everywhere` all of them.
  void AllowWrites(int64_t bytes, int64_t everywhere) {
    allowance_ = bytes;
    allowance_everywhere_ = everywhere;
  }
  int64_t write_allowance() const { return allowance_; }
  int64_t allowance_everywhere() const { return allowance_everywhere_; }
  // For a small entry that makes every replica write `bytes`. It counts until
  // the others have applied it and reported their disks. False: it does not
  // fit.
  bool ReserveEverywhere(int64_t bytes) {
    const std::lock_guard lock(mutex_);
    std::erase_if(reserved_until_,
                  [this](uint64_t end) { return end <= ticks_; });
    if (bytes * (std::ssize(reserved_until_) + 1) > allowance_everywhere_)
      return false;
    reserved_until_.push_back(ticks_ + kReservedTicks);
    return true;
  }
  void CountWrites(int64_t bytes) {
    if (bytes > 0) allowance_ -= bytes;
  }

  // True when it is time to tell the peers.
  bool Tick() {
    const uint64_t now = ticks_.fetch_add(1, std::memory_order_relaxed) + 1;
    return now % kRepeatTicks == 0 && disk_low();
  }
  void PeerIsLow(raft::NodeId peer) {
    const std::lock_guard lock(mutex_);
    low_peers_[peer] = ticks_.load(std::memory_order_relaxed);
    any_low_until_ = low_peers_[peer] + kForgetTicks;
  }
  bool AnyPeerIsLow() const { return ticks_ < any_low_until_; }
  bool IsLow(raft::NodeId peer) const {
    const std::lock_guard lock(mutex_);
    const auto it = low_peers_.find(peer);
    return it != low_peers_.end() &&
           ticks_.load(std::memory_order_relaxed) - it->second < kForgetTicks;
  }

  // Of this node or a peer; see kv::Engine::backlog().
  void NoteBacklog(raft::NodeId node) {
    any_backlog_until_ = Note(&backlog_until_, node);
  }
  bool AnyHasBacklog() const { return ticks_ < any_backlog_until_; }
  bool HasBacklog(raft::NodeId node) const {
    return IsNoted(backlog_until_, node);
  }
  // Of a peer; see DiskMonitor::critical().
  void NoteCritical(raft::NodeId peer) { Note(&critical_until_, peer); }
  bool IsCritical(raft::NodeId peer) const {
    return IsNoted(critical_until_, peer);
  }

 private:
  static constexpr uint64_t kReservedTicks = 10 * kRepeatTicks;

  using Deadlines = absl::flat_hash_map<raft::NodeId, uint64_t>;

  uint64_t Note(Deadlines* until, raft::NodeId node) {
    const std::lock_guard lock(mutex_);
    return (*until)[node] = ticks_ + 2 * kRepeatTicks;
  }
  bool IsNoted(const Deadlines& until, raft::NodeId node) const {
    const std::lock_guard lock(mutex_);
    const auto it = until.find(node);
    return it != until.end() && ticks_ < it->second;
  }

  std::atomic<uint64_t> any_backlog_until_{0};
  std::atomic<bool> low_{false};
  std::atomic<int64_t> allowance_{INT64_MAX};
  std::atomic<int64_t> allowance_everywhere_{INT64_MAX};
  std::atomic<uint64_t> any_low_until_{0};
  std::atomic<uint64_t> ticks_{0};
  mutable std::mutex mutex_;  // guards what follows
  std::string why_;
  // Bounded by the number of nodes; peers alone send it.
  absl::flat_hash_map<raft::NodeId, uint64_t> low_peers_;
  Deadlines backlog_until_;
  Deadlines critical_until_;
  std::vector<uint64_t> reserved_until_;  // all of the same size
};

}  // namespace kv739::server

#endif  // KV739_SERVER_NODE_CONDITIONS_H_

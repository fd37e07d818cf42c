// Which peers have said that their disk is full, and which servers that their
// compactions are behind. A server repeats that every kRepeatTicks, and what is
// not repeated is over.
//
// Threads: any. Time is in the host's ticks.
#ifndef KV739_SERVER_NODE_CONDITIONS_H_
#define KV739_SERVER_NODE_CONDITIONS_H_

#include <atomic>
#include <cstdint>
#include <mutex>

#include "absl/container/flat_hash_map.h"
#include "raft/types.h"

namespace kv739::server {

class NodeConditions {
 public:
  static constexpr uint64_t kRepeatTicks = 50;
  static constexpr uint64_t kForgetTicks = 4 * kRepeatTicks;

  // True when it is time to repeat them.
  bool Tick() { return ++ticks_ % kRepeatTicks == 0; }

  void PeerIsLow(raft::NodeId peer) { Note(&low_, peer, kForgetTicks); }
  bool AnyPeerIsLow() const { return ticks_ < low_.any_until; }
  bool IsLow(raft::NodeId peer) const { return IsNoted(low_, peer); }

  // See kv::Engine::backlog().
  void NoteBacklog(raft::NodeId node) {
    Note(&backlog_, node, 2 * kRepeatTicks);
  }
  bool AnyHasBacklog() const { return ticks_ < backlog_.any_until; }
  bool HasBacklog(raft::NodeId node) const { return IsNoted(backlog_, node); }

 private:
  struct Condition {
    std::atomic<uint64_t> any_until{0};
    absl::flat_hash_map<raft::NodeId, uint64_t> until;  // under mutex_
  };

  void Note(Condition* condition, raft::NodeId node, uint64_t ticks) {
    const std::lock_guard lock(mutex_);
    condition->any_until = condition->until[node] = ticks_ + ticks;
  }
  bool IsNoted(const Condition& condition, raft::NodeId node) const {
    const std::lock_guard lock(mutex_);
    const auto it = condition.until.find(node);
    return it != condition.until.end() && ticks_ < it->second;
  }

  std::atomic<uint64_t> ticks_{0};
  mutable std::mutex mutex_;
  Condition low_;
  Condition backlog_;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_NODE_CONDITIONS_H_

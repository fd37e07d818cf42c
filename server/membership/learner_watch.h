// How the learners of a group get on, as its leader sees it: which of them may
// become voters, and for which there is no use in waiting.
//
// Threads: one caller at a time. Time: ticks of the core.
#ifndef KV739_SERVER_LEARNER_WATCH_H_
#define KV739_SERVER_LEARNER_WATCH_H_

#include <cstdint>
#include <vector>

#include "absl/types/span.h"
#include "raft/core.h"
#include "raft/types.h"

namespace kv739::server {

// A snapshot on its way to a member.
struct SentSnapshot {
  raft::NodeId to;
  uint64_t bytes = 0;  // so far
};

class LearnerWatch {
 public:
  struct Options {
    // A learner has caught up when it lacks at most so many entries ...
    uint64_t caught_up_entries = 1000;
    // ... or when it got, within so many ticks, all that the log had when they
    // began (a round of thesis section 4.2.1).
    uint64_t round_ticks = 25;
    // Without an answer it is stuck after this; one that answers and gets
    // nothing, after five times as long: it may be waiting for its turn.
    uint64_t patience_ticks = 1500;
  };

  explicit LearnerWatch(const Options& options) : options_(options) {}

  // Every few ticks of one term. `queue_ticks`: for other groups' snapshots.
  void Look(const raft::CoreStatus& core,
            absl::Span<const SentSnapshot> snapshots, uint64_t now,
            uint64_t queue_ticks = 0);
  // Another term began: what is known is of another leader.
  void Clear() { learners_.clear(); }

  bool CaughtUp(const raft::CoreStatus& core, raft::NodeId node) const;
  // False for who is no learner yet.
  bool Stuck(const raft::CoreStatus& core, raft::NodeId node) const;

 private:
  struct Learner {
    raft::NodeId node;
    raft::Index end;  // of the log when the round began
    uint64_t began = 0;
    bool fast = false;  // the last one that ended
    // What it had when it last got anything, and when that was.
    raft::Index match;
    uint64_t bytes = 0;
    uint64_t moved = 0;
  };
  const Learner* Find(raft::NodeId node) const;

  Options options_;
  uint64_t now_ = 0;
  uint64_t queue_ticks_ = 0;
  std::vector<Learner> learners_;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_LEARNER_WATCH_H_

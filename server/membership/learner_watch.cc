#include "server/membership/learner_watch.h"

#include "raft/planted.h"

namespace kv739::server {
namespace {

constexpr uint64_t kTurnFactor = 5;

const raft::PeerProgress* FindPeer(const raft::CoreStatus& core,
                                   raft::NodeId node) {
  for (const raft::PeerProgress& peer : core.peers) {
    if (peer.id == node) return &peer;
  }
  return nullptr;
}

}  // namespace

const LearnerWatch::Learner* LearnerWatch::Find(raft::NodeId node) const {
  for (const Learner& learner : learners_) {
    if (learner.node == node) return &learner;
  }
  return nullptr;
}

void LearnerWatch::Look(const raft::CoreStatus& core,
                        absl::Span<const SentSnapshot> snapshots, uint64_t now,
                        uint64_t queue_ticks) {
  now_ = now;
  queue_ticks_ = queue_ticks;
  std::erase_if(learners_, [&](const Learner& learner) {
    return !core.configuration.IsLearner(learner.node);
  });
  for (raft::NodeId node : core.configuration.learners) {
    const raft::PeerProgress* peer = FindPeer(core, node);
    if (peer == nullptr) continue;
    uint64_t bytes = 0;
    for (const SentSnapshot& snapshot : snapshots) {
      if (snapshot.to == node) bytes += snapshot.bytes;
    }
    auto* known = const_cast<Learner*>(Find(node));
    if (known == nullptr) {
      learners_.push_back(
          {node, core.last_index, now, false, peer->match, bytes, now});
      continue;
    }
    // Who is back after a silence gets its time anew.
    if (peer->match != known->match || bytes != known->bytes ||
        peer->silent_ticks >= options_.patience_ticks) {
      known->match = peer->match;
      known->bytes = bytes;
      known->moved = now;
    }
    if (peer->match >= known->end) {
      known->fast = now - known->began <= options_.round_ticks;
      known->end = core.last_index;
      known->began = now;
    } else if (now - known->began > options_.round_ticks) {
      known->fast = false;
    }
  }
}

bool LearnerWatch::CaughtUp(const raft::CoreStatus& core,
                            raft::NodeId node) const {
  const raft::PeerProgress* peer = FindPeer(core, node);
  if (peer == nullptr || !peer->recently_active || !peer->match ||
      peer->needs_snapshot) {
    return false;
  }
  if (peer->match + options_.caught_up_entries >= core.last_index) return true;
  const Learner* known = Find(node);
  return known != nullptr && known->fast;
}

bool LearnerWatch::Stuck(const raft::CoreStatus& core,
                         raft::NodeId node) const {
  const raft::PeerProgress* peer = FindPeer(core, node);
  if (peer == nullptr || KV739_PLANTED(M10_a_dead_joiner_is_waited_for)) {
    return false;
  }
  if (peer->silent_ticks >= options_.patience_ticks) return true;
  const Learner* known = Find(node);
  return known != nullptr && !CaughtUp(core, node) &&
         now_ - known->moved >=
             kTurnFactor * options_.patience_ticks + queue_ticks_;
}

}  // namespace kv739::server

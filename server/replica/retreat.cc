#include "server/replica/retreat.h"

#include <algorithm>

#include "absl/algorithm/container.h"

namespace kv739::server {

raft::NodeId Retreat::Next(const raft::CoreStatus& status, uint64_t now) {
  if (status.transferring || now < not_before_) return raft::NodeId();
  const raft::PeerProgress* best = nullptr;
  for (const raft::PeerProgress& peer : status.peers) {
    if (peer.learner || peer.behind || !peer.match ||
        absl::c_linear_search(asked_, peer.id)) {
      continue;
    }
    if (best == nullptr || peer.match > best->match) best = &peer;
  }
  if (best != nullptr) {
    asked_.push_back(best->id);
    return best->id;
  }
  asked_.clear();
  not_before_ = now + pause_;
  pause_ = std::min(2 * pause_, kLongestPauseTicks);
  return raft::NodeId();
}

}  // namespace kv739::server

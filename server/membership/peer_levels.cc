#include "server/membership/peer_levels.h"

#include <algorithm>

#include "kv/base/types.h"
#include "raft/planted.h"

namespace kv739::server {

void PeerLevels::Said(raft::NodeId peer, uint32_t level) {
  const std::lock_guard lock(mutex_);
  if (level == 0) {
    levels_.erase(peer);
  } else {
    levels_[peer] = level;
  }
}

std::optional<kv::RaiseLevel> PeerLevels::Decide(
    const kv::ClusterMap& map) const {
  if (map.feature_level >= kv::kFeatureLevel) return std::nullopt;
  uint32_t common = kv::kFeatureLevel;
  for (const kv::NodeInfo& node : map.nodes) {
    if (node.id == self_ || node.state == kv::NodeState::kLeft) continue;
    if (!transport_->Connected(node.id)) return std::nullopt;
    const std::lock_guard lock(mutex_);
    const auto it = levels_.find(node.id);
    if (it == levels_.end()) {
      if (KV739_PLANTED(O8_level_that_a_server_lacks)) continue;
      return std::nullopt;
    }
    common = std::min(common, it->second);
  }
  if (common <= map.feature_level) return std::nullopt;
  return kv::RaiseLevel{common, map.epoch};
}

std::vector<std::string> PeerLevels::Below(const kv::ClusterMap& map,
                                           uint32_t level) const {
  std::vector<std::string> addresses;
  const std::lock_guard lock(mutex_);
  for (const kv::NodeInfo& node : map.nodes) {
    const auto it = levels_.find(node.id);
    if (node.state != kv::NodeState::kLeft && it != levels_.end() &&
        it->second < level) {
      addresses.push_back(node.address.ToString());
    }
  }
  return addresses;
}

}  // namespace kv739::server

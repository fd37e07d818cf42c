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

std::optional<kv::DirectoryChange> PeerLevels::Decide(
    const kv::ClusterMap& map) const {
  if (map.feature_level >= kv::kFeatureLevel && !map.has_unseen_servers) {
    return std::nullopt;
  }
  kv::RaiseLevel raise{kv::kFeatureLevel, map.epoch};
  for (const kv::NodeInfo& node : map.nodes) {
    if (node.id == self_ || node.state == kv::NodeState::kLeft) continue;
    if (!transport_->Connected(node.id)) {
      if (map.opened() && !KV739_PLANTED(O8_level_that_a_server_lacks)) {
        return std::nullopt;
      }
      raise.some_absent = true;
      continue;
    }
    const std::lock_guard lock(mutex_);
    const auto it = levels_.find(node.id);
    if (it == levels_.end()) return std::nullopt;
    raise.level = std::min(raise.level, it->second);
  }
  if (map.has_unseen_servers) return kv::NoteAllHaveRun{};
  // A server that seems absent may be too old for this release, and still work
  // beside a connected server of the previous one.
  if (raise.level <= map.feature_level ||
      (raise.some_absent && raise.level < kv::kFeatureLevel)) {
    return std::nullopt;
  }
  return raise;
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

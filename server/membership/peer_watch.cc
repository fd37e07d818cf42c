#include "server/membership/peer_watch.h"

#include <utility>

#include "absl/container/flat_hash_set.h"
#include "absl/strings/str_cat.h"

namespace kv739::server {

std::vector<PeerWatch::Event> PeerWatch::Look(
    const kv::ClusterMap& map, raft::NodeId self,
    absl::FunctionRef<bool(raft::NodeId)> connected, absl::Time now) {
  bool watches_all = false;
  absl::flat_hash_set<raft::NodeId> partners;
  for (const kv::GroupInfo& group : map.groups) {
    if (!group.Concerns(self)) continue;
    watches_all = watches_all || group.id.value() == 0;
    partners.insert(group.members.begin(), group.members.end());
    partners.insert(group.target.begin(), group.target.end());
  }
  std::vector<Event> events;
  absl::flat_hash_map<raft::NodeId, Watched> watched;
  for (const kv::NodeInfo& node : map.nodes) {
    if (node.id == self || node.state == kv::NodeState::kLeft) continue;
    Watched peer = peers_[node.id];
    if (!watches_all && !partners.contains(node.id) && !peer.reported) continue;
    const absl::Duration away = now - peer.away_since.value_or(now);
    if (connected(node.id)) {
      if (peer.reported) {
        events.push_back({false, node.id,
                          absl::StrCat("is reachable again after ",
                                       absl::FormatDuration(absl::Trunc(
                                           away, absl::Seconds(1))))});
      }
      peer.was_connected = true;
      peer.reported = false;
      peer.away_since.reset();
    } else if (!peer.away_since) {
      peer.away_since = now;
    } else if (away >= (peer.was_connected ? kGrace : kFirstGrace) &&
               !std::exchange(peer.reported, true)) {
      events.push_back({true, node.id,
                        peer.was_connected
                            ? "is unreachable: the connection was lost"
                            : "is unreachable: no connection could be made"});
    }
    watched.emplace(node.id, peer);
  }
  peers_ = std::move(watched);
  return events;
}

}  // namespace kv739::server

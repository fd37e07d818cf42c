// The events of the server log that follow from changes of the cluster map:
// servers and groups that are added and removed, restores, and namespaces. Only
// the members of group 0 report them, so the number of lines does not grow with
// the size of the cluster. Pure.
#ifndef KV739_SERVER_MEMBERSHIP_MAP_EVENTS_H_
#define KV739_SERVER_MEMBERSHIP_MAP_EVENTS_H_

#include <string>
#include <vector>

#include "kv/cluster/cluster_map.h"
#include "raft/types.h"
#include "server/log/logging.h"

namespace kv739::server {

struct MapEvent {
  EventType type = EventType::kMembership;
  std::string text;
};

// The maps need not have consecutive epochs.
std::vector<MapEvent> MapEvents(const kv::ClusterMap& before,
                                const kv::ClusterMap& now, raft::NodeId self);

}  // namespace kv739::server

#endif  // KV739_SERVER_MEMBERSHIP_MAP_EVENTS_H_

// P15: every operation on the cluster ends. After the faults no move, removal,
// formation or closing stays open, and no server keeps data of a group that it
// has left.
#ifndef KV739_TESTS_SIMULATION_CHECKS_WORLD_ENDINGS_H_
#define KV739_TESTS_SIMULATION_CHECKS_WORLD_ENDINGS_H_

#include <string>

#include "kv/cluster/cluster_map.h"

namespace kv739::world {

class SimServer;

// An operation that the map shows as open; empty if there is none.
std::string OpenOperation(const kv::ClusterMap& map);

// Data that the server should have deleted; empty if there is none.
std::string ForeignData(const kv::ClusterMap& map, const SimServer& server);

}  // namespace kv739::world

#endif  // KV739_TESTS_SIMULATION_CHECKS_WORLD_ENDINGS_H_

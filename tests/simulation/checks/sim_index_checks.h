// What must hold for namespaces once all work has ended (P30). Each function
// returns what is not so yet; empty: nothing.
#ifndef KV739_TESTS_SIMULATION_CHECKS_SIM_INDEX_CHECKS_H_
#define KV739_TESTS_SIMULATION_CHECKS_SIM_INDEX_CHECKS_H_

#include <string>

#include "kv/cluster/cluster_map.h"

namespace kv739::world {

class World;

// The index of each replica is exactly its keys in sorted namespaces.
std::string WrongIndex(World* world, const kv::ClusterMap& map);
// The leader of group 0 reports the usage that the model's groups store.
std::string WrongUsage(World* world, const kv::ClusterMap& map);

}  // namespace kv739::world

#endif  // KV739_TESTS_SIMULATION_CHECKS_SIM_INDEX_CHECKS_H_

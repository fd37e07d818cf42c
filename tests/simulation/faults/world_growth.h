// Clusters that get five servers more while they run, and operators that
// dissolve groups, change their minds, and pause balancing.
#ifndef KV739_TESTS_SIMULATION_FAULTS_WORLD_GROWTH_H_
#define KV739_TESTS_SIMULATION_FAULTS_WORLD_GROWTH_H_

#include <cstdint>
#include <string>

#include "kv/cluster/cluster_map.h"
#include "server/membership/cluster_planner.h"
#include "tests/simulation/world_profile.h"
#include "tests/support/raft/sim_random.h"

namespace kv739::world {

class World;

// Spares that are enough for another group.
bool HasIdleSpares(World* world, const kv::ClusterMap& map);

class Growth {
 public:
  Growth(World* world, uint64_t seed) : world_(world), random_(seed) {}
  // Times that fit into a world.
  static server::PlannerOptions Planner(const Profile& profile);
  void Act();
  // In the calm: why groups and slots are not what they will be; empty: they
  // are. Balancing that somebody has paused goes on.
  std::string Unfinished(const kv::ClusterMap& map);

 private:
  World* const world_;
  sim::SimRandom random_;
};

}  // namespace kv739::world

#endif  // KV739_TESTS_SIMULATION_FAULTS_WORLD_GROWTH_H_

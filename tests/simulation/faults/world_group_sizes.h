// An operator changes the group size in either direction, as `kv739 group size`
// does, and is often interrupted. After the faults, the command is repeated.
//
// P47: in the end no group has more voters than the group size, and too few
// spares are idle to form another group. A removal may enlarge a group whose
// remaining majority is down, so the command also follows such a removal.
#ifndef KV739_TESTS_SIMULATION_FAULTS_WORLD_GROUP_SIZES_H_
#define KV739_TESTS_SIMULATION_FAULTS_WORLD_GROUP_SIZES_H_

#include <cstdint>
#include <string>

#include "kv/cluster/cluster_map.h"
#include "tests/support/raft/sim_random.h"

namespace kv739::world {

class World;

class GroupSizes {
 public:
  GroupSizes(World* world, uint64_t seed) : world_(world), random_(seed) {}
  void Act();
  // What has not been reached after the faults; empty if everything has.
  std::string Unfinished(const kv::ClusterMap& map);

 private:
  bool MayResize() const;
  void ResizeNextGroups();

  World* const world_;
  sim::SimRandom random_;
  bool requested_ = false;
};

}  // namespace kv739::world

#endif  // KV739_TESTS_SIMULATION_FAULTS_WORLD_GROUP_SIZES_H_

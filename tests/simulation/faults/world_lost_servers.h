// Servers of a new group die for good, before or during its first move. The
// operator does nothing, or cancels the moves and removes the group or the dead
// servers. A move that is past its fence is always cancelled by force.
#ifndef KV739_TESTS_SIMULATION_FAULTS_WORLD_LOST_SERVERS_H_
#define KV739_TESTS_SIMULATION_FAULTS_WORLD_LOST_SERVERS_H_

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "kv/cluster/cluster_map.h"
#include "tests/simulation/checks/sim_slots.h"
#include "tests/support/raft/sim_random.h"

namespace kv739::world {

class World;

class LostServers {
 public:
  LostServers(World* world, uint64_t seed);
  void Start();
  void OnStep(MoveStep step, uint64_t move);

  bool IsDead(raft::NodeId node) const;
  // Whether most voters of the group are dead.
  bool IsLost(const kv::GroupInfo& group) const;
  // What is left to clean up; empty if nothing is.
  std::string Unfinished(const kv::ClusterMap& map) const;

 private:
  enum class Response : uint8_t {
    kNothing,
    kRemoveGroup,
    kRemoveServers,
    kForce,  // even before the fence
  };

  void WatchFormation();
  void Kill(const kv::ClusterMap& map, const kv::GroupInfo& group);
  // Repeats, also after the faults: any request may be lost.
  void Respond();
  void RespondTo(const kv::ClusterMap& map, const kv::GroupInfo& group);
  void Force(uint64_t move);

  World* const world_;
  sim::SimRandom random_;
  // When the servers die; none: while the group is being formed.
  std::optional<MoveStep> step_;
  Response response_;
  std::vector<raft::NodeId> dead_;  // sorted
};

}  // namespace kv739::world

#endif  // KV739_TESTS_SIMULATION_FAULTS_WORLD_LOST_SERVERS_H_

// An operator removes random sets of servers, and sometimes undoes a removal.
#ifndef KV739_TESTS_SIMULATION_FAULTS_WORLD_REMOVALS_H_
#define KV739_TESTS_SIMULATION_FAULTS_WORLD_REMOVALS_H_

#include <cstdint>
#include <functional>
#include <set>
#include <string>
#include <vector>

#include "kv/cluster/cluster_map.h"
#include "tests/support/raft/sim_random.h"

namespace kv739::world {

class World;

// As `kv739 member remove`. `accepted` is called if the plan is known to be
// committed.
void RequestRemoval(World* world, std::vector<raft::NodeId> servers,
                    std::function<void()> accepted = nullptr);

class Removals {
 public:
  Removals(World* world, uint64_t seed) : world_(world), random_(seed) {}
  void Act();
  // A server whose removal was accepted and has not left; empty if there is
  // none.
  std::string Unfinished(const kv::ClusterMap& map) const;

 private:
  void Undo(std::vector<raft::NodeId> servers);

  World* const world_;
  sim::SimRandom random_;
  std::set<raft::NodeId> must_leave_;
  // An undo of their removal was requested, with any result.
  std::set<raft::NodeId> may_stay_;
};

}  // namespace kv739::world

#endif  // KV739_TESTS_SIMULATION_FAULTS_WORLD_REMOVALS_H_

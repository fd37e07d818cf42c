// Changes the leader of group 0 more often than any wait of the planner lasts.
// This continues after the other faults, until every operation has ended.
#ifndef KV739_TESTS_SIMULATION_FAULTS_WORLD_ELECTIONS_H_
#define KV739_TESTS_SIMULATION_FAULTS_WORLD_ELECTIONS_H_

#include <cstdint>

#include "tests/support/raft/sim_random.h"

namespace kv739::world {

class World;

class Elections {
 public:
  // The longest time between two elections.
  static constexpr uint64_t kMostMillis = 4'000;

  Elections(World* world, uint64_t seed) : world_(world), random_(seed) {}
  void Start();
  void Stop() { stopped_ = true; }

 private:
  void Depose();

  World* const world_;
  sim::SimRandom random_;
  bool stopped_ = false;
};

}  // namespace kv739::world

#endif  // KV739_TESTS_SIMULATION_FAULTS_WORLD_ELECTIONS_H_

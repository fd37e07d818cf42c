// Operators that move slots between groups, back and forth, and call moves off;
// and servers that fail just when a move has come a step further.
#ifndef KV739_TESTS_SIMULATION_FAULTS_WORLD_MOVES_H_
#define KV739_TESTS_SIMULATION_FAULTS_WORLD_MOVES_H_

#include <cstdint>
#include <vector>

#include "kv/directory/directory.h"
#include "tests/simulation/checks/sim_slots.h"
#include "tests/support/raft/sim_random.h"

namespace kv739::world {

class SimServer;
class World;

class Moves {
 public:
  Moves(World* world, uint64_t seed) : world_(world), random_(seed) {}
  // For some slots, mostly those of keys that clients use; or calls one off.
  void Ask();
  void OnStep(raft::GroupId group, MoveStep step, uint64_t move);
  void Stop() { stopped_ = true; }

 private:
  std::vector<kv::Slot> DrawSlots();
  void Cancel(uint64_t move);
  void Fail(raft::GroupId group);

  World* const world_;
  sim::SimRandom random_;
  std::vector<kv::Slot> last_;
  bool stopped_ = false;
};

}  // namespace kv739::world

#endif  // KV739_TESTS_SIMULATION_FAULTS_WORLD_MOVES_H_

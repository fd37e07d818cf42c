// An operator who demotes the cluster now and then, and undoes that.
//
//   P52 after a demotion no client's write takes effect, and the restore point
//       that it names has every write
#ifndef KV739_TESTS_SIMULATION_FAULTS_WORLD_DEMOTIONS_H_
#define KV739_TESTS_SIMULATION_FAULTS_WORLD_DEMOTIONS_H_

#include <cstdint>

#include "tests/simulation/machine/sim_backup_storage.h"
#include "tests/simulation/machine/sim_program.h"

namespace kv739::world {

class Demotions {
 public:
  Demotions(World* world, backup::MemoryStorage* files, uint64_t seed);

  void Start();
  bool busy() const { return busy_; }
  void OnClientWrite();  // before it takes effect

 private:
  void Later(uint64_t most_ms, bool undoes);
  void Run(bool undoes);
  void OnEnded(const SimProgram::Ending& ending, bool undoes);

  World* const world_;
  sim::SimRandom random_;
  SimProgram program_;
  SimBackupStorage storage_;
  bool busy_ = false;
  bool sealed_ = false;  // a demotion has succeeded
  uint64_t point_ = 0;
};

}  // namespace kv739::world

#endif  // KV739_TESTS_SIMULATION_FAULTS_WORLD_DEMOTIONS_H_

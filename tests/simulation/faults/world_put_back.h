// Replaces the data directories of all servers with older copies, while the
// backup's files stay. A second world replays the seed up to the time of the
// copies. Then its servers crash, its date passes the end of the first world,
// and its backup continues from the first one's files.
#ifndef KV739_TESTS_SIMULATION_FAULTS_WORLD_PUT_BACK_H_
#define KV739_TESTS_SIMULATION_FAULTS_WORLD_PUT_BACK_H_

#include "tests/simulation/world.h"

namespace kv739::world {

// Adds its outcome to `result`, which is that of `lost`.
void PutCopiesBack(World* lost, const Options& options, Result* result);

}  // namespace kv739::world

#endif  // KV739_TESTS_SIMULATION_FAULTS_WORLD_PUT_BACK_H_

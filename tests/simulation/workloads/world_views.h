// Programs that open views, and read the applications' keys in them slowly and
// twice, through any client.
//
//   P50 all reads of a view show the model at one instant of the call that
//       opened it. After the faults, a view can be read to its end, and none
//       outlives its holders.
#ifndef KV739_TESTS_SIMULATION_WORKLOADS_WORLD_VIEWS_H_
#define KV739_TESTS_SIMULATION_WORKLOADS_WORLD_VIEWS_H_

#include <cstdint>
#include <memory>

#include "tests/simulation/workloads/world_workload.h"

namespace kv739::world {

std::unique_ptr<Workload> NewViewReaders(World* world, uint64_t seed);

}  // namespace kv739::world

#endif  // KV739_TESTS_SIMULATION_WORKLOADS_WORLD_VIEWS_H_

// Bursts of puts and gets with values of 8 KiB to 1 MB.
//
//   P33 large values arrive whole, and their history is linearizable; sessions
//       and leaders keep no more of them in flight than their windows allow
#ifndef KV739_TESTS_SIMULATION_WORKLOADS_WORLD_LARGE_VALUES_H_
#define KV739_TESTS_SIMULATION_WORKLOADS_WORLD_LARGE_VALUES_H_

#include <cstdint>
#include <memory>

#include "tests/simulation/workloads/world_workload.h"

namespace kv739::world {

std::unique_ptr<Workload> NewLargeValues(World* world, uint64_t seed);

}  // namespace kv739::world

#endif  // KV739_TESTS_SIMULATION_WORKLOADS_WORLD_LARGE_VALUES_H_

// Deletes ranges of the applications' keys with kv::KeyWalk, in small pages,
// while the applications use and watch them.
//
//   P37 a range deletion deletes no key outside its bounds; if it succeeds, no
//       key within them has existed throughout, and its count is exact
#ifndef KV739_TESTS_SIMULATION_WORKLOADS_WORLD_RANGE_DELETES_H_
#define KV739_TESTS_SIMULATION_WORKLOADS_WORLD_RANGE_DELETES_H_

#include <cstdint>
#include <memory>

#include "tests/simulation/workloads/world_workload.h"

namespace kv739::world {

std::unique_ptr<Workload> NewRangeDeletes(World* world, uint64_t seed);

}  // namespace kv739::world

#endif  // KV739_TESTS_SIMULATION_WORKLOADS_WORLD_RANGE_DELETES_H_

// Clients write at a fixed rate over narrow links, in the mixes of
// TimedKinds(); world_strains.h has the others. The rate is either above the
// capacity, or below it with a short stall of all links.
//
//   P53 under overload, 90 % of the capacity succeeds, under 1 % of the writes
//       have an unknown outcome, the leader reports its link as the limit, and
//       gets and touches stay quick. Soon after the overload or the stall, puts
//       are quick again. The leader changes at most once, and proposes no write
//       again while its first attempt is uncommitted.
#ifndef KV739_TESTS_SIMULATION_WORKLOADS_WORLD_OVERLOAD_H_
#define KV739_TESTS_SIMULATION_WORKLOADS_WORLD_OVERLOAD_H_

#include <cstdint>
#include <memory>

#include "tests/simulation/workloads/world_workload.h"

namespace kv739::world {

std::unique_ptr<Workload> NewOverload(World* world, uint64_t seed);

}  // namespace kv739::world

#endif  // KV739_TESTS_SIMULATION_WORKLOADS_WORLD_OVERLOAD_H_

// All servers stop for a while, again and again. A minority of them, or all,
// come back with wrong dates.
//
//   P54 unless all dates are wrong, no key expires early, and none is served
//       more than 3 s after its time. A lease always keeps the time that it
//       had. The 3 s apply in the mixes of TimedKinds(). In worlds with the
//       applications, their keys and P18 take the place of this property.
#ifndef KV739_TESTS_SIMULATION_WORKLOADS_WORLD_OUTAGES_H_
#define KV739_TESTS_SIMULATION_WORKLOADS_WORLD_OUTAGES_H_

#include <cstdint>
#include <memory>

#include "tests/simulation/workloads/world_workload.h"

namespace kv739::world {

std::unique_ptr<Workload> NewOutages(World* world, uint64_t seed);

}  // namespace kv739::world

#endif  // KV739_TESTS_SIMULATION_WORKLOADS_WORLD_OUTAGES_H_

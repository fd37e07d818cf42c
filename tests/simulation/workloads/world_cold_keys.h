// Transactions on many keys that are only on the disk, and the expiry of such
// keys, in the mixes of TimedKinds(); world_strains.h has the others. See
// sim_cold_store.h.
//
//   P48 these transactions succeed, a single group keeps its leader, and
//       another client's puts and gets wait at most half a second
#ifndef KV739_TESTS_SIMULATION_WORKLOADS_WORLD_COLD_KEYS_H_
#define KV739_TESTS_SIMULATION_WORKLOADS_WORLD_COLD_KEYS_H_

#include <cstdint>
#include <memory>

#include "tests/simulation/workloads/world_workload.h"

namespace kv739::world {

std::unique_ptr<Workload> NewColdKeys(World* world, uint64_t seed);

}  // namespace kv739::world

#endif  // KV739_TESTS_SIMULATION_WORKLOADS_WORLD_COLD_KEYS_H_

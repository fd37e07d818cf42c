// Servers restart at new addresses with their data, one, some or all at once.
// Meanwhile copies of running members announce that they have moved. And one at
// a time, old copies move in place of their originals, which must break none of
// Raft's guarantees.
//
//   P55 no server follows a copy while it is connected to the member, no server
//       stops because of its address, and in the calm the map has all of them.
#ifndef KV739_TESTS_SIMULATION_FAULTS_WORLD_ADDRESSES_H_
#define KV739_TESTS_SIMULATION_FAULTS_WORLD_ADDRESSES_H_

#include <cstdint>
#include <memory>

#include "tests/simulation/workloads/world_workload.h"

namespace kv739::world {

std::unique_ptr<Workload> NewAddressChanges(World* world, uint64_t seed);

}  // namespace kv739::world

#endif  // KV739_TESTS_SIMULATION_FAULTS_WORLD_ADDRESSES_H_

// Redis clients use collections with tiny pages, blocking pops and messages.
// Their batches run at the leaders.
//
//   P39 a command takes effect once if it is answered, and never if it is
//       rejected; no element is lost; a read sees trees of one instant; all
//       subscribers get each message once and in one order, or lose their
//       connection; unused pages go
#ifndef KV739_TESTS_SIMULATION_WORKLOADS_WORLD_QUEUES_H_
#define KV739_TESTS_SIMULATION_WORKLOADS_WORLD_QUEUES_H_

#include <cstdint>
#include <memory>

#include "tests/simulation/workloads/world_workload.h"

namespace kv739::world {

std::unique_ptr<Workload> NewQueueUsers(World* world, uint64_t seed);

}  // namespace kv739::world

#endif  // KV739_TESTS_SIMULATION_WORKLOADS_WORLD_QUEUES_H_

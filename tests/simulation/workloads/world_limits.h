// An operator who sets, changes and lifts low rate limits during the faults, on
// the keys of the clients, the applications and the workloads. The limits are
// lifted in the calm. All other properties must hold meanwhile.
//
//   P56 no limit rejects a touch, a conditional delete, a poll or the opening
//       of a session
#ifndef KV739_TESTS_SIMULATION_WORKLOADS_WORLD_LIMITS_H_
#define KV739_TESTS_SIMULATION_WORKLOADS_WORLD_LIMITS_H_

#include <cstdint>
#include <memory>
#include <vector>

#include "server/base/operation.h"
#include "tests/simulation/workloads/world_workload.h"

namespace kv739::world {

std::unique_ptr<Workload> NewRateLimits(World* world, uint64_t seed);

// What the dispatcher does with the requests of a client: answers and removes
// those that are over a limit. Within a step of the server.
void ApplyRateLimits(World* world, SimServer* server,
                     std::vector<server::Operation>* operations);

}  // namespace kv739::world

#endif  // KV739_TESTS_SIMULATION_WORKLOADS_WORLD_LIMITS_H_

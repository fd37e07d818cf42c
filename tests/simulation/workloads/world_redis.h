// Redis clients that send pipelines, MULTI and WATCH for a few keys to the
// production sessions and executors of two listeners. Their redis::Backend
// sends requests through the world's clients.
//
//   P35 the replies to a batch and its changes are those of a single Redis
//       server (sim_redis_keys.h) at the instant of its commit, or without a
//       commit at one instant of its commands; an unknown outcome is reported
#ifndef KV739_TESTS_SIMULATION_WORKLOADS_WORLD_REDIS_H_
#define KV739_TESTS_SIMULATION_WORKLOADS_WORLD_REDIS_H_

#include <cstdint>
#include <memory>

#include "tests/simulation/workloads/world_workload.h"

namespace kv739::world {

std::unique_ptr<Workload> NewRedisClients(World* world, uint64_t seed);

}  // namespace kv739::world

#endif  // KV739_TESTS_SIMULATION_WORKLOADS_WORLD_REDIS_H_

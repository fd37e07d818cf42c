// Programs that compete for a client::Lock, and one that keeps a key alive with
// a client::Lease. They have their own clocks, give up waiting, and crash.
//
//   P36 while a lock counts as held, its key has its token; while a lease is
//       not lost, its key exists; a loss is reported; a release removes the
//       key; after the faults, each program holds on for longer than the time
//       to live
#ifndef KV739_TESTS_SIMULATION_WORKLOADS_WORLD_LOCKS_H_
#define KV739_TESTS_SIMULATION_WORKLOADS_WORLD_LOCKS_H_

#include <cstdint>
#include <memory>

#include "tests/simulation/workloads/world_workload.h"

namespace kv739::world {

std::unique_ptr<Workload> NewLockUsers(World* world, uint64_t seed);

}  // namespace kv739::world

#endif  // KV739_TESTS_SIMULATION_WORKLOADS_WORLD_LOCKS_H_

// After a world has ended, a second one at the same addresses restores one of
// its backups. It has another number of groups or the other slot function,
// faults of its own, and the first world's applications and clients.
#ifndef KV739_TESTS_SIMULATION_WORKLOADS_WORLD_NEW_CLUSTER_H_
#define KV739_TESTS_SIMULATION_WORKLOADS_WORLD_NEW_CLUSTER_H_

#include "tests/simulation/world.h"

namespace kv739::world {

// Adds its outcome to `result`, which is that of `earlier`.
void RestoreIntoNewCluster(World* earlier, Options options, Result* result);
// The same with a standby (world_standby.h), if `earlier` has not failed and
// has that kind.
void FollowInNewCluster(World* earlier, Options options, Result* result);

}  // namespace kv739::world

#endif  // KV739_TESTS_SIMULATION_WORKLOADS_WORLD_NEW_CLUSTER_H_

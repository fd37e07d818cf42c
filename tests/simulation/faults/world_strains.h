// Overload, catch-up and cold keys in mixes with other faults. They recur until
// the calm, and are scaled to the world's values, so that its moves and backups
// can still end. They check no times; all other properties must hold meanwhile.
#ifndef KV739_TESTS_SIMULATION_FAULTS_WORLD_STRAINS_H_
#define KV739_TESTS_SIMULATION_FAULTS_WORLD_STRAINS_H_

#include <cstdint>
#include <memory>

#include "tests/simulation/workloads/world_workload.h"

namespace kv739::world {

// All links between servers are narrow, and clients write more than they carry.
std::unique_ptr<Workload> NewFloods(World* world, uint64_t seed);
// A server is down while the logs are truncated. It then receives its snapshots
// slowly, while the writes go on.
std::unique_ptr<Workload> NewAbsences(World* world, uint64_t seed);
// The stores lose their caches, so any key may have to come from the disk.
std::unique_ptr<Workload> NewColdCaches(World* world, uint64_t seed);

}  // namespace kv739::world

#endif  // KV739_TESTS_SIMULATION_FAULTS_WORLD_STRAINS_H_

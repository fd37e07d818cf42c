// A follower returns after a long absence, in the mixes of TimedKinds();
// world_strains.h has the others. Its snapshot and its log arrive slowly, and a
// writer may outrun them.
//
//   P49 the follower catches up with one snapshot, while the leader's log stays
//       within its budget. A writer that is much slower than the follower is
//       not delayed. One that is faster keeps three quarters of its rate; the
//       follower is reported as too slow, and catches up after the writer has
//       ended. If the follower dies or hangs instead, the writer soon has its
//       full rate again, and the log becomes short.
#ifndef KV739_TESTS_SIMULATION_FAULTS_WORLD_CATCH_UP_H_
#define KV739_TESTS_SIMULATION_FAULTS_WORLD_CATCH_UP_H_

#include <cstdint>
#include <memory>

#include "tests/simulation/workloads/world_workload.h"

namespace kv739::world {

// The settings of such a world.
inline constexpr uint64_t kCatchUpLogBytes = 256 << 10;
inline constexpr uint64_t kCatchUpWindowBytes = 64 << 10;

std::unique_ptr<Workload> NewCatchUp(World* world, uint64_t seed);

}  // namespace kv739::world

#endif  // KV739_TESTS_SIMULATION_FAULTS_WORLD_CATCH_UP_H_

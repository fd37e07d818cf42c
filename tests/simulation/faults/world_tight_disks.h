// Disks of unequal capacities (sim_space.h), which large values fill. Clients
// go on renewing and deleting them. In half of the worlds, another program
// takes and returns any amount of space, also across restarts. In two thirds of
// those, disks also fail any write or sync with ENOSPC or EDQUOT.
//
//   P45 a. no server fails for lack of space (P10 reports that)
//       b. without the other program, no allocation fails
//       c. no entry writes more than kv::MostBytes(); every world checks that
//       d. while only disks are at fault, a read is answered within ten
//          election timeouts, unless the logs of a majority lack space
//       e. after the other program has left and half of the values are deleted,
//          every replica that fits catches up, and writes resume
#ifndef KV739_TESTS_SIMULATION_FAULTS_WORLD_TIGHT_DISKS_H_
#define KV739_TESTS_SIMULATION_FAULTS_WORLD_TIGHT_DISKS_H_

#include <cstdint>
#include <memory>

#include "tests/simulation/workloads/world_workload.h"

namespace kv739::world {

inline constexpr uint64_t kTightReserveBytes = 4 << 20;
// Of its keys, which no model follows.
inline constexpr char kTightPrefix[] = "filler/tight/";

std::unique_ptr<Workload> NewTightDisks(World* world, uint64_t seed);

}  // namespace kv739::world

#endif  // KV739_TESTS_SIMULATION_FAULTS_WORLD_TIGHT_DISKS_H_

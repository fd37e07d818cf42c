// Programs that send batches of gets and writes, and programs that compete to
// update keys with kv::Update. Both use the applications' keys, so the model
// checks each operation as if it had been sent alone (P17, P18).
#ifndef KV739_TESTS_SIMULATION_WORKLOADS_WORLD_BATCHES_H_
#define KV739_TESTS_SIMULATION_WORKLOADS_WORLD_BATCHES_H_

#include <cstdint>
#include <memory>

#include "tests/simulation/workloads/world_workload.h"

namespace kv739::world {

std::unique_ptr<Workload> NewBatchUsers(World* world, uint64_t seed);

}  // namespace kv739::world

#endif  // KV739_TESTS_SIMULATION_WORKLOADS_WORLD_BATCHES_H_

// The production write buffer and value cache in front of a store in memory,
// with limits so low that they are written out, fill up and evict all the time.
// A second store without a buffer gets the same changes.
//
//   P34 reads and views of both stores agree, and a flush leaves nothing only
//       in the buffer
#ifndef KV739_TESTS_SIMULATION_MACHINE_SIM_BUFFERED_STORE_H_
#define KV739_TESTS_SIMULATION_MACHINE_SIM_BUFFERED_STORE_H_

#include <cstdint>
#include <memory>

#include "tests/support/storage/memory_engine.h"

namespace kv739::world {

class SimSpace;
class World;

std::unique_ptr<kv::MemoryEngine> NewBufferedStore(World* world, uint64_t seed,
                                                   SimSpace* space);

}  // namespace kv739::world

#endif  // KV739_TESTS_SIMULATION_MACHINE_SIM_BUFFERED_STORE_H_

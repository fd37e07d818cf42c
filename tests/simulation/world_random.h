// Each component of a world has its own generator, so that a change in one
// leaves the numbers of the others as they are.
#ifndef KV739_TESTS_SIMULATION_WORLD_RANDOM_H_
#define KV739_TESTS_SIMULATION_WORLD_RANDOM_H_

#include <cstdint>

#include "absl/strings/string_view.h"
#include "tests/support/raft/sim_random.h"

namespace kv739::world {

// The seed of the component with this name.
inline uint64_t DeriveSeed(uint64_t seed, absl::string_view name) {
  for (const char c : name) {
    seed = sim::SimRandom(seed).Next() + static_cast<uint8_t>(c);
  }
  return sim::SimRandom(seed).Next();
}

inline sim::SimRandom DeriveRandom(uint64_t seed, absl::string_view name) {
  return sim::SimRandom(DeriveSeed(seed, name));
}

}  // namespace kv739::world

#endif  // KV739_TESTS_SIMULATION_WORLD_RANDOM_H_

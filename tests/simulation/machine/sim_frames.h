// The simulated network carries objects. Those with a large value are first
// encoded as a frame, written in parts of random sizes, parsed and decoded.
#ifndef KV739_TESTS_SIMULATION_MACHINE_SIM_FRAMES_H_
#define KV739_TESTS_SIMULATION_MACHINE_SIM_FRAMES_H_

#include "kv/request/request.h"
#include "server/peer/transport.h"

namespace kv739::world {

class World;

// These replace their argument with what the receiver decodes.
void FrameIfLarge(World* world, kv::Result* result);
void FrameIfLarge(World* world, server::GroupMessage* message);

}  // namespace kv739::world

#endif  // KV739_TESTS_SIMULATION_MACHINE_SIM_FRAMES_H_

// A view whose cursors over slots skip some keys without an error: those of
// scans, counts and moves. Snapshots are spared, since only their sender counts
// their keys.
#ifndef KV739_TESTS_SIMULATION_FAULTS_SIM_HIDING_VIEW_H_
#define KV739_TESTS_SIMULATION_FAULTS_SIM_HIDING_VIEW_H_

#include <memory>
#include <string>

#include "kv/store/engine.h"

namespace kv739::world {

// `prefix` is of clients' keys, in any group and slot.
std::unique_ptr<kv::View> NewHidingView(std::unique_ptr<kv::View> view,
                                        std::string prefix);

}  // namespace kv739::world

#endif  // KV739_TESTS_SIMULATION_FAULTS_SIM_HIDING_VIEW_H_

// The types of the events in the server log, as servers report them and as
// `kv739 events --type` accepts them.
#ifndef KV739_KV_EVENT_TYPES_H_
#define KV739_KV_EVENT_TYPES_H_

#include <array>

#include "absl/strings/string_view.h"

namespace kv739::kv {

// Also the type of all events of a server that reports no types.
inline constexpr absl::string_view kOtherEvent = "other";

inline constexpr std::array<absl::string_view, 10> kEventTypes = {
    "server",  "leader", "membership", "move", "snapshot",
    "storage", "backup", "security",   "slow", kOtherEvent};

}  // namespace kv739::kv

#endif  // KV739_KV_EVENT_TYPES_H_

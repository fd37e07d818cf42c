// Which group a request for a slot goes to: the one rule for clients and
// servers, and for keys and scans. A route is only a hint, because each group
// checks its own slot table. Pure functions.
#ifndef KV739_KV_CLUSTER_SLOT_ROUTE_H_
#define KV739_KV_CLUSTER_SLOT_ROUTE_H_

#include <algorithm>
#include <cstdint>

#include "absl/strings/string_view.h"
#include "kv/base/types.h"
#include "kv/cluster/cluster_map.h"
#include "raft/types.h"

namespace kv739::kv {

// The open move that has the slot, or null.
inline const SlotMove* MoveOfSlot(const ClusterMap& map, Slot slot) {
  for (const SlotMove& move : map.moves) {
    if (std::binary_search(move.slots.begin(), move.slots.end(), slot)) {
      return &move;
    }
  }
  return nullptr;
}

// The slot's owner in the map, or the destination of its move if
// `has_arrived(move)`. A destination serves from the cutover on, but the map
// shows that only after group 0 has recorded it.
template <typename HasArrived>
raft::GroupId RouteSlot(const ClusterMap& map, Slot slot,
                        const HasArrived& has_arrived) {
  const SlotMove* move = MoveOfSlot(map, slot);
  return move != nullptr && has_arrived(*move) ? move->to : map.OwnerOf(slot);
}

// The slot at which a scan page begins. A cursor that was set to a key has the
// key's hash slot, which is wrong in a cluster with another slot function.
inline Slot FirstSlotOfScan(const ClusterMap& map, Slot cursor_slot,
                            absl::string_view from) {
  return map.slot_function == SlotFunction::kHash || from.empty()
             ? cursor_slot
             : map.SlotOf(from);
}

// The end of the consecutive slots from `slot` on that a scan page may read in
// `group`, which RouteSlot() has returned for `slot`.
inline uint32_t EndOfRoute(const ClusterMap& map, Slot slot,
                           raft::GroupId group) {
  const SlotMove* move =
      map.OwnerOf(slot) == group ? nullptr : MoveOfSlot(map, slot);
  uint32_t end = slot + 1u;
  for (; end < kSlotCount; ++end) {
    const auto next = static_cast<Slot>(end);
    const bool same_route =
        move == nullptr
            ? map.OwnerOf(next) == group
            : std::binary_search(move->slots.begin(), move->slots.end(), next);
    if (!same_route) break;
  }
  return end;
}

}  // namespace kv739::kv

#endif  // KV739_KV_CLUSTER_SLOT_ROUTE_H_

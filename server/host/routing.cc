#include "server/host/routing.h"

#include "kv/apply/session_table.h"
#include "kv/cluster/slot_route.h"
#include "raft/planted.h"

namespace kv739::server {
namespace {

// Also finds out how far the group's slots go.
void RouteScan(const kv::ClusterMap& map, const LocalSlots& slots,
               Operation& operation) {
  kv::ScanRequest& scan = *operation.scan;
  const kv::Slot slot =
      kv::FirstSlotOfScan(map, static_cast<kv::Slot>(scan.slot), scan.from);
  operation.group = KV739_PLANTED(H2_scans_go_by_the_map)
                        ? map.OwnerOf(slot)
                        : slots.Route(map, slot);
  scan.slot = slot;
  scan.end_slot =
      scan.one_slot ? slot + 1u : kv::EndOfRoute(map, slot, operation.group);
}

// The client has chosen the group that owned the slot at the view's instant.
void RouteInView(const kv::ClusterMap& map, Operation& operation) {
  operation.stale = true;
  if (!operation.IsPaged()) return;
  kv::ScanRequest& scan = *operation.scan;
  scan.in_view = scan.passes_intents = true;
  scan.slot =
      kv::FirstSlotOfScan(map, static_cast<kv::Slot>(scan.slot), scan.from);
  if (scan.one_slot) scan.end_slot = scan.slot + 1;
}

// What became of a write is known where its session is, whoever has the key.
void GoToSession(const kv::ClusterMap& map, Operation& operation) {
  auto has_it = [&](raft::GroupId group) {
    return kv::IsSessionOf(group, operation.session, kv::kMaxSessionsOpened);
  };
  if (has_it(operation.group)) return;
  for (const kv::GroupInfo& group : map.groups) {
    if (!has_it(group.id)) continue;
    operation.group = group.id;
    operation.by_session = true;
    return;
  }
}

}  // namespace

void RouteOperation(const kv::ClusterMap& map, const LocalSlots& slots,
                    Operation& operation) {
  if (operation.IsPaged()) operation.scan->kinds = operation.key_kinds();
  if (operation.InView()) [[unlikely]] {
    return RouteInView(map, operation);
  }
  if (operation.IsScan()) RouteScan(map, slots, operation);
  if (operation.HasKey() || operation.IsTransaction() || operation.IsBatch() ||
      operation.IsRedisBatch() ||
      (operation.IsForGroup() && !operation.to_group)) {
    operation.group = slots.Route(map, map.SlotOf(operation.key));
    if (operation.session != 0) GoToSession(map, operation);
  }
}

}  // namespace kv739::server

#include "server/host/host_check.h"

#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "kv/cluster/slot_route.h"
#include "kv/request/frames.h"
#include "kv/session_table.h"
#include "raft/planted.h"
#include "server/host/closed_keys.h"
#include "server/host/namespace_ttl.h"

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

// A cluster that has just come up reaches its level in a moment, so the client
// retries unless a server is known to be too old. The requests of the first
// releases have no other code for it.
kv::Result BelowLevel(const kv::ClusterMap& map, const PeerLevels& levels,
                      const Operation& operation) {
  const std::vector<std::string> old = levels.Below(map, operation.level());
  return operation.Rejection(
      old.empty() || kv::FitsOperationsFrame(operation)
          ? kv::Code::kUnavailable
          : kv::Code::kUnsupported,
      absl::StrCat(kv::NeedsLevel(operation), ": upgrade ",
                   old.empty() ? "all servers, and start those that are down"
                               : absl::StrJoin(old, ", ")));
}

}  // namespace

std::optional<kv::Result> CheckOperation(const HostOptions& options,
                                         const kv::ClusterMap& map,
                                         const LocalSlots& slots,
                                         const PeerLevels& levels,
                                         Operation& operation) {
  if (operation.finds_slot_by_hash && map.groups.size() > 1 &&
      map.slot_function != kv::SlotFunction::kHash) {
    return operation.Rejection(
        kv::Code::kInvalidArgument,
        "this cluster has hash_tags=on, which this client does not support; "
        "upgrade lib739kv");
  }
  const absl::Status valid =
      kv::Validate(operation, {options.max_key_bytes, options.max_value_bytes,
                               options.portable_keys,
                               /*allows_delete_if_absent=*/true});
  if (!valid.ok()) {
    return operation.Rejection(kv::Code::kInvalidArgument,
                               std::string(valid.message()));
  }
  if (operation.IsRange() && !operation.to_group) {
    return operation.Rejection(
        kv::Code::kInvalidArgument,
        "a server reads a range for one group at a time");
  }
  if (operation.IsScan()) RouteScan(map, slots, operation);
  if (operation.HasKey() || operation.IsTransaction() ||
      (operation.IsForGroup() && !operation.to_group)) {
    operation.group = slots.Route(map, map.SlotOf(operation.key));
    if (operation.session != 0 && map.feature_level > 0) {
      GoToSession(map, operation);
    }
  }
  // A lock queue is not replicated, so only this server must know it.
  if (map.feature_level < operation.level() &&
      operation.action != kv::Action::kQueue) {
    kv::Result rejection = BelowLevel(map, levels, operation);
    rejection.group = operation.group;  // a forwarded call is retried there
    return rejection;
  }
  operation.map_epoch = map.epoch;
  // A new cluster's map cannot say that it waits before it has its level.
  const bool will_wait =
      options.await_restore && map.feature_level < kv::kGenerationLevel;
  if (will_wait || map.restore.ClosesKeys() || operation.restore != 0)
      [[unlikely]] {
    std::string why = WhyClosed(
        map, will_wait ? kv::RestoreState{.awaited = true} : map.restore,
        &operation);
    if (!why.empty()) {
      kv::Result rejection =
          operation.Rejection(kv::Code::kUnavailable, std::move(why));
      rejection.group = operation.group;
      return rejection;
    }
  }
  if (!map.namespaces.empty() && operation.IsWrite() &&
      operation.restore == 0) {
    const absl::Status allowed = ApplyNamespaceTtl(map.namespaces, &operation);
    if (!allowed.ok()) {
      return operation.Rejection(kv::Code::kInvalidArgument,
                                 std::string(allowed.message()));
    }
  }
  // Servers of the first release would not know the command.
  if (map.feature_level < 1) operation.options.Clear(kv::Option::kBlind);
  return std::nullopt;
}

}  // namespace kv739::server

#include "server/host/host_check.h"

#include <algorithm>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "kv/cluster/slot_route.h"
#include "kv/session_table.h"
#include "raft/planted.h"

namespace kv739::server {
namespace {

bool IsPortable(char c) {
  return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') ||
         (c >= '0' && c <= '9') || c == '-' || c == '_' || c == '.' || c == '/';
}

// Also finds out how far the group's slots go.
bool CheckScan(const HostOptions& options, const kv::ClusterMap& map,
               const LocalSlots& slots, Operation& operation, Reply* refusal) {
  auto invalid = [&](std::string message) {
    refusal->code = ReplyCode::kInvalidArgument;
    refusal->message = std::move(message);
    return false;
  };
  auto too_long = [&](const char* what, const std::string& bytes) {
    return invalid(absl::StrCat(what, " has ", bytes.size(),
                                " bytes; the key size limit is ",
                                options.max_key_bytes));
  };
  kv::ScanRequest& scan = *operation.scan;
  if (scan.slot >= kv::kSlotCount) {
    return invalid(absl::StrCat("slot ", scan.slot,
                                " does not exist; the last slot is ",
                                kv::kSlotCount - 1));
  }
  if (scan.from.size() > options.max_key_bytes) {
    return too_long("`from`", scan.from);
  }
  if (scan.prefix.size() > options.max_key_bytes) {
    return too_long("the prefix", scan.prefix);
  }
  const kv::Slot slot =
      kv::FirstSlotOfScan(map, static_cast<kv::Slot>(scan.slot), scan.from);
  operation.group = KV739_PLANTED(H2_scans_go_by_the_map)
                        ? map.OwnerOf(slot)
                        : slots.Route(map, slot);
  scan.slot = slot;
  scan.end_slot = kv::EndOfRoute(map, slot, operation.group);
  return true;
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

bool CheckOperation(const HostOptions& options, const kv::ClusterMap& map,
                    const LocalSlots& slots, Operation& operation,
                    Reply* refusal) {
  auto invalid = [&](std::string message) {
    refusal->code = ReplyCode::kInvalidArgument;
    refusal->message = std::move(message);
    return false;
  };
  if (operation.finds_slot_by_hash && map.groups.size() > 1 &&
      map.slot_function != kv::SlotFunction::kHash) {
    return invalid(
        "this cluster has hash_tags=on, which this client does not support; "
        "upgrade lib739kv");
  }
  if (IsScan(operation.kind)) {
    return CheckScan(options, map, slots, operation, refusal);
  }
  const bool of_key = operation.kind < OpKind::kOpenSession;
  if (of_key) {
    if (operation.key.empty()) return invalid("the key is empty");
    if (operation.key.size() > options.max_key_bytes) {
      return invalid(absl::StrCat("the key has ", operation.key.size(),
                                  " bytes; the limit is ",
                                  options.max_key_bytes));
    }
    if (operation.value.size() > options.max_value_bytes) {
      return invalid(absl::StrCat("the value has ", operation.value.size(),
                                  " bytes; the limit is ",
                                  options.max_value_bytes));
    }
    if (options.portable_keys) {
      auto bad = std::find_if_not(operation.key.begin(), operation.key.end(),
                                  IsPortable);
      if (bad != operation.key.end()) {
        return invalid(absl::StrCat(
            "the key has a byte other than letters, digits and - _ . / at "
            "offset ",
            bad - operation.key.begin()));
      }
    }
    if (operation.kind == OpKind::kCompareAndDelete && map.feature_level < 1) {
      // It may be in a moment: a cluster that has just come up is asked again.
      refusal->code = ReplyCode::kUnavailable;
      refusal->message =
          "conditional delete needs feature level 1: upgrade all servers";
      return false;
    }
    // Servers of the first release would not know the command.
    if (map.feature_level < 1) operation.blind = false;
    operation.group = slots.Route(map, map.SlotOf(operation.key));
    if (operation.session != 0 && map.feature_level > 0) {
      GoToSession(map, operation);
    }
  }
  return true;
}

}  // namespace kv739::server

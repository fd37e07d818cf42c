#include "server/admission/closed_keys.h"

#include <algorithm>
#include <optional>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "kv/request/range.h"
#include "kv/request/request_keys.h"

namespace kv739::server {
namespace {

constexpr char kAwaitsRestore[] =
    "the cluster is waiting to be restored: run `kv739 restore URL`";
constexpr char kBeingRestored[] =
    "these keys are being restored; see `kv739 status`";

std::string SlotWasLost(uint32_t slot) {
  return absl::StrCat("the keys of slot ", slot,
                      " were lost with their group: run `kv739 restore URL "
                      "--slots lost` or `kv739 recover open`");
}

std::string WhyKeyIsClosed(const kv::ClusterMap& map,
                           const kv::RestoreState& state,
                           absl::string_view key) {
  const kv::Slot slot = map.SlotOf(key);
  if (state.running && absl::StartsWith(key, state.running->prefix) &&
      (state.running->slots.empty() ||
       absl::c_binary_search(state.running->slots, slot))) {
    return kBeingRestored;
  }
  return absl::c_binary_search(state.lost_slots, slot) ? SlotWasLost(slot) : "";
}

// True if the scan's first slot is one of `slots`.
bool StopBefore(const std::vector<kv::Slot>& slots, kv::ScanRequest* scan) {
  const auto next = absl::c_lower_bound(slots, scan->slot);
  if (next == slots.end()) return false;
  scan->end_slot = std::min<uint32_t>(scan->end_slot, *next);
  return *next == scan->slot;
}

std::string WhyScanIsClosed(const kv::RestoreState& state,
                            kv::ScanRequest* scan) {
  const std::optional<kv::Restore>& running = state.running;
  if (running && kv::PrefixesOverlap(scan->prefix, running->prefix) &&
      (running->slots.empty() || StopBefore(running->slots, scan))) {
    return kBeingRestored;
  }
  return StopBefore(state.lost_slots, scan) ? SlotWasLost(scan->slot) : "";
}

std::string WhyRangeIsClosed(const kv::ClusterMap& map,
                             const kv::RestoreState& state,
                             const kv::ScanRequest& range) {
  const std::optional<kv::Slot> only =
      kv::SlotOfPrefix(map.slot_function, range.range_prefix());
  const auto needs_any = [&only](const std::vector<kv::Slot>& slots) {
    return only ? absl::c_binary_search(slots, *only) : !slots.empty();
  };
  if (const std::optional<kv::Restore>& running = state.running) {
    const std::string end = kv::PrefixEnd(running->prefix);
    if ((end.empty() || range.from < end) &&
        (range.to.empty() || range.to > running->prefix) &&
        (running->slots.empty() || needs_any(running->slots))) {
      return kBeingRestored;
    }
  }
  return needs_any(state.lost_slots)
             ? SlotWasLost(only.value_or(state.lost_slots.front()))
             : "";
}

}  // namespace

std::string WhyClosed(const kv::ClusterMap& map, Operation* operation) {
  const kv::RestoreState& state = map.restore;
  if (operation->restore != 0) {
    return state.running && state.running->id == operation->restore
               ? ""
               : "this restore is not in progress";
  }
  if (operation->IsForGroup() || operation->InView() ||
      operation->action == kv::Action::kOpenSession ||
      kv::Label::Of(*operation).IsInternal()) {
    return "";
  }
  if (state.standby.follows()) {
    return "the cluster is a standby, and serves no keys; use the primary";
  }
  // A backup may still copy the keys of a demoted cluster.
  if (state.standby.demoted &&
      !(operation->IsScan() &&
        operation->key_kinds() == kv::KeyKinds::kPages)) {
    return "the cluster is demoted, and serves no keys; use the new primary";
  }
  if (state.awaited) return state.running ? kBeingRestored : kAwaitsRestore;
  if (operation->IsScan()) return WhyScanIsClosed(state, operation->scan.get());
  if (operation->IsRange())
    return WhyRangeIsClosed(map, state, *operation->scan);
  std::string why;
  kv::ForEachKey(*operation, [&](absl::string_view key, Role, const kv::Step*) {
    if (why.empty()) why = WhyKeyIsClosed(map, state, key);
  });
  return why;
}

}  // namespace kv739::server

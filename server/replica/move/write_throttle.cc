#include "server/replica/move/write_throttle.h"

#include <algorithm>

#include "absl/algorithm/container.h"
#include "kv/slots/slot_page.h"

namespace kv739::server {
namespace {

// Null unless the group exports the move and still serves its slots.
const kv::SlotExport* FindUnfenced(const kv::SlotTable* table, uint64_t move) {
  const kv::SlotExport* found =
      table == nullptr ? nullptr : table->FindExport(move);
  return found == nullptr || found->fenced ? nullptr : found;
}

}  // namespace

void WriteThrottle::Limit(const kv::SlotTable* table,
                          const PaceRequest& request, uint64_t now) {
  const kv::SlotExport* exported = FindUnfenced(table, request.move);
  if (exported == nullptr || exported->to != request.destination) return;
  auto move = absl::c_find_if(
      moves_, [&](const Move& other) { return other.id == request.move; });
  if (request.limit.bytes_per_second == 0) {
    if (move != moves_.end()) move->expires_at = 0;
    return;
  }
  if (move == moves_.end()) {
    move = moves_.emplace(moves_.end());
    move->id = request.move;
  }
  move->limit = request.limit;
  move->paced.set_rate(static_cast<double>(request.limit.bytes_per_second));
  move->expires_at = now + kExpiryNanos;
}

bool WriteThrottle::Delay(const kv::SlotTable* table, Operation* write,
                          uint64_t now) {
  if (table == nullptr || !write->IsWrite()) return false;
  const kv::Slot slot = kv::SlotOf(table->function, write->key);
  for (Move& move : moves_) {
    const kv::SlotExport* exported = table->FindExport(move.id);
    if (exported == nullptr || !absl::c_binary_search(exported->slots, slot)) {
      continue;
    }
    const uint64_t cost = std::max<uint64_t>(
        write->bytes() + kv::kSlotRecordOverhead,
        write->action == kv::Action::kAppend ? move.limit.append_bytes : 0);
    if (!move.paced.Delay(write, cost, Phase::kMove, now)) return false;
    move.slows_until = now + PacedWrites::kMaxDelayNanos;
    return true;
  }
  return false;
}

WriteThrottle::Released WriteThrottle::Release(const kv::SlotTable* table,
                                               uint64_t now) {
  Released released;
  for (auto move = moves_.begin(); move != moves_.end();) {
    const bool ended =
        now >= move->expires_at || FindUnfenced(table, move->id) == nullptr;
    move->paced.Release(ended, now, &released);
    move = ended ? moves_.erase(move) : move + 1;
  }
  return released;
}

bool WriteThrottle::Slows(uint64_t move, uint64_t now) const {
  return absl::c_any_of(moves_, [&](const Move& other) {
    return other.id == move && now < other.slows_until;
  });
}

}  // namespace kv739::server

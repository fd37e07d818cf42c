#include "server/replica/move/write_throttle.h"

#include <algorithm>
#include <utility>

#include "absl/algorithm/container.h"
#include "kv/slots/slot_page.h"

namespace kv739::server {
namespace {

// Of the rate: the tokens that are kept, and the debt that is remembered.
constexpr double kBurstSeconds = 0.05;
constexpr double kMaxDebtSeconds = 1;

// Null unless the group exports the move and still serves its slots.
const kv::SlotExport* FindUnfenced(const kv::SlotTable* table, uint64_t move) {
  const kv::SlotExport* found =
      table == nullptr ? nullptr : table->FindExport(move);
  return found == nullptr || found->fenced ? nullptr : found;
}

uint64_t RecordBytes(const Operation& write) {
  return write.bytes() + kv::kSlotRecordOverhead;
}

}  // namespace

void WriteThrottle::Move::Refill(uint64_t now) {
  if (now <= refilled_at) return;
  const auto rate = static_cast<double>(limit.bytes_per_second);
  const double seconds = static_cast<double>(now - refilled_at) / 1e9;
  tokens = std::clamp(tokens + rate * seconds, -rate * kMaxDebtSeconds,
                      rate * kBurstSeconds);
  refilled_at = now;
}

void WriteThrottle::Move::Charge(const Operation& write) {
  const uint64_t least =
      write.action == kv::Action::kAppend ? limit.append_bytes : 0;
  tokens -= static_cast<double>(std::max(RecordBytes(write), least));
}

Operation WriteThrottle::Move::Pop() {
  Operation write = std::move(queue.front().write);
  queue.pop_front();
  queued_bytes -= RecordBytes(write);
  return write;
}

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
  move->Refill(now);
  move->limit = request.limit;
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
    move.Refill(now);
    if (move.queue.empty() && move.tokens >= 0) {
      move.Charge(*write);
      return false;
    }
    move.slows_until = now + kMaxDelayNanos;
    write->Enter(Phase::kMove, now);
    if (move.queue.size() >= kMaxDelayedWrites ||
        move.queued_bytes >= kMaxDelayedBytes) {
      overflow_.push_back(std::move(*write));
    } else {
      move.queued_bytes += RecordBytes(*write);
      move.queue.push_back({std::move(*write), now});
    }
    return true;
  }
  return false;
}

WriteThrottle::Released WriteThrottle::Release(const kv::SlotTable* table,
                                               uint64_t now) {
  Released released;
  released.rejected.swap(overflow_);
  for (auto move = moves_.begin(); move != moves_.end();) {
    const bool ended =
        now >= move->expires_at || FindUnfenced(table, move->id) == nullptr;
    move->Refill(now);
    while (!move->queue.empty()) {
      if (ended || move->tokens >= 0) {
        move->Charge(move->queue.front().write);
        released.admitted.push_back(move->Pop());
      } else if (now >= move->queue.front().since + kMaxDelayNanos) {
        released.rejected.push_back(move->Pop());
      } else {
        break;
      }
    }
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

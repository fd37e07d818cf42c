// The moves whose fence waits for open transactions. Meanwhile no new ones may
// begin on their slots, unless the wait makes no progress. Not thread-safe.
#ifndef KV739_SERVER_REPLICA_TRANSACTION_FENCE_REQUESTS_H_
#define KV739_SERVER_REPLICA_TRANSACTION_FENCE_REQUESTS_H_

#include <cstdint>
#include <map>
#include <vector>

#include "absl/algorithm/container.h"
#include "kv/apply/slot_applier.h"
#include "kv/transaction/intents.h"
#include "raft/planted.h"

namespace kv739::server {

class FenceRequests {
 public:
  // `obstacle`: the entry of the oldest transaction that it waits for, or zero.
  void Note(const kv::SlotTable& table, const kv::SlotExport& move,
            raft::Index obstacle, uint64_t now_nanos) {
    Request& request = requests_[move.move];
    if (obstacle != request.obstacle || obstacle == raft::Index()) {
      // Otherwise a stream of slow transactions would keep the fence out.
      if (request.stuck()) request.patience_nanos *= 2;
      request.obstacle = obstacle;
      request.progress_nanos = now_nanos;
    }
    request.slots = move.slots;
    request.function = table.function;
    request.last = kv::FencesLastSlots(table, move);
    request.at_nanos = now_nanos;
  }
  // The mover repeats a request at every tick, until it has proposed the fence.
  void Expire(const kv::SlotTable* table, uint64_t now_nanos) {
    constexpr uint64_t kLifetimeNanos = 1'000'000'000;
    std::erase_if(requests_, [&](const auto& request) {
      const kv::SlotExport* move =
          table == nullptr ? nullptr : table->FindExport(request.first);
      return move == nullptr || move->fenced ||
             now_nanos > request.second.at_nanos + kLifetimeNanos;
    });
  }

  bool empty() const { return requests_.empty(); }
  bool Concern(const std::vector<kv::KeyUse>& keys) const {
    for (const auto& [move, request] : requests_) {
      if (request.stuck()) continue;
      for (const kv::KeyUse& use : keys) {
        if (absl::c_binary_search(request.slots,
                                  kv::SlotOf(request.function, use.key))) {
          return true;
        }
      }
    }
    return false;
  }
  // The group is about to lose its last slots, so it must make no decisions.
  bool Drain() const {
    return absl::c_any_of(requests_, [](const auto& one) {
      return one.second.last && !one.second.stuck();
    });
  }

 private:
  struct Request {
    std::vector<kv::Slot> slots;
    kv::SlotFunction function = kv::SlotFunction::kHash;
    bool last = false;
    uint64_t at_nanos = 0;
    raft::Index obstacle;
    uint64_t progress_nanos = 0;
    uint64_t patience_nanos = 1'000'000'000;

    bool stuck() const {
      return at_nanos - progress_nanos > patience_nanos &&
             !KV739_PLANTED(X7_stuck_fence_blocks_others);
    }
  };
  std::map<uint64_t, Request> requests_;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_REPLICA_TRANSACTION_FENCE_REQUESTS_H_

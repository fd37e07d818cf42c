// The moves whose fence waits for open transactions. Meanwhile no new ones may
// begin on their slots. Not thread-safe.
#ifndef KV739_SERVER_REPLICA_TRANSACTION_FENCE_REQUESTS_H_
#define KV739_SERVER_REPLICA_TRANSACTION_FENCE_REQUESTS_H_

#include <cstdint>
#include <map>
#include <vector>

#include "absl/algorithm/container.h"
#include "kv/slot_applier.h"
#include "kv/transaction/intents.h"

namespace kv739::server {

class FenceRequests {
 public:
  void Note(const kv::SlotTable& table, const kv::SlotExport& move,
            uint64_t now_nanos) {
    requests_[move.move] = {move.slots, table.function,
                            kv::FencesLastSlots(table, move), now_nanos};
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
    return absl::c_any_of(requests_,
                          [](const auto& one) { return one.second.last; });
  }

 private:
  struct Request {
    std::vector<kv::Slot> slots;
    kv::SlotFunction function = kv::SlotFunction::kHash;
    bool last = false;
    uint64_t at_nanos = 0;
  };
  std::map<uint64_t, Request> requests_;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_REPLICA_TRANSACTION_FENCE_REQUESTS_H_

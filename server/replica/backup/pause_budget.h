// Limits the pauses that delay a leader's writes: after a short burst at most
// one a second, and in the long run at most 0.5 % of the time. A pure
// computation.
#ifndef KV739_SERVER_REPLICA_BACKUP_PAUSE_BUDGET_H_
#define KV739_SERVER_REPLICA_BACKUP_PAUSE_BUDGET_H_

#include <algorithm>
#include <cstdint>

namespace kv739::server {

class PauseBudget {
 public:
  static constexpr uint64_t kIntervalNanos = 1'000'000'000;
  static constexpr uint64_t kShare = 200;
  // Pauses may run ahead of their share by this much, plus the last one.
  static constexpr uint64_t kCreditNanos = 500'000'000;
  // While they are ahead by less than this, they need no interval.
  static constexpr uint64_t kBurstNanos = 100'000'000;

  // 0: a pause may begin now.
  uint64_t NanosToWait(uint64_t now_nanos) const {
    const uint64_t allowed =
        std::max(next_nanos_,
                 paid_nanos_ - std::min(paid_nanos_, kCreditNanos * kShare));
    return allowed - std::min(allowed, now_nanos);
  }
  void Spend(uint64_t began_nanos, uint64_t nanos) {
    paid_nanos_ = std::max(paid_nanos_, began_nanos) + nanos * kShare;
    if (paid_nanos_ - began_nanos >= kBurstNanos * kShare)
      next_nanos_ = began_nanos + kIntervalNanos;
  }

 private:
  uint64_t next_nanos_ = 0;
  uint64_t paid_nanos_ = 0;  // when all pauses so far are within their share
};

}  // namespace kv739::server

#endif  // KV739_SERVER_REPLICA_BACKUP_PAUSE_BUDGET_H_

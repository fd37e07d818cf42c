// Delays writes to slots that are moving away, on the leader of the source,
// when the destination cannot catch up with them (move_catch_up.h).
//
// Each move has a limit of its own. It ends with the fence, with the move, or
// when the destination has not repeated it for kExpiryNanos.
//
// Threads: one caller at a time. Time: nanoseconds of a monotonic clock.
#ifndef KV739_SERVER_REPLICA_WRITE_THROTTLE_H_
#define KV739_SERVER_REPLICA_WRITE_THROTTLE_H_

#include <algorithm>
#include <cstdint>
#include <deque>
#include <utility>
#include <vector>

#include "kv/slots/slots.h"
#include "server/base/operation.h"
#include "server/replica/move/slot_message.h"

namespace kv739::server {

// A token bucket and a queue. A write is delayed before it is proposed, so the
// exactly-once rules are not affected. One that has waited for kMaxDelayNanos,
// or does not fit in the queue, is rejected as overloaded; clients retry it.
class PacedWrites {
 public:
  // Less than the time after which lib739kv sends a write again.
  static constexpr uint64_t kMaxDelayNanos = 750'000'000;
  static constexpr size_t kMaxDelayedWrites = 16384;
  static constexpr uint64_t kMaxDelayedBytes = 64 << 20;

  struct Released {
    std::vector<Operation> admitted;
    std::vector<Operation> rejected;
  };

  void set_rate(double bytes_per_second) { rate_ = bytes_per_second; }

  // True: it has taken the write, and Release() will return it.
  bool Delay(Operation* write, uint64_t cost, Phase phase, uint64_t now) {
    Refill(now);
    if (queue_.empty() && tokens_ >= 0) {
      tokens_ -= static_cast<double>(cost);
      return false;
    }
    write->Enter(phase, now);
    if (queue_.size() >= kMaxDelayedWrites || bytes_ >= kMaxDelayedBytes) {
      overflow_.push_back(std::move(*write));
    } else {
      bytes_ += write->bytes();
      queue_.push_back({std::move(*write), cost, now});
    }
    return true;
  }

  // Call at least once per tick.
  void Release(bool all, uint64_t now, Released* released) {
    for (Operation& write : std::exchange(overflow_, {})) {
      released->rejected.push_back(std::move(write));
    }
    for (Refill(now); !queue_.empty(); queue_.pop_front()) {
      Delayed& next = queue_.front();
      const bool admits = all || tokens_ >= 0;
      if (!admits && now < next.since + kMaxDelayNanos) break;
      if (admits) tokens_ -= static_cast<double>(next.cost);
      bytes_ -= next.write.bytes();
      (admits ? released->admitted : released->rejected)
          .push_back(std::move(next.write));
    }
  }

 private:
  // Of the rate: the tokens that are kept, and the debt that is remembered.
  static constexpr double kBurstSeconds = 0.05;
  static constexpr double kMaxDebtSeconds = 1;

  struct Delayed {
    Operation write;
    uint64_t cost = 0;
    uint64_t since = 0;
  };

  void Refill(uint64_t now) {
    if (now <= refilled_at_) return;
    const double seconds = static_cast<double>(now - refilled_at_) / 1e9;
    tokens_ = std::clamp(tokens_ + rate_ * seconds, -rate_ * kMaxDebtSeconds,
                         rate_ * kBurstSeconds);
    refilled_at_ = now;
  }

  double rate_ = 0;
  double tokens_ = 0;  // bytes; a write is admitted unless they are negative
  uint64_t refilled_at_ = 0;
  std::deque<Delayed> queue_;
  uint64_t bytes_ = 0;               // of the queue
  std::vector<Operation> overflow_;  // to be rejected
};

class WriteThrottle {
 public:
  static constexpr uint64_t kExpiryNanos = 1'000'000'000;
  using Released = PacedWrites::Released;

  // False: no write is limited or delayed, and Delay() and Release() would do
  // nothing.
  bool active() const { return !moves_.empty(); }

  // Sets, renews or lifts the limit of a move. `table` may be null.
  void Limit(const kv::SlotTable* table, const PaceRequest& request,
             uint64_t now);
  // True: it has taken the write, and Release() will return it.
  bool Delay(const kv::SlotTable* table, Operation* write, uint64_t now);
  // Call at least once per tick. With a null `table`, all limits end.
  Released Release(const kv::SlotTable* table, uint64_t now);
  // It has recently delayed a write to the move's slots.
  bool Slows(uint64_t move, uint64_t now) const;

 private:
  struct Move {
    uint64_t id = 0;
    WriteLimit limit;
    uint64_t expires_at = 0;
    uint64_t slows_until = 0;
    PacedWrites paced;
  };

  std::deque<Move> moves_;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_REPLICA_WRITE_THROTTLE_H_

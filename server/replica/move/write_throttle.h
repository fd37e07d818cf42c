// Delays writes to slots that are moving away, on the leader of the source,
// when the destination cannot catch up with them (move_catch_up.h).
//
// Each move has a token bucket and a queue. A write is delayed before it is
// proposed, so the exactly-once rules are not affected. A write that has waited
// for kMaxDelayNanos, or does not fit in the queue, is rejected as overloaded;
// clients retry it. A limit ends with the fence, with the move, or when the
// destination has not repeated it for kExpiryNanos.
//
// Threads: one caller at a time. Time: nanoseconds of a monotonic clock.
#ifndef KV739_SERVER_REPLICA_WRITE_THROTTLE_H_
#define KV739_SERVER_REPLICA_WRITE_THROTTLE_H_

#include <cstddef>
#include <cstdint>
#include <deque>
#include <vector>

#include "kv/slots/slots.h"
#include "server/base/operation.h"
#include "server/replica/move/slot_message.h"

namespace kv739::server {

class WriteThrottle {
 public:
  // Less than the time after which lib739kv sends a write again.
  static constexpr uint64_t kMaxDelayNanos = 750'000'000;
  static constexpr uint64_t kExpiryNanos = 1'000'000'000;
  // Of one move.
  static constexpr size_t kMaxDelayedWrites = 16384;
  static constexpr uint64_t kMaxDelayedBytes = 64 << 20;

  struct Released {
    std::vector<Operation> admitted;
    std::vector<Operation> rejected;
  };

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
  struct Delayed {
    Operation write;
    uint64_t since = 0;
  };
  struct Move {
    uint64_t id = 0;
    WriteLimit limit;
    uint64_t expires_at = 0;
    double tokens = 0;  // bytes; a write is admitted unless they are negative
    uint64_t refilled_at = 0;
    std::deque<Delayed> queue;
    uint64_t queued_bytes = 0;
    uint64_t slows_until = 0;

    void Refill(uint64_t now);
    void Charge(const Operation& write);
    Operation Pop();
  };

  std::deque<Move> moves_;
  std::vector<Operation> overflow_;  // to be rejected
};

}  // namespace kv739::server

#endif  // KV739_SERVER_REPLICA_WRITE_THROTTLE_H_

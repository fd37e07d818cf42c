// Decides when the destination of a move may request the next page of the
// initial copy.
//
// The copy never exceeds MoverOptions::bytes_per_second. While clients keep a
// server of either group busy, it also works for only a quarter of the time.
// That needs no model of the hardware: a page that takes longer, for whatever
// reason, is followed by a longer pause. No such pause exceeds kMaxPauseNanos,
// so the copy always ends.
//
// A pure computation. Threads: one caller at a time.
#ifndef KV739_SERVER_REPLICA_MOVE_PACE_H_
#define KV739_SERVER_REPLICA_MOVE_PACE_H_

#include <cstdint>

#include "server/replica/move/move_options.h"

namespace kv739::server {

class MovePace {
 public:
  // The pause after a piece of work is this many times as long as the work.
  static constexpr uint64_t kPauseFactor = 3;
  static constexpr uint64_t kMaxPauseNanos = 200'000'000;

  explicit MovePace(const MoverOptions& options)
      : bytes_per_second_(options.bytes_per_second),
        tick_ms_(options.tick_ms) {}

  // Accounts for the time since the last call.
  void Advance(uint64_t ticks, uint64_t nanos, bool clients_busy);
  // Whether the move works or pauses until the next Advance().
  void SetWorking(bool working) { working_ = working; }
  void Copied(uint64_t bytes) { allowance_ -= static_cast<int64_t>(bytes); }

  bool clients_busy() const { return clients_busy_; }
  bool AtRateLimit() const { return bytes_per_second_ > 0 && allowance_ <= 0; }
  bool YieldsToClients() const { return pause_nanos_ > 0; }

 private:
  const uint64_t bytes_per_second_;
  const uint64_t tick_ms_;
  uint64_t ticks_ = 0;
  uint64_t nanos_ = 0;
  bool clients_busy_ = false;
  bool working_ = false;
  int64_t allowance_ = 0;  // bytes
  // Still to be paused. Pauses end at ticks, so it may be negative.
  int64_t pause_nanos_ = 0;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_REPLICA_MOVE_PACE_H_

#include "server/replica/move/move_pace.h"

#include <algorithm>

#include "raft/planted.h"

namespace kv739::server {

void MovePace::Advance(uint64_t ticks, uint64_t nanos, bool clients_busy) {
  // At most a tenth of a second of unused allowance is kept.
  const uint64_t ms =
      std::min<uint64_t>((ticks - std::min(ticks, ticks_)) * tick_ms_, 100);
  allowance_ =
      std::min(allowance_ + static_cast<int64_t>(bytes_per_second_ * ms / 1000),
               static_cast<int64_t>(bytes_per_second_ / 10));
  ticks_ = ticks;

  const uint64_t elapsed =
      std::min(nanos - std::min(nanos, nanos_), kMaxPauseNanos);
  nanos_ = std::max(nanos, nanos_);
  clients_busy_ = clients_busy || KV739_PLANTED(H9_move_yields_without_clients);
  if (!clients_busy_) {
    pause_nanos_ = 0;
    return;
  }
  pause_nanos_ += working_ ? static_cast<int64_t>(kPauseFactor * elapsed)
                           : -static_cast<int64_t>(elapsed);
  pause_nanos_ =
      std::clamp(pause_nanos_, -static_cast<int64_t>(tick_ms_ * 1'000'000),
                 static_cast<int64_t>(kMaxPauseNanos));
}

}  // namespace kv739::server

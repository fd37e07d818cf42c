// Decides how much the writers of moving slots must slow down, so that the copy
// of their changes catches up.
//
// The changes are copied in rounds. A round copies what was written during the
// one before it, or during the initial copy. If it needs more than three
// quarters of that time, the backlog shrinks too slowly. The writes are then
// limited to half of the copy's rate, and each further slow round halves the
// limit. A move that keeps up never limits a write.
//
// A pure computation. Threads: one caller at a time. Time: ticks.
#ifndef KV739_SERVER_REPLICA_MOVE_CATCH_UP_H_
#define KV739_SERVER_REPLICA_MOVE_CATCH_UP_H_

#include <cstdint>
#include <optional>

#include "kv/base/types.h"
#include "kv/slots/slot_page.h"
#include "server/replica/move/move_options.h"
#include "server/replica/move/slot_message.h"

namespace kv739::server {

class MoveCatchUp {
 public:
  static constexpr uint64_t kMinBytesPerSecond = 1024;

  // The initial copy starts at `now`.
  MoveCatchUp(const MoverOptions& options, uint64_t now)
      : tick_ms_(options.tick_ms),
        min_round_ticks_(options.answer_ticks),
        started_at_(now) {}

  // The initial copy is complete. Only the first call counts.
  void Begin(uint64_t now);
  // A page of changes has arrived and has not ended the backlog. `bytes`: of
  // its keys and values.
  void Behind(const kv::SlotPage& page, uint64_t bytes, uint64_t now);
  // There is no backlog, or the move cannot work on it: lifts the limit.
  void Reset(uint64_t now);

  const WriteLimit& limit() const { return limit_; }

 private:
  void StartRound(uint64_t now, uint64_t previous_ticks);
  void Tighten(uint64_t now);

  const uint64_t tick_ms_;
  const uint64_t min_round_ticks_;
  WriteLimit limit_;
  // Of the current round.
  uint64_t started_at_;
  uint64_t allowed_ticks_ = 0;  // 0: the initial copy is not complete
  std::optional<kv::Version> last_version_;  // that it copies
  uint64_t bytes_ = 0;
  uint64_t records_ = 0;
  bool slow_ = false;  // it has exceeded `allowed_ticks_`
};

}  // namespace kv739::server

#endif  // KV739_SERVER_REPLICA_MOVE_CATCH_UP_H_

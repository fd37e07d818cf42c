// The memory that unfinished commands hold for fetched values and replies.
// Small amounts are free, and medium ones share the limit. One command at a
// time may exceed it, so every command can finish. Only large commands use that
// for long, so they do not delay the others.
//
// Threads: the listener's.
#ifndef KV739_SERVER_REDIS_WORKSPACE_READ_BUDGET_H_
#define KV739_SERVER_REDIS_WORKSPACE_READ_BUDGET_H_

#include <cstddef>
#include <deque>

#include "server/redis/workspace/backend.h"

namespace kv739::redis {

class ReadBudget {
 public:
  // It must be released. Copying it transfers it.
  struct Reservation {
    size_t bytes = 0;
    bool exclusive = false;  // it may exceed the limit, and is not counted
  };

  ReadBudget(Backend* backend, size_t limit)
      : backend_(backend), limit_(limit) {}

  // More than this needs the exclusive reservation.
  size_t max_shared_bytes() const { return limit_ / 4; }
  // Raises the reservation to `bytes`, if that is possible now.
  bool TryReserve(Reservation* reservation, size_t bytes);
  // Posts `then` once the reservation has `bytes`. Meanwhile it is reduced to
  // `held`, and must not move.
  void Wait(Reservation* reservation, size_t held, size_t bytes,
            Backend::Task then);
  void Release(Reservation* reservation) { Reset(reservation, 0); }
  // While the connections have too many unsent replies, nothing may exceed the
  // limit.
  void SetRepliesFull(bool full);
  bool waits_for_replies() const { return replies_full_ && !large_.empty(); }

 private:
  struct Waiter {
    Reservation* reservation;
    size_t bytes;
    Backend::Task then;
  };

  bool IsLarge(size_t bytes) const { return bytes > max_shared_bytes(); }
  bool Grant(Reservation* reservation, size_t bytes);
  void Reset(Reservation* reservation, size_t bytes);
  void GrantToWaiters();

  Backend* const backend_;
  const size_t limit_;
  size_t used_ = 0;
  bool has_exclusive_ = false;
  bool replies_full_ = false;
  std::deque<Waiter> medium_;
  std::deque<Waiter> large_;
};

}  // namespace kv739::redis

#endif  // KV739_SERVER_REDIS_WORKSPACE_READ_BUDGET_H_

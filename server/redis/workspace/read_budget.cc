#include "server/redis/workspace/read_budget.h"

#include <utility>

#include "raft/planted.h"

namespace kv739::redis {
namespace {

constexpr size_t kFreeReadBytes = 16 << 10;

}  // namespace

bool ReadBudget::TryReserve(Reservation* reservation, size_t bytes) {
  if (bytes <= kFreeReadBytes || bytes <= reservation->bytes ||
      reservation->exclusive || KV739_PLANTED(Y3_reads_have_no_shared_limit)) {
    return true;
  }
  return (IsLarge(bytes) ? large_ : medium_).empty() &&
         Grant(reservation, bytes);
}

void ReadBudget::Wait(Reservation* reservation, size_t held, size_t bytes,
                      Backend::Task then) {
  (IsLarge(bytes) ? large_ : medium_)
      .push_back({reservation, bytes, std::move(then)});
  Reset(reservation, held);
}

void ReadBudget::SetRepliesFull(bool full) {
  if (std::exchange(replies_full_, full) && !full) GrantToWaiters();
}

bool ReadBudget::Grant(Reservation* reservation, size_t bytes) {
  const size_t others = used_ - reservation->bytes;
  if (!IsLarge(bytes) && others + bytes <= limit_) {
    *reservation = {.bytes = bytes};
  } else if (!has_exclusive_ && !replies_full_) {
    has_exclusive_ = true;
    *reservation = {.exclusive = true};
  } else {
    return false;
  }
  used_ = others + reservation->bytes;
  return true;
}

void ReadBudget::Reset(Reservation* reservation, size_t bytes) {
  if (reservation->exclusive) has_exclusive_ = false;
  used_ += bytes - reservation->bytes;
  *reservation = {.bytes = bytes};
  GrantToWaiters();
}

void ReadBudget::GrantToWaiters() {
  for (std::deque<Waiter>* const waiters : {&large_, &medium_}) {
    while (!waiters->empty() &&
           Grant(waiters->front().reservation, waiters->front().bytes)) {
      backend_->Post(std::move(waiters->front().then));
      waiters->pop_front();
    }
  }
}

}  // namespace kv739::redis

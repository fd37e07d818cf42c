#include "client/runtime/wake_up.h"

#include <linux/futex.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <climits>
#include <ctime>
#include <utility>

#include "client/runtime/now.h"

namespace kv739::client {
namespace {

constexpr uint32_t kSeatsOfAFutex = 32;
// Threads that share a seat are woken for each other, and wait again.
constexpr uint32_t kFutexes = 64;

// Each counts its wake-ups, so that nobody goes to sleep behind one.
std::array<std::atomic<uint32_t>, kFutexes> futexes;
std::atomic<uint32_t> seats_taken;

thread_local bool wakes_together = false;
thread_local std::array<uint32_t, kFutexes> masks_due;

uint32_t SeatOfThisThread() {
  thread_local const uint32_t seat =
      seats_taken++ % (kFutexes * kSeatsOfAFutex);
  return seat;
}

uint32_t MaskOf(uint32_t seat) { return 1U << (seat % kSeatsOfAFutex); }

void WakeSeats(uint32_t futex, uint32_t mask) {
  ++futexes[futex];
  syscall(SYS_futex, &futexes[futex], FUTEX_WAKE_BITSET_PRIVATE, INT_MAX,
          nullptr, nullptr, mask);
}

}  // namespace

WakeUp::WakeUp() : seat_(SeatOfThisThread()) {}

void WakeUp::Give() {
  const uint32_t seat = seat_;  // this may be gone behind the next line
  if (state_.exchange(State::kGiven) != State::kAwaited) return;
  if (wakes_together) {
    masks_due[seat / kSeatsOfAFutex] |= MaskOf(seat);
  } else {
    WakeSeats(seat / kSeatsOfAFutex, MaskOf(seat));
  }
}

void WakeUp::Wait(Instant until) {
  // Of the monotonic clock, as this futex call expects.
  timespec end{};
  if (until != kNever) {
    const Instant left = std::max<Instant>(until - Now(), 0);
    clock_gettime(CLOCK_MONOTONIC, &end);
    const Instant micros = end.tv_nsec / 1000 + left + 1;
    end = {end.tv_sec + micros / 1'000'000, micros % 1'000'000 * 1000};
  }
  State expected = State::kNew;
  state_.compare_exchange_strong(expected, State::kAwaited);
  std::atomic<uint32_t>& futex = futexes[seat_ / kSeatsOfAFutex];
  for (uint32_t seen = futex; !given(); seen = futex) {
    if (syscall(SYS_futex, &futex, FUTEX_WAIT_BITSET_PRIVATE, seen,
                until == kNever ? nullptr : &end, nullptr,
                MaskOf(seat_)) != 0 &&
        errno == ETIMEDOUT) {
      return;
    }
  }
}

WakeUp::Together::Together() { wakes_together = true; }

WakeUp::Together::~Together() {
  wakes_together = false;
  for (uint32_t futex = 0; futex < kFutexes; ++futex) {
    if (const uint32_t mask = std::exchange(masks_due[futex], 0)) {
      WakeSeats(futex, mask);
    }
  }
}

}  // namespace kv739::client

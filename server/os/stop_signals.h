// What SIGINT and SIGTERM mean to a process that they stop. Ctrl-C once more, a
// second later, ends it at once, and so does Ctrl-C after SIGTERM. Nothing else
// does: those who start programs send a signal to a process and its group, or
// answer a Ctrl-C that the process has got itself by a signal of their own (GNU
// timeout, runners of several programs, start scripts).
//
// Of signals that are found together nobody knows the order: pass SIGTERM
// first.
#ifndef KV739_SERVER_OS_STOP_SIGNALS_H_
#define KV739_SERVER_OS_STOP_SIGNALS_H_

#include <signal.h>

#include <cstdint>

#include "server/base/clock.h"

namespace kv739::server {

// One thread.
class StopSignals {
 public:
  enum class Meaning {
    kStop,       // the first one
    kStopping,   // asked for what is under way
    kEndAtOnce,  // SIGINT after SIGTERM, or a second after the first SIGINT
  };
  // Signals of one kind this close are one that came on several ways.
  static constexpr uint64_t kOneNanos = 1'000'000'000;

  explicit StopSignals(const Clock* clock = Clock::Real()) : clock_(clock) {}

  Meaning Take(int signal) {
    const uint64_t now = clock_->MonotonicNanos();
    if (!stopping_) {
      stopping_ = true;
      first_ = signal;
      first_nanos_ = now;
      return Meaning::kStop;
    }
    const bool same = signal == first_ && now - first_nanos_ < kOneNanos;
    return signal == SIGINT && !same ? Meaning::kEndAtOnce : Meaning::kStopping;
  }

  bool stopping() const { return stopping_; }

 private:
  const Clock* const clock_;
  bool stopping_ = false;
  int first_ = 0;
  uint64_t first_nanos_ = 0;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_OS_STOP_SIGNALS_H_

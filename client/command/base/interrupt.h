// Ctrl-C as an event to wait for. For work that is repeated until the user has
// had enough: `status --wait`, `ping --mode continuous`.
#ifndef KV739_CLIENT_COMMAND_INTERRUPT_H_
#define KV739_CLIENT_COMMAND_INTERRUPT_H_

#include <errno.h>
#include <signal.h>

#include <algorithm>

#include "absl/time/time.h"
#include "client/admin/steady_time.h"
#include "client/command/base/exit_code.h"

namespace kv739::command {

// While one lives, SIGINT and SIGTERM do not end this thread and the threads
// it starts; make it before the first connection.
class Interrupt {
 public:
  Interrupt() {
    sigemptyset(&signals_);
    sigaddset(&signals_, SIGINT);
    sigaddset(&signals_, SIGTERM);
    pthread_sigmask(SIG_BLOCK, &signals_, &before_);
  }
  ~Interrupt() { pthread_sigmask(SIG_SETMASK, &before_, nullptr); }
  Interrupt(const Interrupt&) = delete;
  Interrupt& operator=(const Interrupt&) = delete;

  // True as soon as one arrives, false when none does in this time.
  bool Wait(absl::Duration time) {
    const absl::Time end = admin::SteadyNow() + time;
    while (true) {
      const absl::Duration left =
          std::max(end - admin::SteadyNow(), absl::ZeroDuration());
      const timespec span = absl::ToTimespec(left);
      if (const int got = sigtimedwait(&signals_, nullptr, &span); got > 0) {
        signal_ = got;
        return true;
      }
      if (errno != EINTR) return false;
    }
  }
  // Whether one has arrived so far; does not wait.
  bool Arrived() { return Wait(absl::ZeroDuration()) || signal_ != 0; }
  int signal() const { return signal_; }  // the last one, or 0
  // Returns the exit status of a command that the signal has cut short. The
  // signal ends the process when this object is destroyed, because only that
  // stops a shell script. The interactive shell, which blocks it, goes on.
  int Abort() const {
    if (sigismember(&before_, signal_) == 0) raise(signal_);
    return kSignaled + signal_;
  }

 private:
  sigset_t signals_;
  sigset_t before_;
  int signal_ = 0;
};

}  // namespace kv739::command

#endif  // KV739_CLIENT_COMMAND_INTERRUPT_H_

#include "client/command/backup/program/stop_signal.h"

#include <signal.h>
#include <sys/eventfd.h>
#include <time.h>

#include <atomic>
#include <cerrno>
#include <cstdint>

namespace kv739::command {
namespace {

// `timeout` sends its signal twice: to the process and to the process group.
constexpr int64_t kSameRequestMs = 100;

std::atomic<int> stop_signal = 0;
std::atomic<int64_t> stop_signal_ms = 0;
int stop_descriptor = -1;

void OnStopSignal(int number) {
  const int saved_errno = errno;
  timespec time = {};
  clock_gettime(CLOCK_MONOTONIC, &time);
  const int64_t now_ms = time.tv_sec * 1000 + time.tv_nsec / 1'000'000;
  int64_t first_ms = 0;
  if (stop_signal_ms.compare_exchange_strong(first_ms, now_ms)) {
    stop_signal = number;
    eventfd_write(stop_descriptor, 1);
  } else if (now_ms - first_ms > kSameRequestMs) {
    signal(number, SIG_DFL);
    raise(number);
  }
  errno = saved_errno;
}

}  // namespace

absl::Status CatchStopSignals() {
  stop_descriptor = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
  if (stop_descriptor < 0) return absl::ErrnoToStatus(errno, "eventfd");
  struct sigaction action = {};
  action.sa_handler = OnStopSignal;
  action.sa_flags = SA_RESTART;
  sigaction(SIGINT, &action, nullptr);
  sigaction(SIGTERM, &action, nullptr);
  // It stays ignored under nohup.
  if (signal(SIGHUP, SIG_IGN) != SIG_IGN) sigaction(SIGHUP, &action, nullptr);
  signal(SIGPIPE, SIG_IGN);
  return absl::OkStatus();
}

int StopSignal() { return stop_signal; }

int StopDescriptor() { return stop_descriptor; }

}  // namespace kv739::command

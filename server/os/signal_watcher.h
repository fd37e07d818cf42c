// SIGINT, SIGTERM and SIGHUP as calls on a thread, not as interruptions.
#ifndef KV739_SERVER_OS_SIGNAL_WATCHER_H_
#define KV739_SERVER_OS_SIGNAL_WATCHER_H_

#include <functional>
#include <memory>

#include "absl/status/statusor.h"
#include "server/os/stop_signals.h"

namespace kv739::server {

class SignalWatcher {
 public:
  // Blocks these signals, and ignores SIGPIPE, in this thread and those that
  // it starts from now on: call it before any thread is started that does not
  // block them itself. Calls back on a thread of its own.
  using OnSignal =
      std::function<void(int signal, StopSignals::Meaning meaning)>;
  static absl::StatusOr<std::unique_ptr<SignalWatcher>> Start(
      OnSignal on_signal, std::function<void()> on_hangup = [] {});
  // No more calls once it returns. The signals stay blocked.
  virtual ~SignalWatcher() = default;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_OS_SIGNAL_WATCHER_H_

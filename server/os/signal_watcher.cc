#include "server/os/signal_watcher.h"

#include <poll.h>
#include <signal.h>
#include <sys/eventfd.h>
#include <sys/signalfd.h>
#include <unistd.h>

#include <cerrno>
#include <thread>
#include <utility>

#include "server/base/durable_file.h"

namespace kv739::server {
namespace {

class SignalFdWatcher : public SignalWatcher {
 public:
  SignalFdWatcher(OnSignal on_signal, std::function<void()> on_hangup)
      : on_signal_(std::move(on_signal)), on_hangup_(std::move(on_hangup)) {}

  absl::Status Open() {
    ::signal(SIGPIPE, SIG_IGN);
    sigset_t set;
    sigemptyset(&set);
    sigaddset(&set, SIGINT);
    sigaddset(&set, SIGTERM);
    sigaddset(&set, SIGHUP);
    ::pthread_sigmask(SIG_BLOCK, &set, nullptr);
    signals_ = ::signalfd(-1, &set, SFD_CLOEXEC);
    end_ = ::eventfd(0, EFD_CLOEXEC);
    if (signals_ < 0 || end_ < 0) {
      return FileError("cannot watch", "signals", errno);
    }
    thread_ = std::thread([this] { Run(); });
    return absl::OkStatus();
  }

  ~SignalFdWatcher() override {
    if (thread_.joinable()) {
      const uint64_t one = 1;
      (void)!::write(end_, &one, sizeof(one));
      thread_.join();
    }
    if (signals_ >= 0) ::close(signals_);
    if (end_ >= 0) ::close(end_);
  }

 private:
  void Run() {
    StopSignals signals;
    while (true) {
      pollfd fds[] = {{signals_, POLLIN, 0}, {end_, POLLIN, 0}};
      if (::poll(fds, 2, -1) < 0 && errno != EINTR) return;
      if (fds[1].revents != 0) return;
      if ((fds[0].revents & POLLIN) == 0) continue;
      signalfd_siginfo infos[3];
      const ssize_t size = ::read(signals_, infos, sizeof(infos));
      // The kernel gives SIGINT first; see StopSignals.
      for (auto i = size / static_cast<ssize_t>(sizeof(infos[0])); i > 0; --i) {
        const int signal = static_cast<int>(infos[i - 1].ssi_signo);
        if (signal == SIGHUP) {
          on_hangup_();
        } else {
          on_signal_(signal, signals.Take(signal));
        }
      }
    }
  }

  const OnSignal on_signal_;
  const std::function<void()> on_hangup_;
  int signals_ = -1;
  int end_ = -1;
  std::thread thread_;
};

}  // namespace

absl::StatusOr<std::unique_ptr<SignalWatcher>> SignalWatcher::Start(
    OnSignal on_signal, std::function<void()> on_hangup) {
  auto watcher = std::make_unique<SignalFdWatcher>(std::move(on_signal),
                                                   std::move(on_hangup));
  if (absl::Status s = watcher->Open(); !s.ok()) return s;
  return watcher;
}

}  // namespace kv739::server

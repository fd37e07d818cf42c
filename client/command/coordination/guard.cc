#include "client/command/coordination/guard.h"

#include <poll.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <optional>
#include <utility>

#include "client/admin/steady_time.h"
#include "client/command/base/descendants.h"
#include "client/command/base/exit_code.h"

namespace kv739::command {
namespace {

void WriteToStderr(absl::string_view text) {
  [[maybe_unused]] const ssize_t written =
      write(STDERR_FILENO, text.data(), text.size());
}

// Copies would keep connections and the user's pipes open.
void CloseAllBut(int first, int second = -1) {
  constexpr int kMaxDescriptors = 1024;
  for (int fd = 0; fd < kMaxDescriptors; ++fd) {
    if (fd != STDERR_FILENO && fd != first && fd != second) close(fd);
  }
}

bool TakePendingSignal(int signal) {
  sigset_t signals;
  sigemptyset(&signals);
  sigaddset(&signals, signal);
  const timespec no_wait = {};
  return sigtimedwait(&signals, nullptr, &no_wait) > 0;
}

[[noreturn]] void ExecCommand(const GuardPlan& plan, pid_t guard) {
  prctl(PR_SET_PDEATHSIG, SIGKILL);
  if (getppid() != guard) _exit(kCannotRun);
  sigset_t none;
  sigemptyset(&none);
  sigprocmask(SIG_SETMASK, &none, nullptr);
  execvpe(plan.arguments[0], plan.arguments, plan.environment);
  const int error = errno;
  WriteToStderr(plan.cannot_run);
  WriteToStderr(std::strerror(error));
  WriteToStderr("\n");
  _exit(error == ENOENT ? kNotFound : kCannotRun);
}

class Guard {
 public:
  Guard(const GuardPlan& plan, int socket) : plan_(plan), socket_(socket) {}

  GuardReport Run();

 private:
  bool Start();
  GuardReport::Ending Supervise();
  // None if the command may go on.
  std::optional<GuardReport::Ending> Obey();
  void Forward(const GuardOrder& order);
  // Both return false if processes are left.
  bool StopAll();
  bool AwaitAll(absl::Duration time);
  void SignalAll(int signal, pid_t spared = kNoProcessGroup) const;
  // Collects the children that have ended. False if no child is left.
  bool Reap();
  // Waits for a child to end or for `socket`; true if that is readable.
  bool Poll(int socket, absl::Time deadline) const;

  const GuardPlan& plan_;
  const int socket_;
  const pid_t first_group_ = getpgrp();
  int child_signals_ = -1;
  pid_t command_ = -1;
  std::optional<int> wait_status_;
  pid_t terminated_group_ = kNoProcessGroup;  // has received SIGTERM as a whole
  bool terminating_ = false;                  // after GuardOrder::kTerminate
};

GuardReport Guard::Run() {
  if (!Start()) return {};
  GuardReport report;
  report.ending = Supervise();
  report.wait_status = wait_status_.value_or(0);
  // Only a command that has finished its work may leave processes behind.
  if (report.ending != GuardReport::kEnded || WIFSIGNALED(report.wait_status)) {
    report.survivors = StopAll() ? 0 : 1;
  }
  return report;
}

bool Guard::Start() {
  sigset_t signals;
  sigfillset(&signals);
  sigprocmask(SIG_SETMASK, &signals, nullptr);
  signal(SIGCHLD, SIG_DFL);
  prctl(PR_SET_NAME, "kv739-guard");
  prctl(PR_SET_CHILD_SUBREAPER, 1);
  sigemptyset(&signals);
  sigaddset(&signals, SIGCHLD);
  child_signals_ = signalfd(-1, &signals, SFD_CLOEXEC | SFD_NONBLOCK);
  if (child_signals_ < 0) return false;
  const pid_t guard = getpid();
  command_ = fork();
  if (command_ == 0) ExecCommand(plan_, guard);
  setsid();
  CloseAllBut(socket_, child_signals_);
  return command_ > 0;
}

GuardReport::Ending Guard::Supervise() {
  absl::Time deadline = admin::SteadyNow() + plan_.max_silence;
  bool reported = false;
  while (true) {
    const bool has_order = Poll(socket_, deadline);
    if (!Reap()) return GuardReport::kEnded;
    // The signal that ended the command may not have been forwarded yet, so
    // only kv739 can tell whether the command has finished its work.
    if (wait_status_ && !std::exchange(reported, true)) {
      const GuardReport report = {GuardReport::kLeftovers};
      send(socket_, &report, sizeof report, MSG_NOSIGNAL);
    }
    if (has_order) {
      if (const auto ending = Obey()) return *ending;
      deadline = admin::SteadyNow() + plan_.max_silence;
    } else if (admin::SteadyNow() >= deadline) {
      return GuardReport::kSilence;
    }
  }
}

std::optional<GuardReport::Ending> Guard::Obey() {
  GuardOrder order;
  if (recv(socket_, &order, sizeof order, 0) <= 0) {
    return GuardReport::kOrphaned;
  }
  if (order.kind == GuardOrder::kStop) return GuardReport::kStopped;
  if (order.kind == GuardOrder::kDetach) return GuardReport::kEnded;
  if (order.kind == GuardOrder::kTerminate) {
    terminating_ = true;
    SignalAll(SIGTERM, terminated_group_);
    SignalAll(SIGCONT);
  } else if (order.kind != GuardOrder::kHeartbeat) {
    Forward(order);
  }
  return std::nullopt;
}

void Guard::Forward(const GuardOrder& order) {
  // A signal that has also reached the guard was sent by name, as by pkill -f.
  const bool to_group = order.kind == GuardOrder::kGroupSignal &&
                        !TakePendingSignal(order.signal);
  const pid_t spared = to_group ? first_group_ : kNoProcessGroup;
  if (to_group && order.signal == SIGTERM) terminated_group_ = first_group_;
  if (terminating_) {
    SignalAll(order.signal, spared);
  } else if (!wait_status_ && getpgid(command_) != spared) {
    kill(command_, order.signal);
  }
}

bool Guard::StopAll() {
  if (!Reap()) return true;
  SignalAll(SIGTERM);
  SignalAll(SIGCONT);
  if (AwaitAll(plan_.grace)) return true;
  // Repeated for the processes that were forked meanwhile.
  constexpr int kKillRounds = 100;
  for (int round = 0; round < kKillRounds; ++round) {
    SignalAll(SIGKILL);
    if (AwaitAll(absl::Milliseconds(20))) return true;
  }
  return false;
}

bool Guard::AwaitAll(absl::Duration time) {
  const absl::Time deadline = admin::SteadyNow() + time;
  while (Reap()) {
    if (admin::SteadyNow() >= deadline) return false;
    Poll(/*socket=*/-1, deadline);
  }
  return true;
}

void Guard::SignalAll(int signal, pid_t spared) const {
  if (!SignalDescendants(signal, spared) && !wait_status_)
    kill(command_, signal);
}

bool Guard::Reap() {
  signalfd_siginfo ignored;
  while (read(child_signals_, &ignored, sizeof ignored) > 0) {
  }
  while (true) {
    int status = 0;
    const pid_t child = waitpid(-1, &status, WNOHANG);
    if (child <= 0) return child == 0;
    if (child == command_) wait_status_ = status;
  }
}

bool Guard::Poll(int socket, absl::Time deadline) const {
  pollfd fds[] = {{socket, POLLIN, 0}, {child_signals_, POLLIN, 0}};
  const timespec left = absl::ToTimespec(
      std::max(deadline - admin::SteadyNow(), absl::ZeroDuration()));
  return ppoll(fds, 2, &left, nullptr) > 0 && fds[0].revents != 0;
}

}  // namespace

void RunGuard(const GuardPlan& plan, int socket) {
  const GuardReport report = Guard(plan, socket).Run();
  if (report.ending == GuardReport::kOrphaned) {
    WriteToStderr(
        report.survivors != 0
            ? "kv739: killed while holding a lock; some processes of the "
              "command could not be stopped\n"
            : "kv739: killed while holding a lock; the command was stopped\n");
  }
  send(socket, &report, sizeof report, MSG_NOSIGNAL);
  _exit(0);
}

void RunWitness(int socket) {
  prctl(PR_SET_NAME, "kv739-witness");
  CloseAllBut(socket);
  for (int signal = 0; recv(socket, &signal, sizeof signal, 0) > 0;) {
    const bool received = TakePendingSignal(signal);
    send(socket, &received, sizeof received, MSG_NOSIGNAL);
  }
  _exit(0);
}

}  // namespace kv739::command

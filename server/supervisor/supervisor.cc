#include "server/supervisor/supervisor.h"

#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdlib>
#include <cstring>
#include <deque>
#include <filesystem>
#include <memory>
#include <optional>
#include <system_error>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "kv/cluster/server_spelling.h"
#include "kv/cluster/supervisor_protocol.h"
#include "server/join/data_directory.h"
#include "server/log/logging.h"
#include "server/node/node.h"
#include "server/os/listen_address.h"
#include "server/os/local_address.h"
#include "server/os/notify_listener.h"
#include "server/os/service_manager.h"
#include "server/os/stop_signals.h"
#include "server/supervisor/old_directory.h"
#include "server/supervisor/supervisor_socket.h"

namespace kv739::server {
namespace {

constexpr int kExitKilled = 130;  // as a shell tells of Ctrl-C
constexpr int kExitCannotRun = 127;
constexpr int kExitSignal = 128;  // plus its number
constexpr int kRetryPortMs = 500;

sigset_t WatchedSignals() {
  sigset_t set;
  sigemptyset(&set);
  sigaddset(&set, SIGINT);
  sigaddset(&set, SIGTERM);
  sigaddset(&set, SIGHUP);
  sigaddset(&set, SIGCHLD);
  return set;
}

// The service manager hears from this process, not from its children.
std::vector<char*> EnvironmentOfServers() {
  std::vector<char*> variables;
  for (char** v = environ; *v != nullptr; ++v) {
    if (!absl::StartsWith(*v, "NOTIFY_SOCKET=")) variables.push_back(*v);
  }
  variables.push_back(nullptr);
  return variables;
}

// Between fork and exec: nothing here allocates or locks.
[[noreturn]] void BecomeServer(char* const* argv, char* const* environment,
                               pid_t supervisor, const sigset_t& old_mask,
                               int null_fd, int death_signal) {
  ::setpgid(0, 0);
  ::prctl(PR_SET_PDEATHSIG, death_signal);
  if (::getppid() != supervisor) ::_exit(kExitKilled);  // it died already
  if (null_fd >= 0) ::dup2(null_fd, STDIN_FILENO);
  ::sigprocmask(SIG_SETMASK, &old_mask, nullptr);
  ::execve(argv[0], argv, environment);
  ::_exit(kExitCannotRun);
}

absl::Status PrepareNewServer(const SupervisedServer& server, bool replace) {
  const auto obstacle = DataDirectory::FirstObstacle(server.data);
  if (!obstacle.ok() || obstacle->empty()) return obstacle.status();
  if (!replace) {
    return absl::AlreadyExistsError(absl::StrCat(
        "the data directory ", server.data, " is not empty (it contains '",
        *obstacle, "'); a new server needs an empty directory"));
  }
  const absl::StatusOr<std::string> renamed = RenameOldDirectory(server.data);
  if (!renamed.ok()) return renamed.status();
  LogWarn(EventType::kServer, "Renamed the data directory of ", server.address,
          " to ", *renamed, "; delete it when you no longer need it");
  return absl::OkStatus();
}

class Supervisor {
 public:
  explicit Supervisor(SupervisorConfig config) : config_(std::move(config)) {
    for (const SupervisedServer& server : config_.servers) {
      children_.push_back({server});
    }
  }

  int Run() {
    const sigset_t watched = WatchedSignals();
    ::sigprocmask(SIG_BLOCK, &watched, &old_mask_);
    const int signal_fd = ::signalfd(-1, &watched, SFD_CLOEXEC | SFD_NONBLOCK);
    if (signal_fd < 0) {
      LogError(EventType::kServer,
               "Cannot watch for signals: ", strerror(errno));
      return kExitFailure;
    }
    if (!Listen()) return kExitDirectory;
    if (std::getenv("NOTIFY_SOCKET") != nullptr) notifications_.emplace();
    for (Child& child : children_) {
      if (!child.server.left) {
        Start(&child).IgnoreError();
        continue;
      }
      LogInfo(EventType::kServer, "Server ", child.server.address,
              " has left the cluster, and is not started");
      child.wait_status = kExitUsage << 8;
      child.ended_before_stop = child.needs_port = true;
      child.waits = config_.stays;
    }
    while (Running() > 0 || (Waiting() && !signals_.stopping())) {
      const bool looks_again = OpenStartPorts();
      ReportReadiness();
      Wait(signal_fd, looks_again ? kRetryPortMs : -1);
    }
    ::close(signal_fd);
    LogInfo(EventType::kServer, "All servers have exited");
    return ExitCode();
  }

 private:
  using Verb = kv::SupervisorRequest::Verb;
  struct Child {
    SupervisedServer server;
    pid_t pid = 0;  // 0: not running
    int wait_status = 0;
    bool ended_before_stop = false;
    bool ready = false;
    bool waits = false;   // for a start, which keeps the supervisor running
    bool waited = false;  // before its last start
    bool told = false;    // it has said why it exits
    bool needs_port = false;
    std::unique_ptr<StartPort> port = nullptr;
    kv::Address address =
        kv::Address::Parse(server.address).value_or(kv::Address());
    // The default ports are among those that Linux gives to connections.
    Socket reserved_port = ReserveListenPort(address.port);
    Socket reserved_start_port =
        ReserveListenPort(kv::StartPortOf(address).port);
  };

  bool Waiting() const {
    return socket_ != nullptr &&
           absl::c_any_of(children_, [](const Child& c) { return c.waits; });
  }

  // A port stays open after the start, whose response is still to be sent. It
  // is opened again only if the settings or the name's addresses have changed,
  // because closing it waits for its calls, which in turn wait for this thread.
  // Returns true if one has to be tried or watched further.
  bool OpenStartPorts() {
    bool looks_again = false;
    if (!config_.read || socket_ == nullptr) return looks_again;
    for (Child& child : children_) {
      if (child.pid == 0 && child.port != nullptr &&
          child.port->LacksAddress()) {
        child.port = nullptr;
        child.needs_port = true;
      }
      looks_again |= child.pid == 0;
      const bool outlives = Waiting() || Running() > (child.pid != 0 ? 1 : 0);
      if (!outlives || signals_.stopping() ||
          !std::exchange(child.needs_port, false) ||
          (child.port != nullptr && child.port->IsCurrent())) {
        continue;
      }
      child.port = nullptr;
      auto port = StartPort::Open(child.server, config_.socket, config_.read);
      if (port.ok()) {
        child.port = *std::move(port);
        continue;
      }
      child.needs_port = true;
      looks_again = true;
      static LogLimit limit(60);
      if (uint64_t left_out = 0; !limit.Admit(&left_out)) continue;
      LogWarn(EventType::kServer, "Cannot open the start port of ",
              child.server.address, ": ", port.status().message());
    }
    return looks_again;
  }

  size_t Running() const {
    return absl::c_count_if(children_,
                            [](const Child& c) { return c.pid != 0; });
  }

  // False: another supervisor runs these servers.
  bool Listen() {
    ::unsetenv(kv::kSupervisorVariable);
    if (config_.socket.empty()) return true;
    auto socket = SupervisorSocket::Listen(config_.socket);
    // An idle supervisor gives way, and keeps agreeing to that until it exits.
    for (bool idle = true; idle && absl::IsAlreadyExists(socket.status());) {
      const kv::SupervisorRequest yield = {Verb::kYield, children_[0].address};
      idle = kv::AskSupervisorAt(config_.socket, yield).ok();
      ::usleep(kRetryPortMs * 1000);
      socket = SupervisorSocket::Listen(config_.socket);
    }
    if (socket.ok()) {
      socket_ = *std::move(socket);
      ::setenv(kv::kSupervisorVariable, config_.socket.c_str(), 1);
      return true;
    }
    if (absl::IsAlreadyExists(socket.status())) {
      LogError(EventType::kServer, "Cannot start: ", socket.status().message());
      return false;
    }
    LogWarn(EventType::kServer, "Cannot open the socket for start requests: ",
            socket.status().message());
    return true;
  }

  // The service is ready when all servers that run have been.
  void ReportReadiness() {
    if (!notifications_) return;
    while (const auto message = notifications_->Receive()) {
      const auto child = absl::c_find_if(
          children_, [&](const Child& c) { return c.pid == message->sender; });
      if (child == children_.end() || child->pid == 0) continue;
      child->ready |= absl::StartsWith(message->state, "READY=1");
      if (absl::StartsWith(message->state, "EXTEND_TIMEOUT_USEC=")) {
        TellServiceManager(message->state);
        reported_.clear();
      }
    }
    const bool ready = notifications_->name().empty() ||
                       absl::c_all_of(children_, [](const Child& c) {
                         return c.pid == 0 || c.ready;
                       });
    if (!ready || signals_.stopping()) return;
    const std::string state = absl::StrCat(
        "READY=1\nSTATUS=started ", Running(),
        Running() < children_.size() ? absl::StrCat(" of ", children_.size())
                                     : "",
        children_.size() == 1 ? " server" : " servers");
    if (std::exchange(reported_, state) != state) TellServiceManager(state);
  }

  void Wait(int signal_fd, int timeout_ms) {
    std::vector<pollfd> polled = {
        {signal_fd, POLLIN, 0},
        {notifications_ ? notifications_->fd() : -1, POLLIN, 0}};
    const int timeout = socket_ == nullptr ? -1 : socket_->Prepare(&polled);
    if (::poll(polled.data(), polled.size(),
               timeout < 0 ? timeout_ms : timeout) < 0)
      return;
    if (socket_ != nullptr) {
      socket_->Serve(polled.data() + 2, polled.size() - 2,
                     [this](absl::string_view line) { return Answer(line); });
    }
    bool asked = false;
    signalfd_siginfo info;
    while (::read(signal_fd, &info, sizeof(info)) == sizeof(info)) {
      // Signals of one kind may have come as one.
      if (info.ssi_signo == SIGCHLD) Reap();
      if (info.ssi_signo == SIGTERM) OnStopSignal(SIGTERM);
      if (info.ssi_signo == SIGHUP) SignalAll(SIGHUP);
      // The kernel gives it first; see StopSignals.
      if (info.ssi_signo == SIGINT) asked = true;
    }
    if (asked) OnStopSignal(SIGINT);
  }

  absl::Status Start(Child* child, const kv::SupervisorRequest& request = {}) {
    std::vector<std::string> command = child->server.command;
    if (request.is_new) command.push_back(kJoinFlag);
    if (!request.zone.empty()) command.push_back("--zone=" + request.zone);
    std::vector<char*> argv;
    for (std::string& argument : command) argv.push_back(argument.data());
    argv.push_back(nullptr);
    std::vector<char*> environment = EnvironmentOfServers();
    std::string notify;
    if (notifications_) {
      notify = "NOTIFY_SOCKET=" + notifications_->name();
      environment.insert(environment.begin(), notify.data());
    }
    const int null_fd = ::open("/dev/null", O_RDONLY | O_CLOEXEC);
    const pid_t self = ::getpid();
    const pid_t pid = ::fork();
    if (pid == 0) {
      BecomeServer(argv.data(), environment.data(), self, old_mask_, null_fd,
                   config_.kill_with_supervisor ? SIGKILL : SIGTERM);
    }
    const int error = errno;
    if (null_fd >= 0) ::close(null_fd);
    child->ended_before_stop = pid < 0;
    if (pid < 0) {
      child->wait_status = kExitFailure << 8;
      const std::string what = absl::StrCat(
          "cannot start server ", child->server.address, ": ", strerror(error));
      LogError(EventType::kServer, what);
      return absl::InternalError(what);
    }
    child->pid = pid;
    child->waited = std::exchange(child->waits, false);
    child->ready = child->told = child->needs_port = false;
    LogInfo(EventType::kServer, "Started server ", child->server.address,
            " as process ", pid, ": ", absl::StrJoin(command, " "));
    return absl::OkStatus();
  }

  // ---- what the socket asks ----

  std::string Answer(absl::string_view line) {
    auto request = kv::ParseRequest(line);
    if (!request.ok()) return kv::FormatAnswer({}, request.status());
    std::vector<kv::Address> known;
    for (const Child& child : children_) known.push_back(child.address);
    request->server =
        kv::FindSpelling(request->server, known).value_or(request->server);
    if (request->verb == Verb::kStart) {
      return kv::FormatAnswer(*request, StartAsked(*request));
    }
    const std::string name = request->server.ToString();
    if (request->verb == Verb::kPeers) {
      return kv::FormatAnswer(*request, PeersOf(name));
    }
    Child* child = Find(name);
    if (request->verb == Verb::kYield) {
      if (absl::c_any_of(children_, [](auto& c) { return c.pid && !c.told; })) {
        return kv::FormatAnswer({}, absl::AlreadyExistsError("servers run"));
      }
      OnStopSignal(SIGTERM);
    } else if (child != nullptr && request->verb != Verb::kStatus) {
      // The caller may ask for the start before the process has ended.
      child->told = child->needs_port = true;
      child->waits = config_.stays;
    }
    return kv::FormatAnswer(*request, StateOf(name));
  }

  Child* Find(absl::string_view address) {
    const auto child = absl::c_find_if(
        children_, [&](const Child& c) { return c.server.address == address; });
    return child == children_.end() ? nullptr : &*child;
  }

  kv::ServerProcess PeersOf(const std::string& address) const {
    kv::ServerProcess process;
    for (const Child& child : children_) {
      if (child.pid != 0 && child.server.address != address &&
          process.peers.size() < kv::kMaxSupervisorLine / 2) {
        absl::StrAppend(&process.peers, process.peers.empty() ? "" : ",",
                        child.server.address);
      }
    }
    return process;
  }

  kv::ServerProcess StateOf(const std::string& address) {
    kv::ServerProcess process;
    const Child* child = Find(address);
    if (child == nullptr) return process;
    if (child->pid != 0) {
      process.state = kv::ServerProcess::State::kRunning;
      process.pid = child->pid;
      return process;
    }
    const int status = child->wait_status;
    process.state = kv::ServerProcess::State::kEnded;
    process.code =
        WIFSIGNALED(status) ? 128 + WTERMSIG(status) : WEXITSTATUS(status);
    process.how = DescribeExit(status);
    return process;
  }

  absl::StatusOr<kv::ServerProcess> StartAsked(
      const kv::SupervisorRequest& request) {
    const std::string name = request.server.ToString();
    if (signals_.stopping()) {
      return absl::UnavailableError("the supervisor is stopping");
    }
    // One that ended a moment ago is not running.
    Reap();
    Child* child = Find(name);
    if (child != nullptr && child->pid != 0) {
      return absl::AlreadyExistsError(absl::StrCat(
          "server ", name, " is already running as process ", child->pid));
    }
    const auto server = child != nullptr ? child->server : MakeAdded(request);
    if (!server.ok()) return server.status();
    std::error_code error;
    if (request.is_new) {
      absl::Status prepared = PrepareNewServer(*server, request.replace);
      if (!prepared.ok()) return prepared;
    } else if (!child && !std::filesystem::is_directory(server->data, error)) {
      return absl::NotFoundError(absl::StrCat(
          "server ", server->address, " is not in the cluster file and has no ",
          "data directory ", server->data, "; start it as a new server"));
    }
    if (child == nullptr) child = &children_.emplace_back(Child{*server});
    for (Child& c : children_) {  // A server's port wins over a start port.
      if (kv::StartPortOf(c.address) == request.server) c.port = nullptr;
    }
    if (absl::Status s = Start(child, request); !s.ok()) return s;
    return StateOf(name);
  }

  absl::StatusOr<SupervisedServer> MakeAdded(
      const kv::SupervisorRequest& request) {
    const std::string name = request.server.ToString();
    if (!config_.make) {
      return absl::NotFoundError(
          absl::StrCat("server ", name, " is not managed by this supervisor"));
    }
    if (!IsLocalHost(request.server.host)) {
      return absl::InvalidArgumentError(
          absl::StrCat("server ", name, " is not on this host"));
    }
    if (children_.size() >= config_.servers.size() + kMaxAddedServers) {
      return absl::InternalError(
          absl::StrCat("this supervisor has reached its limit of ",
                       children_.size(), " servers"));
    }
    return config_.make(request.server);
  }

  // ---- signals ----

  void Reap() {
    int status = 0;
    for (pid_t pid; (pid = ::waitpid(-1, &status, WNOHANG)) > 0;) {
      const auto child = absl::c_find_if(
          children_, [&](const Child& c) { return c.pid == pid; });
      if (child == children_.end()) continue;
      child->pid = 0;
      child->wait_status = status;
      child->ended_before_stop = !signals_.stopping();
      child->needs_port |= !child->told;
      // The caller can ask again when the settings or the data are repaired.
      child->waits |= child->waited && (status == kExitUsage << 8 ||
                                        status == kExitDirectory << 8);
      // A service manager restarts a crashed service, so it must see the crash.
      child->waits |= config_.stays && WIFSIGNALED(status) && !notifications_;
      const std::string what =
          absl::StrCat("Server ", child->server.address, " (process ", pid,
                       ") ", DescribeExit(status));
      if (signals_.stopping()) {
        LogInfo(EventType::kServer, what);
      } else if (child->waits) {
        Log(WIFSIGNALED(status) ? LogLevel::kError : LogLevel::kInfo,
            EventType::kServer, what,
            "; it waits for `kv739 server start` or `kv739 member add`");
      } else {
        Log(status == 0 ? LogLevel::kWarn : LogLevel::kError,
            EventType::kServer, what, "; it will not be restarted (", Running(),
            " of ", children_.size(), " still running)");
      }
    }
  }

  void OnStopSignal(int signal) {
    switch (signals_.Take(signal)) {
      case StopSignals::Meaning::kStop:
        LogInfo(EventType::kServer, "Stopping ", Running(),
                Running() == 1 ? " server; " : " servers; ",
                signal == SIGINT ? "press Ctrl-C again" : "send SIGINT",
                " to force an immediate exit");
        TellServiceManager("STOPPING=1");
        SignalAll(SIGTERM);
        return;
      case StopSignals::Meaning::kStopping:
        return;
      case StopSignals::Meaning::kEndAtOnce:
        LogWarn(EventType::kServer, "Killing ", Running(),
                Running() == 1 ? " server" : " servers");
        killed_ = true;
        SignalAll(SIGKILL);
        return;
    }
  }

  void SignalAll(int signal) const {
    for (const Child& child : children_) {
      if (child.pid != 0) ::kill(child.pid, signal);
    }
  }

  int ExitCode() const {
    if (killed_) return kExitKilled;
    std::vector<int> codes;
    for (const Child& child : children_) {
      // One that had ended before was told of then.
      if (signals_.stopping() && child.ended_before_stop) continue;
      const int status = child.wait_status;
      codes.push_back(WIFEXITED(status) ? WEXITSTATUS(status)
                                        : kExitSignal + WTERMSIG(status));
    }
    if (codes.empty()) return kExitStopped;
    const bool same =
        absl::c_all_of(codes, [&](int c) { return c == codes.front(); });
    const bool is_crash = notifications_ && codes.front() > kExitSignal;
    return same && (codes.front() <= kExitDirectory || is_crash)
               ? codes.front()
               : int{kExitFailure};
  }

  const SupervisorConfig config_;
  std::unique_ptr<SupervisorSocket> socket_;
  std::deque<Child> children_;  // those of the file, then those added
  std::optional<NotifyListener> notifications_;  // if the manager listens
  std::string reported_;  // to the manager; empty after a server's own status
  sigset_t old_mask_;
  StopSignals signals_;
  bool killed_ = false;  // the servers, as the user wished
};

}  // namespace

std::string DescribeExit(int wait_status) {
  if (WIFSIGNALED(wait_status)) {
    return absl::StrCat("was killed by signal ", WTERMSIG(wait_status), " (",
                        strsignal(WTERMSIG(wait_status)), ")");
  }
  const int code = WEXITSTATUS(wait_status);
  switch (code) {
    case kExitStopped:
      return "shut down gracefully";
    case kExitUsage:
      return "exited with status 2 (bad arguments or configuration)";
    case kExitDirectory:
      return "exited with status 3 (data directory in use or corrupt)";
    case kExitCannotRun:
      return "could not be executed (check that the kv739d binary exists)";
    default:
      return absl::StrCat("exited with status ", code);
  }
}

int RunSupervisor(SupervisorConfig config) {
  return Supervisor(std::move(config)).Run();
}

}  // namespace kv739::server

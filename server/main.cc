// kv739d: one server of a cluster, or with -c all of them that are on this
// host.
#include <signal.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <memory>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/synchronization/mutex.h"
#include "kv/base/log_privacy.h"
#include "kv/base/thread.h"
#include "kv/cluster/cluster_file.h"
#include "kv/cluster/supervisor_protocol.h"
#include "server/base/notification.h"
#include "server/config/choose_security.h"
#include "server/config/command_line.h"
#include "server/config/configuration.h"
#include "server/config/memory_defaults.h"
#include "server/config/settings.h"
#include "server/config/yaml_values.h"
#include "server/join/data_directory.h"
#include "server/join/encryption.h"
#include "server/join/first_start.h"
#include "server/log/logging.h"
#include "server/log/standard_streams.h"
#include "server/node/node.h"
#include "server/os/bind_address.h"
#include "server/os/open_files.h"
#include "server/os/process_end.h"
#include "server/os/service_manager.h"
#include "server/os/signal_watcher.h"
#include "server/rpc/supervisor_client.h"
#include "server/supervisor/host_launch.h"
#include "server/supervisor/single_launch.h"
#include "server/supervisor/supervisor.h"

namespace kv739::server {
namespace {

constexpr int kExitSecondSignal = 130;
// Names the host of a server whose address does not, such as a pod's node.
constexpr char kMachineVariable[] = "KV739_MACHINE";

int Complain(const absl::Status& status, ExitCode code) {
  PrintError(absl::StrCat("kv739d: ", status.message(), "\n"));
  return code;
}

// What was asked for, on standard output: it is an error when it does not get
// there.
int Print(const std::string& text) {
  errno = 0;
  if (std::fputs(text.c_str(), stdout) >= 0 && std::fflush(stdout) == 0) {
    return kExitStopped;
  }
  return Complain(
      absl::InternalError(absl::StrCat("the output could not be written: ",
                                       std::strerror(errno))),
      kExitFailure);
}

// The server is one of the cluster, one that joins, or one whose data directory
// shows that it is a server already.
absl::Status CheckSelf(const CommandLine& line, const Configuration& found) {
  std::vector<std::string> known;
  for (const kv::ServerLine& server : found.cluster->servers) {
    if (server.address == *found.self) return absl::OkStatus();
    known.push_back(server.address.ToString());
  }
  if (line.join) return absl::OkStatus();
  const auto used = DataDirectory::HasIdentity(found.data.text);
  if (used.ok() && *used) return absl::OkStatus();
  return absl::InvalidArgumentError(absl::StrCat(
      found.self_place, " ", found.self->ToString(), " is not in ",
      found.cluster_place, "; its servers are: ", absl::StrJoin(known, ", "),
      ". To add a new server to the cluster, start it with --join, or list it "
      "there and run `kv739 member add` while its supervisor or service runs"));
}

// Brings a stop that was asked for to the node, also when it was asked for
// before there is one.
class StopSwitch {
 public:
  // The service manager is told to wait for `patience`.
  explicit StopSwitch(absl::Duration patience) : patience_(patience) {}

  void OnSignal(int signal, StopSignals::Meaning meaning) {
    if (meaning == StopSignals::Meaning::kEndAtOnce) {
      // No data is flushed: what was acknowledged is on disk already.
      LogWarn(EventType::kServer,
              "Received a second signal, exiting immediately");
      ExitAtOnce(kExitSecondSignal);
    }
    if (meaning == StopSignals::Meaning::kStopping) return;
    LogInfo(EventType::kServer, "Received ",
            signal == SIGINT ? "SIGINT" : "SIGTERM", ", stopping; ",
            signal == SIGINT ? "press Ctrl-C again" : "send SIGINT",
            " to exit immediately");
    asked_.Notify();
    Node* node = nullptr;
    {
      absl::MutexLock lock(&mutex_);
      requested_ = true;
      node = node_;
    }
    if (node != nullptr) node->RequestStop();
    TellServiceManager("STOPPING=1");
    TellServiceManagerToWait("stopping", patience_);
  }

  const Notification* asked() const { return &asked_; }

  void Attach(Node* node) {
    bool requested = false;
    {
      absl::MutexLock lock(&mutex_);
      node_ = node;
      requested = requested_;
    }
    if (requested) node->RequestStop();
  }

 private:
  const absl::Duration patience_;
  Notification asked_;
  absl::Mutex mutex_;
  Node* node_ ABSL_GUARDED_BY(mutex_) = nullptr;
  bool requested_ ABSL_GUARDED_BY(mutex_) = false;
};

// The log and the service manager hear of a wait for as long as it takes, or
// the latter would end the server.
void ReportWait(const std::string& waiting, absl::Duration until_next) {
  TellServiceManagerToWait(waiting, until_next);
  static LogLimit limit(60);
  static std::string logged;
  uint64_t left_out = 0;
  // The numbers at the end of a reason change all the time.
  const std::string kind =
      waiting.substr(0, waiting.find_first_of("0123456789"));
  if (limit.Admit(&left_out) || kind != logged)
    LogWarn(EventType::kServer, waiting);
  logged = kind;
}

// What a start that has failed can wait for; empty: nothing. A server comes
// back when there is room, or its address or disk appears, so that nobody has
// to start it after such a repair. A first start fails instead, because
// its operator is still there.
std::string WhyStartWaits(const absl::Status& status,
                          const Configuration& found) {
  const std::string& data = found.data.text;
  const bool has_data = DataDirectory::HasIdentity(data).value_or(false);
  if (absl::IsResourceExhausted(status) && has_data) {
    return absl::StrCat("waiting for free disk space in ", data, ": ",
                        status.message());
  }
  const bool may_have_data = has_data || found.settings.cluster_exists ||
                             ExitCodeOf(status) == kExitDirectory;
  return IsPassing(status) && may_have_data
             ? absl::StrCat("waiting to start: ", status.message())
             : "";
}

// Longer than members take to call a peer that they have lost.
absl::Duration ListenTime(const Configuration& found) {
  const bool is_local = std::ranges::all_of(
      found.cluster->servers, MeansLoopback, &kv::ServerLine::address);
  return is_local || found.discover ? absl::ZeroDuration() : absl::Seconds(4);
}

int RunNode(const CommandLine& line, const Configuration& found,
            const MemoryBudget& memory) {
  const Settings& settings = found.settings;
  const std::string& data = found.data.text;
  if (absl::Status s = CheckSelf(line, found); !s.ok()) {
    return Complain(s, kExitUsage);
  }
  LogOptions log;
  log.level = settings.log_level;
  log.format = settings.log_format;
  log.node = found.self->ToString();
  if (absl::Status s = StartLogging(log); !s.ok()) {
    return Complain(s, kExitUsage);
  }
  // The store creates its files with 644, also in directories open to all.
  ::umask(S_IRWXG | S_IRWXO);
  const absl::StatusOr<kv::Keyring> keys = ReadKeyring(settings, data);
  if (!keys.ok()) return Complain(keys.status(), kExitUsage);
  if (!keys->empty()) {
    // No core dumps. The limit binds child processes, but not a piped dump.
    const rlimit none = {0, 0};
    ::setrlimit(RLIMIT_CORE, &none);
    ::prctl(PR_SET_DUMPABLE, 0);
    kv::keys_hidden_from_logs = true;
  }
  constexpr uint64_t kFewFiles = 4096;
  if (const OpenFiles files = RaiseOpenFiles(); files.limit < kFewFiles) {
    LogWarn(EventType::kServer, "the open file limit is only ", files.limit,
            ", which allows ", files.for_clients,
            " client connections; raise it with ulimit -Hn, or with "
            "LimitNOFILE= in the systemd unit");
  }
  LogInfo(EventType::kServer, DescribeMemory(settings, memory));
  if (const std::string warning = MemoryWarning(settings, memory);
      !warning.empty()) {
    LogWarn(warning);
  }
  if (memory.bytes < kLowMemoryBytes) ReturnFreedMemorySoon();
  StopSwitch stop(
      absl::Milliseconds(settings.stop_delay_ms + settings.stop_timeout_ms) +
      absl::Seconds(50));
  for (const std::string& notice : found.notices) {
    LogInfo(EventType::kServer, notice);
  }
  http_frontend::StartupProbes probes;
  NodeConfig config;
  config.membership.cluster = kv::ForNewCluster(*found.cluster);
  config.membership.listen = *found.self;
  config.membership.data_dir = data;
  config.membership.keys = *keys;
  config.membership.join = line.join;
  config.membership.new_cluster = line.new_cluster;
  config.membership.cluster_exists = settings.cluster_exists;
  config.membership.listen_time = ListenTime(found);
  config.membership.metrics_port = line.metrics_port;
  config.membership.http_port = line.http_port;
  if (found.discover) {
    config.membership.discovery = Discovery{*found.discover, line.expect};
  }
  config.membership.cancel = stop.asked();
  config.also_listen = found.also_listen.text;
  config.zone = found.zone.text;
  if (const char* machine = std::getenv(kMachineVariable)) {
    config.machine = machine;
  }
  if (absl::Status s = kv::CheckMachine(config.machine); !s.ok()) {
    return Complain(InvalidAt(kMachineVariable, s.message()), kExitUsage);
  }
  config.settings = settings;
  config.places = found.places;
  config.memory = memory;
  config.probes = &probes;
  if (found.single) {
    const absl::Status status = PrepareSingle(line, &config);
    if (!status.ok()) return Complain(status, kExitUsage);
  }
  // Declared before the watcher, so that it outlives the watcher's calls.
  std::unique_ptr<Node> node;
  const auto watcher = SignalWatcher::Start(
      [&](int signal, StopSignals::Meaning meaning) {
        stop.OnSignal(signal, meaning);
      },
      [reload = config.reload] {
        LogInfo(EventType::kSecurity,
                "Received SIGHUP, reloading the TLS files");
        reload->Request();
      });
  if (!watcher.ok()) return Complain(watcher.status(), kExitFailure);
  auto started = Node::Start(config);
  for (std::string why;
       !(why = WhyStartWaits(started.status(), found)).empty();) {
    ReportWait(why, absl::Seconds(30));
    probes.SetReason(why);
    if (stop.asked()->WaitForNotificationWithTimeout(absl::Seconds(3))) {
      LogInfo(EventType::kServer, "server stopped gracefully during startup");
      return kExitStopped;
    }
    // As long as a start may take that has not waited.
    TellServiceManagerToWait("loading data", absl::Minutes(10));
    started = Node::Start(config);
  }
  if (absl::IsCancelled(started.status())) {
    LogInfo(EventType::kServer, "server stopped gracefully during startup");
    return ExitCodeOf(started.status());
  }
  if (started.status().GetPayload(kNoMemberPayload)) {
    TellSupervisor(kv::SupervisorRequest::Verb::kOutside, *found.self);
  }
  if (!started.ok()) {
    LogError(EventType::kServer, "Cannot start: ", started.status().message());
    return ExitCodeOf(started.status());
  }
  node = *std::move(started);
  stop.Attach(node.get());
  if (std::getenv("NOTIFY_SOCKET") != nullptr) node->AwaitReadiness();
  const ExitCode code = node->WaitUntilStopped();
  if (node->must_restart() && !stop.asked()->HasBeenNotified()) {
    StartAfresh(absl::UnavailableError("the server's name has a new address"));
  }
  if (!settings.idle_when_removed || !node->removed() ||
      stop.asked()->HasBeenNotified()) {
    return code;
  }
  // This start finds that the server was removed, and idles until a signal.
  return ExitCodeOf(Node::Start(config).status());
}

// `arguments` are those of this process, without the program.
int Supervise(const CommandLine& line, const Configuration& found,
              std::vector<std::string> arguments) {
  const Settings& settings = found.settings;
  LogOptions log;
  log.level = settings.log_level;
  log.format = settings.log_format;
  if (absl::Status s = StartLogging(log); !s.ok()) {
    return Complain(s, kExitUsage);
  }
  std::error_code error;
  const std::string program =
      std::filesystem::read_symlink("/proc/self/exe", error).string();
  if (error) {
    return Complain(absl::InternalError("cannot find this program in /proc"),
                    kExitFailure);
  }
  arguments.insert(arguments.begin(), program);
  // It reads the master key, for the servers' saved maps.
  if (!settings.encryption_key_file.empty()) ::prctl(PR_SET_DUMPABLE, 0);
  if (!found.single) {
    for (const std::string& notice : found.notices) {
      LogInfo(EventType::kServer, notice);
    }
  }
  absl::StatusOr<SupervisorConfig> config =
      found.single ? SingleSupervisor(arguments, line, found)
                   : HostSupervisor(arguments, line, found);
  if (!config.ok()) return Complain(config.status(), kExitUsage);
  config->read = [&line] {
    auto now = LoadConfiguration(line, /*resumes=*/true);
    return now.ok() ? ChooseSecurity(line, getenv, *std::move(now)) : now;
  };
  return RunSupervisor(*std::move(config));
}

// A server that has data needs no list of three: one other server leads it to
// its cluster.
absl::StatusOr<Configuration> Configure(const CommandLine& line) {
  auto found = LoadConfiguration(line);
  if (found.ok()) return found;
  auto resumed = LoadConfiguration(line, /*resumes=*/true);
  if (!resumed.ok() || !resumed->cluster ||
      resumed->cluster->servers.size() >= kv::kMinClusterServers) {
    return found;
  }
  if (!resumed->obstacle.empty() ||
      (resumed->self &&
       DataDirectory::HasIdentity(resumed->data.text).value_or(false))) {
    return resumed;
  }
  return absl::InvalidArgumentError(
      absl::StrCat(found.status().message(),
                   ". To run one server, use `kv739d --single`; to add this "
                   "server to a running one, use --join"));
}

// Reports a wait if it lives for long. The configuration's names are looked up
// in turn, and each may take the resolver's whole timeout.
class SlowLookupReport {
 public:
  ~SlowLookupReport() {
    done_.Notify();
    thread_.join();
  }

 private:
  Notification done_;
  std::thread thread_ = StartThread([this] {
    if (done_.WaitForNotificationWithTimeout(absl::Seconds(2))) return;
    ReportWait(
        "waiting for DNS: the servers' names are still being looked up; check "
        "the name servers in /etc/resolv.conf",
        absl::Minutes(10));
  });
};

// Returns false if the process is asked to stop instead.
bool PauseBeforeStart() {
  sigset_t stops;
  sigemptyset(&stops);
  sigaddset(&stops, SIGINT);
  sigaddset(&stops, SIGTERM);
  sigset_t before;
  ::pthread_sigmask(SIG_BLOCK, &stops, &before);
  const timespec pause = {.tv_sec = 1};
  const bool is_stopped = ::sigtimedwait(&stops, nullptr, &pause) > 0;
  ::pthread_sigmask(SIG_SETMASK, &before, nullptr);
  return !is_stopped;
}

int Main(int argc, const char* const* argv) {
  auto line = ParseCommandLine(argc, argv);
  if (!line.ok()) {
    Complain(line.status(), kExitUsage);
    PrintError(UsageText());
    return kExitUsage;
  }
  if (line->action == CommandLine::Action::kPrintHelp) {
    return Print(HelpText());
  }
  if (line->action == CommandLine::Action::kPrintVersion) {
    return Print(absl::StrCat(VersionText(), "\n"));
  }
  const bool names_host = line->listen == kListenAuto;
  if (const char* name = std::getenv(kListenVariable);
      names_host && name != nullptr && *name != '\0') {
    line->listen = name;
  }
  // The files can be checked on any host.
  const bool runs = line->action != CommandLine::Action::kPrintSettings;
  absl::StatusOr<Configuration> found;
  const auto configure = [&] {
    found = Configure(*line);
    return runs && found.ok() ? WhyHostWaits(*line, *found) : "";
  };
  std::string why;
  {
    const SlowLookupReport report;
    why = configure();
  }
  for (; !why.empty(); why = configure()) {
    // Each name may take the resolver's whole timeout.
    ReportWait(why, absl::Minutes(10));
    if (!PauseBeforeStart()) return kExitStopped;
  }
  if (!found.ok()) return Complain(found.status(), kExitUsage);
  if (runs && !found->obstacle.empty()) {
    return Complain(absl::InvalidArgumentError(found->obstacle), kExitUsage);
  }
  const MemoryBudget memory = MemoryOfServer(*found);
  FitDefaultsTo(memory, &*found);
  // Printed settings may be used again, so they keep tls.mode as it was given.
  const std::string given = found->ToYaml();
  found = ChooseSecurity(*line, getenv, *std::move(found));
  if (!found.ok()) return Complain(found.status(), kExitUsage);
  if (line->action == CommandLine::Action::kPrintSettings) return Print(given);
  if (line->action == CommandLine::Action::kRunSupervisor ||
      line->listen == kListenAuto) {
    LinkMovedDirectories(*line, *found);
  }
  if (line->action != CommandLine::Action::kRunSupervisor) {
    const absl::Status status = FindDataRoot(&*line, &*found);
    if (!status.ok()) return Complain(status, kExitUsage);
  }
  const bool supervises = line->action == CommandLine::Action::kRunSupervisor ||
                          !found->self ||
                          (line->single && !line->no_supervisor) ||
                          (names_host && NeedsSupervisor(*line, *found));
  return supervises ? Supervise(*line, *found, {argv + 1, argv + argc})
                    : RunNode(*line, *found, memory);
}

// Before the libraries are initialized: gRPC opens a file then.
void FillStandardStreamsFirst() {
  if (!FillStandardStreams()) ::_exit(kExitFailure);
}
__attribute__((section(".preinit_array"),
               used)) void (*fill_streams)() = FillStandardStreamsFirst;

}  // namespace
}  // namespace kv739::server

int main(int argc, char** argv) {
  // Debian's abseil looks for deadlocks at every lock, gRPC's included: 2 % of
  // the processor under load.
  absl::SetMutexDeadlockDetectionMode(absl::OnDeadlockCycle::kIgnore);
  // A server that starts itself afresh is run as /proc/self/exe, and known as
  // "exe" until it says its name.
  ::prctl(PR_SET_NAME, program_invocation_short_name);
  // Stays pending until it is watched for. The supervisor's children inherit
  // the mask, so a reload cannot end one that is just starting.
  sigset_t hangup;
  sigemptyset(&hangup);
  sigaddset(&hangup, SIGHUP);
  ::pthread_sigmask(SIG_BLOCK, &hangup, nullptr);
  kv739::server::StartLogWriter();
  const int code = kv739::server::Main(argc, argv);
  kv739::server::FlushLog();
  return code;
}

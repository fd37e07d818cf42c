#include "client/command/demo/demo_cluster.h"

#include <fcntl.h>
#include <netinet/in.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <system_error>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "client/command/base/descendants.h"
#include "client/command/base/exit_code.h"
#include "kv/cluster/cluster_file.h"
#include "kv/cluster/supervisor_protocol.h"

namespace kv739::command {
namespace {

constexpr int kDemoServers = kv::kDefaultGroupSize;
// Not "localhost": the addresses determine the cluster's id, which must differ
// from that of config/local.conf.
constexpr char kDemoHost[] = "127.0.0.1";
constexpr char kDemoSettings[] =
    "storage:\n"
    "  wal_segment_bytes: 4MiB\n"
    "  write_buffer_bytes: 4MiB\n"
    "  block_cache_bytes: 16MiB\n"
    "  disk_reserve_bytes: 32MiB\n"
    "metrics:\n"
    "  host: 127.0.0.1\n";

absl::Status DemoError(absl::string_view what) {
  return absl::InternalError(absl::StrCat(what, ": ", std::strerror(errno)));
}

// ---- ports ----

bool IsFreePort(int port) {
  const Socket probe(socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0));
  const int on = 1;
  setsockopt(probe.fd(), SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
  sockaddr_in address = {};
  address.sin_family = AF_INET;
  address.sin_port = htons(static_cast<uint16_t>(port));
  address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  return bind(probe.fd(), reinterpret_cast<const sockaddr*>(&address),
              sizeof address) == 0;
}

// Takes an abstract socket name, so that two demos that start together choose
// different ports. Fails if another process has the name.
Socket ReservePorts(int first) {
  Socket name(socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0));
  sockaddr_un address = {};
  address.sun_family = AF_UNIX;
  absl::StrCat("kv739-demo-", first)
      .copy(address.sun_path + 1, sizeof address.sun_path - 1);
  if (bind(name.fd(), reinterpret_cast<const sockaddr*>(&address),
           sizeof address) != 0) {
    name.Close();
  }
  return name;
}

// The first of five consecutive free ports, from `usual` on.
absl::StatusOr<int> ChoosePorts(int usual, DemoCluster* cluster) {
  constexpr int kStep = 10;
  const int end = usual + 100 * kStep;
  for (int first = usual; first < end; first += kStep) {
    Socket reservation = ReservePorts(first);
    if (!reservation) continue;
    int free = 0;
    while (free < kDemoServers && IsFreePort(first + free)) ++free;
    if (free < kDemoServers) continue;
    cluster->reservations.push_back(std::move(reservation));
    return first;
  }
  return DemoError(absl::StrCat("found no five free ports on ", kDemoHost,
                                " from ", usual, " to ", end));
}

// Returns the text of the cluster file.
absl::StatusOr<std::string> ChooseAddresses(DemoCluster* cluster) {
  const absl::StatusOr<int> port = ChoosePorts(50051, cluster);
  if (!port.ok()) return port.status();
  const absl::StatusOr<int> http = ChoosePorts(8080, cluster);
  if (!http.ok()) return http.status();
  const absl::StatusOr<int> metrics = ChoosePorts(9090, cluster);
  if (!metrics.ok()) return metrics.status();
  const absl::StatusOr<int> redis = ChoosePorts(6379, cluster);
  if (!redis.ok()) return redis.status();
  cluster->redis_port = *redis;
  cluster->console_url = absl::StrCat("http://", kDemoHost, ":", *http, "/");
  std::string text;
  for (int i = 0; i < kDemoServers; ++i) {
    cluster->servers.push_back(absl::StrCat(kDemoHost, ":", *port + i));
    absl::StrAppend(&text, cluster->servers.back(), " http=", *http + i,
                    " metrics=", *metrics + i, " resp=", *redis + i, "\n");
  }
  return text;
}

// ---- files and environment ----

absl::StatusOr<std::string> MakeDemoDirectory() {
  const char* given = getenv("TMPDIR");
  const char* parent = given != nullptr && *given != '\0' ? given : "/tmp";
  std::error_code error;
  std::string path =
      std::filesystem::absolute(parent, error) / "kv739-demo-XXXXXX";
  if (mkdtemp(path.data()) != nullptr) return path;
  return DemoError(absl::StrCat("cannot create a directory in ", parent,
                                " (set TMPDIR to choose another place)"));
}

absl::Status WriteDemoFile(const std::string& path, const std::string& text) {
  std::ofstream file(path);
  file << text;
  file.close();
  return file.good() ? absl::OkStatus() : DemoError("cannot write " + path);
}

// Removes the addresses, credentials and settings of other clusters.
absl::Status EnterDemoEnvironment(const DemoCluster& cluster) {
  std::vector<std::string> names = {"NOTIFY_SOCKET"};
  for (char** variable = environ; *variable != nullptr; ++variable) {
    if (!absl::StartsWith(*variable, "KV739_")) continue;
    names.emplace_back(*variable, std::strcspn(*variable, "="));
  }
  for (const std::string& name : names) unsetenv(name.c_str());
  setenv("KV739_CONFIG", cluster.ClusterFile().c_str(), 1);
  setenv("KV739_RUN_DIR", cluster.directory.c_str(), 1);
  if (kv::SupervisorSocketPath(0).size() < sizeof(sockaddr_un::sun_path)) {
    return absl::OkStatus();
  }
  return absl::InvalidArgumentError(
      absl::StrCat("the path ", cluster.directory,
                   " is too long for a socket; set TMPDIR to a shorter one"));
}

void RemoveDemoDirectory(const DemoCluster& cluster) {
  std::error_code ignored;
  std::filesystem::remove_all(cluster.directory, ignored);
}

// ---- the caretaker ----

void MarkSupervisorExited(const DemoCluster& cluster) {
  WriteDemoFile(cluster.ExitMarker(), "").IgnoreError();
}

// Returns the process id, or 0.
pid_t StartDemoSupervisor(const DemoCluster& cluster,
                          const std::string& program) {
  unlink(cluster.ExitMarker().c_str());
  const pid_t pid = ForkDependent(SIGTERM);
  if (pid > 0) return pid;
  if (pid < 0) {
    std::perror("cannot start kv739d");
    MarkSupervisorExited(cluster);
    return 0;
  }
  sigset_t none;
  sigemptyset(&none);
  sigprocmask(SIG_SETMASK, &none, nullptr);
  const std::string data = cluster.directory + "/data";
  execl(program.c_str(), program.c_str(), "-c", cluster.ClusterFile().c_str(),
        "--settings", cluster.SettingsFile().c_str(), "--data-root",
        data.c_str(), nullptr);
  std::perror(program.c_str());
  _exit(kCannotRun);
}

void LeaveTerminal(const DemoCluster& cluster) {
  setsid();
  dup2(open("/dev/null", O_RDONLY | O_CLOEXEC), STDIN_FILENO);
  const int log = open(cluster.LogFile().c_str(),
                       O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
  dup2(log, STDOUT_FILENO);
  dup2(log, STDERR_FILENO);
}

// All signals are blocked.
[[noreturn]] void RunCaretaker(const DemoCluster& cluster,
                               const std::string& program) {
  LeaveTerminal(cluster);
  prctl(PR_SET_CHILD_SUBREAPER, 1);
  sigset_t watched;
  sigemptyset(&watched);
  for (const int number : {SIGTERM, SIGCHLD, kRestartSignal}) {
    sigaddset(&watched, number);
  }
  pid_t supervisor = StartDemoSupervisor(cluster, program);
  for (int got = 0; got != SIGTERM; got = sigwaitinfo(&watched, nullptr)) {
    for (pid_t pid; (pid = waitpid(-1, nullptr, WNOHANG)) > 0;) {
      if (pid != supervisor) continue;
      supervisor = 0;
      MarkSupervisorExited(cluster);
    }
    if (got == kRestartSignal && supervisor == 0) {
      supervisor = StartDemoSupervisor(cluster, program);
    }
  }
  // Without /proc, the supervisor has to stop its servers.
  if (!SignalDescendants(SIGKILL) && supervisor != 0) kill(supervisor, SIGTERM);
  while (wait(nullptr) > 0) SignalDescendants(SIGKILL);
  RemoveDemoDirectory(cluster);
  _exit(kOk);
}

absl::Status StartCaretaker(const std::string& program, DemoCluster* cluster) {
  sigset_t all;
  sigset_t before;
  sigfillset(&all);
  sigprocmask(SIG_BLOCK, &all, &before);
  cluster->caretaker = ForkDependent(SIGTERM);
  if (cluster->caretaker == 0) RunCaretaker(*cluster, program);
  absl::Status status = cluster->caretaker > 0
                            ? absl::OkStatus()
                            : DemoError("cannot start a process");
  sigprocmask(SIG_SETMASK, &before, nullptr);
  return status;
}

}  // namespace

pid_t ForkDependent(int signal) {
  const pid_t parent = getpid();
  const pid_t pid = fork();
  if (pid != 0) return pid;
  prctl(PR_SET_PDEATHSIG, signal);
  if (getppid() != parent) raise(signal);
  return 0;
}

absl::StatusOr<std::string> FindServerProgram() {
  std::error_code error;
  const std::filesystem::path own =
      std::filesystem::read_symlink("/proc/self/exe", error).parent_path();
  // As installed, and as in a build tree.
  std::vector<std::filesystem::path> places = {own, own / "../sbin"};
  if (own.filename() == "command") places.push_back(own / "../../server");
  const char* path = getenv("PATH");
  for (const absl::string_view place :
       absl::StrSplit(path == nullptr ? "" : path, ':', absl::SkipEmpty())) {
    places.emplace_back(std::string(place));
  }
  for (const std::filesystem::path& place : places) {
    const std::filesystem::path program = place / "kv739d";
    if (std::filesystem::is_regular_file(program, error) &&
        access(program.c_str(), X_OK) == 0) {
      return program.lexically_normal().string();
    }
  }
  return absl::NotFoundError(absl::StrCat(
      "the demo needs the server program kv739d, which is neither in ",
      own.string(), " nor on PATH; install the package kv739-server"));
}

absl::StatusOr<DemoCluster> StartDemoCluster(const std::string& program) {
  DemoCluster cluster;
  const absl::StatusOr<std::string> text = ChooseAddresses(&cluster);
  if (!text.ok()) return text.status();
  absl::StatusOr<std::string> directory = MakeDemoDirectory();
  if (!directory.ok()) return directory.status();
  cluster.directory = *std::move(directory);
  absl::Status status = EnterDemoEnvironment(cluster);
  status.Update(WriteDemoFile(cluster.ClusterFile(), *text));
  status.Update(WriteDemoFile(cluster.SettingsFile(), kDemoSettings));
  if (status.ok()) status = StartCaretaker(program, &cluster);
  if (status.ok()) return cluster;
  RemoveDemoDirectory(cluster);
  return status;
}

void RemoveDemoCluster(const DemoCluster& cluster) {
  kill(cluster.caretaker, SIGTERM);
  waitpid(cluster.caretaker, nullptr, 0);
  RemoveDemoDirectory(cluster);  // in case the caretaker was killed
}

}  // namespace kv739::command

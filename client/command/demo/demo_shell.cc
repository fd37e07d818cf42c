#include "client/command/demo/demo_shell.h"

#include <signal.h>
#include <unistd.h>

#include <deque>
#include <fstream>
#include <string>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "client/command/base/interrupt.h"
#include "client/command/cluster/server.h"
#include "client/command/demo/demo_load.h"
#include "client/command/shell.h"
#include "kv/cluster/cluster_map.h"
#include "kv/cluster/supervisor_protocol.h"

namespace kv739::command {
namespace {

constexpr absl::Duration kDemoStartTime = absl::Seconds(60);
constexpr absl::Duration kDemoElectionTime = absl::Seconds(10);
constexpr absl::Duration kDemoPollPause = absl::Milliseconds(50);

constexpr char kDemoHints[] =
    "Try:\n"
    "  get users/ann    Read a key; Tab completes keys\n"
    "  scan users/      List the keys with a prefix\n"
    "  status           Show the health of the cluster\n"
    "  kill leader      Crash the leader; `kill 2` crashes server 2\n"
    "  stop 2           Shut down server 2 gracefully\n"
    "  start 2          Start server 2 again; `start` starts all that are "
    "down\n"
    "  exit             Stop the servers and delete their data\n"
    "\n";

class DemoShell {
 public:
  DemoShell(Context* context, const DemoCluster& cluster, ClusterClient* admin,
            Interrupt* interrupt)
      : context_(*context),
        cluster_(cluster),
        admin_(*admin),
        interrupt_(*interrupt),
        socket_(kv::SupervisorSocketPath(
            kv::InitialClusterMap(admin->file()).cluster_id)) {}

  int Run();

 private:
  // These return an exit code, and have reported any failure.
  int AwaitServers();
  int RunVerb(const std::vector<std::string>& words);
  int StopServer(const std::string& name, bool crash);
  int StartServers(const std::vector<std::string>& names);
  int RestartSupervisor();
  int FailToStart(absl::string_view why) const;
  int FailUnknownServer(const std::string& name) const;

  bool SupervisorExited() const {
    return access(cluster_.ExitMarker().c_str(), F_OK) == 0;
  }
  bool HasExited(const std::string& address) const;
  bool AwaitExit(const std::string& address);
  // Of "2" or of an address; "" if the demo has no such server.
  std::string AddressOf(const std::string& name) const;
  std::string AwaitLeader();

  Context& context_;
  const DemoCluster& cluster_;
  ClusterClient& admin_;
  Interrupt& interrupt_;
  const std::string socket_;  // of the supervisor
};

int DemoShell::Run() {
  if (const int exit = AwaitServers(); exit != kOk) return exit;
  const absl::StatusOr<kv739_client*> client = context_.Data();
  if (!client.ok()) return context_.FailUsage(client.status());
  if (WriteSampleKeys(*client) != KV739_OK) {
    return FailToStart(kv739_last_error());
  }
  const DemoLoad load(*client);
  context_.io.out << "Console: " << cluster_.console_url << "\n"
                  << "Redis:   redis-cli -p " << cluster_.redis_port << "\n"
                  << "Servers: " << cluster_.servers.front() << " (1) to "
                  << cluster_.servers.back() << " (5), under a light load\n"
                  << "Log:     " << cluster_.LogFile() << "\n"
                  << "In another terminal: kv739 -c " << cluster_.ClusterFile()
                  << " status\n\n"
                  << kDemoHints << std::flush;
  return Shell(context_,
               {.verbs = {"kill", "stop", "start"},
                .run = [this](const auto& words) { return RunVerb(words); },
                .help = kDemoHints,
                .ctrl_c_leaves = true});
}

int DemoShell::AwaitServers() {
  const absl::Time end = SteadyNow() + kDemoStartTime;
  while (!interrupt_.Wait(kDemoPollPause)) {
    if (SupervisorExited()) return FailToStart("kv739d has exited");
    for (const std::string& server : cluster_.servers) {
      if (HasExited(server)) return FailToStart(server + " has exited");
    }
    const ClusterView view = admin::FetchView(&admin_);
    if (view.verdict == Verdict::kOk && view.Settled()) return kOk;
    if (SteadyNow() >= end) {
      return FailToStart(absl::StrJoin(view.problems, "; "));
    }
  }
  return kSignaled + interrupt_.signal();
}

// The log is about to be deleted, so this shows its end.
int DemoShell::FailToStart(absl::string_view why) const {
  constexpr size_t kShownLines = 15;
  std::ifstream log(cluster_.LogFile());
  std::deque<std::string> lines;
  for (std::string line; std::getline(log, line);) {
    lines.push_back(Escape(line));
    if (lines.size() > kShownLines) lines.pop_front();
  }
  return context_.Fail(kUnreachable,
                       absl::StrCat("the demo's cluster did not start: ", why,
                                    ". The server log ends with:\n",
                                    absl::StrJoin(lines, "\n")));
}

int DemoShell::FailUnknownServer(const std::string& name) const {
  return context_.Fail(kUsage, absl::StrCat("no such server: ", Escape(name),
                                            "; use a number from 1 to 5"));
}

bool DemoShell::HasExited(const std::string& address) const {
  const absl::StatusOr<kv::Address> server = kv::Address::Parse(address);
  if (!server.ok()) return false;
  const auto process = kv::AskSupervisorAt(
      socket_, {kv::SupervisorRequest::Verb::kStatus, *server, false});
  if (!process.ok()) return SupervisorExited();
  return process->state == kv::ServerProcess::State::kEnded;
}

bool DemoShell::AwaitExit(const std::string& address) {
  const absl::Time end = SteadyNow() + kDemoElectionTime;
  while (!interrupt_.Wait(kDemoPollPause) && SteadyNow() < end) {
    if (HasExited(address)) return true;
  }
  return false;
}

std::string DemoShell::AddressOf(const std::string& name) const {
  for (size_t i = 0; i < cluster_.servers.size(); ++i) {
    const std::string& address = cluster_.servers[i];
    if (name == address || name == absl::StrCat(i + 1)) return address;
  }
  return "";
}

std::string DemoShell::AwaitLeader() {
  const absl::Time end = SteadyNow() + kDemoElectionTime;
  do {
    const ClusterView view = admin::FetchView(&admin_);
    const GroupView* group = view.FindGroup(0);
    if (group != nullptr && !group->leader.empty()) return group->leader;
  } while (!interrupt_.Wait(kDemoPollPause) && SteadyNow() < end);
  return "";
}

int DemoShell::RunVerb(const std::vector<std::string>& words) {
  const std::string& verb = words.front();
  std::vector<std::string> names(words.begin() + 1, words.end());
  for (std::string& name : names) absl::AsciiStrToLower(&name);
  if (verb == "start") return StartServers(names);
  if (names.empty()) {
    return context_.Fail(kUsage, absl::StrCat("name a server, as in `", verb,
                                              " 2` or `", verb, " leader`"));
  }
  for (const std::string& name : names) {
    const int exit = StopServer(name, /*crash=*/verb == "kill");
    if (exit != kOk) return exit;
  }
  return kOk;
}

int DemoShell::StopServer(const std::string& name, bool crash) {
  const std::string address =
      name == "leader" ? AwaitLeader() : AddressOf(name);
  if (address.empty() && name == "leader") {
    return context_.Fail(kUnreachable,
                         "there is no leader; `start` starts the servers that "
                         "are down");
  }
  if (address.empty()) return FailUnknownServer(name);
  const int exit = ServerDie(context_, address, crash);
  if (exit != kOk) return exit;
  // The leader may be a server that the user has added.
  const auto found = absl::c_find(cluster_.servers, address);
  if (AwaitExit(address) && found != cluster_.servers.end()) {
    const auto number = found - cluster_.servers.begin() + 1;
    context_.io.err << "server " << number << " is down; `start " << number
                    << "` starts it again" << std::endl;
  }
  return kOk;
}

int DemoShell::StartServers(const std::vector<std::string>& names) {
  const bool all = names.empty() || names.front() == "all";
  std::vector<std::string> addresses;
  for (const std::string& name : all ? cluster_.servers : names) {
    const std::string address = AddressOf(name);
    if (address.empty()) return FailUnknownServer(name);
    if (!all || HasExited(address)) addresses.push_back(address);
  }
  if (SupervisorExited()) return RestartSupervisor();
  if (addresses.empty()) {
    context_.io.err << "all servers are running" << std::endl;
  }
  for (const std::string& address : addresses) {
    const int exit = ServerStart(context_, address, /*is_new=*/false);
    if (exit != kOk) return exit;
  }
  return kOk;
}

// The supervisor exits with its last server.
int DemoShell::RestartSupervisor() {
  context_.io.err << "all servers are down; starting all of them" << std::endl;
  unlink(cluster_.ExitMarker().c_str());
  kill(cluster_.caretaker, kRestartSignal);
  return AwaitServers();
}

}  // namespace

int RunDemoShell(Context& context, const DemoCluster& cluster) {
  Interrupt interrupt;  // before the first thread
  context.in_shell = true;
  const absl::StatusOr<ClusterClient*> admin = context.Cluster();
  if (!admin.ok()) return context.FailUsage(admin.status());
  return DemoShell(&context, cluster, *admin, &interrupt).Run();
}

}  // namespace kv739::command

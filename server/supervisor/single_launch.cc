#include "server/supervisor/single_launch.h"

#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <cerrno>
#include <set>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "kv/cluster/cluster_map.h"
#include "kv/cluster/supervisor_protocol.h"
#include "server/join/data_directory.h"
#include "server/log/logging.h"
#include "server/os/bind_address.h"
#include "server/os/listen_address.h"
#include "server/supervisor/host_launch.h"

namespace kv739::server {
namespace {

constexpr int kPortsToTry = 100;

// The servers that were added on this host and have not left.
std::vector<kv::Address> AddedServers(const std::string& root,
                                      const Settings& settings) {
  std::vector<kv::Address> servers;
  for (const OwnedServer& server : FindOwnedServers(root, settings)) {
    if (!server.left) servers.push_back(server.address);
  }
  return servers;
}

SupervisedServer MakeAddedServer(const kv::Address& address,
                                 const std::string& program,
                                 const CommandLine& line,
                                 const Configuration& found) {
  const std::string root = MembersRoot(found.data.text);
  std::string peers = found.self->ToString();
  for (const kv::Address& other : AddedServers(root, found.settings)) {
    if (other == address || other == *found.self) continue;
    absl::StrAppend(&peers, ",", other.ToString());
  }
  SupervisedServer server;
  server.address = address.ToString();
  server.data = DataDirectoryBelow(root, address);
  server.command = {program,     "--listen", server.address, "--data",
                    server.data, "--peers",  peers,          kJoinFlag};
  if (!line.settings.empty()) {
    server.command.insert(server.command.end(), {"--settings", line.settings});
  }
  if (found.settings.redis_enabled || found.settings.redis_port != 0) {
    server.command.emplace_back("--redis");
  }
  if (line.insecure) server.command.emplace_back("--insecure");
  // Each server has its own port.
  const std::string& bind = found.settings.bind;
  if (bind != kBindByName && !kv::Address::Parse(bind).ok()) {
    server.command.insert(server.command.end(), {"--bind", bind});
  }
  return server;
}

// Servers that start together would all find the same port free. The name of an
// abstract socket reserves it among them, until this process ends.
bool ReservePort(int port) {
  sockaddr_un name = {.sun_family = AF_UNIX};
  absl::SNPrintF(&name.sun_path[1], sizeof name.sun_path - 1, "kv739-port-%d",
                 port);
  const int fd = ::socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
  if (::bind(fd, reinterpret_cast<const sockaddr*>(&name), sizeof name) == 0)
    return true;
  const bool taken = errno == EADDRINUSE;
  ::close(fd);
  return !taken;
}

// `first` if none is free: listening then reports the error.
uint16_t FirstFreePort(uint16_t first, const std::set<uint32_t>& own) {
  for (int port = first; port < first + kPortsToTry; ++port) {
    if (!own.contains(port) && ReservePort(port) &&
        ListenOn(absl::StrCat(kEveryAddress, ":", port)).ok()) {
      return static_cast<uint16_t>(port);
    }
  }
  return first;
}

void ChooseSinglePorts(NodeConfig* config) {
  const Settings& settings = config->settings;
  kv::ServerLine& line = config->membership.cluster.servers.front();
  std::set<uint32_t> own = {line.address.port};
  own.insert(settings.metrics_port);
  own.insert(settings.http_port);
  line.metrics_port = settings.metrics_port != 0
                          ? static_cast<uint16_t>(settings.metrics_port)
                          : FirstFreePort(line.metrics_port, own);
  line.http_port = settings.http_port != 0
                       ? static_cast<uint16_t>(settings.http_port)
                       : FirstFreePort(line.http_port, own);
}

void JoinAddedServers(const std::vector<kv::Address>& servers,
                      MembershipConfig* membership) {
  LogWarn(EventType::kMembership, "the data directory ", membership->data_dir,
          " is empty, but other servers of its cluster have data in ",
          MembersRoot(membership->data_dir),
          ": joining them. To start a new cluster instead, delete both "
          "directories");
  membership->single = false;
  membership->join = true;
  membership->cluster.servers.clear();
  for (const kv::Address& server : servers) {
    membership->cluster.servers.emplace_back().address = server;
  }
}

}  // namespace

SupervisorConfig SingleSupervisor(std::vector<std::string> command,
                                  const CommandLine& line,
                                  const Configuration& found) {
  SupervisorConfig config;
  config.make = [program = command.front(), line,
                 found](const kv::Address& address) {
    return MakeAddedServer(address, program, line, found);
  };
  command.insert(command.begin() + 1, "--no-supervisor");
  config.servers.push_back(
      {found.self->ToString(), std::move(command), found.data.text});
  for (const kv::Address& added :
       AddedServers(MembersRoot(found.data.text), found.settings)) {
    if (added != *found.self) config.servers.push_back(config.make(added));
  }
  // The name under which a client that knows only this address looks for it.
  config.socket = kv::SupervisorSocketPath(
      kv::InitialClusterMap(*found.cluster).cluster_id);
  config.kill_with_supervisor = true;
  return config;
}

absl::Status PrepareSingle(const CommandLine& line, NodeConfig* config) {
  MembershipConfig& membership = config->membership;
  membership.single = true;
  membership.may_be_member = line.single;
  // The other hosts are not known yet.
  if (config->settings.bind == kBindByName &&
      IsHostNameOnLoopback(membership.listen)) {
    LogInfo(EventType::kServer, membership.listen.host,
            " resolves to a loopback address; listening on all addresses, so "
            "that other hosts can join (use --bind to choose one)");
    config->settings.bind = "::";
  }
  if (!DataDirectory::HasIdentity(membership.data_dir).value_or(true)) {
    const std::vector<kv::Address> added =
        AddedServers(MembersRoot(membership.data_dir), config->settings);
    if (!added.empty()) {
      JoinAddedServers(added, &membership);
      return absl::OkStatus();
    }
  }
  if (line.join) {
    return absl::InvalidArgumentError(
        "--single and --join cannot be combined: to join a running server, use "
        "--join --peers HOST:PORT --listen HOST:PORT");
  }
  ChooseSinglePorts(config);
  return absl::OkStatus();
}

}  // namespace kv739::server

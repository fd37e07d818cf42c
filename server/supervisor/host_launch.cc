#include "server/supervisor/host_launch.h"

#include <algorithm>
#include <filesystem>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "kv/cluster/server_spelling.h"
#include "kv/cluster/supervisor_protocol.h"
#include "server/join/data_directory.h"
#include "server/join/encryption.h"
#include "server/log/logging.h"
#include "server/membership/map_file.h"
#include "server/node/console_url.h"
#include "server/os/bind_address.h"
#include "server/os/local_address.h"

namespace kv739::server {
namespace {

bool IsListed(const kv::Address& address, const Configuration& found) {
  return found.cluster && std::ranges::contains(found.cluster->servers, address,
                                                &kv::ServerLine::address);
}

// Whether the file lists `now` in place of `before`.
bool IsNewNameOf(const kv::Address& before, const kv::Address& now,
                 const Configuration& found) {
  return before.port == now.port && !IsListed(before, found) &&
         IsListed(now, found) && !MeansLoopback(before);
}

// All servers that have a directory here, of whatever cluster.
std::vector<OwnedServer> ServersWithData(const std::string& root,
                                         const CommandLine& line,
                                         const Settings& settings) {
  const bool one_root = line.action == CommandLine::Action::kRunSupervisor;
  std::vector<OwnedServer> owned = FindOwnedServers(root, settings, !one_root);
  if (!one_root) {
    std::ranges::move(FindOwnedServers(MembersRoot(root), settings),
                      std::back_inserter(owned));
  }
  return owned;
}

// A host's only server has its data in the root itself. The others have theirs
// below the root, or beside it if one server has taken the root. A server that
// has data keeps its directory when the number of servers changes.
std::string DataDirectoryOf(const kv::Address& address, const CommandLine& line,
                            const Configuration& found) {
  const std::string& root = line.data_root;
  std::string below = DataDirectoryBelow(root, address);
  if (line.action == CommandLine::Action::kRunSupervisor) return below;
  const auto identity = DataDirectory::ReadIdentity(root);
  const auto owner = kv::Address::Parse(identity.ok() ? identity->address : "");
  if (owner.ok() && kv::FindSpelling(address, {*owner})) return root;
  std::string beside = DataDirectoryBelow(MembersRoot(root), address);
  if (DataDirectory::HasIdentity(below).value_or(false)) return below;
  if (DataDirectory::HasIdentity(beside).value_or(false)) return beside;
  if (found.self == address ||
      (owner.ok() && IsNewNameOf(*owner, address, found))) {
    return root;
  }
  return found.self || DataDirectory::HasIdentity(root).value_or(false) ? beside
                                                                        : below;
}

// The servers that have a directory here and belong to the file's cluster.
std::vector<OwnedServer> OwnedServersOf(const CommandLine& line,
                                        const Configuration& found) {
  std::vector<OwnedServer> owned =
      ServersWithData(line.data_root, line, found.settings);
  std::erase_if(owned, [&](const OwnedServer& server) {
    const auto is_known = [&](const kv::ServerLine& listed) {
      return server.map == nullptr ||
             server.map->FindNode(listed.address) != nullptr;
    };
    return std::ranges::none_of(found.cluster->servers, is_known) ||
           !(found.self == server.address || IsLocalHost(server.address.host));
  });
  return owned;
}

// The command line of this process, for the one server that it names.
std::vector<std::string> WithServer(const std::vector<std::string>& command,
                                    const SupervisedServer& server) {
  std::vector<std::string> words;
  for (size_t i = 0; i < command.size(); ++i) {
    const std::string flag = command[i].substr(0, command[i].find('='));
    if (flag == "--listen" || flag == "-listen" || flag == "--data" ||
        flag == "-data") {
      if (flag == command[i]) ++i;
    } else {
      words.push_back(command[i]);
    }
  }
  words.insert(words.end(),
               {"--listen", server.address, "--data", server.data});
  return words;
}

}  // namespace

std::string MembersRoot(const std::string& data) {
  std::error_code ignored;
  std::filesystem::path path =
      std::filesystem::absolute(data, ignored).lexically_normal();
  if (!path.has_filename()) path = path.parent_path();
  return path.string() + "-members";
}

std::vector<OwnedServer> FindOwnedServers(const std::string& root,
                                          const Settings& settings,
                                          bool or_in_root) {
  std::vector<std::string> paths;
  if (or_in_root) paths.push_back(root);
  std::error_code error;
  std::error_code ignored;
  for (std::filesystem::directory_iterator it(root, error), end;
       !error && it != end; it.increment(error)) {
    if (it->is_directory(ignored)) paths.push_back(it->path().string());
  }
  std::ranges::sort(paths);
  std::vector<OwnedServer> servers;
  for (const std::string& path : paths) {
    const auto identity = DataDirectory::ReadIdentity(path);
    if (!identity.ok()) {
      if (absl::IsNotFound(identity.status())) continue;
      LogWarn(EventType::kStorage, "skipping ", path, ": ",
              identity.status().message());
      continue;
    }
    const auto address = kv::Address::Parse(identity->address);
    if (!address.ok() ||
        (path != root && DataDirectoryBelow(root, *address) != path)) {
      continue;
    }
    // A server reports itself if its keys or its map cannot be read.
    const auto read =
        ReadMapFile(DataDirectory::MapPath(path),
                    ReadKeyring(settings, path).value_or(kv::Keyring()));
    if (read.ok() && *read == nullptr) continue;
    const auto map = read.value_or(nullptr);
    const kv::NodeInfo* node =
        map != nullptr ? map->FindNode(identity->node) : nullptr;
    servers.push_back({*address, path, map,
                       node != nullptr && node->state == kv::NodeState::kLeft,
                       map != nullptr && map->IsReplaced(identity->node)});
  }
  return servers;
}

std::string WhyHostWaits(const CommandLine& line, const Configuration& found) {
  const auto is_here = [](const auto& server) {
    return IsLocalHost(server.address.host);
  };
  const bool runs_all = line.action == CommandLine::Action::kRunSupervisor;
  if (runs_all ? std::ranges::any_of(found.cluster->servers, is_here)
               : found.obstacle.empty()) {
    return "";
  }
  std::vector<OwnedServer> owned = ServersWithData(
      found.data ? found.data.text : line.data_root, line, found.settings);
  std::erase_if(owned, [&found](const OwnedServer& server) {
    return server.left && !IsListed(server.address, found);
  });
  if ((owned.empty() && !found.settings.cluster_exists) ||
      (runs_all && std::ranges::any_of(owned, is_here))) {
    return "";
  }
  return absl::StrCat(
      "waiting for DNS or the network: no server of ", found.cluster_place,
      " has an address of this host",
      owned.empty()
          ? ""
          : absl::StrCat(", which has the data of ",
                         owned[0].address.ToString(),
                         ". If it has moved, list its new address there"));
}

void LinkMovedDirectories(const CommandLine& line, const Configuration& found) {
  if (line.cluster.empty() || line.new_cluster) return;
  const std::string& root = found.data ? found.data.text : line.data_root;
  for (const OwnedServer& owned : ServersWithData(root, line, found.settings)) {
    if (owned.left || owned.data == root || owned.map == nullptr) continue;
    const std::filesystem::path data = owned.data;
    for (const kv::ServerLine& listed : found.cluster->servers) {
      if (!IsNewNameOf(owned.address, listed.address, found) ||
          owned.map->FindNode(listed.address) != nullptr ||
          !IsLocalHost(listed.address.host)) {
        continue;
      }
      std::error_code exists;
      std::filesystem::create_directory_symlink(
          data.filename(),
          DataDirectoryBelow(data.parent_path(), listed.address), exists);
      break;
    }
  }
}

absl::Status FindDataRoot(CommandLine* line, Configuration* found) {
  if (found->data) line->data_root = found->data.text;
  if (line->listen != kListenAuto) return absl::OkStatus();
  if (found->self) {
    std::string data = DataDirectoryOf(*found->self, *line, *found);
    if (data != line->data_root) found->data.text = std::move(data);
    return absl::OkStatus();
  }
  if (kv::Address::Parse(line->bind).ok()) {
    return absl::InvalidArgumentError(
        "--listen auto: this host has several servers, each with its own port, "
        "so --bind must not include a port");
  }
  if (line->redis || line->redis_port != 0) {
    return absl::InvalidArgumentError(
        "--listen auto: this host has several servers, so set resp=PORT in the "
        "cluster file instead of --redis or --redis-port");
  }
  return absl::OkStatus();
}

bool NeedsSupervisor(const CommandLine& line, const Configuration& found) {
  if (line.cluster.empty()) return false;
  // One process cannot run the servers that were added on this host.
  return !line.no_supervisor ||
         std::ranges::any_of(
             OwnedServersOf(line, found), [&](const OwnedServer& server) {
               return !server.left && server.data != found.data.text;
             });
}

absl::StatusOr<SupervisorConfig> HostSupervisor(
    const std::vector<std::string>& command, const CommandLine& line,
    const Configuration& found) {
  SupervisorConfig config;
  config.make = [program = command.front(), line,
                 found](const kv::Address& address) {
    SupervisedServer server = {
        address.ToString(), {}, DataDirectoryOf(address, line, found)};
    server.command = {program,        "--cluster", line.cluster, "--listen",
                      server.address, "--data",    server.data};
    if (!line.settings.empty()) {
      server.command.insert(server.command.end(),
                            {"--settings", line.settings});
    }
    if (line.insecure) server.command.emplace_back("--insecure");
    // Each server has its own port.
    if (!line.bind.empty() && !kv::Address::Parse(line.bind).ok()) {
      server.command.insert(server.command.end(), {"--bind", line.bind});
    }
    return server;
  };
  std::vector<std::string> all;
  if (found.self) {
    config.servers.push_back(config.make(*found.self));
    config.servers.back().command = WithServer(command, config.servers.back());
  }
  for (const kv::ServerLine& listed : found.cluster->servers) {
    all.push_back(listed.address.ToString());
    if (found.self || !IsLocalHost(listed.address.host)) continue;
    if (config.servers.empty()) {
      LogInfo(EventType::kServer,
              "Console: ", ConsoleUrlOf(listed, found.settings));
    }
    std::vector<std::string>& words =
        config.servers.emplace_back(config.make(listed.address)).command;
    if (line.new_cluster) words.emplace_back("--new-cluster");
    if (line.await_restore) words.emplace_back("--await-restore");
  }
  for (const OwnedServer& owned : OwnedServersOf(line, found)) {
    const auto listed = std::ranges::find_if(
        config.servers, [&](const SupervisedServer& server) {
          std::error_code missing;
          return std::filesystem::equivalent(server.data, owned.data,
                                             missing) ||
                 server.address == owned.address.ToString();
        });
    if (listed != config.servers.end()) {
      // The cluster needs a replaced server's address, so its start must fail.
      listed->left |=
          owned.left && !owned.replaced && listed->data == owned.data;
    } else if (!owned.left) {
      config.servers.push_back(config.make(owned.address));
    }
  }
  if (config.servers.empty()) {
    return absl::InvalidArgumentError(absl::StrCat(
        "no server of ", line.cluster,
        " is on this host; its servers are: ", absl::StrJoin(all, ", "),
        ". Behind NAT, start each server with --listen and --bind"));
  }
  config.socket = kv::SupervisorSocketPath(
      kv::InitialClusterMap(*found.cluster).cluster_id);
  config.kill_with_supervisor = found.self.has_value();
  config.stays =
      !line.no_supervisor &&
      (line.action != CommandLine::Action::kRunSupervisor ||
       !std::ranges::all_of(config.servers, &SupervisedServer::left));
  return config;
}

}  // namespace kv739::server

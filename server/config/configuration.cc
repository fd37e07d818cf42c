#include "server/config/configuration.h"

#include <cmath>
#include <cstdlib>
#include <utility>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "absl/time/time.h"
#include "kv/base/plural.h"
#include "kv/base/types.h"
#include "kv/text/units.h"
#include "server/config/discovery_flags.h"
#include "server/config/own_zone.h"
#include "server/config/server_file.h"
#include "server/config/single_address.h"
#include "server/config/yaml_values.h"
#include "server/os/listen_address.h"
#include "server/os/local_address.h"

namespace kv739::server {
namespace {

// A leader that is silent for so many heartbeats is deposed, unless another
// number was asked for. That of the defaults.
constexpr uint32_t kHeartbeatsOfAnElection = 5;

class Loader {
 public:
  Loader(const CommandLine& line, bool resumes)
      : line_(line), joins_(line.join || resumes) {}

  absl::StatusOr<Configuration> Load() {
    if (absl::Status s = ReadSettings(); !s.ok()) return s;
    absl::Status status = FindServers();
    if (status.ok()) status = SetFromFlags();
    if (status.ok()) status = settings_.Check();
    if (!status.ok()) return status;
    found_.settings = settings_.settings();
    found_.places = settings_.places();
    if (!line_.bind.empty()) {
      if (!bind_.empty() && bind_ != line_.bind) {
        return InvalidAt("--bind",
                         absl::StrCat("is ", ShownText(line_.bind), ", but ",
                                      file_.self.addr.place, " sets ",
                                      ShownText(file_.self.addr.text)));
      }
      found_.settings.bind = line_.bind;
      found_.places["server.bind"] = "--bind";
    }
    if (!line_.discover.empty()) status = ConfigureDiscovery(line_, &found_);
    if (!status.ok()) return status;
    return std::move(found_);
  }

 private:
  absl::Status ReadSettings() {
    if (!line_.settings.empty()) {
      const auto text = ReadYamlFile(line_.settings, "settings file");
      if (!text.ok()) return text.status();
      absl::Status status = settings_.AddFile(*text, line_.settings);
      if (!status.ok()) return status;
    }
    if (line_.config.empty()) return absl::OkStatus();
    const auto text = ReadYamlFile(line_.config, "configuration file");
    if (!text.ok()) return text.status();
    auto file = ParseServerFile(*text, line_.config, &settings_);
    if (!file.ok()) return file.status();
    file_ = *std::move(file);
    found_.hostless.http = file_.http_is_hostless;
    return absl::OkStatus();
  }

  // What a flag and the server's file say of one thing.
  static absl::Status Merge(const std::string& text, const char* flag,
                            Said* said) {
    if (text.empty()) return absl::OkStatus();
    if (*said && said->text != text) {
      return InvalidAt(
          flag, absl::StrCat("is ", ShownText(text), ", but ", said->place,
                             " sets ", ShownText(said->text)));
    }
    *said = {text, flag};
    return absl::OkStatus();
  }

  absl::Status FindServers() {
    if (!line_.discover.empty()) return absl::OkStatus();
    const bool single = IsSingle();
    absl::Status status = Merge(line_.peers, "--peers", &file_.peers);
    SelfSaid& self = file_.self;
    if (status.ok()) status = Merge(line_.listen, "--listen", &self.name);
    if (status.ok()) status = Merge(line_.id, "--id", &self.id);
    if (status.ok()) status = Merge(line_.addr, "--addr", &self.addr);
    if (status.ok()) status = Merge(line_.data, "--data", &file_.data);
    if (!status.ok()) return status;
    if (!single && line_.port != 0) {
      status = Merge(absl::StrCat(":", line_.port), "--port", &self.addr);
      if (!status.ok()) return status;
    }
    if (absl::Status s = PlaceRpc(); !s.ok()) return s;
    if (single) return FindSingle();

    std::vector<Peer> peers;
    if (file_.peers) {
      auto parsed = ParsePeers(file_.peers);
      if (!parsed.ok()) return parsed.status();
      peers = *std::move(parsed);
      found_.cluster_place = file_.peers.place;
    }
    if (!line_.cluster.empty()) {
      auto cluster = kv::ReadClusterFile(line_.cluster, LeastServers());
      if (!cluster.ok()) return cluster.status();
      found_.cluster = *std::move(cluster);
      found_.cluster_place = line_.cluster;
    }
    if (line_.action == CommandLine::Action::kRunSupervisor) {
      return absl::OkStatus();
    }
    if (self.name.text == kListenAuto && !found_.cluster) {
      if (absl::Status s = FindPeerOnThisHost(peers); !s.ok()) return s;
    } else if (self.name.text == kListenAuto) {
      FindOnThisHost();
    }
    if (self.name.text == kListenAuto) {
      found_.data = file_.data;
      return absl::OkStatus();
    }
    const bool named = !peers.empty() || found_.cluster;
    if (line_.action == CommandLine::Action::kPrintSettings &&
        !(named && (self.name || self.id || self.addr))) {
      return absl::OkStatus();
    }
    if (!named) return NobodyNamed();
    return FindThisServer(std::move(peers));
  }

  size_t LeastServers() const { return joins_ ? 1 : kv::kMinClusterServers; }

  bool ListsServers() const {
    return file_.peers || !line_.peers.empty() || !line_.cluster.empty();
  }

  // --port, or a file with this server's address, also means a single server if
  // nothing lists others. To be asked before flags are merged into `file_`.
  bool IsSingle() const {
    if (line_.single) return true;
    if (ListsServers() || line_.join || line_.listen == kListenAuto)
      return false;
    return line_.port != 0 || file_.self.name || file_.self.addr || file_.rpc;
  }

  absl::Status FindSingle() {
    if (ListsServers()) {
      return InvalidAt(
          "--single",
          absl::StrCat("cannot be combined with ",
                       file_.peers ? file_.peers.place : "--cluster",
                       "; omit --single to run a server of that cluster"));
    }
    SelfSaid& said = file_.self;
    const auto self = FindSingleAddress(&said, line_.port);
    if (!self.ok()) return self.status();
    auto cluster = ToClusterFile({}, "--single", &*self, /*least=*/1);
    if (!cluster.ok()) return cluster.status();
    found_.single = true;
    found_.cluster = *std::move(cluster);
    found_.self = *self;
    found_.self_place = said.name         ? said.name.place
                        : said.addr       ? said.addr.place
                        : line_.port != 0 ? "--port"
                                          : "";
    found_.cluster_place = line_.single ? "--single" : "no peers";
    if (!line_.single) {
      found_.notices.emplace_back(
          "no peers are configured, so this server does not look for others; "
          "to start a cluster, list its servers with --peers or 'peers:'");
    } else if (!file_.data) {
      file_.data.text = kSingleDataDirectory;
    }
    return PlaceDataAndBind(*self);
  }

  // Puts the one server of this host in the place of `auto`, which stays for
  // several or none.
  void FindOnThisHost() {
    std::vector<std::string> here;
    std::vector<std::string> all;
    for (const kv::ServerLine& server : found_.cluster->servers) {
      all.push_back(server.address.ToString());
      if (IsLocalHost(server.address.host)) here.push_back(all.back());
    }
    Said& name = file_.self.name;
    if (here.empty()) {
      NoteNoneOnThisHost(line_.cluster, all);
    } else if (here.size() == 1) {
      name = {here.front(), absl::StrCat(name.place, " ", kListenAuto)};
    }
  }

  // Resolves `auto` without a cluster file, which running several servers in
  // one command would need.
  absl::Status FindPeerOnThisHost(const std::vector<Peer>& peers) {
    SelfSaid& self = file_.self;
    if (peers.empty() || self.id || self.addr) {
      self.name = {};
      return absl::OkStatus();
    }
    std::vector<std::string> here;
    std::vector<std::string> all;
    for (const Peer& peer : peers) {
      all.push_back(peer.address.ToString());
      if (IsLocalHost(peer.address.host)) here.push_back(all.back());
    }
    if (here.empty()) {
      NoteNoneOnThisHost(file_.peers.place, all);
      return absl::OkStatus();
    }
    if (here.size() > 1) {
      return InvalidAt(
          self.name.place,
          absl::StrCat("several servers of ", file_.peers.place,
                       " are on this host: ", absl::StrJoin(here, ", "),
                       ". Choose one with --id or --listen HOST:PORT"));
    }
    self.name = {here.front(), absl::StrCat(self.name.place, " ", kListenAuto)};
    return absl::OkStatus();
  }

  // That is no error here: the name or the address may still come.
  void NoteNoneOnThisHost(const std::string& list,
                          const std::vector<std::string>& all) {
    const absl::Status none = InvalidAt(
        file_.self.name.place,
        absl::StrCat(
            "no server of ", list, " has an address of ",
            "this host: ", absl::StrJoin(all, ", "),
            ". Check DNS and the host's addresses. Behind NAT and in "
            "containers, select the server with --listen HOST:PORT and set its "
            "listen address with --bind"));
    found_.obstacle = std::string(none.message());
  }

  absl::Status NobodyNamed() const {
    const bool file = !line_.config.empty();
    return absl::InvalidArgumentError(absl::StrCat(
        file ? absl::StrCat(line_.config, ": ") : "",
        "no other servers are configured: add --peers HOST:PORT,..., ",
        file ? "'peers:' to the file, " : "",
        "or --cluster FILE; to run only this server, use --single"));
  }

  // Clients and servers come by one port here. One that the file has for calls
  // alone is a second way in, unless it is the same or the only one.
  absl::Status PlaceRpc() {
    if (!file_.rpc) return absl::OkStatus();
    const auto rpc = ParseListenAddress(file_.rpc);
    if (!rpc.ok()) return rpc.status();
    const Said also = {rpc->host.empty()
                           ? absl::StrCat(kEveryAddress, ":", rpc->port)
                           : kv::Address{rpc->host, rpc->port}.ToString(),
                       file_.rpc.place};
    SelfSaid& self = file_.self;
    if (self.addr) {
      const auto addr = ParseListenAddress(self.addr);
      if (!addr.ok()) return addr.status();
      if (rpc->port != addr->port) {
        found_.also_listen = also;
        found_.hostless.also_listen = file_.rpc.text.starts_with(':');
      } else if (!addr->host.empty() && addr->host != rpc->host) {
        return InvalidAt(
            file_.rpc.place,
            absl::StrCat("port ", rpc->port,
                         " has a different host here than in ", self.addr.place,
                         " (", ShownText(self.addr.text), ")"));
      }
      return absl::OkStatus();
    }
    const auto name = kv::Address::Parse(self.name.text);
    if (name.ok() && name->port != rpc->port) {
      found_.also_listen = also;
      found_.hostless.also_listen = file_.rpc.text.starts_with(':');
    } else {
      self.addr = file_.rpc;
    }
    return absl::OkStatus();
  }

  absl::Status FindThisServer(std::vector<Peer> peers) {
    const SelfSaid& said = file_.self;
    const bool by_file = peers.empty();
    if (by_file) {
      for (const kv::ServerLine& server : found_.cluster->servers) {
        peers.push_back({"", server.address});
      }
    }
    const auto self = FindSelf(
        peers, by_file ? line_.cluster : file_.peers.place, said, IsLocalHost);
    if (!self.ok()) return self.status();
    found_.self = *self;
    const bool listed = absl::c_any_of(
        peers, [&](const Peer& peer) { return peer.address == *self; });
    found_.self_place = said.name           ? said.name.place
                        : listed && said.id ? said.id.place
                                            : said.addr.place;
    if (!by_file) {
      auto cluster = ToClusterFile(peers, file_.peers.place,
                                   joins_ ? nullptr : &*self, LeastServers());
      if (!cluster.ok()) return cluster.status();
      if (absl::Status s = CheckSame(*cluster); !s.ok()) return s;
      if (!found_.cluster) found_.cluster = *std::move(cluster);
    }
    return PlaceDataAndBind(*self);
  }

  absl::Status PlaceDataAndBind(const kv::Address& self) {
    const SelfSaid& said = file_.self;
    found_.data = file_.data;
    if (found_.data.text.empty()) {
      found_.data.text = DataDirectoryBelow(line_.data_root, self);
    }
    if (!said.addr) return absl::OkStatus();
    const auto bind = BindFor(said.addr, self);
    if (!bind.ok()) return bind.status();
    bind_ = *bind;
    if (bind_.empty()) return absl::OkStatus();
    found_.hostless.bind = said.addr.text.starts_with(':');
    return settings_.Set(FindSetting("server.bind"), bind_, said.addr.place);
  }

  // The servers of --peers are those of a cluster file beside it.
  absl::Status CheckSame(const kv::ClusterFile& peers) const {
    if (!found_.cluster) return absl::OkStatus();
    const auto lacks = [](const kv::ClusterFile& file,
                          const kv::ServerLine& server) {
      return absl::c_none_of(file.servers, [&](const kv::ServerLine& s) {
        return s.address == server.address;
      });
    };
    for (const kv::ServerLine& server : peers.servers) {
      if (!lacks(*found_.cluster, server)) continue;
      return InvalidAt(file_.peers.place,
                       absl::StrCat(server.address.ToString(), " is not in ",
                                    line_.cluster));
    }
    for (const kv::ServerLine& server : found_.cluster->servers) {
      if (!lacks(peers, server)) continue;
      return InvalidAt(absl::StrCat(line_.cluster, ":", server.line),
                       absl::StrCat(server.address.ToString(), " is not in ",
                                    file_.peers.place));
    }
    return absl::OkStatus();
  }

  absl::Status SetFromFlags() {
    absl::Status status = SetHeartbeat();
    if (status.ok()) status = SetSyncInterval();
    if (status.ok()) status = SetGroupSize();
    if (status.ok()) status = CheckReplicationFactor();
    if (!line_.virtual_nodes.empty()) {
      found_.notices.push_back(absl::StrCat(
          "--virtual-nodes has no effect: keys are always spread over ",
          kv::kSlotCount,
          " slots, which the cluster balances between its groups"));
    }
    if (status.ok() && line_.await_restore) {
      status = settings_.Set(FindSetting("backup.await_restore"), "true",
                             "--await-restore");
    }
    if (status.ok() && line_.insecure) {
      status = settings_.Set(FindSetting("tls.mode"), "off", "--insecure");
    }
    if (status.ok()) status = SetRedis();
    // A server that joins tells them to the others.
    if (!status.ok() || line_.join) return status;
    for (const auto& [port, flag, name] :
         {std::tuple{line_.metrics_port, "--metrics-port", "metrics.port"},
          {line_.http_port, "--http-port", "http.port"}}) {
      if (port == 0) continue;
      status = settings_.Set(FindSetting(name), absl::StrCat(port), flag);
      if (!status.ok()) return status;
    }
    return absl::OkStatus();
  }

  absl::Status SetRedis() {
    if (line_.redis_port != 0) {
      return settings_.Set(FindSetting("redis.port"),
                           absl::StrCat(line_.redis_port), "--redis-port");
    }
    if (line_.redis) {
      return settings_.Set(FindSetting("redis.enabled"), "true", "--redis");
    }
    if (!found_.single || settings_.places().contains("redis.enabled")) {
      return absl::OkStatus();
    }
    return settings_.Set(FindSetting("redis.enabled"), "true",
                         "the default of a single server");
  }

  static absl::StatusOr<absl::Duration> ParseTime(const std::string& text,
                                                  const char* flag) {
    const std::optional<absl::Duration> time = ParseDuration(text);
    if (time > absl::ZeroDuration() && time < absl::Hours(24 * 365))
      return *time;
    return InvalidAt(
        flag, absl::StrCat(
                  ShownText(text),
                  " is not a valid duration; use a value such as 1s or 100ms"));
  }

  absl::Status SetHeartbeat() {
    constexpr const char* kFlag = "--heartbeat-interval";
    if (line_.heartbeat_interval.empty()) return absl::OkStatus();
    const auto time = ParseTime(line_.heartbeat_interval, kFlag);
    if (!time.ok()) return time.status();
    const double ticks = std::ceil(absl::FDivDuration(
        *time, absl::Milliseconds(settings_.settings().tick_ms)));
    absl::Status status =
        settings_.Set(FindSetting("raft.heartbeat_ticks"),
                      absl::StrCat(static_cast<uint64_t>(ticks)), kFlag);
    const std::string election = "raft.election_timeout_ticks";
    if (!status.ok() || settings_.places().contains(election)) return status;
    const uint32_t enough =
        kHeartbeatsOfAnElection * settings_.settings().heartbeat_ticks;
    if (enough <= settings_.settings().election_timeout_ticks) return status;
    return settings_.Set(FindSetting(election), absl::StrCat(enough),
                         absl::StrCat(kFlag, ", multiplied by 5"));
  }

  absl::Status SetSyncInterval() {
    constexpr const char* kFlag = "--sync-interval";
    if (line_.sync_interval.empty()) return absl::OkStatus();
    const auto time = ParseTime(line_.sync_interval, kFlag);
    if (!time.ok()) return time.status();
    return settings_.Set(
        FindSetting("membership.audit_interval_s"),
        absl::StrCat(absl::ToInt64Seconds(absl::Ceil(*time, absl::Seconds(1)))),
        kFlag);
  }

  // Clients and the supervisor derive the cluster id from a file alone.
  absl::Status SetGroupSize() {
    if (line_.group_size == 0 || !found_.cluster) return absl::OkStatus();
    uint32_t& size = found_.cluster->group_size;
    if (line_.cluster.empty() && !found_.single) size = line_.group_size;
    if (size == line_.group_size) return absl::OkStatus();
    return InvalidAt("--group-size",
                     "needs --peers or --discover; set group_size in the "
                     "cluster file instead, or run 'kv739 group size' later");
  }

  absl::Status CheckReplicationFactor() {
    if (line_.replication_factor.empty() || !found_.obstacle.empty()) {
      return absl::OkStatus();
    }
    constexpr const char* kFlag = "--replication-factor";
    if (!found_.cluster)
      return InvalidAt(kFlag, "requires --peers or --cluster");
    const size_t servers = found_.cluster->servers.size();
    const size_t size = found_.cluster->group_size;
    const size_t copies = servers < size ? kv::kMinClusterServers : size;
    size_t wanted = 0;
    const bool number = absl::SimpleAtoi(line_.replication_factor, &wanted);
    if (found_.single) {
      if (number && wanted == 1) return absl::OkStatus();
      return InvalidAt(
          kFlag,
          absl::StrCat("a single server keeps 1 replica of each key, not ",
                       ShownText(line_.replication_factor),
                       "; list more servers with --peers"));
    }
    if (number && wanted == copies) return absl::OkStatus();
    if (number && wanted == kv::kMinClusterServers) {
      found_.notices.push_back(absl::StrCat(
          kFlag, " ", wanted, " is treated as a minimum: a new cluster of ",
          servers, " servers keeps ", copies,
          " replicas of each key; to keep 3, use --group-size 3"));
      return absl::OkStatus();
    }
    return InvalidAt(
        kFlag,
        absl::StrCat("a new cluster of ", kv::Counted(servers, "server"),
                     " keeps ", kv::Counted(copies, "replica"),
                     " of each key, not ", ShownText(line_.replication_factor),
                     "; --group-size chooses the number"));
  }

  const CommandLine& line_;
  const bool joins_;  // or resumes: the list only has to lead to the cluster
  SettingsLayers settings_;
  ServerFile file_;   // and the flags that say the same
  std::string bind_;  // as the flags and the file's addresses have it
  Configuration found_;
};

}  // namespace

absl::StatusOr<Configuration> LoadConfiguration(const CommandLine& line,
                                                bool resumes) {
  absl::StatusOr<Configuration> found = Loader(line, resumes).Load();
  if (!found.ok()) return found;
  absl::StatusOr<Said> zone =
      FindOwnZone(line, *found, std::getenv(kZoneVariable));
  if (!zone.ok()) return zone.status();
  found->zone = *std::move(zone);
  return found;
}

std::string DataDirectoryBelow(const std::string& root,
                               const kv::Address& address) {
  // "::1" would make an awkward name for a directory.
  return absl::StrCat(root, "/",
                      absl::StrReplaceAll(address.host, {{":", "_"}}), "-",
                      address.port);
}

std::string Configuration::ToYaml() const {
  std::string out;
  const auto add = [&out](absl::string_view what, const std::string& value,
                          const std::string& place) {
    const std::string line = absl::StrCat(
        what, value, "  (", place.empty() ? "default" : place, ")");
    absl::StrAppend(&out, "# ", ShownText(line, line.size()), "\n");
  };
  if (!obstacle.empty()) {
    absl::StrAppend(&out, "# Cannot determine which server this is: ",
                    ShownText(obstacle, obstacle.size()), "\n");
  }
  if (self) {
    add("This server: ", self->ToString(), self_place);
    add("Data directory: ", data.text, data.place);
    if (zone) add("Zone: ", zone.text, zone.place);
    if (also_listen) {
      add("Also listens on: ", also_listen.text, also_listen.place);
    }
  }
  if (cluster) {
    add("Servers: ", absl::StrCat(cluster->servers.size()), cluster_place);
    for (const kv::ServerLine& server : cluster->servers) {
      absl::StrAppend(&out, "#   ", server.address.ToString(),
                      " metrics=", server.metrics_port,
                      " http=", server.http_port,
                      server.zone.empty() ? "" : " zone=", server.zone, "\n");
    }
  }
  if (!out.empty()) out += "\n";
  return out + settings.ToYaml(places);
}

}  // namespace kv739::server

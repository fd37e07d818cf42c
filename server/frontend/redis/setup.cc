#include "server/frontend/redis/setup.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "server/frontend/redis/listener.h"
#include "server/log/logging.h"
#include "server/os/listen_address.h"
#include "server/os/local_address.h"
#include "server/os/open_files.h"
#include "server/redis/failover/announced_hosts.h"

namespace kv739::redis {
namespace {

constexpr int kFirstRedisPort = 6379;
constexpr int kFirstHttpPort = 8080;
constexpr int kMaxPosition = 1000;

// 0: none.
uint16_t GivenPort(const FrontEndParts& parts) {
  if (parts.settings->redis_port != 0) {
    return static_cast<uint16_t>(parts.settings->redis_port);
  }
  for (const kv::ServerLine& line : parts.file->servers) {
    if (line.address == parts.self) return line.resp_port;
  }
  return 0;
}

// Among the servers of its host.
int PositionOf(const FrontEndParts& parts) {
  int position = 0;
  for (const kv::ServerLine& line : parts.file->servers) {
    if (line.address == parts.self) return position;
    if (line.address.host == parts.self.host) ++position;
  }
  // A server that has joined got its HTTP port by position, and keeps it.
  const int joined = parts.http_port - kFirstHttpPort;
  return joined >= 0 && joined < kMaxPosition ? joined : position;
}

// A default port must not keep another server from starting.
absl::Status CheckNotInFile(const FrontEndParts& parts, uint16_t port) {
  for (const kv::ServerLine& line : parts.file->servers) {
    if (line.address.host != parts.self.host) continue;
    if (port == line.address.port || port == line.resp_port ||
        port == line.http_port || port == line.metrics_port) {
      return absl::FailedPreconditionError(absl::StrCat(
          "port ", port, " belongs to the server ", line.address.ToString()));
    }
  }
  return absl::OkStatus();
}

// `hosts` are numeric. Of several, those of other machines are left out.
absl::StatusOr<std::vector<Socket>> ListenOnHosts(
    std::vector<std::string> hosts, uint16_t port) {
  if (hosts.size() > 1 && absl::c_linear_search(hosts, "::")) {
    hosts = {kEveryAddress};
  }
  if (hosts.size() > 1 && absl::c_any_of(hosts, server::IsLocalAddress)) {
    std::erase_if(hosts, [](const std::string& host) {
      return !server::IsLocalAddress(host);
    });
  }
  std::vector<Socket> sockets;
  for (const std::string& host : hosts) {
    absl::StatusOr<server::Listening> listening =
        server::ListenOn(kv::Address{host, port}.ToString());
    if (!listening.ok()) return listening.status();
    absl::c_move(listening->sockets, std::back_inserter(sockets));
  }
  return sockets;
}

bool IsAutomatic(const std::string& host) {
  return host == "auto" || host == kEveryAddress || host == "0.0.0.0" ||
         host == "::";
}

ListenerOptions ListenerOptionsOf(const FrontEndParts& parts, uint16_t port) {
  const server::Settings& settings = *parts.settings;
  ListenerOptions options;
  options.engine.timeout = absl::Milliseconds(settings.redis_timeout_ms);
  options.engine.max_key_bytes = settings.max_key_bytes;
  options.engine.max_value_bytes = settings.max_value_bytes;
  options.engine.max_command_bytes = settings.memory.redis_large_command;
  options.engine.read_memory = settings.memory.redis_reads;
  options.engine.map = parts.map;
  options.engine.holds_popped = settings.redis_hold_popped;
  options.engine.exec_error_array = settings.redis_exec_error_array;
  options.scripts.time = absl::Milliseconds(settings.redis_script_timeout_ms);
  options.scripts.memory_bytes = settings.redis_script_memory_bytes;
  options.engine.script_time = options.scripts.time;
  options.engine.transaction_bytes = options.scripts.transaction_bytes =
      settings.redis_transaction_bytes;
  options.scripts.enabled = settings.redis_scripts;
  options.allow_flush = settings.redis_allow_flush;
  // The other half is for lib739kv, gRPC and HTTP.
  options.max_connections = static_cast<uint32_t>(
      std::min<uint64_t>(settings.redis_max_connections,
                         server::CurrentOpenFiles().for_clients / 2));
  options.descriptors = parts.descriptors;
  // Leadership moves only afterwards, and a client may never read its replies.
  options.stop_time = absl::Milliseconds(settings.stop_timeout_ms) / 5;
  options.port = port;
  options.failover = parts.failover;
  options.failover.address.port = port;
  options.counts = parts.counts;
  options.batches = parts.batches;
  options.engine.read_replica = parts.read_replica;
  options.engine.leads = parts.leads;

  ConnectionOptions& connection = options.connection;
  // Keys, tokens and scripts are arguments too, however small values must be.
  connection.parser.argument_bytes =
      std::max<size_t>(settings.max_value_bytes, kMaxLineBytes);
  connection.parser.command_bytes = connection.unread_bytes =
      connection.read_ahead_bytes = settings.memory.redis_connection;
  connection.request_memory = settings.memory.redis_requests;
  connection.reply_memory = settings.memory.redis_replies;
  return options;
}

std::string RedisCliCommand(const FrontEndParts& parts, uint16_t port) {
  const server::Settings& settings = *parts.settings;
  const std::string& bound = settings.redis_host;
  return absl::StrCat(
      "redis-cli", IsAutomatic(bound) ? "" : absl::StrCat(" -h ", bound),
      " -p ", port,
      settings.tls_mode == "require"
          ? absl::StrCat(" --tls --cacert ", settings.tls_ca, " --askpass")
          : "");
}

}  // namespace

FrontEnd::FrontEnd() = default;
FrontEnd::~FrontEnd() = default;

absl::StatusOr<std::unique_ptr<FrontEnd>> FrontEnd::Start(
    const FrontEndParts& parts) {
  const server::Settings& settings = *parts.settings;
  const uint16_t given = GivenPort(parts);
  if (given == 0 && !settings.redis_enabled) return nullptr;
  const uint16_t port =
      given != 0 ? given
                 : static_cast<uint16_t>(kFirstRedisPort + PositionOf(parts));
  const server::HttpAddresses addresses(settings.redis_host,
                                        parts.self.ToString(), parts.binds);
  const absl::Status usable =
      given != 0 ? absl::OkStatus() : CheckNotInFile(parts, port);
  absl::StatusOr<std::vector<Socket>> sockets =
      usable.ok() ? ListenOnHosts(addresses.hosts(), port) : usable;
  if (!sockets.ok()) {
    const std::string error = absl::StrCat(
        "cannot accept Redis clients: ", sockets.status().message(),
        "; choose another port with --redis-port, or with resp= in the cluster "
        "file");
    if (given != 0) return absl::UnavailableError(error);
    server::LogWarn(server::EventType::kServer, error);
    return nullptr;
  }
  ListenerOptions options = ListenerOptionsOf(parts, port);
  if (settings.redis_sentinel) {
    const int sentinel_port = port + kSentinelOffset;
    auto more = sentinel_port <= UINT16_MAX
                    ? ListenOnHosts(addresses.hosts(), sentinel_port)
                    : absl::OutOfRangeError("there is no such port");
    if (more.ok()) {
      options.sentinel_sockets = more->size();
      if (settings.redis_sentinel_host != "auto") {
        options.failover.address.host = settings.redis_sentinel_host;
      } else if (!IsAutomatic(settings.redis_host)) {
        options.failover.address.host = server::LocalHostOf(more->front().fd());
      }
      std::vector<std::string> listening;
      for (const Socket& socket : *sockets) {
        listening.push_back(server::LocalHostOf(socket.fd()));
      }
      options.failover.hosts = [listening](const std::string& known) {
        return AnnouncedHosts(listening, InterfaceAddresses(), known);
      };
      options.failover.names = absl::StrSplit(
          absl::StrCat(settings.redis_sentinel_names, ",", kSharedMaster), ',');
      absl::c_move(*more, std::back_inserter(*sockets));
    } else {
      server::LogWarn(server::EventType::kServer,
                      "cannot answer as a sentinel on port ", sentinel_port,
                      ": ", more.status().message(),
                      "; choose another Redis port, which it follows");
    }
  }
  std::unique_ptr<FrontEnd> front_end(new FrontEnd());
  front_end->listener_ =
      Listener::Start(parts.dispatcher, *std::move(sockets), options);
  front_end->client_command_ = RedisCliCommand(parts, port);
  return front_end;
}

}  // namespace kv739::redis

#include "server/node/node_front_ends.h"

#include <algorithm>
#include <cstdlib>
#include <filesystem>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "kv/cluster/supervisor_protocol.h"
#include "kv739/version.h"
#include "server/log/logging.h"
#include "server/node/console_url.h"
#include "server/os/local_address.h"
#include "server/os/open_files.h"

namespace kv739::server {

NodeFrontEnds::NodeFrontEnds(const NodeConfig& config, NodeIdentity* identity,
                             NodeStorage* storage, NodeReplication* replication)
    : config_(config),
      settings_(config.settings),
      identity_(identity),
      storage_(storage),
      replication_(replication),
      self_(identity->self()),
      maps_(*identity->maps()),
      credentials_(identity->credentials()),
      rpc_(replication->rpc()),
      host_(replication->host()),
      monitor_(&maps_, &host_->neighbors(), [replication] {
        return AbilityOf(replication->readiness()->Poll(
            replication->readiness_sources(), MonotonicTime()));
      }) {}

absl::Status NodeFrontEnds::Start() {
  MakeGateway();
  if (absl::Status status = StartMetrics(); !status.ok()) return status;
  StartHttp();
  if (absl::Status status = StartRedis(); !status.ok()) return status;
  TickMonitor();
  CheckConnections();
  monitor_thread_.Start();
  return absl::OkStatus();
}

// The Redis listener reads the monitor itself. The metrics port keeps its
// clients, because they ask about this very server.
void NodeFrontEnds::TickMonitor() {
  monitor_thread_.After(ServingMonitor::kTick, [this] { TickMonitor(); });
  const bool sends_away = monitor_.Tick();
  rpc_->SetInTrouble(monitor_.IsInTrouble());
  if (!sends_away) return;
  static LogLimit limit(60);
  limit.Log(LogLevel::kInfo, EventType::kServer,
            "closing client connections, because this server cannot serve");
  rpc_->SendClientsAway();
  if (http_ != nullptr) http_->SendClientsAway();
}

void NodeFrontEnds::CheckConnections() {
  monitor_thread_.After(absl::Seconds(1), [this] { CheckConnections(); });
  rpc_->CheckConnections();
}

std::string NodeFrontEnds::AddressFromHere() const {
  if (IsLocalHost(self_.address.host)) return self_.address.ToString();
  // The others reach it by an address that may lead nowhere from here.
  kv::Address address = self_.address;
  const auto bound = kv::Address::Parse(rpc_->listening().front());
  if (bound.ok()) address = *bound;
  if (address.host == "0.0.0.0") address.host = "127.0.0.1";
  if (address.host == "::") address.host = "::1";
  return address.ToString();
}

void NodeFrontEnds::MakeGateway() {
  http_frontend::GatewayOptions options;
  options.server = AddressFromHere();
  options.security.mode = "off";  // whatever the environment says
  if (credentials_.access->tls() != nullptr) {
    options.security.context = credentials_.access->tls();
    options.security.files = credentials_.access->tls()->files();
    options.security.mode =
        credentials_.access->mode() == TlsMode::kAllow ? "prefer" : "require";
  }
  if (settings_.http_name != "auto") {
    options.names = absl::StrSplit(settings_.http_name, ',');
  }
  http_frontend::GatewayParts parts;
  parts.access = credentials_.access;
  parts.dispatcher = rpc_->dispatcher();
  parts.map = [this] { return maps_.Get(); };
  parts.is_up = [this](raft::NodeId id) {
    return host_->neighbors().IsThere(id);
  };
  parts.health = replication_->readiness_sources();
  gateway_ =
      std::make_unique<http_frontend::Gateway>(options, std::move(parts));
}

std::vector<PeerConnectionStats> NodeFrontEnds::PeerStats() const {
  std::vector<PeerConnectionStats> all;
  for (const PeerState& state : rpc_->Peers()) {
    PeerConnectionStats peer;
    peer.peer = state.address;
    peer.connected = state.connected;
    peer.queued_bytes = state.queue_bytes;
    peer.connects = state.connects;
    peer.dropped_messages = state.dropped_messages;
    all.push_back(std::move(peer));
  }
  return all;
}

absl::Status NodeFrontEnds::StartMetrics() {
  MetricsParts parts;
  parts.host = [this](absl::AnyInvocable<void(HostStats)> done) {
    host_->CollectStats(std::move(done));
  };
  parts.address_of = [this](raft::NodeId id) {
    const std::string address = identity_->KnownAddress(id);
    return address.empty() ? "node-" + FormatId(id.value()) : address;
  };
  parts.server = replication_->readiness_sources().server;
  parts.wal = [this] { return storage_->wal_stats(); };
  parts.peers = [this] { return PeerStats(); };
  parts.condition = [this] { return replication_->ReadCondition(); };
  parts.restore = [this] { return maps_.Get()->restore; };
  parts.namespaces = [this] { return maps_.Get()->namespaces; };
  parts.refused_clients = [this] { return rpc_->RefusedClients(); };
  parts.requests = rpc_->dispatcher()->counts();
  parts.redis = redis_counts_;
  parts.syncs = storage_->syncs();
  parts.more_routes = [this](http::Server* server) {
    gateway_->AddProbes(server);
  };
  config_.probes->Close();
  auto metrics = MetricsServer::Start(
      identity_->MetricsAt(self_.address.ToString(), self_.metrics_port),
      std::move(parts));
  if (!metrics.ok()) return metrics.status();
  metrics_ = *std::move(metrics);
  return absl::OkStatus();
}

// A port that another program has is no reason to keep away from the cluster.
void NodeFrontEnds::StartHttp() {
  http::Limits limits = identity_->MetricsAt("", 0).limits;
  limits.connections =
      std::clamp<uint64_t>(CurrentOpenFiles().for_clients / 4, 16, 1024);
  limits.followers =
      std::clamp<uint64_t>(CurrentOpenFiles().for_clients / 4, 16, 16384);
  auto server = std::make_unique<http::Server>(limits, credentials_.access,
                                               rpc_->descriptors());
  gateway_->AddRoutes(server.get());
  server->Route("GET", "/metrics", metrics_->handler());
  const uint16_t port = identity_->HttpPort(self_.http_port);
  const absl::Status status =
      server->Start(identity_->http_addresses().hosts(), port);
  if (status.ok()) {
    http_ = std::move(server);
    return;
  }
  LogWarn(EventType::kServer, "cannot serve HTTP on ",
          absl::StrJoin(identity_->http_addresses().hosts(), ", "), " port ",
          port, ": ", status.message(),
          "; choose another port with http= in the cluster file, and restart");
}

absl::Status NodeFrontEnds::StartRedis() {
  auto started = redis::FrontEnd::Start(
      {&settings_,
       &config_.membership.cluster,
       self_.address,
       self_.http_port,
       {identity_->bind(), config_.also_listen},
       rpc_->dispatcher(),
       redis_counts_,
       [this] { return maps_.Get(); },
       replication_->redis_batches(),
       std::bind_front(&Host::ReadReplica, replication_->host()),
       [this](raft::GroupId group) {
         return replication_->host()->LeaderOf(group) == self_.id;
       },
       {self_.id, &maps_, &host_->neighbors(), rpc_->transport(), &monitor_,
        [this] { return replication_->TakeNotices(); }},
       rpc_->descriptors()});
  if (!started.ok()) return started.status();
  redis_ = *std::move(started);
  return absl::OkStatus();
}

void NodeFrontEnds::LogListening() const {
  LogInfo(
      EventType::kServer, "kv739d ", kFullVersion, " listening on ",
      self_.address.ToString(), ", metrics on port ", metrics_->port(),
      http_ == nullptr ? "" : absl::StrCat(", HTTP on port ", http_->port()),
      " (bound to ", absl::StrJoin(rpc_->listening(), ", "), ")");
}

void NodeFrontEnds::LogConsole() const {
  if (identity_->HasOnlyCopy()) {
    std::error_code ignored;
    LogWarn(EventType::kServer, "this is a single server with no redundancy: ",
            std::filesystem::absolute(config_.membership.data_dir, ignored)
                .string(),
            " has the only copy of the data. To add servers, use ",
            std::getenv(kv::kSupervisorVariable) != nullptr
                ? "`kv739 member add` or "
                : "",
            "`kv739d --join --peers ", self_.address.ToString(),
            " --listen HOST:PORT`");
  }
  if (redis_ != nullptr) {
    LogInfo(EventType::kServer, "Redis clients: ", redis_->client_command());
  }
  if (http_ == nullptr) return;
  Settings actual = settings_;
  actual.http_port = http_->port();
  LogInfo(EventType::kServer,
          "console: ", ConsoleUrlOf({self_.address}, actual));
}

void NodeFrontEnds::EndKeepAlive() {
  if (http_ != nullptr) http_->EndKeepAlive();
}

void NodeFrontEnds::StopHttp() {
  monitor_thread_.Stop();
  http_.reset();  // after the responses that are due
  if (gateway_ != nullptr) gateway_->Stop();
}

}  // namespace kv739::server

#include "server/node/node_identity.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "server/join/node_questions.h"
#include "server/join/single_server.h"
#include "server/log/logging.h"
#include "server/os/bind_address.h"

namespace kv739::server {
namespace {

constexpr char kOpeningStore[] = "opening the store and the write-ahead log";

}  // namespace

NodeIdentity::NodeIdentity(const NodeConfig& config)
    : config_(config),
      settings_(config.settings),
      probes_(config.probes),
      maps_(std::make_shared<const kv::ClusterMap>(
          kv::InitialClusterMap(config.membership.cluster))) {
  SetServerAddresses([this](raft::NodeId id) { return KnownAddress(id); });
}

NodeIdentity::~NodeIdentity() {
  access_->SetLog(nullptr);
  SetServerAddresses(nullptr);
}

absl::Status NodeIdentity::Start() {
  absl::Status status = SetUpAccess();
  if (status.ok()) status = FindSelf(config_.membership);
  if (status.ok() && membership_.joining())
    status = JoinCluster(config_.membership);
  return status;
}

absl::Status NodeIdentity::SetUpAccess() {
  std::vector<std::string> hosts = {config_.membership.listen.host};
  for (const absl::string_view name :
       absl::StrSplit(absl::StrCat(settings_.http_name, ",",
                                   settings_.redis_sentinel_host),
                      ',')) {
    const auto with_port = kv::Address::Parse(name);
    if (name != "auto") {
      hosts.emplace_back(with_port.ok() ? with_port->host : name);
    }
  }
  auto access = MakeAccess(
      settings_.tls_mode,
      {settings_.tls_ca, settings_.tls_certificate, settings_.tls_key,
       settings_.tls_revoked},
      settings_.tls_kernel, [this] { return maps_.Get(); }, std::move(hosts));
  if (!access.ok()) return access.status();
  access_ = *std::move(access);
  credentials_ = Credentials(access_);
  security_ = std::make_unique<SecurityMonitor>(access_, config_.reload);
  if (settings_.beyond_loopback) security_->SetReachable();
  metrics_access_ =
      !settings_.open_metrics
          ? access_
          : std::make_shared<Access>(TlsMode::kAllow, access_->tls(),
                                     [this] { return maps_.Get(); });
  return absl::OkStatus();
}

void NodeIdentity::OpenAuditLog() {
  audit_log_ = std::make_unique<AuditLog>(
      absl::StrCat(config_.membership.data_dir, "/", AuditLog::kFileName));
  access_->SetLog(audit_log_.get());
}

absl::Status NodeIdentity::WaitForName(MembershipConfig config,
                                       const kv::ServerLine& self) {
  // A new member is of no use while the others cannot look it up.
  const bool joins_by_dns =
      config.discovery &&
      !DataDirectory::HasIdentity(config.data_dir).value_or(true);
  if (settings_.bind != kBindByName && !joins_by_dns) return absl::OkStatus();
  config.on_wait = [&](absl::string_view why) {
    probes_->SetReason(why);
    OpenProbesEarly(self);
  };
  return WaitForOwnName(config);
}

absl::Status NodeIdentity::FindSelf(MembershipConfig config) {
  const bool has_begun =
      DataDirectory::HasIdentity(config.data_dir).value_or(true);
  kv::ServerLine expected = {config.listen, config.metrics_port,
                             config.http_port};
  for (const kv::ServerLine& line : config.cluster.servers) {
    if (line.address != config.listen) continue;
    expected = line;
    if (has_begun) continue;
    // Told at once, not after a wait for the other servers.
    absl::Status free =
        MetricsServer::CheckPort(MetricsAt("", line.metrics_port));
    if (!free.ok()) return free;
  }
  if (absl::Status s = WaitForName(config, expected); !s.ok()) return s;
  bool waited = false;
  config.on_wait = [&](absl::string_view why) {
    probes_->SetReason(why);
    if (config.discovery) return OpenProbesEarly(expected);
    // An address that is of no use ends the start further on.
    if (!std::exchange(waited, true)) OpenProbes(expected).IgnoreError();
  };
  std::string removed;
  config.on_removed = [&removed](absl::string_view why) {
    removed = std::string(why);
  };
  auto membership = BeginMembership(config, Questions(config.listen));
  if (!removed.empty() && settings_.idle_when_removed) {
    LogWarn(EventType::kMembership, "idle: ", removed);
    config.on_wait(removed);
    config.cancel->WaitForNotificationWithTimeout(absl::InfiniteDuration());
    return WithExit(absl::CancelledError(removed), kExitStopped);
  }
  if (!membership.ok()) return membership.status();
  membership_ = *std::move(membership);
  maps_.Begin(membership_.map);
  probes_->SetReason(membership_.joining() ? "joining the cluster"
                                           : kOpeningStore);
  return ChoosePorts(expected);
}

absl::Status NodeIdentity::ChoosePorts(const kv::ServerLine& expected) {
  kv::NodeInfo& self = membership_.self;
  if (const auto bind = BindAddress(self.address); !bind.ok())
    return bind.status();
  // Another server of this host may be joining with the same default ports.
  constexpr int kMaxPortAttempts = 100;
  const auto skip_if_used = [&](uint16_t kv::NodeInfo::*port) {
    if (probes_->Holds(self.*port) ||
        membership_.map->FindNode(self.address) != nullptr) {
      return false;
    }
    do {
      ++(self.*port);
    } while (std::ranges::any_of(
        membership_.map->nodes, [&](const kv::NodeInfo& node) {
          return node.address.host == self.address.host &&
                 node.*port == self.*port;
        }));
    return true;
  };
  for (int attempt = 0;; ++attempt) {
    absl::Status status =
        OpenProbes({self.address, self.metrics_port, self.http_port});
    if (!status.ok() || attempt == kMaxPortAttempts) return status;
    const bool metrics = expected.metrics_port == 0 &&
                         settings_.metrics_port == 0 &&
                         skip_if_used(&kv::NodeInfo::metrics_port);
    const bool http =
        expected.http_port == 0 && HttpPort(self.http_port) == self.http_port &&
        settings_.http_port == 0 && skip_if_used(&kv::NodeInfo::http_port);
    if (!metrics && !http) return status;
  }
}

absl::Status NodeIdentity::JoinCluster(MembershipConfig config) {
  config.on_wait = [this](absl::string_view why) { probes_->SetReason(why); };
  absl::Status status = Join(config, Questions(self().address), &membership_);
  if (status.ok()) maps_.Begin(membership_.map);
  probes_->SetReason(kOpeningStore);
  return status;
}

ServerQuestions NodeIdentity::Questions(const kv::Address& self) {
  return OverTheNetwork([this, self] { return BindAddress(self); },
                        credentials_);
}

absl::Status NodeIdentity::OpenProbes(const kv::ServerLine& self) {
  // Not BindAddress(): its choice is final, and the map may still be unknown.
  const absl::StatusOr<std::string> bind =
      bind_.empty()
          ? ChooseBindAddress(settings_.bind, self.address, OtherServers())
          : bind_;
  if (!bind.ok()) return bind.status();
  const std::string name = self.address.ToString();
  http_addresses_ =
      HttpAddresses(settings_.http_host, name, {*bind, config_.also_listen});
  const MetricsOptions metrics = MetricsAt(name, self.metrics_port);
  probes_->Open({{{HostToListenOn(metrics.host, name)}, metrics.port},
                 {http_addresses_.hosts(), HttpPort(self.http_port)}},
                *metrics_access_);
  return absl::OkStatus();
}

void NodeIdentity::OpenProbesEarly(const kv::ServerLine& self) {
  // The addresses for HTTP are not known yet, and the probes serve no keys.
  const MetricsOptions metrics = MetricsAt("", self.metrics_port);
  const std::string http =
      settings_.http_host == "auto" ? metrics.host : settings_.http_host;
  probes_->Open(
      {{{metrics.host}, metrics.port}, {{http}, HttpPort(self.http_port)}},
      *metrics_access_);
}

// Those that the cluster file or the newest map names.
std::vector<kv::Address> NodeIdentity::OtherServers() {
  std::vector<kv::Address> others;
  for (const kv::ServerLine& line : config_.membership.cluster.servers) {
    others.push_back(line.address);
  }
  for (const kv::NodeInfo& node : maps_.Get()->nodes) {
    if (node.state != kv::NodeState::kLeft) others.push_back(node.address);
  }
  return others;
}

absl::StatusOr<std::string> NodeIdentity::BindAddress(const kv::Address& self) {
  if (bind_.empty()) {
    auto bind = ChooseBindAddress(settings_.bind, self, OtherServers());
    if (!bind.ok()) return bind.status();
    bind_ = *std::move(bind);
  }
  return bind_;
}

uint16_t NodeIdentity::HttpPort(uint16_t in_cluster) const {
  return settings_.http_port != 0 ? static_cast<uint16_t>(settings_.http_port)
                                  : in_cluster;
}

MetricsOptions NodeIdentity::MetricsAt(const std::string& server,
                                       uint16_t port) const {
  MetricsOptions options;
  options.host = settings_.metrics_host;
  options.server = server;
  options.limits.request_memory = settings_.memory.http_requests;
  options.limits.response_memory = settings_.memory.http_responses;
  options.access = metrics_access_;
  options.port = settings_.metrics_port != 0
                     ? static_cast<uint16_t>(settings_.metrics_port)
                     : port;
  return options;
}

std::string NodeIdentity::KnownAddress(raft::NodeId id) const {
  const MapHolder::Map map = maps_.Get();
  const kv::NodeInfo* node = map->FindNode(id);
  return node != nullptr ? node->address.ToString() : std::string();
}

bool NodeIdentity::HasOnlyCopy() const {
  return IsOnlyVoter(*maps_.Get(), self().id);
}

}  // namespace kv739::server

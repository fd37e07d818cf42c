#include "server/node.h"

#include <time.h>

#include <algorithm>
#include <atomic>
#include <filesystem>
#include <utility>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "absl/synchronization/mutex.h"
#include "absl/time/clock.h"
#include "absl/time/time.h"
#include "kv/cluster/cluster_map.h"
#include "kv/cluster/supervisor_protocol.h"
#include "kv/cluster/zone_layout.h"
#include "kv/net/address_hints.h"
#include "kv/request/recovery.h"
#include "kv/store/engine.h"
#include "kv739/version.h"
#include "server/admission/closed_keys.h"
#include "server/auth/access_setup.h"
#include "server/auth/token_expiry.h"
#include "server/base/clock.h"
#include "server/base/device_random.h"
#include "server/base/durable_file.h"
#include "server/base/identity_file.h"
#include "server/base/notification.h"
#include "server/config/store_sizes.h"
#include "server/console_url.h"
#include "server/frontend/http/gateway.h"
#include "server/frontend/redis/setup.h"
#include "server/frontend/rpc_server.h"
#include "server/host/client_sockets.h"
#include "server/host/host.h"
#include "server/host/host_options.h"
#include "server/host/reader_jobs.h"
#include "server/http/server.h"
#include "server/join/data_directory.h"
#include "server/join/joining.h"
#include "server/join/node_questions.h"
#include "server/join/single_server.h"
#include "server/join/storage.h"
#include "server/log/logging.h"
#include "server/log/slow_log.h"
#include "server/membership/map_events.h"
#include "server/membership/map_file.h"
#include "server/membership/map_seeker.h"
#include "server/membership/peer_watch.h"
#include "server/metrics/condition.h"
#include "server/metrics/metrics.h"
#include "server/metrics/readiness.h"
#include "server/metrics/resources.h"
#include "server/metrics/sync_monitor.h"
#include "server/metrics/timed_file_system.h"
#include "server/os/bind_address.h"
#include "server/os/listen_address.h"
#include "server/os/local_address.h"
#include "server/os/open_files.h"
#include "server/os/process_end.h"
#include "server/os/service_manager.h"
#include "server/os/space_reclaimer.h"
#include "server/os/usable_memory.h"
#include "server/replica/audit/audit_task.h"
#include "server/request/embedded_client.h"
#include "server/rpc/history.h"
#include "server/rpc/snapshot_fetcher.h"
#include "server/wal/wal.h"
#include "server/wal/wal_thread.h"

namespace kv739::server {
namespace {

constexpr char kOpeningStore[] = "opening the store and the write-ahead log";

http::Limits HttpLimitsOf(const Settings& settings) {
  http::Limits limits;
  limits.request_memory = settings.memory.http_requests;
  limits.response_memory = settings.memory.http_responses;
  return limits;
}

// Of all threads, since the process began.
uint64_t ProcessorNanos() {
  timespec used{};
  clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &used);
  return uint64_t(used.tv_sec) * 1'000'000'000 + uint64_t(used.tv_nsec);
}

void LogAwaitRestore(const kv::ClusterMap& map) {
  if (RestoreStateOf(map, /*await_restore=*/true).awaited) {
    LogInfo(
        EventType::kBackup,
        "--await-restore: a new cluster serves no keys until `kv739 restore "
        "URL` has finished; all of its servers need this flag");
  } else {
    LogInfo(EventType::kBackup,
            "--await-restore has no effect, because the cluster is not new");
  }
}

class NodeImpl : public Node {
 public:
  explicit NodeImpl(const NodeConfig& config)
      : settings_(config.settings),
        memory_(config.memory),
        file_(config.membership.cluster),
        data_dir_(config.membership.data_dir),
        also_listen_(config.also_listen),
        zone_(config.zone),
        discovers_(config.membership.discovery.has_value()),
        probes_(config.probes),
        reload_(config.reload),
        maps_(std::make_shared<const kv::ClusterMap>(
            kv::InitialClusterMap(file_))),
        file_system_(
            MakeTimedFileSystem(wal::FileSystem::Posix(), &sync_monitor_)) {
    SetServerAddresses([this](raft::NodeId id) { return KnownAddress(id); });
  }

  ~NodeImpl() override {
    Release();
    SetServerAddresses(nullptr);
  }

  // The steps of a start, in order.
  absl::Status SetUpAccess();
  absl::Status FindSelf(MembershipConfig config);
  absl::Status JoinCluster(MembershipConfig config);
  void KeepMaps();
  absl::Status OpenStorage();
  absl::Status Listen();
  absl::Status StartHost();
  void MakeGateway();
  absl::Status StartMetrics();
  void StartHttp();
  absl::Status StartRedis();
  MetricsOptions MetricsAt(const std::string& server, uint16_t port) const;
  void Serve();
  void KeepAddress();
  absl::Status AwaitSingle(const Notification* cancel);
  void LogConsole() const;

  void RequestStop() override {
    absl::MutexLock lock(&stop_mutex_);
    stop_requested_ = true;
  }
  void AwaitReadiness() override;
  bool removed() const override { return left_; }
  ExitCode WaitUntilStopped() override;

 private:
  std::vector<kv::Address> OtherServers();
  // Where this server listens, which others call `self`.
  absl::StatusOr<std::string> BindAddress(const kv::Address& self);
  ServerQuestions Questions(const kv::Address& self);
  // Opens the probes' ports and sets http_addresses_.
  absl::Status OpenProbes(const kv::ServerLine& self);
  // The same without DNS, which may not respond.
  void OpenProbesEarly(const kv::ServerLine& self);
  // If the listen address depends on this server's name, waits until the name
  // resolves.
  absl::Status WaitForName(MembershipConfig config, const kv::ServerLine& self);
  uint16_t HttpPort(uint16_t in_cluster) const {
    return settings_.http_port != 0 ? static_cast<uint16_t>(settings_.http_port)
                                    : in_cluster;
  }
  void OnNewMap();
  // Before anything of the map's feature level is stored here.
  void KeepLevel();
  void SeekMaps();
  void HandOver();
  // Ends and frees what was started, in the order that dependencies ask for.
  void Release();
  // Empty if the map does not list the server.
  std::string KnownAddress(raft::NodeId id) const {
    const std::shared_ptr<const kv::ClusterMap> map = maps_.Get();
    const kv::NodeInfo* node = map->FindNode(id);
    return node != nullptr ? node->address.ToString() : std::string();
  }
  void RecordHistory();
  void RestartIfOutOfSpace(const absl::Status& status) const;
  void HintPeerAddresses() const;
  std::vector<PeerConnectionStats> PeerStats() const;
  // Any thread, while this server serves.
  Condition ReadCondition() const;
  ReadinessSources MakeReadinessSources();
  // Whether a stop is requested within this time.
  bool AwaitStop(absl::Duration timeout);
  // Where a client in this process reaches this server.
  std::string AddressFromHere() const;
  std::string ConsoleUrl() const;
  bool HasOnlyCopy() const { return IsOnlyVoter(*maps_.Get(), self_.id); }

  const Settings settings_;
  const MemoryBudget memory_;
  const kv::ClusterFile file_;
  const std::string data_dir_;
  const std::string also_listen_;
  const std::string zone_;
  const bool discovers_;
  gateway::StartupProbes* const probes_;
  const std::shared_ptr<ReloadTrigger> reload_;
  kv::NodeInfo self_;
  std::string address_;  // of self_
  std::string bind_;     // empty: not chosen yet
  HttpAddresses http_addresses_;
  MapHolder maps_;
  Membership membership_;  // without its directory, which is below
  std::atomic<bool> left_{false};
  std::atomic<uint32_t> kept_level_{0};
  const ReadinessSources readiness_sources_ = MakeReadinessSources();
  ReadinessMonitor readiness_;
  SyncMonitor sync_monitor_;
  DeviceRandom random_;
  const uint64_t process_ = random_.Next() | 1;
  const std::shared_ptr<Strangers> strangers_ = std::make_shared<Strangers>();
  const std::shared_ptr<SlowLog> slow_log_ =
      std::make_shared<SlowLog>(settings_.log_slow_request_ms, Clock::Real());
  const std::shared_ptr<RedisCounts> redis_counts_ =
      std::make_shared<RedisCounts>();

  // In the order in which they depend on each other.
  std::shared_ptr<Access> access_ = std::make_shared<Access>();
  Credentials credentials_;
  std::unique_ptr<SecurityMonitor> security_;
  // Of the background thread.
  TokenExpiryLog token_log_;
  PeerWatch peer_watch_;
  MapHolder::Map logged_map_;
  std::shared_ptr<History> history_;
  std::unique_ptr<AuditLog> audit_log_;
  std::unique_ptr<DataDirectory> directory_;
  std::unique_ptr<AddressKeeper> address_keeper_;  // null: peers are configured
  std::unique_ptr<kv::SpaceLedger> disk_;
  std::unique_ptr<kv::Engine> engine_;
  std::unique_ptr<wal::FileSystem> file_system_;
  std::unique_ptr<wal::Wal> wal_;
  std::vector<HostedReplica> replicas_;  // until the host has them
  std::unique_ptr<wal::WalThread> wal_thread_;
  ClientSockets client_sockets_;
  // Answers of the host may still go to it.
  std::unique_ptr<EmbeddedClient> forwarder_;
  std::unique_ptr<RpcServer> rpc_;
  std::unique_ptr<BackgroundThread> background_;
  std::unique_ptr<BackgroundThread> size_background_;
  std::unique_ptr<BackgroundThread> disk_background_;
  std::unique_ptr<BackgroundThread> flush_background_;
  std::unique_ptr<BackgroundThread> readers_;
  std::unique_ptr<MapSaver> map_saver_;
  std::unique_ptr<SpaceReclaimer> reclaimer_;
  std::unique_ptr<ResourceMonitor> resources_;
  std::unique_ptr<GrpcSnapshotFetcher> fetcher_;
  const std::shared_ptr<BatchInbox> redis_batches_ =
      std::make_shared<BatchInbox>();
  std::unique_ptr<Host> host_;
  std::unique_ptr<gateway::Gateway> gateway_;
  std::unique_ptr<MetricsServer> metrics_;
  std::unique_ptr<http::Server> http_;      // null: its port was not to be had
  std::unique_ptr<redis::FrontEnd> redis_;  // null: off
  std::unique_ptr<MapSeeker> seeker_;

  absl::Mutex stop_mutex_;
  bool stop_requested_ ABSL_GUARDED_BY(stop_mutex_) = false;
};

ServerQuestions NodeImpl::Questions(const kv::Address& self) {
  return OverTheNetwork([this, self] { return BindAddress(self); },
                        credentials_);
}

absl::Status NodeImpl::OpenProbes(const kv::ServerLine& self) {
  // Not BindAddress(): its choice is final, and the map may still be unknown.
  const absl::StatusOr<std::string> bind =
      bind_.empty()
          ? ChooseBindAddress(settings_.bind, self.address, OtherServers())
          : bind_;
  if (!bind.ok()) return bind.status();
  const std::string name = self.address.ToString();
  http_addresses_ =
      HttpAddresses(settings_.http_host, name, {*bind, also_listen_});
  const MetricsOptions metrics = MetricsAt(name, self.metrics_port);
  probes_->Open({{{HostToListenOn(metrics.host, name)}, metrics.port},
                 {http_addresses_.hosts(), HttpPort(self.http_port)}},
                *access_);
  return absl::OkStatus();
}

void NodeImpl::OpenProbesEarly(const kv::ServerLine& self) {
  // The addresses for HTTP are not known yet, and the probes serve no keys.
  const MetricsOptions metrics = MetricsAt("", self.metrics_port);
  const std::string http =
      settings_.http_host == "auto" ? metrics.host : settings_.http_host;
  probes_->Open(
      {{{metrics.host}, metrics.port}, {{http}, HttpPort(self.http_port)}},
      *access_);
}

absl::Status NodeImpl::WaitForName(MembershipConfig config,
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

absl::Status NodeImpl::SetUpAccess() {
  auto access =
      MakeAccess(settings_.tls_mode,
                 {settings_.tls_ca, settings_.tls_certificate,
                  settings_.tls_key, settings_.tls_revoked},
                 settings_.tls_kernel, [this] { return maps_.Get(); });
  if (!access.ok()) return access.status();
  access_ = *std::move(access);
  credentials_ = Credentials(access_);
  security_ = std::make_unique<SecurityMonitor>(access_, reload_);
  return absl::OkStatus();
}

absl::Status NodeImpl::FindSelf(MembershipConfig config) {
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
  directory_ = std::move(membership_.directory);
  self_ = membership_.self;
  address_ = self_.address.ToString();
  maps_.Begin(membership_.map);
  probes_->SetReason(membership_.joining() ? "joining the cluster"
                                           : kOpeningStore);
  if (const auto bind = BindAddress(self_.address); !bind.ok())
    return bind.status();
  // Another server of this host may be joining with the same default ports.
  constexpr int kMaxPortAttempts = 100;
  const auto skip_if_used = [&](uint16_t kv::NodeInfo::*port) {
    if (probes_->Holds(self_.*port) ||
        membership_.map->FindNode(self_.address) != nullptr) {
      return false;
    }
    do {
      membership_.self.*port = ++(self_.*port);
    } while (std::ranges::any_of(
        membership_.map->nodes, [&](const kv::NodeInfo& node) {
          return node.address.host == self_.address.host &&
                 node.*port == self_.*port;
        }));
    return true;
  };
  for (int attempt = 0;; ++attempt) {
    absl::Status status =
        OpenProbes({self_.address, self_.metrics_port, self_.http_port});
    if (!status.ok() || attempt == kMaxPortAttempts) return status;
    const bool metrics = expected.metrics_port == 0 &&
                         settings_.metrics_port == 0 &&
                         skip_if_used(&kv::NodeInfo::metrics_port);
    const bool http = expected.http_port == 0 &&
                      HttpPort(self_.http_port) == self_.http_port &&
                      settings_.http_port == 0 &&
                      skip_if_used(&kv::NodeInfo::http_port);
    if (!metrics && !http) return status;
  }
}

absl::Status NodeImpl::JoinCluster(MembershipConfig config) {
  if (!membership_.joining()) return absl::OkStatus();
  config.on_wait = [this](absl::string_view why) { probes_->SetReason(why); };
  membership_.directory = std::move(directory_);
  absl::Status status = Join(config, Questions(self_.address), &membership_);
  directory_ = std::move(membership_.directory);
  if (status.ok()) maps_.Begin(membership_.map);
  probes_->SetReason(kOpeningStore);
  return status;
}

void NodeImpl::KeepMaps() {
  background_ = std::make_unique<BackgroundThread>();
  audit_log_ = std::make_unique<AuditLog>(data_dir_ + "/access.log");
  access_->SetLog(audit_log_.get());
  map_saver_ = std::make_unique<MapSaver>(directory_->map_path(), &maps_,
                                          background_.get(), 0);
  maps_.Listen([this] { OnNewMap(); });
  map_saver_->OnNewMap();
  KeepLevel();
}

void NodeImpl::KeepAddress() {
  address_keeper_ = std::make_unique<AddressKeeper>(
      self_, &maps_, directory_.get(),
      [this](const kv::DirectoryChange& change) {
        host_->ProposeDirectoryChange(change, [](const DirectoryAnswer&) {});
      });
}

void NodeImpl::KeepLevel() {
  const uint32_t level = maps_.Get()->feature_level;
  if (kept_level_.exchange(level) >= level) return;
  background_->Run([this, level] {
    const absl::Status status = directory_->KeepLevel(level);
    if (status.ok()) return;
    LogWarn(EventType::kStorage, "feature level ", level,
            " could not be saved: ", status.ToString());
    kept_level_.store(0);
  });
}

// A newer map. Whichever thread brought it must not wait for us.
void NodeImpl::OnNewMap() {
  map_saver_->OnNewMap();
  KeepLevel();
  forwarder_->OnNewMap();
  const MapHolder::Map map = maps_.Get();
  const kv::NodeInfo* self = map->FindNode(self_.id);
  if (self == nullptr || self->state != kv::NodeState::kLeft) return;
  if (left_.exchange(true)) return;
  if (map->recovery.order.IsLost(self_.id)) {
    LogError(
        EventType::kMembership,
        "a recovery has declared this server lost, so the cluster rejects it; "
        "stopping. To add it again, start it with an empty data directory");
  } else {
    LogInfo(EventType::kMembership,
            "this server has left the cluster (map epoch ", map->epoch,
            "); stopping");
  }
  RequestStop();
}

absl::Status NodeImpl::OpenStorage() {
  disk_ = kv::SpaceLedger::Open(directory_->db_path(), directory_->wal_path(),
                                settings_.disk_reserve_bytes);
  auto storage = OpenServerStorage({settings_, memory_.bytes, directory_.get(),
                                    file_system_.get(), membership_.first,
                                    self_.id, HasOnlyCopy(), disk_.get()});
  if (!storage.ok()) return storage.status();
  engine_ = std::move(storage->engine);
  wal_ = std::move(storage->wal);
  replicas_ = std::move(storage->replicas);
  return absl::OkStatus();
}

// Those that the cluster file or the newest map names.
std::vector<kv::Address> NodeImpl::OtherServers() {
  std::vector<kv::Address> others;
  for (const kv::ServerLine& line : file_.servers) {
    others.push_back(line.address);
  }
  for (const kv::NodeInfo& node : maps_.Get()->nodes) {
    if (node.state != kv::NodeState::kLeft) others.push_back(node.address);
  }
  return others;
}

absl::StatusOr<std::string> NodeImpl::BindAddress(const kv::Address& self) {
  if (bind_.empty()) {
    auto bind = ChooseBindAddress(settings_.bind, self, OtherServers());
    if (!bind.ok()) return bind.status();
    bind_ = *std::move(bind);
  }
  return bind_;
}

absl::Status NodeImpl::Listen() {
  const auto bind = BindAddress(self_.address);
  if (!bind.ok()) return bind.status();
  RpcServerOptions options;
  options.listen = *bind;
  options.also_listen = also_listen_;
  options.address = address_;
  options.tick_ms = settings_.tick_ms;
  options.await_restore = settings_.await_restore;
  options.client_sockets = &client_sockets_;
  options.access = credentials_.access;
  options.tls_connection_age_s = settings_.tls_grpc_connection_age_s;
  options.stop_delay_ms = settings_.stop_delay_ms;
  StreamLimits& stream = options.key_value.stream;
  const MemoryLimits& memory = settings_.memory;
  stream.max_waiting_bytes = memory.results_of_connection;
  stream.max_total_bytes = memory.results;
  stream.events->limit = memory.sent_events;
  options.key_value.watch.events = stream.events;
  stream.max_unfinished_bytes = memory.unfinished_requests;
  options.max_grpc_bytes = memory.grpc;
  ForwardLimits forward;
  forward.bytes = memory.forwarded;
  forward.group_bytes = memory.forwarded_to_group;
  forward.watch_bytes = memory.fetched_events;
  forwarder_ = EmbeddedClient::Make(
      &maps_, {address_, forward, credentials_.access, options.counts});
  options.forwarder = forwarder_.get();
  options.forward_by_default = settings_.forward_grpc;
  options.admin.trust = {settings_.trust_local, settings_.allow_remote_admin};
  options.admin.allow_die = settings_.allow_die;
  options.admin.stop = [this] {
    LogInfo(EventType::kServer, "shutdown requested");
    RequestStop();
  };
  options.admin.exit_now = [this] {
    LogWarn(EventType::kServer, "immediate exit requested");
    audit_log_->Flush();
    ExitAtOnce(kExitFailure);
  };
  options.admin.directory.is_there = [this](raft::NodeId id) {
    return host_->neighbors().IsThere(id);
  };
  options.admin.is_server_host = [this](absl::string_view host) {
    return absl::c_any_of(
        host_->neighbors().Hosts(),
        [host](const auto& server) { return server.second == host; });
  };
  options.admin.directory.propose = [this](const kv::DirectoryChange& change,
                                           DirectoryDone done) {
    host_->ProposeDirectoryChange(change, std::move(done));
  };
  options.admin.directory.space = [this](const kv::ClusterMap& map) {
    return host_->rooms().Space(map);
  };
  options.admin.directory.check_plan = [this](const kv::ClusterMap& before,
                                              const kv::ClusterMap& after) {
    return host_->rooms().CheckPlan(before, after);
  };
  options.admin.directory.group_bytes = [this](raft::GroupId group) {
    return host_->rooms().GroupBytes(group);
  };
  options.admin.check =
      [this](raft::GroupId group,
             absl::AnyInvocable<void(absl::StatusOr<AuditResult>)> done) {
        host_->Call(RequestAudit(group, std::move(done)));
      };
  options.admin.hurry_check = [this](raft::GroupId group,
                                     absl::Duration within) {
    host_->Call(HurryAudit(
        group,
        static_cast<uint64_t>(within / absl::Milliseconds(settings_.tick_ms))));
  };
  options.admin.compact = [this](CompactDone done) {
    reclaimer_->Compact(std::move(done));
  };
  options.admin.recover = [this](absl::string_view step,
                                 Host::RecoverDone done) {
    host_->Recover(step, std::move(done));
  };
  options.snapshots.bytes_per_second = settings_.snapshot_send_bytes_per_s;
  options.transport.cluster_id = directory_->identity().cluster_id;
  options.transport.self = self_.id;
  options.transport.incarnation = directory_->identity().incarnation;
  options.transport.check_peer = [directory = directory_.get()](
                                     raft::NodeId peer, uint64_t incarnation) {
    return directory->CheckPeer(peer, incarnation);
  };
  options.transport.max_queue_bytes = settings_.max_peer_queue_bytes;
  options.transport.process = process_;
  options.transport.heartbeat_interval =
      absl::Milliseconds(settings_.heartbeat_ticks * settings_.tick_ms);
  options.transport.strangers = strangers_;
  options.generation = maps_.Get()->generation;
  options.problems = [this] {
    std::vector<std::string> problems = ReadCondition().Problems();
    if (maps_.Get()->recovery.running()) {
      problems.emplace_back(
          "a recovery is in progress; finish it with `kv739 recover apply`");
    }
    return problems;
  };
  options.notices = [this] {
    std::vector<std::string> notices = security_->Read().notices;
    std::string tokens = TokenExpiryNotice(*maps_.Get(), absl::Now());
    if (!tokens.empty()) notices.push_back(std::move(tokens));
    return notices;
  };
  options.resources = [this] { return resources_->Read(); };
  options.ready = [this] {
    return readiness_.Poll(readiness_sources_, MonotonicTime()).empty();
  };
  options.slow_log = slow_log_;
  history_ = std::make_shared<History>(self_.id, Clock::Real(), ProcessorNanos);
  options.history = history_;
  options.node = AnswerOverTheNetwork(
      &maps_, directory_.get(), strangers_.get(),
      [this](const kv::DirectoryChange& change, DirectoryDone done) {
        // A second server would make the old address permanent.
        if (address_keeper_ != nullptr && KnownAddress(self_.id) != address_) {
          done({absl::UnavailableError("the server is changing its address"), 0,
                ""});
          return;
        }
        absl::Status free = CheckAddressIsFree(
            *maps_.Get(), std::get<kv::AddNode>(change).node,
            [this](raft::NodeId id) { return host_->neighbors().IsThere(id); });
        if (!free.ok()) return done({std::move(free), 0, ""});
        host_->ProposeDirectoryChange(change, std::move(done));
      });
  auto rpc = RpcServer::Create(std::move(options));
  if (!rpc.ok()) return rpc.status();
  rpc_ = *std::move(rpc);
  return absl::OkStatus();
}

absl::Status NodeImpl::StartHost() {
  for (const HostedReplica& replica : replicas_) {
    LogInfo(EventType::kStorage, replica.group, ": last index ",
            replica.state.last_index.value(), ", applied index ",
            replica.state.applied.value(), ", ", replica.state.entries.size(),
            replica.state.entries.size() == 1 ? " entry" : " entries",
            " to replay, ", replica.state.hard_state.term);
  }
  disk_->Check();
  if (disk_->full()) LogWarn(EventType::kStorage, disk_->Describe());
  disk_->SetWaiting(true);
  wal_thread_ = wal::WalThread::Start(
      wal_.get(),
      [this](const absl::Status& status) {
        if (!absl::IsResourceExhausted(status)) DieOf(status);
        RestartIfOutOfSpace(status);
      },
      nullptr, disk_->log());
  GrpcSnapshotFetcher::Options fetches;
  fetches.self.cluster_id = directory_->identity().cluster_id;
  fetches.self.from = self_.id;
  fetches.self.incarnation = directory_->identity().incarnation;
  fetches.address_of = [this](raft::NodeId id) { return KnownAddress(id); };
  fetches.security = credentials_.to_servers;
  fetcher_ = std::make_unique<GrpcSnapshotFetcher>(std::move(fetches));
  HostParts parts;
  parts.fetcher = fetcher_.get();
  parts.engine = engine_.get();
  parts.log = wal_thread_.get();
  parts.transport = rpc_->transport();
  parts.clock = Clock::Real();
  parts.make_timer = [this](std::function<void()> wake) {
    return rpc_->MakeTimer(std::move(wake));
  };
  parts.client_sockets = &client_sockets_;
  parts.maps = &maps_;
  parts.background = background_.get();
  size_background_ = std::make_unique<BackgroundThread>();
  parts.size_background = size_background_.get();
  disk_background_ = std::make_unique<BackgroundThread>();
  parts.disk_background = disk_background_.get();
  flush_background_ = std::make_unique<BackgroundThread>();
  parts.flush_background = flush_background_.get();
  parts.disk = disk_.get();
  parts.remember_lost_log = [this](raft::GroupId group, const LostLog& log) {
    return directory_->AddLostLog(group, log);
  };
  reclaimer_ = std::make_unique<SpaceReclaimer>(SpaceReclaimer::Parts{
      engine_.get(), disk_.get(),
      [this](bool trimming) { wal_thread_->SetTrimming(trimming); }});
  resources_ = std::make_unique<ResourceMonitor>(ResourceMonitor::Parts{
      directory_->db_path(), memory_.bytes,
      [this] { return disk_->free_bytes(); },
      [this] {
        const wal::WalStats wal = wal_->stats();
        return reclaimer_->store_bytes() +
               (wal.segments + wal.spares) * settings_.wal_segment_bytes;
      }});
  parts.slow_log = slow_log_.get();
  logged_map_ = maps_.Get();
  parts.look_after = [this] {
    if (disk_->has_waiters()) {
      reclaimer_->Respond(absl::ResourceExhaustedError(
          "not enough free disk space to compact; remove other files or "
          "enlarge the disk"));
    }
    RestartIfOutOfSpace(engine_->background_error());
    if (address_keeper_ != nullptr) {
      const absl::Status status = address_keeper_->Step().status();
      if (!status.ok()) DieOf(status);
    }
    resources_->LookAtDisk();
    if (disk_->known()) RecordHistory();
    if (discovers_) HintPeerAddresses();
    forwarder_->Tick(MonotonicTime());
    const std::shared_ptr<const kv::ClusterMap> map = maps_.Get();
    token_log_.Look(*map, absl::Now());
    for (const MapEvent& event : MapEvents(*logged_map_, *map, self_.id)) {
      LogInfo(event.type, event.text);
    }
    logged_map_ = map;
    const auto connected = [this](raft::NodeId id) {
      return rpc_->transport()->Connected(id);
    };
    for (const PeerWatch::Event& event :
         peer_watch_.Look(*map, self_.id, connected, MonotonicTime())) {
      Log(event.lost ? LogLevel::kWarn : LogLevel::kInfo, EventType::kServer,
          "server ", event.peer, " ", event.text);
    }
  };
  const std::string barrier_path = data_dir_ + "/recovery";
  const auto barrier =
      ReadWholeFile(barrier_path, kv::kMaxRecoveryMessageBytes);
  if (!barrier.ok() && !absl::IsNotFound(barrier.status())) {
    return barrier.status();
  }
  parts.recovery_barrier = barrier.value_or("");
  parts.save_recovery_barrier = [barrier_path](const std::string& content) {
    return WriteFileDurably(barrier_path, content);
  };
  parts.processor_nanos = ProcessorNanos;
  parts.install_dir = directory_->install_path();
  parts.random = &random_;
  parts.on_failure = [this](const absl::Status& status) {
    if (absl::IsAborted(status)) StartAfresh(status);
    EndDamagedStore(engine_.get(), directory_.get(), HasOnlyCopy());
    DieOf(status);
  };
  if (settings_.await_restore) LogAwaitRestore(*maps_.Get());
  HostOptions options = MakeHostOptions(settings_, self_.id);
  options.snapshot.min_gap_ms = Staggered(options.snapshot.min_gap_ms);
  options.zone = zone_;
  options.all_starting = !directory_->Vouched().empty();
  options.take_redis_batch = [this](Operation* batch) {
    return redis_batches_->Take(batch);
  };
  readers_ =
      std::make_unique<BackgroundThread>(kReadersPerLoop * options.loops);
  parts.readers = readers_.get();
  options.planner.keep_spares = file_.keep_spares;
  auto host = Host::Create(options, parts, std::exchange(replicas_, {}));
  if (!host.ok()) return host.status();
  host_ = *std::move(host);
  return absl::OkStatus();
}

// Writes wait for space. They fail only at a stop, or on a file system that
// copies on write and so breaks its allocations.
void NodeImpl::RestartIfOutOfSpace(const absl::Status& status) const {
  if (absl::IsResourceExhausted(status) && disk_->waits()) StartAfresh(status);
}

void NodeImpl::RecordHistory() {
  if (!history_->Due()) return;
  host_->CollectStats(
      [history = history_, resources = resources_->Read(),
       counts = rpc_->dispatcher()->counts()](const HostStats& stats) {
        history->Record(stats, resources, *counts);
      });
}

std::vector<PeerConnectionStats> NodeImpl::PeerStats() const {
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

// A pod that restarts has a new address, and may lead before DNS caches know
// it. A loopback address is that of a local proxy.
void NodeImpl::HintPeerAddresses() const {
  std::map<std::string, std::string> hints;
  const MapHolder::Map map = maps_.Get();
  for (const auto& [id, host] : host_->neighbors().Hosts()) {
    const kv::NodeInfo* node = map->FindNode(id);
    if (node == nullptr || node->state == kv::NodeState::kLeft ||
        IsLoopbackHost(host))
      continue;
    hints[node->address.ToString()] =
        kv::Address{host, node->address.port}.ToString();
  }
  SetAddressHints(std::move(hints));
}

Condition NodeImpl::ReadCondition() const {
  Condition condition;
  if (disk_->known()) {
    condition.disk = {disk_->free_bytes(), disk_->reserve_bytes(),
                      disk_->full() ? disk_->Describe() : std::string(),
                      resources_->disk_total_bytes()};
  }
  condition.store = engine_->background_error();
  condition.store_bytes = reclaimer_->store_bytes();
  condition.reclaimed_bytes = reclaimer_->reclaimed_bytes();
  condition.slow_requests = slow_log_->counts();
  const SyncMonitor::Snapshot syncs = sync_monitor_.Read();
  condition.sync_nanos = syncs.oldest_nanos;
  condition.sync_failures = syncs.failures;
  condition.open_files = LowestFreeDescriptor();
  condition.files_for_clients = CurrentOpenFiles().for_clients;
  condition.security = security_->Read();
  condition.token_expires_unix = EarliestTokenExpiry(*maps_.Get());
  condition.groups_at_zone_risk = kv::GroupsAtZoneRisk(*maps_.Get());
  condition.strangers = strangers_->Recent();
  return condition;
}

ReadinessSources NodeImpl::MakeReadinessSources() {
  return {[this] {
            return ServerState{
                self_.id, maps_.Get(), ReadCondition(),
                AwaitStop(absl::ZeroDuration()), [this](raft::NodeId peer) {
                  return forwarder_->IsConnected(KnownAddress(peer));
                }};
          },
          [this](absl::AnyInvocable<void(HostStats)> done) {
            host_->CollectStats(std::move(done));
          }};
}

MetricsOptions NodeImpl::MetricsAt(const std::string& server,
                                   uint16_t port) const {
  MetricsOptions options;
  options.host = settings_.metrics_host;
  options.server = server;
  options.limits = HttpLimitsOf(settings_);
  options.access = credentials_.access;
  options.port = settings_.metrics_port != 0
                     ? static_cast<uint16_t>(settings_.metrics_port)
                     : port;
  return options;
}

std::string NodeImpl::AddressFromHere() const {
  if (IsLocalHost(self_.address.host)) return address_;
  // The others reach it by an address that may lead nowhere from here.
  kv::Address address = self_.address;
  const auto bound = kv::Address::Parse(rpc_->listening().front());
  if (bound.ok()) address = *bound;
  if (address.host == "0.0.0.0") address.host = "127.0.0.1";
  if (address.host == "::") address.host = "::1";
  return address.ToString();
}

std::string NodeImpl::ConsoleUrl() const {
  Settings actual = settings_;
  actual.http_port = http_ != nullptr ? http_->port() : metrics_->port();
  return ConsoleUrlOf({self_.address}, actual);
}

void NodeImpl::MakeGateway() {
  gateway::GatewayOptions options;
  options.server = AddressFromHere();
  options.security.mode = "off";  // whatever the environment says
  if (credentials_.access->tls() != nullptr) {
    options.security.context = credentials_.access->tls();
    options.security.files = credentials_.access->tls()->files();
    options.security.mode =
        credentials_.access->mode() == TlsMode::kAllow ? "prefer" : "require";
  }
  options.remote_writes = settings_.http_remote_writes;
  options.trust = {settings_.trust_local && settings_.http_trust_local,
                   settings_.allow_remote_admin};
  options.addresses = http_addresses_;
  if (settings_.http_name != "auto") {
    options.names = absl::StrSplit(settings_.http_name, ',');
  }
  gateway::GatewayParts parts;
  parts.access = credentials_.access;
  parts.dispatcher = rpc_->dispatcher();
  parts.map = [this] { return maps_.Get(); };
  parts.is_up = [this](raft::NodeId id) {
    return host_->neighbors().IsThere(id);
  };
  parts.health = readiness_sources_;
  gateway_ = std::make_unique<gateway::Gateway>(options, std::move(parts));
}

// The metrics' port carries the same, so a port that another program has is no
// reason to keep away from the cluster.
void NodeImpl::StartHttp() {
  http::Limits limits = HttpLimitsOf(settings_);
  limits.connections =
      std::clamp<uint64_t>(CurrentOpenFiles().for_clients / 4, 16, 1024);
  limits.followers =
      std::clamp<uint64_t>(CurrentOpenFiles().for_clients / 4, 16, 16384);
  auto server = std::make_unique<http::Server>(limits, credentials_.access);
  gateway_->AddRoutes(server.get());
  server->Route("GET", "/metrics", metrics_->handler());
  const uint16_t port = HttpPort(self_.http_port);
  const absl::Status status = server->Start(http_addresses_.hosts(), port);
  if (status.ok()) {
    http_ = std::move(server);
    return;
  }
  LogWarn(EventType::kServer, "cannot serve HTTP on ",
          absl::StrJoin(http_addresses_.hosts(), ", "), " port ", port, ": ",
          status.message(),
          "; until the next restart, HTTP is available only on metrics port ",
          metrics_->port());
}

absl::Status NodeImpl::StartRedis() {
  auto started = redis::FrontEnd::Start({&settings_,
                                         &file_,
                                         self_.address,
                                         self_.http_port,
                                         {bind_, also_listen_},
                                         rpc_->dispatcher(),
                                         redis_counts_,
                                         [this] { return maps_.Get(); },
                                         redis_batches_});
  if (!started.ok()) return started.status();
  redis_ = *std::move(started);
  if (redis_ != nullptr && redis_->reachable()) security_->SetReachable();
  return absl::OkStatus();
}

absl::Status NodeImpl::StartMetrics() {
  MetricsParts parts;
  parts.host = [this](absl::AnyInvocable<void(HostStats)> done) {
    host_->CollectStats(std::move(done));
  };
  parts.address_of = [this](raft::NodeId id) {
    const std::string address = KnownAddress(id);
    return address.empty() ? "node-" + FormatId(id.value()) : address;
  };
  parts.wal = [this] { return wal_->stats(); };
  parts.peers = [this] { return PeerStats(); };
  parts.condition = [this] { return ReadCondition(); };
  parts.restore = [this] {
    return RestoreStateOf(*maps_.Get(), settings_.await_restore);
  };
  parts.namespaces = [this] { return maps_.Get()->namespaces; };
  parts.refused_clients = [this] { return rpc_->RefusedClients(); };
  parts.requests = rpc_->dispatcher()->counts();
  parts.redis = redis_counts_;
  parts.syncs = &sync_monitor_;
  parts.more_routes = [this](http::Server* server) {
    gateway_->AddRoutes(server);
  };
  probes_->Close();
  auto metrics = MetricsServer::Start(MetricsAt(address_, self_.metrics_port),
                                      std::move(parts));
  if (!metrics.ok()) return metrics.status();
  metrics_ = *std::move(metrics);
  return absl::OkStatus();
}

void NodeImpl::Serve() {
  for (const std::string& listening : rpc_->listening()) {
    const auto address = kv::Address::Parse(listening);
    if (address.ok() && !IsLoopbackHost(address->host)) {
      security_->SetReachable();
    }
  }
  // trust_local is turned off where a relay brings callers from the network.
  if (http_addresses_.ReachableFromNetwork() || !settings_.trust_local ||
      !settings_.http_trust_local) {
    security_->SetReachable();
  }
  rpc_->Start(host_.get(), host_->snapshots());
  LogInfo(
      EventType::kServer, "kv739d ", kFullVersion, " listening on ", address_,
      ", metrics on port ", metrics_->port(),
      http_ == nullptr ? "" : absl::StrCat(", HTTP on port ", http_->port()),
      " (bound to ", absl::StrJoin(rpc_->listening(), ", "), ")");
  SeekMaps();
}

// A single server depends on no other, so its start ends when it is usable.
absl::Status NodeImpl::AwaitSingle(const Notification* cancel) {
  if (address_keeper_ == nullptr) return absl::OkStatus();
  const absl::Time end = MonotonicTime() + absl::Seconds(5);
  while (HasOnlyCopy() && MonotonicTime() < end &&
         (!host_->AllGroupsHaveLeader() ||
          maps_.Get()->feature_level < kv::kFeatureLevel)) {
    absl::SleepFor(absl::Milliseconds(10));
  }
  return address_keeper_->Await(cancel);
}

void NodeImpl::LogConsole() const {
  if (HasOnlyCopy()) {
    std::error_code ignored;
    LogWarn(EventType::kServer, "this is a single server with no redundancy: ",
            std::filesystem::absolute(data_dir_, ignored).string(),
            " has the only copy of the data. To add servers, use ",
            std::getenv(kv::kSupervisorVariable) != nullptr
                ? "`kv739 member add` or "
                : "",
            "`kv739d --join --peers ", address_, " --listen HOST:PORT`");
  }
  if (redis_ != nullptr) {
    LogInfo(EventType::kServer, "Redis clients: ", redis_->client_command());
  }
  LogInfo(EventType::kServer, "console: ", ConsoleUrl());
}

void NodeImpl::SeekMaps() {
  MapSeeker::Parts parts;
  parts.self = self_.id;
  parts.maps = &maps_;
  parts.connected = [this](raft::NodeId id) {
    return rpc_->transport()->Connected(id);
  };
  parts.is_neighbor = [this](raft::NodeId id) {
    return host_->neighbors().IsPermanent(id);
  };
  parts.inquire = [inquire = InquireForMaps(directory_->identity(), &maps_,
                                            data_dir_, credentials_)](
                      const kv::Address& to, absl::Duration timeout) {
    auto map = inquire(to, timeout);
    if (IsTooNew(map.status())) DieOf(map.status());
    return map;
  };
  parts.offer = [this](const kv::Address& to, const kv::ClusterMap& map) {
    OfferMap(to, map, *directory_, credentials_, MapSeeker::kTimeout, process_,
             strangers_.get());
  };
  for (const kv::ServerLine& line : file_.servers) {
    if (!(line.address == self_.address)) parts.others.push_back(line.address);
  }
  seeker_ = std::make_unique<MapSeeker>(std::move(parts));
  seeker_->Start();
}

// A voter's wait for a leader times out. Otherwise a script that starts a
// stopped cluster one server at a time would never reach the second one.
void NodeImpl::AwaitReadiness() {
  const absl::Time give_up = MonotonicTime() + absl::Seconds(10);
  absl::Time tell_at = MonotonicTime() + absl::Seconds(1);
  do {
    const absl::Time now = MonotonicTime();
    const auto reasons = readiness_.Poll(readiness_sources_, now);
    if (reasons.empty() || (now >= give_up && LacksOnlyLeaders(reasons))) {
      TellServiceManager(reasons.empty()
                             ? "READY=1\nSTATUS=serving"
                             : "READY=1\nSTATUS=started without a majority");
      return;
    }
    if (now >= tell_at) {
      tell_at = now + absl::Seconds(5);
      TellServiceManagerToWait(absl::StrJoin(reasons, "; "), absl::Seconds(30));
    }
  } while (!AwaitStop(absl::Milliseconds(50)));
}

// ---- the end ----

bool NodeImpl::AwaitStop(absl::Duration timeout) {
  absl::MutexLock lock(&stop_mutex_);
  return stop_mutex_.AwaitWithTimeout(absl::Condition(&stop_requested_),
                                      timeout);
}

ExitCode NodeImpl::WaitUntilStopped() {
  AwaitStop(absl::InfiniteDuration());
  if (settings_.stop_delay_ms > 0) {
    LogInfo(EventType::kServer, "no longer ready; stopping in ",
            settings_.stop_delay_ms, " ms (server.stop_delay_ms)");
    rpc_->BeginStop();
    if (http_ != nullptr) http_->EndKeepAlive();
    absl::SleepFor(absl::Milliseconds(settings_.stop_delay_ms));
  }
  redis_.reset();  // while this server still takes requests
  HandOver();
  disk_->SetWaiting(false);
  reclaimer_->Stop();
  seeker_.reset();
  LogInfo(EventType::kServer, "draining requests");
  http_.reset();  // behind the answers that are due
  gateway_->Stop();
  rpc_->Shutdown(absl::Now() + absl::Seconds(2));
  forwarder_->Stop();
  host_->Stop();
  fetcher_.reset();
  LogInfo(EventType::kServer, "requests drained");
  metrics_.reset();
  disk_background_->Stop();
  flush_background_->Stop();
  background_->Stop();
  map_saver_->Save();
  wal_thread_.reset();
  absl::Status status = engine_->Flush();
  if (!status.ok()) {
    // Nothing is lost: the log replays it.
    LogWarn(EventType::kStorage, "cannot flush the store: ", status.ToString());
  } else {
    LogInfo(EventType::kServer, "data flushed");
  }
  Release();
  LogInfo(EventType::kServer, "server stopped gracefully");
  return kExitStopped;
}

void NodeImpl::HandOver() {
  const bool has_successors = !HasOnlyCopy();
  if (has_successors) {
    LogInfo(EventType::kLeader, "stopping: transferring leadership");
  }
  rpc_->BeginStop();
  // Shared: the host may answer after we have stopped waiting.
  struct Result {
    Notification done;
    int still_led = 0;
  };
  auto result = std::make_shared<Result>();
  host_->BeginStop([result](int still_led) {
    result->still_led = still_led;
    result->done.Notify();
  });
  if (!result->done.WaitForNotificationWithTimeout(
          absl::Milliseconds(settings_.stop_timeout_ms))) {
    LogWarn(EventType::kLeader, "leadership transfer did not finish within ",
            settings_.stop_timeout_ms, " ms");
  } else if (has_successors && result->still_led > 0) {
    LogWarn(EventType::kLeader, "could not transfer leadership of ",
            result->still_led, result->still_led == 1 ? " group" : " groups");
  } else if (has_successors) {
    LogInfo(EventType::kLeader, "leadership transferred");
  }
}

void NodeImpl::Release() {
  if (disk_ != nullptr) disk_->SetWaiting(false);
  if (reclaimer_ != nullptr) reclaimer_->Stop();
  seeker_.reset();
  redis_.reset();
  http_.reset();
  if (gateway_ != nullptr) gateway_->Stop();
  if (forwarder_ != nullptr) forwarder_->Stop();
  metrics_.reset();
  gateway_.reset();
  if (rpc_ != nullptr) rpc_->Shutdown(absl::Now());
  // The host lets go of the fetcher before that ends.
  if (host_ != nullptr && fetcher_ != nullptr) host_->Stop();
  fetcher_.reset();
  if (disk_background_ != nullptr) disk_background_->Stop();
  if (flush_background_ != nullptr) flush_background_->Stop();
  if (background_ != nullptr) background_->Stop();
  wal_thread_.reset();
  host_.reset();
  readers_.reset();
  size_background_.reset();
  map_saver_.reset();
  access_->SetLog(nullptr);
  audit_log_.reset();
  background_.reset();
  rpc_.reset();
  forwarder_.reset();
  replicas_.clear();
  wal_.reset();
  engine_.reset();
  directory_.reset();
}

}  // namespace

absl::StatusOr<std::unique_ptr<Node>> Node::Start(const NodeConfig& config) {
  auto node = std::make_unique<NodeImpl>(config);
  absl::Status status = node->SetUpAccess();
  if (status.ok()) status = node->FindSelf(config.membership);
  // The port before the data, and before anybody is told, which joining sees
  // to: a second server on it must not touch anything.
  if (status.ok()) status = node->JoinCluster(config.membership);
  if (status.ok() && config.membership.single) node->KeepAddress();
  if (status.ok()) status = node->Listen();
  if (status.ok()) node->KeepMaps();
  if (status.ok()) status = node->OpenStorage();
  if (status.ok()) status = node->StartHost();
  if (status.ok()) node->MakeGateway();
  if (status.ok()) status = node->StartMetrics();
  if (!status.ok()) return status;
  node->StartHttp();
  status = node->StartRedis();
  if (!status.ok()) return status;
  node->Serve();
  status = node->AwaitSingle(config.membership.cancel);
  if (!status.ok()) return status;
  node->LogConsole();
  return node;
}

}  // namespace kv739::server

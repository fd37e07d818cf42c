#include "server/node/node_replication.h"

#include <time.h>

#include <functional>
#include <map>
#include <utility>

#include "absl/time/clock.h"
#include "kv/net/address_hints.h"
#include "kv/request/recovery.h"
#include "server/base/durable_file.h"
#include "server/config/store_sizes.h"
#include "server/host/host_options.h"
#include "server/host/reader_jobs.h"
#include "server/join/joining.h"
#include "server/join/node_questions.h"
#include "server/log/logging.h"
#include "server/membership/map_events.h"
#include "server/membership/own_reports.h"
#include "server/os/local_address.h"
#include "server/os/process_end.h"

namespace kv739::server {
namespace {

// Of all threads, since the process began.
uint64_t ProcessorNanos() {
  timespec used{};
  clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &used);
  return uint64_t(used.tv_sec) * 1'000'000'000 + uint64_t(used.tv_nsec);
}

void LogAwaitRestore(const kv::ClusterMap& map) {
  if (map.generation == 0 || map.restore.awaited) {
    LogInfo(
        EventType::kBackup,
        "--await-restore: a new cluster serves no keys until `kv739 restore "
        "URL` has finished; all of its servers need this flag");
  } else {
    LogInfo(EventType::kBackup,
            "--await-restore has no effect, because the cluster is not new");
  }
}

}  // namespace

NodeReplication::NodeReplication(const NodeConfig& config,
                                 NodeIdentity* identity, NodeStorage* storage,
                                 Notification* stop)
    : config_(config),
      settings_(config.settings),
      identity_(identity),
      storage_(storage),
      stop_(stop),
      self_(identity->self()),
      maps_(*identity->maps()),
      directory_(identity->directory()),
      credentials_(identity->credentials()) {
  history_ = std::make_shared<History>(self_.id, Clock::Real(), ProcessorNanos);
  address_keeper_ = std::make_unique<AddressKeeper>(
      AddressKeeper::Parts{self_, &maps_, directory_,
                           [this](const kv::DirectoryChange& change) {
                             host_->SendDirectoryChange(change);
                           },
                           [this] { return map_saver_->Save(); }});
}

void NodeReplication::KeepMaps() {
  background_ = std::make_unique<BackgroundThread>();
  map_saver_ = std::make_unique<MapSaver>(
      directory_->map_path(), &maps_, background_.get(), 0, directory_->keys());
  maps_.Listen([this] {
    map_saver_->OnNewMap();
    KeepLevel();
    ApplyRevocations();
    if (maps_.Get()->AllServersHaveRun() && !vouched_deleted_.exchange(true)) {
      background_->Run([this] { directory_->DeleteVouched(); });
    }
    forwarder_->OnNewMap();
    rpc_->dispatcher()->accounts().Follow(*maps_.Get());
  });
  rpc_->dispatcher()->accounts().Follow(*maps_.Get());
  map_saver_->OnNewMap();
  KeepLevel();
  ApplyRevocations();
}

void NodeReplication::ApplyRevocations() const {
  if (TlsContext* const tls = identity_->tls()) {
    tls->AddRevocations(maps_.Get()->revocations);
  }
}

void NodeReplication::ReportOwnFiles(const kv::ClusterMap& map) {
  const kv::ClusterFile& file = config_.membership.cluster;
  std::vector<std::string> revocations;
  if (TlsContext* const tls = identity_->tls()) {
    revocations = tls->ListedRevocations();
  }
  for (const auto& change :
       OwnReports(map, self_.id, file, revocations, config_.machine)) {
    host_->SendDirectoryChange(change);
  }
  // Only the leader's proposal counts, so the value changes only with it.
  const uint32_t spares = file.keep_spares.value_or(map.keep_spares);
  if (map.opened() && spares != map.keep_spares) {
    host_->ProposeDirectoryChange(kv::SetKeptSpares{spares},
                                  [](const DirectoryAnswer&) {});
  }
}

void NodeReplication::KeepLevel() {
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

absl::Status NodeReplication::StartHost() {
  GrpcSnapshotFetcher::Options fetches;
  fetches.self.cluster_id = directory_->identity().cluster_id;
  fetches.self.from = self_.id;
  fetches.self.incarnation = directory_->identity().incarnation;
  fetches.address_of = [this](raft::NodeId id) {
    return rpc_->transport()->AddressOf(id);
  };
  fetches.security = credentials_.to_servers;
  fetcher_ = std::make_unique<GrpcSnapshotFetcher>(std::move(fetches));
  HostParts parts;
  parts.fetcher = fetcher_.get();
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
  parts.slow_log = slow_log_.get();
  logged_map_ = maps_.Get();
  parts.look_after = [this] { LookAfter(); };
  parts.on_notice = [this](raft::NodeId from, std::string notice) {
    const std::lock_guard lock(notices_mutex_);
    notices_[from] = std::move(notice);
  };
  const std::string barrier_path = config_.membership.data_dir + "/recovery";
  const auto barrier = ReadDataFile(barrier_path, kv::kMaxRecoveryMessageBytes,
                                    directory_->keys());
  if (!barrier.ok() && !absl::IsNotFound(barrier.status())) {
    return barrier.status();
  }
  parts.recovery_barrier = barrier.value_or("");
  parts.save_recovery_barrier = [this,
                                 barrier_path](const std::string& content) {
    return WriteFileDurably(barrier_path,
                            kv::EncryptFile(directory_->keys(), content));
  };
  parts.processor_nanos = ProcessorNanos;
  parts.random = &random_;
  if (settings_.await_restore) LogAwaitRestore(*maps_.Get());
  HostOptions options = MakeHostOptions(settings_, self_.id);
  options.snapshot.min_gap_ms = Staggered(options.snapshot.min_gap_ms);
  options.zone = config_.zone;
  options.vouched = !directory_->Vouched().empty();
  options.take_redis_batch = [this](Operation* batch) {
    return redis_batches_->Take(batch);
  };
  options.is_in_doubt =
      std::bind_front(&AddressKeeper::IsInDoubt, address_keeper_.get());
  options.end_doubt =
      std::bind_front(&AddressKeeper::EndDoubt, address_keeper_.get());
  readers_ =
      std::make_unique<BackgroundThread>(kReadersPerLoop * options.loops);
  parts.readers = readers_.get();
  // They apply what they have fetched, so they keep the normal priority.
  fetchers_ = std::make_unique<BackgroundThread>(4 * options.loops, /*nice=*/0);
  parts.fetchers = fetchers_.get();
  options.planner.keep_spares = config_.membership.cluster.keep_spares;
  std::vector<HostedReplica> replicas = storage_->Equip(&parts);
  auto host = Host::Create(options, parts, std::move(replicas));
  if (!host.ok()) return host.status();
  host_ = *std::move(host);
  return absl::OkStatus();
}

void NodeReplication::LookAfter() {
  // New files would go to the other disk, so there is no graceful stop.
  if (absl::Status s =
          CheckNotCovered(*directory_, config_.membership.data_dir);
      !s.ok()) {
    StartAfresh(s);
  }
  storage_->LookAfter();
  if (const auto step = address_keeper_->Step(); !step.ok())
    DieOf(step.status());
  if (storage_->knows_disk()) RecordHistory();
  HintPeerAddresses();
  forwarder_->Tick(MonotonicTime());
  rpc_->dispatcher()->accounts().Tick(Clock::Real()->MonotonicNanos());
  const std::shared_ptr<const kv::ClusterMap> map = maps_.Get();
  token_log_.Look(*map, absl::Now());
  ReportOwnFiles(*map);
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
}

void NodeReplication::RecordHistory() {
  if (!history_->Due()) return;
  host_->CollectStats(
      [history = history_, resources = storage_->ReadResources(),
       counts = rpc_->dispatcher()->counts()](const HostStats& stats) {
        history->Record(stats, resources, *counts);
      });
}

// Requests are forwarded to a connected peer even while DNS is silent. A pod
// that restarts has a new address, and may lead before DNS caches know it;
// other servers may call through NAT. A loopback address is that of a local
// proxy.
void NodeReplication::HintPeerAddresses() const {
  std::map<std::string, std::string> hints;
  const MapHolder::Map map = maps_.Get();
  Neighbors::Roster hosts;
  if (config_.membership.discovery) hosts = host_->neighbors().Hosts();
  for (const PeerState& peer : rpc_->Peers()) {
    if (peer.connected && peer.at_its_address)
      hosts[peer.id] = peer.remote_host;
  }
  for (const auto& [id, host] : hosts) {
    const kv::NodeInfo* node = map->FindNode(id);
    if (node == nullptr || node->state == kv::NodeState::kLeft ||
        IsLoopbackHost(host))
      continue;
    hints[node->address.ToString()] =
        kv::Address{host, node->address.port}.ToString();
  }
  SetAddressHints(std::move(hints));
}

void NodeReplication::Serve() {
  rpc_->Start(host_.get(), host_->snapshots());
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
                                            config_.membership.data_dir,
                                            credentials_)](
                      const kv::Address& to, absl::Duration timeout) {
    auto map = inquire(to, timeout);
    if (IsTooNew(map.status())) DieOf(map.status());
    return map;
  };
  parts.offer = [this](const kv::Address& to, const kv::ClusterMap& map) {
    OfferMap(to, map, *directory_, credentials_, MapSeeker::kTimeout, process_,
             strangers_.get());
  };
  for (const kv::ServerLine& line : config_.membership.cluster.servers) {
    if (!(line.address == self_.address)) parts.others.push_back(line.address);
  }
  seeker_ = std::make_unique<MapSeeker>(std::move(parts));
  seeker_->Start();
  if (!address_keeper_->IsMoving()) return;
  mover_ = std::make_unique<Poller>();
  mover_->Post([this, mover = mover_.get()] { AnnounceOwnMove(mover); });
  mover_->Start();
}

void NodeReplication::AnnounceOwnMove(Poller* mover) {
  const MapHolder::Map map = maps_.Get();
  if (!address_keeper_->IsMoving()) return;
  std::vector<kv::Address> others;
  for (const kv::ServerLine& line : config_.membership.cluster.servers) {
    if (line.address != self_.address) others.push_back(line.address);
  }
  address_keeper_->OnAnnounced(AnnounceMove(
      others, self_.address, *map, *directory_, credentials_, process_));
  mover->After(absl::Milliseconds(500),
               [this, mover] { AnnounceOwnMove(mover); });
}

absl::Status NodeReplication::AwaitSingle() {
  if (!config_.membership.single) return absl::OkStatus();
  const absl::Time end = MonotonicTime() + absl::Seconds(5);
  while (identity_->HasOnlyCopy() && MonotonicTime() < end &&
         !(host_->AllGroupsHaveLeader() && maps_.Get()->opened())) {
    absl::SleepFor(absl::Milliseconds(10));
  }
  return address_keeper_->Await(config_.membership.cancel);
}

void NodeReplication::HandOver() {
  const bool has_successors = !identity_->HasOnlyCopy();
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

void NodeReplication::StopHost(absl::Duration drain) {
  if (rpc_ != nullptr) rpc_->Shutdown(absl::Now() + drain);
  if (forwarder_ != nullptr) forwarder_->Stop();
  if (host_ != nullptr) host_->Stop();
  fetcher_.reset();  // the host has let go of it
}

void NodeReplication::StopBackground() {
  for (const auto* thread :
       {&disk_background_, &flush_background_, &background_}) {
    if (*thread != nullptr) (*thread)->Stop();
  }
}

}  // namespace kv739::server

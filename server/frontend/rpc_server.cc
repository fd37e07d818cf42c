#include "server/frontend/rpc_server.h"

#include <grpcpp/alarm.h>
#include <grpcpp/resource_quota.h>
#include <grpcpp/server_builder.h>
#include <unistd.h>

#include <algorithm>
#include <climits>
#include <iterator>
#include <utility>

#include "absl/container/flat_hash_set.h"
#include "server/log/logging.h"
#include "server/os/listen_address.h"
#include "server/os/local_address.h"
#include "server/rpc/reflection.h"

namespace kv739::server {

// grpc_core::Server::SendGoaways(), which sends a graceful GOAWAY on every
// connection. gRPC's public interface can do that only by shutting down. It is
// weak so that the server also links with a gRPC that does not export it.
[[gnu::weak]] void SendGrpcGoaways(grpc_server* server) asm(
    "_ZN9grpc_core6Server11SendGoawaysEv");

namespace {

constexpr char kKeyValueName[] = "kv739.v1.KeyValue";
constexpr char kKvStoreName[] = "kvstore.KVStore";
// Serve as long as the process does.
constexpr const char* kOtherNames[] = {"kv739.v1.Cluster", "kv739.v1.Admin",
                                       "raft.v1.Raft"};
// Each open stream of reflection takes one; further ones are rejected.
constexpr int kMaxReflectionThreads = 16;

// INT_MAX means no limit.
int MaxConnectionAgeMs(const RpcServerOptions& options) {
  uint32_t age = INT_MAX;
  // Clients present a renewed certificate only on a new connection.
  if (options.access->tls() != nullptr && options.tls_connection_age_s != 0) {
    age = options.tls_connection_age_s * 1000;
  }
  // This moves clients off a server that is still serving.
  if (options.stop_delay_ms != 0) {
    age = std::min(age, std::max(options.stop_delay_ms / 3, 1000U));
  }
  return static_cast<int>(age);
}

void SetArguments(const RpcServerOptions& options,
                  grpc::ServerBuilder* builder) {
  // No pings: a client without a call answers them when it gets to it, which in
  // some languages is its next call. TCP finds those who are gone
  // (server/net/tcp_options.h).
  builder->AddChannelArgument(GRPC_ARG_KEEPALIVE_TIME_MS, INT_MAX);
  // Clients may send them at any time.
  builder->AddChannelArgument(GRPC_ARG_KEEPALIVE_PERMIT_WITHOUT_CALLS, 1);
  builder->AddChannelArgument(GRPC_ARG_HTTP2_MAX_PINGS_WITHOUT_DATA, 0);
  // Peers and clients ping every 10 s; less than half of that is abuse.
  builder->AddChannelArgument(
      GRPC_ARG_HTTP2_MIN_RECV_PING_INTERVAL_WITHOUT_DATA_MS, 4'000);
  builder->AddChannelArgument(GRPC_ARG_MAX_CONCURRENT_STREAMS,
                              options.max_connection_calls);
  // This sends GOAWAY; calls in flight continue for as long as they take.
  builder->AddChannelArgument(GRPC_ARG_MAX_CONNECTION_AGE_MS,
                              MaxConnectionAgeMs(options));
  builder->SetMaxReceiveMessageSize(options.max_receive_bytes);
  builder->SetMaxSendMessageSize(-1);
  // BoundedRequest does it.
  builder->AddChannelArgument(GRPC_ARG_ENABLE_PER_MESSAGE_DECOMPRESSION, 0);
  builder->SetResourceQuota(grpc::ResourceQuota()
                                .Resize(options.max_grpc_bytes)
                                .SetMaxThreads(kMaxReflectionThreads));
  // Reflection is the only user of threads; beside a polled queue they wait
  // and do not poll.
  builder->SetSyncServerOption(grpc::ServerBuilder::NUM_CQS, 1);
  builder->SetSyncServerOption(grpc::ServerBuilder::MIN_POLLERS, 1);
  builder->SetSyncServerOption(grpc::ServerBuilder::MAX_POLLERS, 1);
}

}  // namespace

absl::StatusOr<std::unique_ptr<RpcServer>> RpcServer::Create(
    RpcServerOptions options) {
  if (options.address.empty()) options.address = options.listen;
  if (!options.admin.exit_now) options.admin.exit_now = [] { _exit(1); };
  if (!options.admin.stop) options.admin.stop = [] {};
  std::unique_ptr<RpcServer> server(new RpcServer(std::move(options)));
  if (absl::Status status = server->Listen(); !status.ok()) return status;
  return server;
}

RpcServer::RpcServer(RpcServerOptions options)
    : options_(std::move(options)),
      dispatcher_(options_.access, options_.forwarder, options_.counts) {}

absl::Status RpcServer::Listen() {
  absl::StatusOr<Listening> listening = ListenOn(options_.listen);
  if (!listening.ok()) return listening.status();
  port_ = listening->port;
  listening_ = listening->addresses;
  if (!options_.also_listen.empty()) {
    absl::StatusOr<Listening> more = ListenOn(options_.also_listen);
    if (!more.ok()) return more.status();
    std::move(more->sockets.begin(), more->sockets.end(),
              std::back_inserter(listening->sockets));
    listening_.insert(listening_.end(), more->addresses.begin(),
                      more->addresses.end());
  }
  grpc::ServerBuilder builder;
  SetArguments(options_, &builder);
  grpc_clients_ = std::make_unique<GrpcDoor>(options_.access, &builder);
  options_.transport.access = options_.access;
  loop_ = std::make_unique<RpcLoop>(
      builder.AddCompletionQueue(), std::make_shared<RpcShared>(),
      options_.clock, options_.access, &dispatcher_);
  loop_->shared()->counts = options_.counts;
  loop_->callers()->SetConnections(grpc_clients_->connections(), descriptors_);
  key_value_ = std::make_unique<KeyValueService>(
      loop_.get(), options_.key_value, options_.transport.self,
      options_.forward_by_default);
  cluster_ = std::make_unique<ClusterService>(
      loop_.get(),
      ClusterService::Node{
          options_.transport.cluster_id, options_.transport.self,
          options_.address, [this] { return healthy_; }, options_.problems,
          options_.notices, options_.tick_ms, options_.resources,
          options_.slow_log, options_.history, options_.transport.strangers,
          options_.encryption, descriptors_});
  admin_ = std::make_unique<AdminService>(loop_.get(), options_.admin);
  health_ = std::make_unique<HealthService>(loop_.get());
  poller_ = std::make_unique<Poller>();
  transport_ = std::make_unique<TcpTransport>(
      poller_.get(), &loop_->shared()->map_epoch, options_.transport);
  snapshots_ = std::make_unique<SnapshotService>(
      loop_.get(), &raft_service_,
      [this](const PeerIdentity& caller) {
        return transport_->CheckCaller(caller);
      },
      options_.snapshots);
  clients_ = std::make_unique<ClientPort>(
      loop_->shared(), options_.clock, &dispatcher_,
      ClientPort::Options{options_.key_value.stream,
                          options_.transport.cluster_id,
                          options_.transport.self, options_.address,
                          options_.transport.process, options_.generation});
  options_.node.cluster_id = options_.transport.cluster_id;
  options_.node.on_offer = [this](std::string address, uint64_t process,
                                  std::string host) {
    transport_->CheckOffer(std::move(address), process, std::move(host));
  };
  node_ =
      std::make_unique<NodeService>(loop_.get(), &raft_service_, options_.node);
  builder.RegisterService(key_value_->service());
  builder.RegisterService(key_value_->kv_store());
  builder.RegisterService(cluster_->service());
  builder.RegisterService(admin_->service());
  builder.RegisterService(health_->service());
  builder.RegisterService(&raft_service_);
  std::vector<std::string> names(std::begin(kOtherNames),
                                 std::end(kOtherNames));
  names.insert(names.end(),
               {kKeyValueName, kKvStoreName, "grpc.health.v1.Health"});
  reflection_ = MakeReflectionService(std::move(names), *loop_->callers());
  builder.RegisterService(reflection_.get());
  server_ = builder.BuildAndStart();
  if (server_ == nullptr) {
    return absl::FailedPreconditionError("cannot start the gRPC server");
  }
  Accept(std::move(listening->sockets));
  return absl::OkStatus();
}

// From now on clients have connections, and whoever asks waits until Start().
void RpcServer::Accept(std::vector<Socket> sockets) {
  Acceptor::Options options;
  options.access = options_.access;
  options.descriptors = descriptors_;
  options.on_peer = [this](Stream stream, const PeerIdentity& identity) {
    transport_->Accept(std::move(stream), identity);
  };
  options.on_bad_peer = [this](int fd, const absl::Status& why) {
    transport_->RefuseOpening(fd, why);
  };
  options.on_client = [this](Stream stream, SharedPool::Place place) {
    clients_->Accept(std::move(stream), std::move(place));
  };
  options.on_other = [this](Socket socket, int listener, bool tls,
                            SharedPool::Place place) {
    // Other servers and local commands need this very server.
    FailedClients& failed = loop_->shared()->failed_clients;
    if (failed.recording() && !IsOfCluster(socket.fd()) &&
        failed.TakeRefusal(PeerAddress(socket.fd()))) {
      return;
    }
    if (options_.client_sockets != nullptr) {
      options_.client_sockets->Add(socket.fd());
    }
    grpc_clients_->Take(std::move(socket), listener, tls, std::move(place));
  };
  options.on_stranger = [this](const std::string& from,
                               const absl::Status& why) {
    options_.access->Note(nullptr, from, "connect", "", why);
  };
  options.is_of_cluster = [this](int fd) { return IsOfCluster(fd); };
  acceptor_ = std::make_unique<Acceptor>(poller_.get(), std::move(options));
  poller_->SetTurnEnd([this] { transport_->EndTurn(); });
  acceptor_->Start(std::move(sockets));
  WatchClock();
  poller_->Start();
}

bool RpcServer::IsOfCluster(int fd) const {
  return ComesFromThisHost(fd) || transport_->ComesFromPeer(fd);
}

void RpcServer::WatchClock() {
  poller_->After(kClockLook, [this] {
    // The loop may wait until a time of day, too.
    if (clock_watch_.Look()) loop_->Post([] {});
    WatchClock();
  });
}

RpcServer::~RpcServer() { Shutdown(absl::Now()); }

void RpcServer::Start(RequestHandler* handler, SnapshotProvider* snapshots) {
  handler_ = handler;
  dispatcher_.Start([handler](std::vector<Operation> operations) {
    handler->Submit(std::move(operations));
  });
  const std::shared_ptr<const kv::ClusterMap> map = handler->map();
  transport_->SetMapEpoch(map->epoch);
  for (const char* name : kOtherNames) health_->SetStatus(name, true);
  UpdateHealth();
  key_value_->Start();
  clients_->Start(handler);
  cluster_->Start();
  admin_->Start();
  health_->Start();
  snapshots_->Start(snapshots);
  node_->Start();
  transport_->Start(handler, PeersOf(*map));
  peers_map_ = map;
  loop_->Start(handler, options_.tick_ms, [this] { OnTick(); });
}

void RpcServer::SetPeers(std::shared_ptr<const kv::ClusterMap> map) {
  loop_->Post(
      [this, map = std::move(map)]() mutable { UpdatePeers(std::move(map)); });
}

void RpcServer::UpdatePeers(std::shared_ptr<const kv::ClusterMap> map) {
  // Before Start() or after the stop there is no map to compare with.
  if (handler_ == nullptr || map->epoch <= peers_map_->epoch) return;
  transport_->SetPeers(PeersOf(*map));
  transport_->SetMapEpoch(map->epoch);
  peers_map_ = std::move(map);
}

std::vector<TcpTransport::Peer> RpcServer::PeersOf(const kv::ClusterMap& map) {
  std::vector<TcpTransport::Peer> peers;
  absl::flat_hash_set<raft::NodeId> own_groups;
  for (const kv::GroupInfo& group : map.groups) {
    if (group.Concerns(options_.transport.self))
      own_groups.insert(group.members.begin(), group.members.end());
  }
  absl::flat_hash_set<std::string> addresses;  // in use
  for (const kv::NodeInfo& node : map.nodes) {
    if (node.state != kv::NodeState::kLeft) {
      addresses.insert(node.address.ToString());
    }
  }
  for (const kv::NodeInfo& node : map.nodes) {
    const std::string address = node.address.ToString();
    bool connect = true;
    if (node.state == kv::NodeState::kLeft) {
      // One that was never seen otherwise has no stream to be told on.
      const kv::NodeInfo* before =
          peers_map_ != nullptr ? peers_map_->FindNode(node.id) : nullptr;
      const bool was_there =
          before != nullptr && before->state != kv::NodeState::kLeft;
      auto [it, first] =
          left_until_.try_emplace(node.id, was_there ? ticks_ + kLeftTicks : 0);
      // Where another node has taken its place it is not there any more.
      connect = ticks_ < it->second && !addresses.contains(address);
    }
    peers.push_back({node.id, address, connect, own_groups.contains(node.id)});
  }
  absl::erase_if(left_until_, [&map](const auto& left) {
    return map.FindNode(left.first) == nullptr;
  });
  return peers;
}

void RpcServer::OnTick() {
  ++ticks_;
  key_value_->Tick();
  UpdatePeers(handler_->map());
  const bool time_is_up =
      std::any_of(left_until_.begin(), left_until_.end(),
                  [this](const auto& left) { return left.second == ticks_; });
  if (time_is_up) transport_->SetPeers(PeersOf(*peers_map_));
  if (ticks_ % kHealthTicks == 0 || draining_.load()) UpdateHealth();
}

void RpcServer::UpdateHealth() {
  healthy_ = !draining_.load() && handler_->AllGroupsHaveLeader();
  const bool ready =
      options_.ready ? !draining_.load() && options_.ready() : healthy_;
  // The server as a whole is there for keys and values.
  for (const char* name : {kKeyValueName, kKvStoreName, ""}) {
    health_->SetStatus(name, ready);
  }
}

void RpcServer::SendClientsAway() {
  clients_->SendClientsAway();
  loop_->shared()->failed_clients.OnGoAway();
  // gRPC's core needs the execution context that its callbacks have. The
  // callback runs even though the alarm is destroyed.
  grpc::Alarm().Set(AtOnce(), [this, shared = loop_->shared()](bool /*ok*/) {
    const OpPass pass(&shared->gate);
    if (!pass) return;
    if (SendGrpcGoaways != nullptr) SendGrpcGoaways(server_->c_server());
    loop_->Post([this] {
      key_value_->EndStreams("this server cannot serve; use another server");
    });
  });
}

void RpcServer::CheckConnections() {
  grpc_clients_->connections()->ForgetClosed();
  descriptors_->pool().CloseWithdrawn(MonotonicTime());
}

void RpcServer::Shutdown(absl::Time deadline) {
  if (stopped_ || loop_ == nullptr) return;
  stopped_ = true;
  const std::shared_ptr<RpcShared> shared = loop_->shared();
  if (handler_ != nullptr) {
    draining_.store(true);
    shared->stopping.store(true);
    clients_->BeginStop();
    loop_->Post([this] {
      UpdateHealth();
      key_value_->EndStreams("server is stopping");
      health_->BeginStop();
      snapshots_->BeginStop();
    });
    shared->WaitForCalls(deadline);
  }
  // Only now: writes under way needed the peers.
  if (acceptor_ != nullptr) {
    poller_->Stop();
    clients_->Stop();
    acceptor_->Stop();
    transport_->Stop();
  }
  if (server_ != nullptr) {
    const gpr_timespec until =
        gpr_time_add(gpr_now(GPR_CLOCK_MONOTONIC),
                     gpr_time_from_millis(absl::ToInt64Milliseconds(kGoodbye),
                                          GPR_TIMESPAN));
    server_->Shutdown(until);
  }
  loop_->Shutdown();
  if (key_value_ != nullptr) {
    key_value_->Release();
    cluster_->Release();
    admin_->Release();
    health_->Release();
    snapshots_->Release();
    node_->Release();
  }
  server_.reset();
  // Kept: transport_ and its poller_ for those who still send, loop_ for its
  // events' sake.
  handler_ = nullptr;
  key_value_.reset();
  cluster_.reset();
  admin_.reset();
  health_.reset();
}

}  // namespace kv739::server

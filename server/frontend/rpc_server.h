// Everything of a node that others see: the port, gRPC's services with the
// thread that serves them, and the connections of peers with theirs. An
// acceptor tells who comes for which.
//
//   Create()     binds the port; nothing is served yet
//   transport()  for the handler, which is made next
//   Start()      serves, ticks, connects to the peers
//   Shutdown()   ends in order
//
// The handler must outlive Shutdown(); its answers may come after it and even
// after the server is gone. One thread calls these methods.
#ifndef KV739_SERVER_RPC_SERVER_H_
#define KV739_SERVER_RPC_SERVER_H_

#include <grpcpp/server.h>
#include <grpcpp/server_builder.h>

#include <array>
#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "proto/grpc_clock.h"
#include "raft/v1/raft.grpc.pb.h"
#include "server/frontend/grpc/key_value_service.h"
#include "server/frontend/native/client_port.h"
#include "server/host/client_sockets.h"
#include "server/host/request_handler.h"
#include "server/metrics/condition.h"
#include "server/net/poller.h"
#include "server/os/listen_address.h"
#include "server/peer/acceptor.h"
#include "server/peer/poller_timer.h"
#include "server/peer/tcp_transport.h"
#include "server/rpc/admin_service.h"
#include "server/rpc/cluster_service.h"
#include "server/rpc/credentials.h"
#include "server/rpc/health.h"
#include "server/rpc/node_service.h"
#include "server/rpc/rpc_loop.h"
#include "server/rpc/snapshot_service.h"

namespace kv739::server {

struct RpcServerOptions {
  std::string listen;       // host:port to bind; port 0: any
  std::string also_listen;  // a further one; empty: none
  std::string address;      // what status calls this node; empty: `listen`
  uint32_t tick_ms = 20;
  uint64_t generation = 0;  // of the map that the server starts with
  // One message from a client. A larger one fails its call with
  // RESOURCE_EXHAUSTED.
  int max_receive_bytes = kMaxRequestBytes;
  // Of gRPC's calls and read buffers together. Beyond it gRPC closes idle
  // connections, then cancels calls with RESOURCE_EXHAUSTED.
  size_t max_grpc_bytes = size_t{512} << 20;
  // Per connection; the others wait in their client.
  int max_connection_calls = 4096;
  // With TLS, gRPC clients are asked to reconnect after this time; 0: never.
  uint32_t tls_connection_age_s = 0;
  // They are also asked often enough to have left within this time.
  uint32_t stop_delay_ms = 0;
  KeyValueLimits key_value;
  AdminService::Rules admin;
  TcpTransport::Options transport;  // names cluster and node, too
  SnapshotService::Options snapshots;
  NodeService::Rules node;  // its cluster is the transport's
  // What is wrong with this server, for its status; never blocks.
  std::function<std::vector<std::string>()> problems;
  std::function<std::vector<std::string>()> notices;  // the same
  std::function<Resources()> resources;               // the same
  std::function<EncryptionState()> encryption;        // the same
  std::function<bool()> ready;              // for health checks; the same
  std::shared_ptr<const SlowLog> slow_log;  // may be null
  std::shared_ptr<const History> history;   // the same
  // Gets the sockets of clients; null: nobody needs them. Must outlive the
  // server.
  ClientSockets* client_sockets = nullptr;
  // Null: callers of unary calls are told which server has to answer, and HTTP
  // cannot be served. Must outlive the server.
  CallForwarder* forwarder = nullptr;
  std::shared_ptr<RequestCounts> counts = std::make_shared<RequestCounts>();
  bool forward_by_default = false;  // also calls that do not ask for it
  std::shared_ptr<const Access> access = std::make_shared<Access>();
  Clock* clock = Clock::Real();
};

class RpcServer {
 public:
  // FAILED_PRECONDITION "port N in use"; INVALID_ARGUMENT for no host:port.
  static absl::StatusOr<std::unique_ptr<RpcServer>> Create(
      RpcServerOptions options);
  // Shuts down at once if that was not done.
  ~RpcServer();
  RpcServer(const RpcServer&) = delete;
  RpcServer& operator=(const RpcServer&) = delete;

  const Dispatcher* dispatcher() const { return &dispatcher_; }
  // For the other ports, too.
  const std::shared_ptr<ClientDescriptors>& descriptors() const {
    return descriptors_;
  }
  int port() const { return port_; }
  // What it listens on: "10.0.0.1:4711", ...
  const std::vector<std::string>& listening() const { return listening_; }
  // Drops everything until Start().
  TcpTransport* transport() { return transport_.get(); }
  // On the peers' thread; rings while this server is not shut down.
  std::unique_ptr<WakeTimer> MakeTimer(std::function<void()> wake) {
    return MakePollerTimer(poller_.get(), std::move(wake));
  }

  // Connects to all nodes of the handler's map that have not left, and at each
  // tick to those that it has then. `snapshots` must outlive Shutdown(), too;
  // without it other nodes are told that there are none.
  void Start(RequestHandler* handler, SnapshotProvider* snapshots = nullptr);
  // The same at once. Any thread; nothing for a map that is not newer.
  void SetPeers(std::shared_ptr<const kv::ClusterMap> map);

  // Health says NOT_SERVING from now on; the rest goes on. Any thread.
  void BeginStop() { draining_.store(true); }
  // Whether the server cannot serve right now. Any thread.
  void SetInTrouble(bool in_trouble) {
    loop_->shared()->failed_clients.SetRecording(in_trouble);
  }
  // Asks the gRPC and lib739kv clients that are connected now to leave.
  // Requests in flight get their results, and new connections are served. Any
  // thread, until Shutdown().
  void SendClientsAway();
  // Closes the connections of callers whose credentials were withdrawn, for all
  // protocols. Call it about once per second, on any thread.
  void CheckConnections();
  // Refuses new calls, waits for those under way until the deadline, cancels
  // the rest, ends the peers' streams and joins the thread.
  void Shutdown(absl::Time deadline);

  // Any thread, while the server lives.
  std::vector<PeerState> Peers() const { return transport_->States(); }
  std::array<uint64_t, kRefusalReasons> Refusals() const {
    return transport_->refusals();
  }
  uint64_t RefusedClients() const { return acceptor_->refused_clients(); }
  // Until Shutdown().
  SnapshotService::Stats Snapshots() const { return snapshots_->stats(); }

 private:
  // Ticks between two looks at what health shall say.
  static constexpr int kHealthTicks = 5;
  // Streams to a node that has left stay for so many ticks, for it to be told.
  // Later it may only come and ask.
  static constexpr int64_t kLeftTicks = 250;
  // Between two looks whether the clock was set.
  static constexpr absl::Duration kClockLook = absl::Milliseconds(100);
  // How long the connections get to end in order once all calls have.
  static constexpr absl::Duration kGoodbye = absl::Milliseconds(100);

  explicit RpcServer(RpcServerOptions options);
  absl::Status Listen();
  void Accept(std::vector<Socket> sockets);
  bool IsOfCluster(int fd) const;
  void OnTick();
  // On the peers' thread, which waits for nothing of gRPC's.
  void WatchClock();
  void UpdateHealth();
  // Loop thread, or before it runs.
  std::vector<TcpTransport::Peer> PeersOf(const kv::ClusterMap& map);
  void UpdatePeers(std::shared_ptr<const kv::ClusterMap> map);

  RpcServerOptions options_;
  Dispatcher dispatcher_;
  const std::shared_ptr<ClientDescriptors> descriptors_ =
      std::make_shared<ClientDescriptors>(options_.access);
  std::atomic<bool> draining_{false};
  RequestHandler* handler_ = nullptr;
  int port_ = 0;
  std::vector<std::string> listening_;
  bool stopped_ = false;

  // Loop thread.
  int64_t ticks_ = 0;
  bool healthy_ = false;
  std::shared_ptr<const kv::ClusterMap> peers_map_;
  // Nodes that have left, and until when there are streams to them.
  absl::flat_hash_map<raft::NodeId, int64_t> left_until_;

  // In the order in which they are made, which no one else may change.
  std::unique_ptr<RpcLoop> loop_;
  std::unique_ptr<KeyValueService> key_value_;
  std::unique_ptr<ClusterService> cluster_;
  std::unique_ptr<AdminService> admin_;
  std::unique_ptr<HealthService> health_;
  std::unique_ptr<grpc::Service> reflection_;
  UnaryService<::raft::v1::Raft> raft_service_{CallerMust::kBeNode};
  std::unique_ptr<Poller> poller_;
  std::unique_ptr<TcpTransport> transport_;
  std::unique_ptr<SnapshotService> snapshots_;
  std::unique_ptr<NodeService> node_;
  std::unique_ptr<ClientPort> clients_;
  std::unique_ptr<GrpcDoor> grpc_clients_;
  std::unique_ptr<grpc::Server> server_;
  std::unique_ptr<Acceptor> acceptor_;
  ClockWatch clock_watch_;  // the peers' thread's
};

}  // namespace kv739::server

#endif  // KV739_SERVER_RPC_SERVER_H_

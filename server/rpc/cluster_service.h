// kv739.v1.Cluster: the map and this node's status, as the handler gives
// them. Threads as in key_value_service.h.
#ifndef KV739_SERVER_CLUSTER_SERVICE_H_
#define KV739_SERVER_CLUSTER_SERVICE_H_

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "kv739/v1/cluster.grpc.pb.h"
#include "server/metrics/condition.h"
#include "server/metrics/resources.h"
#include "server/peer/strangers.h"
#include "server/rpc/rpc_loop.h"
#include "server/rpc/unary_call.h"

namespace kv739::server {

class History;
class SlowLog;

// Overwrites `out`. The caller's roles decide which prefixes it shows.
void EncodeMap(const kv::ClusterMap& map, v1::GetMapResponse* out,
               const Caller& caller = nullptr);
void EncodeReplica(const ReplicaStats& stats, uint32_t tick_ms,
                   v1::ReplicaStatus* out);
void EncodeLatencies(const LoopStats& stats, v1::Latencies* out);
void EncodeSize(const SizeStats& size, v1::DataSize* out);
void EncodeResources(const Resources& resources, v1::Resources* out);

class ClusterService {
 public:
  struct Node {
    uint64_t cluster_id = 0;
    raft::NodeId id;
    std::string address;
    std::function<bool()> healthy;  // loop thread
    // What is wrong, in sentences; loop thread. May be left out.
    std::function<std::vector<std::string>()> problems;
    std::function<std::vector<std::string>()> notices;
    uint32_t tick_ms = 0;
    std::function<Resources()> resources = {};  // may be left out
    std::shared_ptr<const SlowLog> slow_log = {};
    std::shared_ptr<const History> history = {};
    std::shared_ptr<Strangers> strangers = {};
    std::function<EncryptionState()> encryption = {};
    std::shared_ptr<const ClientDescriptors> descriptors = {};
  };

  ClusterService(RpcLoop* loop, Node node);

  grpc::Service* service() { return &service_; }
  void Start();
  void Release();

 private:
  static constexpr int kArmedCalls = 8;
  static constexpr int kMaxCalls = 256;
  static constexpr size_t kReportedCallers = 32;

  using MapPool = UnaryPool<v1::GetMapRequest, v1::GetMapResponse>;
  using StatusPool = UnaryPool<v1::GetStatusRequest, v1::GetStatusResponse>;

  void GetMap(MapPool::Call* call);
  void GetStatus(StatusPool::Call* call);

  RpcLoop* const loop_;
  const Node node_;
  const uint64_t start_nanos_;
  UnaryService<v1::Cluster> service_{CallerMust::kBeKnown};
  MapPool get_map_;
  StatusPool get_status_;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_CLUSTER_SERVICE_H_

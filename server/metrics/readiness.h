// The one rule for readiness, which /readyz, gRPC health and systemd report:
// clients may be sent to this server, and the next server may be taken away.
#ifndef KV739_SERVER_METRICS_READINESS_H_
#define KV739_SERVER_METRICS_READINESS_H_

#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/time/time.h"
#include "kv/cluster/cluster_map.h"
#include "server/metrics/condition.h"
#include "server/replica/stats.h"

namespace kv739::server {

// What readiness depends on, apart from the replicas.
struct ServerState {
  raft::NodeId self;
  std::shared_ptr<const kv::ClusterMap> map;
  Condition condition;
  bool stopping = false;
  // Whether requests have a connection to the peer.
  std::function<bool(raft::NodeId)> forwards_to = nullptr;
};

struct ReadinessSources {
  std::function<ServerState()> server;
  // The answer may come on any thread, late, or never.
  std::function<void(absl::AnyInvocable<void(HostStats)>)> host;
};

// A server whose replicas take longer to respond is not ready.
inline constexpr absl::Duration kReplicaTimeout = absl::Seconds(1);

// Empty if the server is ready. `host` is empty if the replicas have not
// responded. Full disks and fenced moves do not count: they affect all servers
// alike, and other requests still work.
std::vector<std::string> WhyNotReady(const ServerState& server,
                                     const std::optional<HostStats>& host);

// Whether missing leaders are the only `reasons`.
bool LacksOnlyLeaders(const std::vector<std::string>& reasons);

// What `reasons` mean for clients. kUnready still passes requests to leaders.
enum class Ability : uint8_t { kStopping, kUnable, kUnready, kReady };
Ability AbilityOf(const std::vector<std::string>& reasons);

// Keeps a recent result of WhyNotReady(). Thread-safe.
class ReadinessMonitor {
 public:
  // Returns the last result. Starts another check if the server is not ready,
  // or if the result is older than kReplicaTimeout.
  std::vector<std::string> Poll(const ReadinessSources& sources,
                                absl::Time now);

 private:
  struct State {
    std::mutex mutex;
    std::vector<std::string> reasons = {"this server is starting"};
    absl::Time started;  // the last check
    bool checking = false;
  };
  // Shared with a check that responds late.
  const std::shared_ptr<State> state_ = std::make_shared<State>();
};

}  // namespace kv739::server

#endif  // KV739_SERVER_METRICS_READINESS_H_

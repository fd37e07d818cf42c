// Turns copied counts into Prometheus families. Names, labels and units are
// decided here and nowhere else; HELP gives the unit of each.
#ifndef KV739_SERVER_METRIC_FAMILIES_H_
#define KV739_SERVER_METRIC_FAMILIES_H_

#include <prometheus/metric_family.h>

#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "kv/cluster/restore_state.h"
#include "server/metrics/condition.h"
#include "server/metrics/process_stats.h"
#include "server/metrics/sync_monitor.h"
#include "server/replica/stats.h"
#include "server/request/redis_counts.h"
#include "server/request/request_counts.h"
#include "server/wal/wal.h"

namespace kv739::server {

// This node's side of its stream to one peer.
struct PeerConnectionStats {
  std::string peer;  // host:port
  bool connected = false;
  uint64_t queued_bytes = 0;
  uint64_t connects = 0;          // streams that were established
  uint64_t dropped_messages = 0;  // no connection, or its queue was full
};

// All that one scrape tells. What is not known is left out.
struct MetricsSource {
  bool healthy = false;
  bool ready = false;
  uint64_t host_timeouts = 0;
  std::optional<HostStats> host;
  std::optional<wal::WalStats> wal;
  std::optional<SyncMonitor::Snapshot> syncs;
  std::vector<PeerConnectionStats> peers;
  Condition condition;
  kv::RestoreState restore;
  kv::Namespaces namespaces;
  uint64_t now_unix_ms = 0;
  std::optional<uint64_t> refused_clients;
  const RequestCounts* requests = nullptr;
  const RedisCounts* redis = nullptr;
  uint64_t log_lines_dropped = 0;
  std::optional<ProcessStats> process;
};

// `address_of` gives the host:port of a node. No two samples have the same name
// and labels: of two nodes at one address, which a server is that has lost its
// disk and come back, the newer one is told.
std::vector<prometheus::MetricFamily> MakeMetricFamilies(
    const MetricsSource& source,
    const std::function<std::string(raft::NodeId)>& address_of);

}  // namespace kv739::server

#endif  // KV739_SERVER_METRIC_FAMILIES_H_

// This server's last hour, in intervals of about ten seconds. It is kept in
// memory and measured by the monotonic clock.
//
// Threads: any.
#ifndef KV739_SERVER_RPC_HISTORY_H_
#define KV739_SERVER_RPC_HISTORY_H_

#include <cstdint>
#include <deque>
#include <functional>
#include <mutex>

#include "kv739/v1/cluster.pb.h"
#include "raft/types.h"
#include "server/base/clock.h"
#include "server/metrics/resources.h"
#include "server/replica/stats.h"
#include "server/request/request_counts.h"

namespace kv739::server {

class History {
 public:
  // `cpu_nanos` returns the CPU time of the process, and must not block.
  History(raft::NodeId self, const Clock* clock,
          std::function<uint64_t()> cpu_nanos);

  // To be called about once a second. After true, it returns false until
  // Record() has been called.
  bool Due();
  // Ends an interval.
  void Record(const HostStats& stats, const Resources& resources,
              const RequestCounts& counts);
  // Adds the intervals that ended in the last `seconds`, and then the open one
  // with the resources of `out`. The open interval ends now, so a reader can
  // tell the age of every point without trusting this server's wall clock.
  void Report(uint32_t seconds, const HostStats& stats,
              v1::GetStatusResponse* out) const;

 private:
  // Since the start of the process.
  struct Totals {
    uint64_t nanos = 0;  // the monotonic clock
    uint64_t cpu_nanos = 0;
    uint64_t reads = 0;
    uint64_t writes = 0;
    uint64_t replica_errors = 0;
    uint64_t front_end_errors = 0;
    v1::Latencies latencies;
  };
  struct Interval {
    uint64_t end_nanos = 0;
    v1::HistoryPoint point;
  };

  Totals ReadTotals(const HostStats& stats) const;
  // From `last_` to `now`.
  v1::HistoryPoint MakePoint(const Totals& now, const HostStats& stats) const;

  const raft::NodeId self_;
  const Clock* const clock_;
  const std::function<uint64_t()> cpu_nanos_;

  mutable std::mutex mutex_;  // guards what follows
  Totals last_;               // at the end of the newest interval
  uint64_t last_wall_ms_;
  bool recording_ = false;
  std::deque<Interval> intervals_;  // oldest first; at most 720
};

}  // namespace kv739::server

#endif  // KV739_SERVER_RPC_HISTORY_H_

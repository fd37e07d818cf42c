// Logs the role changes of one replica, each with its reason.
//
// Winning and losing the leadership are always logged. Other lines are bounded,
// and what exceeds a bound is logged at level debug:
//   - Of the campaigns without a leader in between, the 1st, 10th, 100th, ...
//   - For each group, 20 lines at once, then one every 10 seconds.
//   - For the server, 200 lines at once, then one per second.
//
// Threads: one at a time.
#ifndef KV739_SERVER_LOG_ROLE_LOG_H_
#define KV739_SERVER_LOG_ROLE_LOG_H_

#include <cstdint>

#include "raft/ready.h"
#include "raft/types.h"
#include "server/base/clock.h"
#include "server/log/logging.h"

namespace kv739::server {

class RoleLog {
 public:
  static constexpr uint64_t kGroupBurst = 20;
  static constexpr uint64_t kServerBurst = 200;

  explicit RoleLog(raft::GroupId group, const Clock* clock = Clock::Real(),
                   LogLimit* server_limit = ServerLimit())
      : group_(group),
        group_limit_(10, clock, kGroupBurst),
        server_limit_(server_limit) {}

  void Report(const raft::RoleChange& change);

 private:
  static LogLimit* ServerLimit();
  // At level info if the line is `notable` and within the limits.
  void WriteLimited(LogRecord record, bool notable = true);

  const raft::GroupId group_;
  LogLimit group_limit_;
  LogLimit* const server_limit_;
  uint64_t campaigns_ = 0;  // since the group last had a leader
  uint64_t suppressed_ = 0;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_LOG_ROLE_LOG_H_

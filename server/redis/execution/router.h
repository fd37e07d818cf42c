// Decides where a batch runs that reads in order to write: at the server that
// leads the group of its first key if it can, and otherwise here. The leader's
// side is in remote_batches.h.
//
// Threads: the listener's.
#ifndef KV739_SERVER_REDIS_EXECUTION_ROUTER_H_
#define KV739_SERVER_REDIS_EXECUTION_ROUTER_H_

#include <string>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "server/redis/execution/deadlines.h"
#include "server/redis/execution/outcome.h"
#include "server/redis/execution/scheduler.h"

namespace kv739::redis {

class Router {
 public:
  Router(Backend* backend, const EngineOptions* options,
         const Deadlines* deadlines)
      : backend_(backend), options_(*options), deadlines_(*deadlines) {}

  // Sets the place of a batch that needs these keys, and returns its lane.
  Lane Place(Batch* batch, const std::vector<std::string>& keys);
  // Makes one attempt at the leader.
  void Forward(BatchPtr batch, OnOutcome done);

 private:
  Outcome OutcomeOf(Batch* batch, kv::Result result);
  Outcome Declined(Batch* batch, bool for_a_while);

  Backend* const backend_;
  const EngineOptions& options_;
  const Deadlines& deadlines_;
  // Until then the batches of a group run here.
  absl::flat_hash_map<raft::GroupId, absl::Duration> declined_until_;
};

}  // namespace kv739::redis

#endif  // KV739_SERVER_REDIS_EXECUTION_ROUTER_H_

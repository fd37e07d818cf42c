// What a replica shares with its queues and tasks, and the rejections that they
// have in common. Only the owner of the replica's loop may use it.
#ifndef KV739_SERVER_REPLICA_REPLICA_CONTEXT_H_
#define KV739_SERVER_REPLICA_REPLICA_CONTEXT_H_

#include <cstdint>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "kv/apply/state_machine.h"
#include "raft/core.h"
#include "server/base/clock.h"
#include "server/membership/map_holder.h"
#include "server/replica/group_clock.h"
#include "server/replica/own_requests.h"
#include "server/replica/replica_options.h"
#include "server/replica/turn.h"

namespace kv739::server {

class ReplicaTask;
struct LoopContext;

struct ReplicaContext {
  const HostOptions& options;
  const raft::GroupId group;
  MapHolder* const maps;
  raft::Random* const random;
  Clock* const clock;
  LoopContext* const loop;
  const std::shared_ptr<kv::StateMachine>& machine;
  const std::unique_ptr<raft::Core>& core;  // a rebuild replaces it
  GroupClock group_clock;

  uint64_t ticks = 0;      // also counts those that the replica rested for
  uint64_t map_floor = 0;  // the machine's
  // The last terms in which it has reached each of these steps as the leader.
  raft::Term clock_runs_in;
  raft::Term dates_checked_in;
  raft::Term ready_in;
  ReplicaTask* transactions = nullptr;
  const std::shared_ptr<OwnRequests> own = std::make_shared<OwnRequests>();
  bool tasks_requested = false;  // entries or reads, since the last proposal

  // It leads and has applied all entries of earlier terms, so its clock counts.
  bool ClockRuns() const {
    return core->IsLeader() && clock_runs_in == core->term();
  }
  // It has also added any downtime to the clocks of its slots.
  bool Ready() const { return core->IsLeader() && ready_in == core->term(); }
  kv::Millis Now(uint64_t now_nanos) const;
  // The request met an intent, or a key whose time is up.
  void Block(Operation request, const Turn& turn) const;

  kv::Result Refusal(const Operation& operation, kv::Code code,
                     std::string message) const;
  kv::Result NotLeader(const Operation& operation) const;
  void Refuse(Operation& operation, kv::Code code, std::string message,
              Turn& turn) const {
    turn.Answer(operation, Refusal(operation, code, std::move(message)));
  }
  void RefuseAll(std::vector<Operation> operations, const std::string& why,
                 Turn& turn) const;
  // Of requests that were checked by a map from before a restore closed or
  // opened its keys. That may happen while they wait.
  bool RefuseIfOutdated(Operation& operation, Turn& turn) const;
  void RefuseOutdated(std::vector<Operation>* operations, Turn& turn) const;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_REPLICA_REPLICA_CONTEXT_H_

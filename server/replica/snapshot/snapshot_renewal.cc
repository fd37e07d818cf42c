// The seed of a recovery. It replaces its own state as a snapshot would, so a
// crash at any step leaves what the next start already knows how to handle.
#include <utility>

#include "server/log/logging.h"
#include "server/replica/replica.h"
#include "server/replica/snapshot/snapshot_replica.h"

namespace kv739::server {

bool ReplicaSnapshots::ApplyWholeLog(raft::Term term) {
  if (state_ != State::kNormal) return false;
  receiver_.Drop();
  raft::Core& core = *replica_->core_;
  if (core.term() < term || core.commit() < core.last_index()) {
    core.CommitWholeLog(term);
  }
  // The term must be durable before a state of that term is.
  return !core.HasReady() && persisted_ >= submitted_ &&
         core.applied() == core.last_index();
}

void ReplicaSnapshots::Renew(kv::Renewal renewal) {
  state_ = State::kCommitting;
  replica_->machine_->ExpectReload();
  context_->background->Run([context = *context_, group = replica_->group_,
                             renewal = std::move(renewal), number = ++commit_] {
    if (!context.gate->Enter()) return;
    const absl::Status status = kv::RenewState(context.engine, group, renewal);
    context.post(group, [number, status, start = renewal.start](
                            Replica& replica, Turn& turn) {
      ReplicaSnapshots& self = replica.snapshots();
      if (self.state_ != State::kCommitting || self.commit_ != number) return;
      self.state_ = State::kNormal;
      if (status.ok()) {
        self.failure_ = self.Switch(start, turn);
      } else {
        LogWarn(EventType::kStorage, replica.group(),
                ": cannot write the recovered state: ", status.ToString());
      }
    });
    context.gate->Leave();
  });
}

}  // namespace kv739::server

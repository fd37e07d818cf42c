// New groups. One begins with a single voter, the node that the map names: that
// makes the group's first replica, and the others get it as every new member
// gets its replica.
//
// A group is made once. A node that has any trace of it, if only a vote in the
// log, does not make it again: an old map may still say that it should. So one
// that loses its replica in between leaves a group that was never there, which
// the directory gives up for another one (server/membership/cluster_planner.h).
#include <utility>

#include "server/base/background.h"
#include "server/host/loop.h"
#include "server/log/logging.h"
#include "server/replica/replica_store.h"

namespace kv739::server {
namespace {

absl::StatusOr<std::unique_ptr<kv::StateMachine>> NewMachine(
    kv::Engine* engine, raft::GroupId group, raft::NodeId self,
    const std::optional<kv::SlotTable>& slots) {
  raft::Configuration alone;
  alone.voters = {self};
  absl::Status status =
      kv::StateMachine::Create(engine, group, alone, slots ? &*slots : nullptr);
  // Before its log begins, which would otherwise be one without a state.
  if (status.ok()) status = engine->Flush();
  if (!status.ok()) return status;
  return kv::StateMachine::Open(engine, group);
}

}  // namespace

void Loop::MakeGroup(raft::GroupId group) {
  context_.CheckOwner();
  if (stopping_ || Find(group) != nullptr || retired_.contains(group) ||
      hard_states_.contains(group) || !being_made_.insert(group).second) {
    return;
  }
  parts_.background->Run([this, group] {
    Post([this, group,
          machine = NewMachine(parts_.engine, group, options_.self,
                               FirstSlots(*parts_.maps->Get(), group))](
             Turn& turn) mutable {
      GroupMade(group, std::move(machine), turn);
    });
  });
}

void Loop::GroupMade(raft::GroupId group,
                     absl::StatusOr<std::unique_ptr<kv::StateMachine>> machine,
                     Turn& turn) {
  being_made_.erase(group);
  if (!machine.ok()) {
    LogWarn(EventType::kMembership, group,
            ": cannot create the group: ", machine.status().ToString());
    // A part of its state may be stored, and the group may be given up.
    if (!Find(group) && retired_.try_emplace(group).second) RemoveData(group);
    return;
  }
  turn.writes.push_back(FirstWrite(group));
  absl::Status status = Insert(BeginReplica(group, *std::move(machine)));
  if (!status.ok()) {
    parts_.on_failure(status);
    return;
  }
  LogInfo(EventType::kMembership, group,
          ": created, with this server as its first voter");
  TakeMap(turn);  // it may have been given up meanwhile
}

}  // namespace kv739::server

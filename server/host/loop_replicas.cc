// Replicas that come to a node and go from it, as the cluster map says.
//
// A replica comes vacant, with the first message of its group; a snapshot fills
// it. When it goes, its log is dropped first, all but the hard state, so that a
// vote once given is never forgotten; then its data. After a crash in between
// the next start finds data without a log and removes it, whatever its map
// says: the map that made the replica go may not be on the disk yet.
#include <algorithm>
#include <utility>
#include <vector>

#include "kv/directory/directory.h"
#include "raft/planted.h"
#include "server/base/background.h"
#include "server/host/loop.h"
#include "server/log/logging.h"
#include "server/replica/snapshot/snapshot_replica.h"

namespace kv739::server {

absl::Status Loop::Insert(HostedReplica hosted) {
  auto replica = Replica::Create(options_, std::move(hosted), parts_.maps,
                                 random_.get(), parts_.clock, &context_);
  if (!replica.ok()) return replica.status();
  {
    const std::lock_guard lock(published_mutex_);
    machines_[(*replica)->group()] = (*replica)->reader();
  }
  by_group_[(*replica)->group()] = replica->get();
  Activate(replica->get());
  replicas_.push_back(*std::move(replica));
  leaderless_.fetch_add(1, std::memory_order_relaxed);
  return absl::OkStatus();
}

Replica* Loop::MakeVacant(raft::GroupId group) {
  const MapHolder::Map map = parts_.maps->Get();
  const kv::GroupInfo* info = map->FindGroup(group);
  if (info == nullptr || !info->Concerns(options_.self)) return nullptr;
  return MakeVacantSeed(group);
}

Replica* Loop::MakeVacantSeed(raft::GroupId group) {
  if (stopping_ || retired_.contains(group)) return nullptr;
  HostedReplica hosted;
  hosted.group = group;
  hosted.machine = kv::StateMachine::Vacant(parts_.engine, group);
  if (auto known = hard_states_.extract(group); !known.empty()) {
    hosted.state.hard_state = known.mapped();
    hosted.state.hard_state.commit = raft::Index();
  }
  if (auto lost = lost_ends_.extract(group); !lost.empty()) {
    hosted.lost_end = lost.mapped();
  }
  if (absl::Status status = Insert(std::move(hosted)); !status.ok()) {
    parts_.on_failure(status);
    return nullptr;
  }
  LogInfo(EventType::kMembership, group,
          ": new replica created, waiting for a snapshot");
  return Find(group);
}

void Loop::TakeMap(Turn& turn) {
  context_.CheckOwner();
  const MapHolder::Map map = parts_.maps->Get();
  const RecoveryGuard::Rules recovery = context_.recovery->Get();
  std::vector<Replica*> gone;
  for (const auto& replica : replicas_) {
    const kv::GroupInfo* group = map->FindGroup(replica->group());
    if (group != nullptr && group->Concerns(options_.self)) continue;
    // The recovery that has not begun yet may choose it.
    if (recovery != nullptr && recovery->order.id != map->recovery.order.id &&
        recovery->order.Find(replica->group()) != nullptr) {
      continue;
    }
    // It was formed behind that map.
    if (group == nullptr && replica->group() >= map->NextGroup()) continue;
    if (group != nullptr && replica->VotesSince() > group->settled) {
      LogInfo(EventType::kMembership, group->id,
              ": keeping the replica: the cluster map of epoch ", map->epoch,
              " does not list this server, but is older than the ",
              "Raft log, which does");
      continue;
    }
    gone.push_back(replica.get());
  }
  for (Replica* replica : gone) {
    LogInfo(EventType::kMembership, replica->group(),
            ": this server is no longer a member");
    Retire(replica, turn);
  }
  // The planner's status must not contradict a pause or resume that the caller
  // has already been told of.
  if (std::exchange(balancing_, map->balancing) != map->balancing &&
      !stopping_ && !KV739_PLANTED(H6_balancing_status_lags)) {
    const Replica* metadata = Find(kv::kDirectoryGroup);
    if (metadata != nullptr && metadata->IsLeader()) Keep(turn);
  }
  for (const auto& replica : replicas_) {
    if (!replica->IsLeader()) continue;
    replica->WakeTasks();
    replica->Touch(turn);
  }
}

void Loop::Discard(raft::GroupId group, raft::LogPosition end, Turn& turn) {
  Replica* replica = Find(group);
  if (stopping_ || replica == nullptr || !replica->snapshots().discarding()) {
    return;
  }
  lost_ends_[group] = end;
  Retire(replica, turn);
}

void Loop::Retire(Replica* replica, Turn& turn) {
  const raft::GroupId group = replica->group();
  {
    const std::lock_guard lock(published_mutex_);
    machines_.erase(group);
  }
  replica->Retire(turn);
  PublishLeader(replica->group(), {});
  if (!replica->leader()) {
    leaderless_.fetch_sub(1, std::memory_order_relaxed);
  }
  std::erase(turn.touched, replica);
  std::erase(active_, replica);
  by_group_.erase(group);
  local_slots_->Remove(group);
  sizes_.Remove(group);
  const auto it =
      std::find_if(replicas_.begin(), replicas_.end(),
                   [&](const auto& other) { return other.get() == replica; });
  retired_[group] = std::move(*it);
  replicas_.erase(it);
  // This server is about to stop, and may have the only copy of some writes.
  // The data of a replacement may be hidden below the mount of this disk.
  const MapHolder::Map map = parts_.maps->Get();
  if (map->recovery.order.IsLost(options_.self) ||
      map->IsReplaced(options_.self)) {
    return;
  }

  // Whatever it has under way in the log is done before this.
  hard_states_[group] = replica->hard_state();
  wal::GroupWrite log;
  log.group = group;
  log.hard_state = hard_states_[group];
  log.hard_state->commit = raft::Index();
  log.remove_group = true;
  turn.writes.push_back(std::move(log));
  DurableGroup durable;
  durable.replica = replica;
  durable.log_removed = true;
  turn.durable.push_back(std::move(durable));
}

void Loop::HandleDurable(DurableEvent event, Turn& turn) {
  // The next write may be under way already; what was gathered goes anyway.
  turn.log_busy = false;
  context_.gathering.Synced(turn.now_nanos);
  TouchWaiting(turn);
  for (DurableGroup& group : event.groups) {
    if (group.log_removed) {
      RemoveData(group.replica->group());
    } else if (!group.replica->retired()) {
      group.replica->Persisted(group.position);
      group.replica->Touch(turn);
    }
  }
}

void Loop::TouchWaiting(Turn& turn) {
  for (raft::GroupId group : waiting_) {
    Replica* replica = Find(group);
    if (replica == nullptr) continue;
    replica->LookAgain();
    replica->Touch(turn);
  }
  waiting_.clear();
}

void Loop::RemoveData(raft::GroupId group) {
  parts_.background->Run([this, group] {
    absl::Status status =
        kv::StateMachine::Remove(parts_.engine, group, parts_.install_dir);
    Post([this, group, status](Turn&) {
      if (absl::IsResourceExhausted(status)) return undeleted_.push_back(group);
      if (!status.ok()) {
        // What is left is found and removed at the next start.
        LogWarn(EventType::kStorage, group,
                ": cannot delete the replica's data: ", status.ToString());
      } else {
        LogInfo(EventType::kMembership, group, ": deleted the replica's data");
      }
      retired_.erase(group);
    });
  });
}

}  // namespace kv739::server

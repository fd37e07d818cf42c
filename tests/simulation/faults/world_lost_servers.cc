#include "tests/simulation/faults/world_lost_servers.h"

#include <algorithm>
#include <iterator>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "server/membership/forced_cancel.h"
#include "server/membership/group_changes.h"
#include "server/replica/replica.h"
#include "tests/simulation/faults/world_removals.h"
#include "tests/simulation/machine/sim_server.h"
#include "tests/simulation/workloads/world_requests.h"
#include "tests/simulation/world.h"

namespace kv739::world {

LostServers::LostServers(World* world, uint64_t seed)
    : world_(world), random_(seed) {
  constexpr std::optional<MoveStep> kSteps[] = {
      std::nullopt,      MoveStep::kExport, MoveStep::kImport,
      MoveStep::kCopied, MoveStep::kFence,  MoveStep::kFence};
  step_ = kSteps[random_.Below(std::size(kSteps))];
  response_ = static_cast<Response>(random_.Below(4));
}

void LostServers::Start() {
  if (!step_) WatchFormation();
}

void LostServers::WatchFormation() {
  if (world_->calm() || !dead_.empty()) return;
  if (const auto map = world_->NewestMap()) {
    for (const kv::GroupInfo& group : map->groups) {
      // At any stage of it, or just after.
      if (random_.Chance(1, 4)) Kill(*map, group);
    }
  }
  world_->queue().Add(world_->now() + 50 * kMillisecond,
                      [this] { WatchFormation(); });
}

void LostServers::OnStep(MoveStep step, uint64_t move) {
  if (step != step_ || !world_->profile().has(Fault::kLostServers)) return;
  // Not within the step of the server that reports this.
  world_->queue().Add(world_->now(), [this, move] {
    const auto map = world_->NewestMap();
    const kv::SlotMove* open = map == nullptr ? nullptr : map->FindMove(move);
    if (open != nullptr) Kill(*map, *map->FindGroup(open->to));
  });
}

void LostServers::Kill(const kv::ClusterMap& map, const kv::GroupInfo& group) {
  if (world_->calm() || !dead_.empty()) return;
  for (const auto& server : world_->servers()) {
    if (server->suspect()) return;
  }
  // No data may be lost with them.
  for (const kv::GroupInfo& other : map.groups) {
    const auto is_in = [&](raft::NodeId node) { return other.Concerns(node); };
    if (absl::c_none_of(group.target, is_in)) continue;
    if (other.id == kv::kDirectoryGroup ||
        absl::c_linear_search(map.slots, other.id) ||
        world_->slots().MayHaveTakenOver(other.id)) {
      return;
    }
  }
  const size_t size = group.target.size();
  const size_t count = random_.Chance(1, 5)
                           ? random_.Between(1, (size - 1) / 2)
                           : random_.Between(size / 2 + 1, size);
  dead_ = group.target;
  while (dead_.size() > count) {
    dead_.erase(dead_.begin() + random_.Below(dead_.size()));
  }
  for (raft::NodeId node : dead_) world_->Bury(world_->FindServer(node));
  for (const kv::GroupInfo& other : map.groups) {
    if (!IsLost(other)) continue;
    ++world_->result().lost_groups;
    world_->slots().OnGroupLost(other.id);
  }
  Respond();
}

bool LostServers::IsDead(raft::NodeId node) const {
  return absl::c_binary_search(dead_, node);
}

bool LostServers::IsLost(const kv::GroupInfo& group) const {
  if (dead_.empty()) return false;
  const auto lacks_majority = [this](const std::vector<raft::NodeId>& voters) {
    const auto dead = static_cast<size_t>(absl::c_count_if(
        voters, [this](raft::NodeId node) { return IsDead(node); }));
    return dead > 0 && 2 * dead >= voters.size();
  };
  bool lost = lacks_majority(group.members);
  // A new group may have added voters without having reported them yet.
  SimServer* const first = world_->FindServer(group.members.front());
  if (group.members.size() == 1 && first != nullptr && first->running()) {
    first->host()->ForEachReplica([&](const server::Replica& replica) {
      if (replica.group() != group.id) return;
      lost |= lacks_majority(replica.core().Status().configuration.voters);
    });
  }
  return lost;
}

std::string LostServers::Unfinished(const kv::ClusterMap& map) const {
  for (const kv::GroupInfo& group : map.groups) {
    if (!IsLost(group)) continue;
    return absl::StrCat("lost group ", group.id.value(), " is not closed");
  }
  if (response_ != Response::kRemoveServers) return "";
  for (raft::NodeId id : dead_) {
    const kv::NodeInfo* node = map.FindNode(id);
    if (node == nullptr || node->state == kv::NodeState::kLeft) continue;
    return absl::StrCat("dead server ", node->address.ToString(),
                        " is not removed");
  }
  return "";
}

void LostServers::Respond() {
  const uint64_t wait = random_.Between(500, 4'000) * kMillisecond;
  world_->queue().Add(world_->now() + wait, [this] {
    if (const auto map = world_->NewestMap()) {
      for (const kv::GroupInfo& group : map->groups) {
        if (IsLost(group)) RespondTo(*map, group);
      }
      if (response_ == Response::kRemoveServers && !Unfinished(*map).empty()) {
        RequestRemoval(world_, dead_);
      }
    }
    Respond();
  });
}

void LostServers::RespondTo(const kv::ClusterMap& map,
                            const kv::GroupInfo& group) {
  for (const kv::SlotMove& move : map.moves) {
    if (move.to != group.id) continue;
    if (response_ == Response::kForce || world_->slots().IsFenced(move.id)) {
      return Force(move.id);
    }
    if (response_ == Response::kNothing) continue;
    world_->journal().Note("operator cancels", move.id);
    ProposeChange(world_, kv::CancelMove{move.id});
  }
  if (response_ != Response::kRemoveGroup) return;
  world_->journal().Note("operator removes group", group.id.value());
  RequestChanges(world_, [id = group.id](const kv::ClusterMap& now,
                                         const server::IsThere& is_there) {
    return AsChanges(server::PlanDrain(now, id, /*undo=*/false, is_there));
  });
}

void LostServers::Force(uint64_t move) {
  world_->journal().Note("operator forces", move);
  const bool fenced = world_->slots().IsFenced(move);
  RequestChanges(
      world_,
      [move](const kv::ClusterMap& map, const server::IsThere& is_there) {
        return server::PlanForcedCancel(map, move, is_there);
      },
      [this, fenced] { world_->result().fences_forced += fenced ? 1 : 0; });
}

}  // namespace kv739::world

#include "tests/simulation/world_growth.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "kv/cluster/slot_plan.h"
#include "tests/simulation/sim_server.h"
#include "tests/simulation/world.h"

namespace kv739::world {

server::PlannerOptions Growth::Planner() {
  server::PlannerOptions options;
  options.calm_ticks = 100;
  options.retire_ticks = 300;
  options.hold_ticks = 200;
  options.lost_ticks = 150;
  return options;
}

void Growth::Act() {
  for (const auto& server : world_->servers()) {
    if (!server->later() || server->has_identity() || server->gone() ||
        server->state() != SimServer::State::kDown) {
      continue;
    }
    server->Start(true);
    if (random_.Chance(1, 3)) return;  // the others come later
  }
  const auto map = world_->NewestMap();
  if (map == nullptr) return;
  const raft::GroupId group = map->groups[random_.Below(map->groups.size())].id;
  switch (random_.Below(6)) {
    case 0:
      return Propose(kv::DrainGroup{group});
    case 1:
      return Propose(kv::DrainGroup{group, /*undo=*/true});
    case 2:
      return Propose(kv::SetBalancing{kv::Balancing::kPaused});
    case 3:
      // As the planner does for a busy leader. Of few groups, to keep it short.
      if (map->groups.size() <= 2 && random_.Chance(1, 2)) {
        return Propose(kv::AddSiblings{});
      }
      [[fallthrough]];
    default:
      return Propose(kv::SetBalancing{kv::Balancing::kOn});
  }
}

std::string Growth::Unfinished(const kv::ClusterMap& map) {
  if (map.balancing == kv::Balancing::kPaused) {
    Propose(kv::SetBalancing{kv::Balancing::kOn});
    return "balancing is paused";
  }
  for (const kv::GroupInfo& group : map.groups) {
    if (group.state == kv::GroupState::kServing) continue;
    return absl::StrCat("group ", group.id.value(),
                        group.state == kv::GroupState::kForming
                            ? " is not formed"
                            : " is not closed");
  }
  return map.feature_level == 0 || kv::PlanSlots(map).empty()
             ? ""
             : "slots are not balanced";
}

void Growth::Propose(kv::DirectoryChange change) {
  SimServer* const leader = world_->LeaderOf(kv::kDirectoryGroup);
  if (leader == nullptr) return;
  leader->Deliver([leader, change = std::move(change)] {
    leader->host()->ProposeDirectoryChange(
        change, [](const server::DirectoryAnswer&) {});
  });
}

}  // namespace kv739::world

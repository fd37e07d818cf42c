#include "tests/simulation/faults/world_growth.h"

#include "kv/cluster/slot_plan.h"
#include "tests/simulation/faults/world_elections.h"
#include "tests/simulation/machine/sim_server.h"
#include "tests/simulation/workloads/world_requests.h"
#include "tests/simulation/world.h"

namespace kv739::world {

server::PlannerOptions Growth::Planner(const Profile& profile) {
  server::PlannerOptions options;
  options.calm_ticks = 100;
  options.retire_ticks = 300;
  options.hold_ticks = 200;
  options.lost_ticks = 150;
  options.give_up_ticks = 500;
  options.report_ticks = 100;
  options.zone_ticks = 50;
  if (profile.has(Fault::kElections)) {
    // Longer than any term of group 0.
    const uint64_t ticks = Elections::kMostMillis * 3 / 2 / options.tick_ms;
    options.calm_ticks = options.hold_ticks = options.lost_ticks = ticks;
    options.retire_ticks = ticks;
  }
  return options;
}

void Growth::Act() {
  for (const auto& server : world_->servers()) {
    if (!server->later() || server->has_identity() || server->gone() ||
        server->state() != SimServer::State::kDown) {
      continue;
    }
    server->Start(true);
    if (random_.Chance(1, 5)) return;  // the others come later
  }
  const auto map = world_->NewestMap();
  if (map == nullptr) return;
  const raft::GroupId group = map->groups[random_.Below(map->groups.size())].id;
  switch (random_.Below(6)) {
    case 0:
      return ProposeChange(world_, kv::DrainGroup{group});
    case 1:
      return ProposeChange(world_, kv::DrainGroup{group, /*undo=*/true});
    case 2:
      return ProposeChange(world_, kv::SetBalancing{kv::Balancing::kPaused});
    case 3:
      // As the planner does for a busy leader. Of few groups, to keep it short.
      if (map->groups.size() <= 2 && random_.Chance(1, 2)) {
        return ProposeChange(world_, kv::AddSiblings{});
      }
      [[fallthrough]];
    default:
      return ProposeChange(world_, kv::SetBalancing{kv::Balancing::kOn});
  }
}

std::string Growth::Unfinished(const kv::ClusterMap& map) {
  if (map.balancing == kv::Balancing::kPaused) {
    ProposeChange(world_, kv::SetBalancing{kv::Balancing::kOn});
    return "balancing is paused";
  }
  if (HasIdleSpares(world_, map)) return "the spares do not form a group";
  // SmallDisks knows the shares that are due there.
  if (world_->profile().has(Fault::kSmallDisks)) return "";
  return kv::PlanSlots(map).empty() ? "" : "slots are not balanced";
}

bool HasIdleSpares(World* world, const kv::ClusterMap& map) {
  const auto runs = [world](raft::NodeId id) {
    const SimServer* server = world->FindServer(id);
    return server != nullptr && server->running();
  };
  size_t needed = map.group_size;
  // One is kept for each dead voter.
  for (const auto& [node, places] : map.Places()) needed += runs(node) ? 0 : 1;
  size_t spares = 0;
  for (raft::NodeId spare : map.Spares()) {
    spares += runs(spare) && !map.FindNode(spare)->set_free ? 1 : 0;
  }
  return spares >= needed;
}

}  // namespace kv739::world

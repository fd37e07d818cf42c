#include "tests/simulation/faults/world_removals.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "server/membership/removal_plan.h"
#include "tests/simulation/machine/sim_server.h"
#include "tests/simulation/workloads/world_requests.h"
#include "tests/simulation/world.h"

namespace kv739::world {

void RequestRemoval(World* world, std::vector<raft::NodeId> servers,
                    std::function<void()> accepted) {
  uint64_t mask = 0;
  for (raft::NodeId id : servers) {
    world->NoteRemoval(id);
    if (const SimServer* server = world->FindServer(id)) {
      mask |= uint64_t{1} << server->index();
    }
  }
  world->journal().Note("operator removes", mask);
  RequestChanges(
      world,
      [world, servers = std::move(servers)](const kv::ClusterMap& map,
                                            const server::IsThere& is_there) {
        const auto absent = std::ranges::count_if(
            map.nodes, [&](const auto& node) { return !is_there(node.id); });
        if (2 * absent > map.group_size) ++world->result().removals_in_outages;
        return server::PlanRemoval(map, servers, is_there);
      },
      std::move(accepted));
}

void Removals::Act() {
  const auto map = world_->NewestMap();
  if (map == nullptr) return;
  // A smaller group might not survive corruption that nobody has noticed yet.
  for (const auto& server : world_->servers()) {
    if (server->suspect()) return;
  }
  std::vector<raft::NodeId> servers;
  for (const kv::NodeInfo& node : map->nodes) {
    if (node.state == kv::NodeState::kActive) servers.push_back(node.id);
  }
  const size_t count = random_.Between(1, random_.Chance(1, 3) ? 10 : 5);
  while (servers.size() > count) {
    servers.erase(servers.begin() + random_.Below(servers.size()));
  }
  if (!map->opened()) return;  // no server has reported its disk space
  RequestRemoval(world_, servers, [this, servers] {
    ++world_->result().removals;
    must_leave_.insert(servers.begin(), servers.end());
    if (!random_.Chance(1, 3)) return;
    // Replacing a server takes a few milliseconds here; draining takes seconds.
    const uint64_t wait = random_.Below(random_.Chance(1, 2) ? 50 : 6'000);
    world_->queue().Add(world_->now() + wait * kMillisecond,
                        [this, servers] { Undo(servers); });
  });
}

void Removals::Undo(std::vector<raft::NodeId> servers) {
  if (world_->calm()) return;
  if (random_.Chance(1, 2)) servers.resize(random_.Between(1, servers.size()));
  may_stay_.insert(servers.begin(), servers.end());
  world_->journal().Note("operator undoes", servers.size());
  RequestChanges(
      world_,
      [servers = std::move(servers)](const kv::ClusterMap& map,
                                     const server::IsThere& is_there) {
        return server::PlanRemovalUndo(map, servers, is_there);
      },
      [this] { ++world_->result().removals_undone; });
}

std::string Removals::Unfinished(const kv::ClusterMap& map) const {
  for (raft::NodeId id : must_leave_) {
    const kv::NodeInfo* node = map.FindNode(id);
    if (node == nullptr || node->state == kv::NodeState::kLeft ||
        may_stay_.contains(id)) {
      continue;
    }
    return absl::StrCat("the removal of ", node->address.ToString(),
                        " was accepted and then forgotten");
  }
  return "";
}

}  // namespace kv739::world

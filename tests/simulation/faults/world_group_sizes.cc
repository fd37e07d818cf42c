#include "tests/simulation/faults/world_group_sizes.h"

#include <algorithm>
#include <vector>

#include "absl/strings/str_cat.h"
#include "server/membership/group_changes.h"
#include "tests/simulation/faults/world_growth.h"
#include "tests/simulation/machine/sim_server.h"
#include "tests/simulation/workloads/world_requests.h"
#include "tests/simulation/world.h"

namespace kv739::world {

void GroupSizes::Act() {
  const auto map = world_->NewestMap();
  if (map == nullptr) return;
  if (requested_ && random_.Chance(1, 2)) return ResizeNextGroups();
  requested_ = true;
  const kv::SetGroupSize change{map->group_size == 3 ? 5u : 3u};
  world_->journal().Note("operator sets size", change.size);
  RequestChanges(
      world_,
      [change](const kv::ClusterMap&, const server::IsThere&) -> Changes {
        return std::vector<kv::DirectoryChange>{change};
      },
      [this] { ResizeNextGroups(); });
}

// A smaller group might not survive corruption that nobody has noticed yet.
bool GroupSizes::MayResize() const {
  return std::ranges::none_of(
      world_->servers(), [](const auto& server) { return server->suspect(); });
}

void GroupSizes::ResizeNextGroups() {
  if (!MayResize()) return;
  RequestChanges(
      world_,
      [this](const kv::ClusterMap& map,
             const server::IsThere& is_there) -> Changes {
        const server::ResizePlan plan = server::PlanResize(map, is_there);
        std::vector<kv::DirectoryChange> steps;
        for (const kv::GroupTarget& change : plan.changes) {
          if (change.expected != plan.changes.front().expected) break;
          steps.emplace_back(kv::SetTarget{change});
          Result& result = world_->result();
          ++(change.target.size() < change.expected.size() ? result.shrunk
                                                           : result.grown);
        }
        return steps;
      });
}

std::string GroupSizes::Unfinished(const kv::ClusterMap& map) {
  const bool resizes = requested_ || world_->result().removals_in_outages > 0;
  for (const kv::GroupInfo& group : map.groups) {
    if (std::max(group.members.size(), group.target.size()) <= map.group_size)
      continue;
    if (resizes && !MayResize()) break;
    if (resizes) ResizeNextGroups();
    return absl::StrCat("group ", group.id.value(), " has more than ",
                        map.group_size, " voters");
  }
  // Other worlds have the planner's long waits, and gain no spares.
  const bool forms = world_->profile().changes_groups();
  return forms && HasIdleSpares(world_, map) ? "the spares do not form a group"
                                             : "";
}

}  // namespace kv739::world

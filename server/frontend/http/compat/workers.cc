#include "server/frontend/http/compat/workers.h"

#include <algorithm>

#include "absl/strings/str_cat.h"

namespace kv739::http_frontend {
namespace {

bool HasMember(const kv::GroupInfo* group, raft::NodeId node) {
  return group != nullptr &&
         std::find(group->members.begin(), group->members.end(), node) !=
             group->members.end();
}

}  // namespace

std::vector<Worker> WorkersOf(const kv::ClusterMap& map) {
  std::vector<Worker> workers;
  for (const kv::NodeInfo& node : map.nodes) {
    if (node.state == kv::NodeState::kLeft) continue;
    workers.push_back({absl::StrCat("w", workers.size() + 1), &node});
  }
  return workers;
}

std::string WorkerAt(const kv::ClusterMap& map, absl::string_view address) {
  for (const Worker& worker : WorkersOf(map)) {
    if (worker.node->address.ToString() == address) return worker.name;
  }
  return std::string(address);
}

Placement PlacementOf(const kv::ClusterMap& map, absl::string_view key,
                      absl::string_view leader, const IsUp& is_up) {
  const kv::GroupInfo* const group =
      map.FindGroup(map.OwnerOf(map.SlotOf(key)));
  Placement placement;
  placement.synchronous.push_back(WorkerAt(map, leader));
  const size_t majority = group == nullptr ? 1 : group->members.size() / 2 + 1;
  for (const Worker& worker : WorkersOf(map)) {
    if (!HasMember(group, worker.node->id) || !is_up(worker.node->id) ||
        worker.name == placement.synchronous.front()) {
      continue;
    }
    (placement.synchronous.size() < majority ? placement.synchronous
                                             : placement.asynchronous)
        .push_back(worker.name);
  }
  return placement;
}

std::vector<bool> SlotsOf(const kv::ClusterMap& map, const Worker& worker) {
  std::vector<bool> slots(map.slots.size());
  for (const kv::GroupInfo& group : map.groups) {
    if (!HasMember(&group, worker.node->id)) continue;
    for (size_t slot = 0; slot < slots.size(); ++slot) {
      if (map.slots[slot] == group.id) slots[slot] = true;
    }
  }
  return slots;
}

}  // namespace kv739::http_frontend

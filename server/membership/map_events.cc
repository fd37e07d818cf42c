#include "server/membership/map_events.h"

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"

namespace kv739::server {
namespace {

const char* NodeStateChange(kv::NodeState before, kv::NodeState now) {
  if (now == kv::NodeState::kLeft) return "was removed from the cluster";
  if (now == kv::NodeState::kLeaving) return "is leaving the cluster";
  return before == kv::NodeState::kLeaving ? "is no longer leaving the cluster"
                                           : "was added to the cluster";
}

// A server that a map does not list has not joined yet, or has left long ago.
void AddServerEvents(const kv::ClusterMap& before, const kv::ClusterMap& now,
                     std::vector<MapEvent>* events) {
  const auto add = [events](const kv::NodeInfo& node, kv::NodeState from,
                            kv::NodeState to) {
    if (from == to) return;
    events->push_back({EventType::kMembership,
                       absl::StrCat("server ", node.address.ToString(), " ",
                                    NodeStateChange(from, to))});
  };
  for (const kv::NodeInfo& node : before.nodes) {
    const kv::NodeInfo* const later = now.FindNode(node.id);
    add(node, node.state,
        later == nullptr ? kv::NodeState::kLeft : later->state);
  }
  for (const kv::NodeInfo& node : now.nodes) {
    if (before.FindNode(node.id) != nullptr) continue;
    add(node, kv::NodeState::kLeft, node.state);
  }
}

// One event for all groups of `map` that `other` lacks.
void AddGroupEvent(const kv::ClusterMap& map, const kv::ClusterMap& other,
                   const char* verb, std::vector<MapEvent>* events) {
  std::vector<uint64_t> ids;
  for (const kv::GroupInfo& group : map.groups) {
    if (other.FindGroup(group.id) == nullptr) ids.push_back(group.id.value());
  }
  if (ids.empty()) return;
  const bool one = ids.size() == 1;
  events->push_back(
      {EventType::kMembership,
       absl::StrCat(one ? "group " : "groups ", absl::StrJoin(ids, ", "),
                    one ? " was " : " were ", verb)});
}

void AddRestoreEvents(const kv::RestoreState& before,
                      const kv::RestoreState& now,
                      std::vector<MapEvent>* events) {
  const auto add = [events](uint64_t id, const char* what) {
    events->push_back({EventType::kBackup, absl::StrCat("restore ", id, what)});
  };
  const auto role = [](const kv::Standby& standby) -> std::string {
    if (!standby.follows()) return standby.demoted ? "demoted" : "a primary";
    return standby.reached.empty() ? "being rebuilt as a standby" : "a standby";
  };
  if (role(before.standby) != role(now.standby)) {
    events->push_back(
        {EventType::kBackup, "the cluster is " + role(now.standby)});
  }
  if (before.standby.follows() || now.standby.follows()) return;
  const bool is_new = now.begun > before.begun;
  if (before.running && (is_new || !now.running)) add(before.begun, " ended");
  if (is_new) add(now.begun, " started");
  if (is_new && !now.running) add(now.begun, " ended");
}

void AddNamespaceEvents(const kv::Namespaces& before, const kv::Namespaces& now,
                        std::vector<MapEvent>* events) {
  const auto add = [events](const kv::Namespace& one, const char* what) {
    events->push_back(
        {EventType::kStorage, absl::StrCat("namespace ", one.name, what)});
  };
  const auto find = [](const kv::Namespaces& all, const kv::Namespace& one) {
    const kv::Namespace* const found = kv::FindByPrefix(all, one.prefix);
    const bool same = found != nullptr && found->prefix == one.prefix &&
                      found->name == one.name;
    return same ? found : nullptr;
  };
  for (const kv::Namespace& one : before) {
    if (find(now, one) == nullptr) add(one, " was removed");
  }
  for (const kv::Namespace& one : now) {
    const kv::Namespace* const earlier = find(before, one);
    if (earlier == nullptr) {
      add(one, " was added");
    } else if (static_cast<const kv::NamespaceSettings&>(one) !=
               static_cast<const kv::NamespaceSettings&>(*earlier)) {
      add(one, " has new settings");
    }
    const bool was_full = earlier != nullptr && earlier->full;
    if (one.full && !was_full) {
      events->push_back(
          {EventType::kStorage, kv::DescribeFull(one, *one.full)});
    }
    if (was_full && !one.full) add(one, " has space again");
  }
}

}  // namespace

std::vector<MapEvent> MapEvents(const kv::ClusterMap& before,
                                const kv::ClusterMap& now, raft::NodeId self) {
  std::vector<MapEvent> events;
  const kv::GroupInfo* const metadata = before.FindGroup(raft::GroupId(0));
  if (before.epoch == now.epoch || metadata == nullptr ||
      !metadata->Concerns(self)) {
    return events;
  }
  AddServerEvents(before, now, &events);
  AddGroupEvent(now, before, "added", &events);
  AddGroupEvent(before, now, "removed", &events);
  AddRestoreEvents(before.restore, now.restore, &events);
  AddNamespaceEvents(before.namespaces, now.namespaces, &events);
  return events;
}

}  // namespace kv739::server

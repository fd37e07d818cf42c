#include "client/admin/report/check_view.h"

#include <algorithm>

#include "absl/strings/str_format.h"
#include "kv/text/text.h"

namespace kv739::admin {
namespace {

using Json = nlohmann::ordered_json;

std::string AddressOf(const v1::GetMapResponse& map, uint64_t id) {
  for (const v1::Node& node : map.nodes()) {
    if (node.id() == id) return node.address();
  }
  return absl::StrFormat("node %016x", id);
}

}  // namespace

bool CheckView::Finds() const {
  return std::any_of(
      groups.begin(), groups.end(), [](const CheckedGroupView& group) {
        return !group.problem.empty() ||
               std::any_of(group.replicas.begin(), group.replicas.end(),
                           [](const CheckedReplicaView& replica) {
                             return !replica.finding.empty();
                           });
      });
}

CheckedGroupView BuildCheckedGroup(uint64_t group, const std::string& leader,
                                   const v1::CheckResponse& response,
                                   const v1::GetMapResponse& map) {
  CheckedGroupView view{
      group, leader, "the leader returned no result for this group", {}};
  for (const v1::CheckedGroup& checked : response.groups()) {
    if (checked.group() != group) continue;
    view.problem.clear();
    for (const v1::CheckedReplica& replica : checked.replicas()) {
      view.replicas.push_back({AddressOf(map, replica.node()), replica.index(),
                               replica.hash(), replica.keys(),
                               replica.finding()});
    }
  }
  return view;
}

Json CheckJson(const CheckView& view) {
  Json json = {{"ok", !view.Finds()}, {"groups", Json::array()}};
  for (const CheckedGroupView& group : view.groups) {
    Json g = {
        {"id", group.id},
        {"leader", group.leader.empty() ? Json(nullptr) : Json(group.leader)}};
    if (!group.problem.empty()) g["problem"] = group.problem;
    g["replicas"] = Json::array();
    for (const CheckedReplicaView& replica : group.replicas) {
      g["replicas"].push_back({{"server", replica.server},
                               {"index", replica.index},
                               {"hash", HexId(replica.hash)},
                               {"keys", replica.keys},
                               {"finding", replica.finding}});
    }
    json["groups"].push_back(std::move(g));
  }
  return json;
}

}  // namespace kv739::admin

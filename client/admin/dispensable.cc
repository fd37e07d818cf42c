#include "client/admin/dispensable.h"

#include <cstdint>
#include <map>
#include <vector>

#include "absl/strings/str_cat.h"
#include "kv/base/plural.h"

namespace kv739::client {
namespace {

// The healthy replicas of one group, by node id.
using LiveReplicas = std::map<uint64_t, const v1::ReplicaStatus*>;
using StatusByAddress = std::map<std::string, v1::GetStatusResponse>;

struct Objection {
  std::string reason;     // empty: none
  bool may_pass = false;  // without anyone's help
};

LiveReplicas FindLiveReplicas(raft::GroupId group,
                              const StatusByAddress& statuses) {
  LiveReplicas replicas;
  for (const auto& [address, status] : statuses) {
    for (const v1::ReplicaStatus& replica : status.replicas()) {
      if (replica.group() == group.value() && replica.fault().empty() &&
          !status.stopping()) {
        replicas[status.node()] = &replica;
      }
    }
  }
  return replicas;
}

// True also if there are no `voters`, as outside a joint configuration.
template <typename Ids>
bool MajorityHas(uint64_t index, const Ids& voters, const LiveReplicas& live) {
  int count = 0;
  for (const uint64_t voter : voters) {
    const auto found = live.find(voter);
    if (found != live.end() && found->second->commit() >= index) ++count;
  }
  return voters.empty() || count > voters.size() / 2;
}

// `goals` keeps each group's commit index of the first look, so that members
// can reach it under load.
Objection CheckGroupWithout(const kv::GroupInfo& group,
                            const StatusByAddress& statuses,
                            std::map<raft::GroupId, uint64_t>* goals) {
  const std::string name = absl::StrCat("group ", group.id.value());
  const LiveReplicas live = FindLiveReplicas(group.id, statuses);
  size_t voters = 0;
  for (const raft::NodeId member : group.members) {
    voters += live.count(member.value());
  }
  if (voters <= group.members.size() / 2) {
    return {absl::StrCat(name, " has no majority: ",
                         kv::Counted(voters, "voter is", "voters are"),
                         " running, of ", group.members.size())};
  }
  const v1::ReplicaStatus* leader = nullptr;
  for (const auto& [node, replica] : live) {
    if (replica->role() == v1::LEADER &&
        (leader == nullptr || replica->term() > leader->term())) {
      leader = replica;
    }
  }
  if (leader == nullptr) return {name + " has no leader", true};
  const uint64_t goal =
      goals->emplace(group.id, leader->commit()).first->second;
  if (MajorityHas(goal, leader->voters(), live) &&
      MajorityHas(goal, leader->outgoing(), live)) {
    return {};
  }
  return {name + " has no majority that is up to date", true};
}

Objection CheckGroupsWithout(Servers* servers, const kv::Address& server,
                             std::map<raft::GroupId, uint64_t>* goals) {
  if (!servers->Refresh()) return {"no server of the cluster can be reached"};
  const kv::ClusterMap& map = servers->map();
  std::vector<std::string> others;
  std::vector<raft::NodeId> own;  // an address can have had several ids
  for (const kv::NodeInfo& node : map.nodes) {
    if (node.address == server) {
      own.push_back(node.id);
    } else if (node.state != kv::NodeState::kLeft) {
      others.push_back(node.address.ToString());
    }
  }
  const StatusByAddress statuses = servers->Statuses(others);
  for (const kv::GroupInfo& group : map.groups) {
    bool needed = group.id.value() == 0;  // it admits the new server
    for (const raft::NodeId id : own) needed = needed || group.Concerns(id);
    if (!needed) continue;
    Objection objection = CheckGroupWithout(group, statuses, goals);
    if (!objection.reason.empty()) return objection;
  }
  return {};
}

}  // namespace

std::string WhyDataIsNeeded(Servers* servers, const kv::Address& server) {
  const absl::Time end = admin::SteadyNow() + absl::Seconds(15);
  std::map<raft::GroupId, uint64_t> goals;
  while (true) {
    const Objection objection = CheckGroupsWithout(servers, server, &goals);
    if (!objection.may_pass || admin::SteadyNow() >= end || !servers->Pause()) {
      return objection.reason;
    }
  }
}

}  // namespace kv739::client

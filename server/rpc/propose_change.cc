#include "server/rpc/propose_change.h"

#include <algorithm>
#include <memory>
#include <string>
#include <utility>

namespace kv739::server {
namespace {

// Who leads the directory, as far as this node can tell.
std::string LeaderHint(const kv::ClusterMap& map, const HostStats& stats,
                       const IsThere& is_there) {
  for (const ReplicaStats& replica : stats.replicas) {
    if (replica.group != kv::kDirectoryGroup) continue;
    const kv::NodeInfo* node = map.FindNode(replica.core.soft.leader);
    return node == nullptr ? "" : node->address.ToString();
  }
  // Not a member: any of them knows better.
  const kv::GroupInfo* group = map.FindGroup(kv::kDirectoryGroup);
  if (group == nullptr) return "";
  for (raft::NodeId id : group->members) {
    const kv::NodeInfo* node = map.FindNode(id);
    if (node != nullptr && is_there(id)) return node->address.ToString();
  }
  return "";
}

bool Leads(const HostStats& stats) {
  return std::any_of(stats.replicas.begin(), stats.replicas.end(),
                     [](const ReplicaStats& replica) {
                       return replica.group == kv::kDirectoryGroup &&
                              replica.core.soft.role == raft::Role::kLeader;
                     });
}

// Proposes the changes from the last to the first, until one fails.
void ProposeReversed(const DirectoryParts& parts,
                     std::vector<kv::DirectoryChange> changes,
                     DirectoryDone done) {
  const kv::DirectoryChange next = std::move(changes.back());
  changes.pop_back();
  parts.propose(next, [parts, rest = std::move(changes),
                       done = std::move(done)](DirectoryAnswer answer) mutable {
    if (!answer.status.ok() || rest.empty()) {
      done(std::move(answer));
      return;
    }
    ProposeReversed(parts, std::move(rest), std::move(done));
  });
}

}  // namespace

void ChangeMembers(RequestHandler* handler, const DirectoryParts& parts,
                   MemberPlan plan, DirectoryDone done) {
  ChangeMembersInSteps(
      handler, parts,
      [parts, plan = std::move(plan)](const kv::ClusterMap& map) mutable
      -> absl::StatusOr<std::vector<kv::DirectoryChange>> {
        absl::StatusOr<kv::DirectoryChange> change = plan(map);
        const absl::Status status =
            change.ok() ? CheckDrained(map, *change, parts) : change.status();
        if (!status.ok()) return status;
        return std::vector<kv::DirectoryChange>{*std::move(change)};
      },
      std::move(done));
}

void ChangeMembersInSteps(RequestHandler* handler, const DirectoryParts& parts,
                          MemberSteps plan, DirectoryDone done) {
  handler->CollectStats([handler, parts, plan = std::move(plan),
                         done =
                             std::move(done)](const HostStats& stats) mutable {
    const std::shared_ptr<const kv::ClusterMap> map = handler->map();
    DirectoryAnswer answer;
    if (!Leads(stats)) {
      answer.status = absl::UnavailableError(
          "this server is not the leader of the metadata group (group 0) and "
          "does not know the leader");
      answer.leader = LeaderHint(*map, stats, parts.is_there);
      done(std::move(answer));
      return;
    }
    auto changes = plan(*map);
    if (!changes.ok() || changes->empty()) {
      answer.status = changes.status();
      answer.epoch = map->epoch;
      done(std::move(answer));
      return;
    }
    std::reverse(changes->begin(), changes->end());
    ProposeReversed(parts, *std::move(changes), std::move(done));
  });
}

}  // namespace kv739::server

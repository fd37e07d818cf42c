#include "client/admin/report/small_cluster.h"

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "kv/cluster/single_server.h"

namespace kv739::admin {
namespace {

bool HasOnlyItsFirstGroup(const ClusterView& view) {
  return view.groups.size() == 1 &&
         absl::c_any_of(view.groups.front().members,
                        [&view](const MemberView& member) {
                          return kv::BeganAsSingle(view.cluster_id,
                                                   raft::NodeId(member.node));
                        });
}

}  // namespace

bool IsSingleServer(const ClusterView& view) {
  return HasOnlyItsFirstGroup(view) && view.groups.front().members.size() == 1;
}

void AddGrowthAdvice(ClusterView* view) {
  if (!HasOnlyItsFirstGroup(*view)) return;
  const GroupView& group = view->groups.front();
  const auto voters = absl::c_count_if(
      group.members,
      [](const MemberView& member) { return member.place != "joining"; });
  if (voters > 2) return;
  view->notices.push_back(absl::StrCat(
      voters == 1 ? "no redundancy: one server has the only copy of the data; "
                    "to survive a failure, add two servers"
                  : "with two voters, the cluster stops if either fails; add a "
                    "third server",
      " (`kv739 member add` or `kv739d --join`)"));
  for (const MemberView& member : group.members) {
    if (member.place != "joining" || member.reachable) continue;
    view->notices.push_back(absl::StrCat(
        member.server, " has not finished joining; start it again, or run ",
        "`kv739 member remove ", member.server, "`"));
  }
}

}  // namespace kv739::admin

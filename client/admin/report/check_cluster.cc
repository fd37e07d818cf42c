#include "client/admin/report/check_cluster.h"

#include <algorithm>
#include <map>
#include <string>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "client/admin/report/status_model.h"
#include "client/admin/steady_time.h"

namespace kv739::admin {

absl::StatusOr<CheckView> CheckCluster(ClusterClient* client,
                                       std::optional<uint64_t> group,
                                       absl::Duration timeout,
                                       const std::string* requester) {
  const absl::Time end = SteadyNow() + timeout;
  const ClusterAnswers answers = client->Ask(std::min(kPerServer, timeout / 4));
  const ClusterView cluster = BuildView(answers, client->file());
  if (cluster.groups.empty()) {
    return absl::UnavailableError(cluster.problems.empty()
                                      ? "no server returned the cluster map"
                                      : cluster.problems.back());
  }
  if (group.has_value() && cluster.FindGroup(*group) == nullptr) {
    return absl::NotFoundError(
        absl::StrCat("no such group: ", *group, "; the groups are ",
                     absl::StrJoin(cluster.groups, ", ",
                                   [](std::string* out, const GroupView& g) {
                                     absl::StrAppend(out, g.id);
                                   })));
  }
  std::map<std::string, v1::CheckRequest> led;
  CheckView view;
  for (const GroupView& g : cluster.groups) {
    if (group.has_value() && g.id != *group) continue;
    if (g.leader.empty()) {
      view.groups.push_back({g.id, "", "no leader", {}});
    } else {
      led[g.leader].add_groups(g.id);
    }
  }
  std::map<std::string, v1::CheckResponse> responses;
  std::vector<Rpc> calls;
  calls.reserve(led.size());
  for (const auto& [leader, request] : led) {
    calls.push_back({leader, &request, &responses[leader]});
  }
  client->CallAll(&calls, {.timeout = absl::Ceil(end - SteadyNow(),
                                                 absl::Milliseconds(100)),
                           .requester = requester});
  for (const Rpc& call : calls) {
    for (const uint64_t id : led[call.address].groups()) {
      view.groups.push_back(
          call.status.ok()
              ? BuildCheckedGroup(id, call.address, responses[call.address],
                                  *answers.map)
              : CheckedGroupView{id,
                                 call.address,
                                 std::string(call.status.message()),
                                 {},
                                 IsDenial(call.status)});
    }
  }
  std::sort(view.groups.begin(), view.groups.end(),
            [](const CheckedGroupView& a, const CheckedGroupView& b) {
              return a.id < b.id;
            });
  return view;
}

}  // namespace kv739::admin

#include "client/command/report/check_cluster.h"

#include <algorithm>
#include <map>
#include <string>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "client/command/report/status_model.h"
#include "client/command/report/steady_time.h"

namespace kv739::command {
namespace {

// How long one server may take to say which groups it leads.
constexpr absl::Duration kToSayWhoLeads = absl::Seconds(1);

}  // namespace

absl::StatusOr<CheckView> CheckCluster(ClusterClient* client,
                                       std::optional<uint64_t> group,
                                       absl::Duration timeout,
                                       const std::string* asker) {
  const absl::Time end = SteadyNow() + timeout;
  const ClusterAnswers answers =
      client->Ask(std::min(kToSayWhoLeads, timeout / 4));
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
  const auto responses = client->Check(
      led, absl::Ceil(end - SteadyNow(), absl::Milliseconds(100)), asker);
  for (const auto& [leader, request] : led) {
    const absl::StatusOr<v1::CheckResponse>& response = responses.at(leader);
    for (const uint64_t id : request.groups()) {
      view.groups.push_back(
          response.ok()
              ? BuildCheckedGroup(id, leader, *response, *answers.map)
              : CheckedGroupView{id,
                                 leader,
                                 std::string(response.status().message()),
                                 {},
                                 IsDenial(response.status())});
    }
  }
  std::sort(view.groups.begin(), view.groups.end(),
            [](const CheckedGroupView& a, const CheckedGroupView& b) {
              return a.id < b.id;
            });
  return view;
}

}  // namespace kv739::command

#include "client/admin/report/check_cluster.h"

#include <algorithm>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/time/clock.h"
#include "client/admin/report/status_model.h"
#include "client/admin/steady_time.h"

namespace kv739::admin {
namespace {

// How long a group may lack a leader or a member before that is a finding.
constexpr absl::Duration kElectionTime = absl::Seconds(5);
constexpr absl::Duration kBetweenAttempts = absl::Milliseconds(100);

using CheckedGroups = std::map<uint64_t, CheckedGroupView>;

// Checks the groups in `due`, and leaves those there that lacked a leader or
// lost it meanwhile.
void CheckOnce(ClusterClient* client, const ClusterAnswers& answers,
               const ClusterView& cluster, const CallOptions& options,
               std::set<uint64_t>* due, CheckedGroups* checked) {
  std::map<std::string, v1::CheckRequest> led;
  for (const GroupView& g : cluster.groups) {
    if (!due->contains(g.id)) continue;
    if (g.leader.empty()) {
      (*checked)[g.id] = {g.id, "", "no leader", {}};
      if (g.out_of_reach)
        (*checked)[g.id].problem = absl::StrCat("it", kOutOfReach);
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
  client->CallAll(&calls, options);
  for (const Rpc& call : calls) {
    const bool lost_leader = absl::IsUnavailable(call.status) ||
                             absl::IsFailedPrecondition(call.status) ||
                             absl::IsNotFound(call.status);
    for (const uint64_t id : led[call.address].groups()) {
      if (!lost_leader) due->erase(id);
      (*checked)[id] =
          call.status.ok()
              ? BuildCheckedGroup(id, call.address, responses[call.address],
                                  *answers.map)
              : CheckedGroupView{id,
                                 call.address,
                                 std::string(call.status.message()),
                                 {},
                                 IsDenial(call.status),
                                 lost_leader};
    }
  }
}

}  // namespace

absl::StatusOr<CheckView> CheckCluster(ClusterClient* client,
                                       std::optional<uint64_t> group,
                                       absl::Duration timeout,
                                       const std::string* requester,
                                       absl::Duration per_gib) {
  absl::Time end = SteadyNow() + timeout;
  const absl::Duration per_server = std::min(kPerServer, timeout / 4);
  ClusterAnswers answers = client->Ask(per_server);
  ClusterView cluster = BuildView(answers, client->file());
  uint64_t bytes = 0;
  for (const ServerAnswer& server : answers.servers) {
    bytes = std::max(bytes, server.response.resources().data_bytes());
  }
  end += per_gib * static_cast<int64_t>(bytes >> 30);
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
  std::set<uint64_t> due;
  for (const GroupView& g : cluster.groups) {
    if (group.value_or(g.id) == g.id) due.insert(g.id);
  }
  // A leader would not wait for the report of a server that is restarting.
  const auto recovers = [&](const GroupView& g) {
    const auto is_late = [](const auto& m) { return m.lags || !m.running; };
    return due.contains(g.id) &&
           (!cluster.Settled() || absl::c_any_of(g.members, is_late));
  };
  const absl::Time until = SteadyNow() + std::min(kElectionTime, timeout / 8);
  CheckedGroups checked;
  for (absl::Duration waited;;) {
    const bool waits =
        SteadyNow() < until && absl::c_any_of(cluster.groups, recovers);
    const absl::Duration left =
        absl::Ceil(end - SteadyNow(), absl::Milliseconds(100));
    const CallOptions options = {.timeout = left, .requester = requester};
    if (!waits) CheckOnce(client, answers, cluster, options, &due, &checked);
    const absl::Time failed = SteadyNow();
    if (absl::c_any_of(due,
                       [&](uint64_t id) { return checked[id].interrupted; })) {
      waited = absl::ZeroDuration();
    }
    if (!waits && (due.empty() || waited >= kElectionTime ||
                   end - failed < 3 * per_server))
      break;
    absl::SleepFor(kBetweenAttempts);
    answers = client->Ask(per_server);
    cluster = BuildView(answers, client->file());
    waited += SteadyNow() - failed;
  }
  CheckView view;
  for (auto& [id, one] : checked) view.groups.push_back(std::move(one));
  return view;
}

}  // namespace kv739::admin

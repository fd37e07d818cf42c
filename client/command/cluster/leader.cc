// leader: transfers leadership to a server or a zone.
#include <string>

#include "absl/strings/str_cat.h"
#include "client/admin/report/outages.h"
#include "client/command/base/option_values.h"
#include "client/command/cluster/survey.h"
#include "client/command/commands.h"
#include "kv/base/types.h"

namespace kv739::command {
namespace {

using Json = nlohmann::ordered_json;

// A transfer takes an election timeout at most; then the answer is that it
// did not happen.
constexpr absl::Duration kTransfer = absl::Seconds(5);

int LeaderMove(Context& context, uint64_t group, const std::string& to) {
  Survey cluster;
  if (const int code = FetchMap(context, &cluster)) return code;
  const GroupView* found = cluster.view.FindGroup(group);
  if (found == nullptr) {
    return context.Fail(kUsage, absl::StrCat("no such group: ", group));
  }
  if (found->leader.empty()) {
    return context.Fail(kUnreachable, WhyLeaderless(cluster.view, group));
  }
  const std::string target = to.empty() ? to : cluster.client->MappedName(to);
  if (target == found->leader) {
    context.Show(
        absl::StrCat("group ", group, ": ", target, " is already the leader\n"),
        {{"group", group}, {"from", target}, {"leader", target}});
    return kOk;
  }
  v1::TransferLeaderRequest request;
  request.set_group(group);
  request.set_target(target);
  const auto moved = cluster.client->Call<v1::TransferLeaderResponse>(
      found->leader, request, {context.Timeout(kTransfer)});
  if (!moved.ok()) {
    return FailChange(context,
                      absl::StrCat("cannot transfer the leadership of group ",
                                   group, " from ", found->leader),
                      moved.status());
  }
  context.changed = true;
  context.Show(
      absl::StrCat("group ", group, ": leadership moved from ", found->leader,
                   " to ", moved->leader(), "\n"),
      {{"group", group}, {"from", found->leader}, {"leader", moved->leader()}});
  return kOk;
}

// An empty `zone` ends the preference.
int LeaderPrefer(Context& context, const std::string& zone) {
  Survey cluster;
  if (const int code = FindDirectoryLeader(context, &cluster)) return code;
  v1::SetLeaderZoneRequest request;
  request.set_zone(zone);
  if (const int code = MakeChange<v1::SetLeaderZoneResponse>(
          context, cluster, "cannot set the leaders' zone", request)) {
    return code;
  }
  context.Confirm(zone.empty() ? "leaders prefer no zone"
                               : "leaders now move to zone " + zone,
                  {{"leader_zone", zone.empty() ? Json(nullptr) : Json(zone)}});
  return kOk;
}

}  // namespace

void AddLeader(Command* app) {
  Command* leader = app->AddParent("leader", "Transfer leadership");
  auto* const group = app->Keep<uint64_t>();
  auto* const to = app->Keep<std::string>();
  Command* move = leader->Add(
      "move", "Transfer a group's leadership to another server",
      {"kv739 leader move 0 db2:50051"},
      [group, to](Context& c) { return LeaderMove(c, *group, *to); });
  AddGroupArgument(move, group);
  move->add_option(
          "TARGET", *to,
          "New leader's host:port (default: the most up-to-date follower)")
      ->check(MayBeEmpty());
  Command* prefer =
      leader->Add("prefer", "Keep leaders in one zone while it is available",
                  {"kv739 leader prefer rack1", "kv739 leader prefer --none"},
                  [to](Context& c) { return LeaderPrefer(c, *to); });
  prefer->add_option("ZONE", *to, "The zone that leaders move to");
  prefer->add_flag("--none", *app->Keep(false),
                   "Spread leaders over all zones again");
  prefer->require_option(1);
}

}  // namespace kv739::command

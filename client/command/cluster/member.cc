// member: the servers of each group.
#include <algorithm>
#include <map>
#include <set>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "client/command/base/option_values.h"
#include "client/command/base/progress.h"
#include "client/command/cluster/server.h"
#include "client/command/cluster/survey.h"
#include "client/command/commands.h"
#include "client/command/report/table.h"
#include "client/command/report/wait_view.h"
#include "kv/base/edit_distance.h"

namespace kv739::command {
namespace {

using Json = nlohmann::ordered_json;

constexpr size_t kNamedPlaces = 8;

struct GroupRole {
  uint64_t group = 0;
  std::string role;  // "leader", "voter", "learner", "joining", "leaving"
};

std::vector<GroupRole> PlacesOf(const ClusterView& view, const v1::Node& node) {
  std::vector<GroupRole> places;
  if (node.state() == v1::LEFT) return places;
  for (const GroupView& group : view.groups) {
    for (const MemberView& member : group.members) {
      if (member.node != node.id()) continue;
      const bool leads = group.leader == member.server && member.reachable;
      places.push_back({group.id, leads            ? "leader"
                                  : member.learner ? "learner"
                                                   : member.place});
    }
  }
  return places;
}

// Each, or how many of which kind when they are many.
std::string PlacesText(const std::vector<GroupRole>& places) {
  if (places.size() <= kNamedPlaces) {
    return absl::StrJoin(places, ", ",
                         [](std::string* out, const GroupRole& place) {
                           absl::StrAppend(out, place.group, " ", place.role);
                         });
  }
  std::map<std::string, int> roles;
  for (const GroupRole& place : places) ++roles[place.role];
  return absl::StrCat(
      places.size(), " groups: ",
      absl::StrJoin(roles, ", ", [](std::string* out, const auto& role) {
        absl::StrAppend(out, role.second, " ", role.first);
      }));
}

// The id of each name, or what is wrong with one.
absl::Status CheckNames(const v1::GetMapResponse& map,
                        const std::vector<std::string>& names) {
  std::vector<std::string> known;
  for (const v1::Node& node : map.nodes()) {
    if (node.state() != v1::LEFT) known.push_back(node.address());
  }
  std::set<std::string> seen;
  for (const std::string& name : names) {
    if (std::find(known.begin(), known.end(), name) == known.end()) {
      const std::string near = kv::NearestName(name, known);
      return absl::InvalidArgumentError(absl::StrCat(
          "no such server: ", Escape(name),
          near.empty() ? "; the servers are " + absl::StrJoin(known, ", ")
                       : "; did you mean " + near + "?"));
    }
    if (!seen.insert(name).second) {
      return absl::InvalidArgumentError("server listed twice: " + name);
    }
  }
  return absl::OkStatus();
}

// The group has these voters, or is to have them.
bool IsTarget(const GroupView& group, const std::vector<std::string>& servers) {
  return std::set<std::string>(group.target.begin(), group.target.end()) ==
         std::set<std::string>(servers.begin(), servers.end());
}

// Until the group has these voters and no others. kNo when it is to have
// others now.
int AwaitMembers(const Context& context, ClusterClient* client, uint64_t group,
                 const std::vector<std::string>& servers) {
  // Who has recorded it may be gone, and the others may not know of it yet.
  const absl::Time known = SteadyNow() + admin::kPerChange;
  bool seen = false;
  int code = kUnknown;
  Await(context, [&] {
    const ClusterView view = FetchView(client);
    if (const GroupView* found = view.FindGroup(group)) {
      const bool wanted = IsTarget(*found, servers);
      if (wanted && !found->changing) code = kOk;
      if (!wanted && (seen || SteadyNow() >= known)) code = kNo;
      seen = seen || wanted;
    }
    return code == kUnknown ? Poll::kWaiting : Poll::kDone;
  });
  return code;
}

int MemberList(Context& context) {
  Survey cluster;
  if (const int code = FetchMap(context, &cluster, context.QuickTimeout()))
    return code;
  Table table({{"SERVER"}, {"ID"}, {"STATE"}, {"ALIVE"}, {"GROUPS"}, {"NOTE"}});
  Json json = {{"epoch", cluster.view.epoch}, {"members", Json::array()}};
  for (const v1::Node& node : cluster.answers.map->nodes()) {
    bool alive = false;
    std::string reason;  // why not
    for (const ServerAnswer& answer : cluster.answers.servers) {
      if (answer.address != node.address()) continue;
      // Another node may have the address of one that has left.
      alive = answer.status.ok() && answer.response.node() == node.id();
      if (!answer.status.ok()) reason = std::string(answer.status.message());
    }
    const std::string id = HexId(node.id());
    const std::string state = admin::NodeStateName(node.state());
    const std::vector<GroupRole> places = PlacesOf(cluster.view, node);
    const bool spare = node.state() == v1::ACTIVE && places.empty();
    const bool left = node.state() == v1::LEFT;
    const bool heard = std::ranges::any_of(
        cluster.view.servers,
        [&](const auto& s) { return s.id == node.id() && s.heard; });
    table.Add({node.address(), id, state,
               alive   ? "yes"
               : heard ? "to peers"
                       : "no",
               spare ? "spare" : PlacesText(places), left ? "" : reason},
              !alive && !left     ? Color::kRed
              : state != "active" ? Color::kYellow
                                  : Color::kNone);
    Json row = {{"server", node.address()}, {"id", id},
                {"state", state},           {"alive", alive},
                {"spare", spare},           {"groups", Json::array()}};
    if (!reason.empty()) row["reason"] = reason;
    for (const GroupRole& place : places) {
      row["groups"].push_back({{"group", place.group}, {"role", place.role}});
    }
    json["members"].push_back(std::move(row));
  }
  context.Show(table.Format(context.UseColor()), json);
  return kOk;
}

int MemberFile(Context& context) {
  Survey cluster;
  if (const int code = FetchMap(context, &cluster, context.QuickTimeout()))
    return code;
  const v1::GetMapResponse& map = *cluster.answers.map;
  std::string text = map.hash_tags() ? "hash_tags=on\n" : "hash_tags=off\n";
  if (map.groups_per_five() > 1) {
    absl::StrAppend(&text, "groups_per_five=", map.groups_per_five(), "\n");
  }
  if (cluster.view.group_size != kv::kDefaultGroupSize) {
    absl::StrAppend(&text, "group_size=", cluster.view.group_size, "\n");
  }
  if (cluster.view.keep_spares > 0) {
    absl::StrAppend(&text, "keep_spares=", cluster.view.keep_spares, "\n");
  }
  std::set<std::pair<std::string, uint32_t>> used;
  for (const v1::Node& node : map.nodes()) {
    if (node.state() == v1::LEFT) continue;
    text += node.address();
    const std::string host =
        node.address().substr(0, node.address().rfind(':'));
    // A server that has never run has not reported its Redis port.
    uint32_t resp_port = node.resp_port();
    for (const kv::ServerLine& line : cluster.client->file().servers) {
      if (resp_port == 0 && line.address.ToString() == node.address())
        resp_port = line.resp_port;
    }
    for (auto [name, port] : {std::pair{" metrics=", node.metrics_port()},
                              {" http=", node.http_port()},
                              {" resp=", resp_port}}) {
      if (port == 0) continue;
      // An edited file may have given a server the port that the map has here.
      while (!used.emplace(host, port).second) ++port;
      absl::StrAppend(&text, name, port);
    }
    absl::StrAppend(&text, node.zone().empty() ? "" : " zone=", node.zone(),
                    "\n");
  }
  context.Show(text, {{"epoch", cluster.view.epoch}, {"file", text}});
  return kOk;
}

int MemberSet(Context& context, uint64_t group,
              std::vector<std::string> servers, bool wait) {
  Survey cluster;
  if (const int code = FetchMap(context, &cluster)) return code;
  const GroupView* found = cluster.view.FindGroup(group);
  if (found == nullptr) {
    return context.Fail(kUsage, absl::StrCat("no such group: ", group));
  }
  for (std::string& server : servers)
    server = cluster.client->MappedName(server);
  if (absl::Status s = CheckNames(*cluster.answers.map, servers); !s.ok()) {
    return context.FailUsage(s);
  }
  v1::SetMembersRequest request;
  request.set_group(group);
  request.mutable_servers()->Add(servers.begin(), servers.end());
  // Two operators at once: the second hears of it.
  request.mutable_expected()->Add(found->target.begin(), found->target.end());
  if (const int code = MakeChange<v1::SetMembersResponse>(
          context, cluster, absl::StrCat("cannot change group ", group),
          request))
    return code;
  if (wait) {
    const auto why = [&] {
      return WhyChanging(FetchView(cluster.client), {group});
    };
    const int code = WithProgress(
        context,
        [&] { return AwaitMembers(context, cluster.client, group, servers); },
        why);
    if (code == kNo) {
      return context.Fail(
          kNo, absl::StrCat("another change of group ", group,
                            " has replaced this change; see `kv739 status`"));
    }
    if (code != kOk) {
      return context.Fail(kUnknown,
                          absl::StrCat("group ", group,
                                       " is still changing its members in the "
                                       "background (",
                                       why(), "); see `kv739 status`"));
    }
  }
  context.Confirm(absl::StrCat("the voters of group ", group,
                               wait ? " are now " : " will be ",
                               absl::StrJoin(servers, ", ")),
                  {{"group", group}, {"servers", servers}, {"settled", wait}});
  return kOk;
}

constexpr char kJoinHelp[] =
    "Requires a supervisor on the new server's host: `kv739d -c`, or the "
    "service with a cluster file that lists the server. Otherwise "
    "run `kv739d --join` there. Waits up to 120 s (--timeout) for the server "
    "to catch up. If the supervisor has $KV739_ZONE, that is the default zone, "
    "and replaces --zone when the server restarts.";

constexpr char kLeaveHelp[] =
    "The cluster accepts or rejects one plan for all the servers, and "
    "completes "
    "it even if the command is interrupted. Spares replace the servers; "
    "without "
    "spares, groups shrink. If a group would have fewer than three voters, a "
    "group moves its slots away and closes, which takes at least 30 s.";

}  // namespace

void AddMember(Command* app) {
  Command* member =
      app->AddParent("member", "List, add or remove cluster members");
  member->Add("list", "List servers and their roles in each group",
              {"kv739 member list"}, MemberList);
  member->Add("file", "Print a cluster file with the current members",
              {"kv739 member file > new.conf"}, MemberFile);

  auto* const address = app->Keep<std::string>();
  auto* const zone = app->Keep<std::string>();
  Command* add =
      member->Add("add", "Add a server (same as `server start --new`)",
                  {"kv739 member add db6:50051"}, [address, zone](Context& c) {
                    return ServerStart(c, *address, true, *zone);
                  });
  AddAddressArgument(add, address);
  add->add_option("--zone", *zone, "The server's zone")->type_name("ZONE");
  add->footer(kJoinHelp);

  AddLeave(member, "remove", "Remove servers from the cluster permanently",
           {"kv739 member remove db6:50051"})
      ->footer(kLeaveHelp);

  auto* const group = app->Keep<uint64_t>();
  auto* const voters = app->Keep<std::vector<std::string>>();
  bool* const no_wait = app->Keep(false);
  Command* set = member->Add(
      "set", "Replace the voters of a group",
      {"kv739 member set 0 db1:50051 db2:50051 db3:50051"},
      [=](Context& c) { return MemberSet(c, *group, *voters, !*no_wait); });
  AddGroupArgument(set, group);
  set->add_option("SERVER", *voters, "Each voter's host:port (at least three)")
      ->required();
  set->add_flag("--no-wait", *no_wait, "Do not wait for the change to finish");
}

}  // namespace kv739::command

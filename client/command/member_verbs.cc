// member, and the parts of server that start servers and take them out.
#include <algorithm>
#include <set>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "client/command/base/progress.h"
#include "client/command/leave_verb.h"
#include "client/command/member_view.h"
#include "client/command/removal_wait.h"
#include "client/command/report/wait_view.h"
#include "client/command/survey.h"
#include "client/command/verbs.h"
#include "kv/base/edit_distance.h"

namespace kv739::command {
namespace {

// A call of the library that takes long, with what it does on the terminal.
int Run(Context& context, const std::string& address, const char* done,
        const std::function<int(kv739_client*)>& call,
        const std::function<std::string(ClusterClient*)>& tell) {
  absl::StatusOr<kv739_client*> data = context.Data();
  if (!data.ok()) return context.FailUsage(data.status());
  absl::StatusOr<ClusterClient*> cluster = context.Cluster();
  if (!cluster.ok()) return context.FailUsage(cluster.status());
  const int code = WithProgress(
      context, [&] { return call(*data); }, [&] { return tell(*cluster); });
  if (code != KV739_OK) {
    return context.Fail(ExitOf(code), kv739_last_error());
  }
  context.changed = true;
  if (context.options.json) {
    context.Print({{"server", address}, {"done", done}});
  } else {
    context.io.err << address << " " << done << std::endl;
  }
  return kOk;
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

}  // namespace

int MemberList(Context& context) {
  Survey cluster;
  if (const int code = FetchMap(context, &cluster, context.QuickTimeout()))
    return code;
  const MembersView view = BuildMembers(cluster.answers, cluster.view);
  context.Show(MembersText(view, context.UseColor()), MembersJson(view));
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
  const auto set =
      SendChange<v1::SetMembersResponse>(context, cluster, request);
  if (!set.ok()) {
    return FailChange(context, absl::StrCat("cannot change group ", group),
                      set.status());
  }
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
  context.changed = true;
  if (context.options.json) {
    context.Print({{"group", group}, {"servers", servers}, {"settled", wait}});
  } else {
    context.io.err << "the voters of group " << group
                   << (wait ? " are now " : " will be ")
                   << absl::StrJoin(servers, ", ") << std::endl;
  }
  return kOk;
}

int ServerStart(Context& context, const std::string& address, bool is_new) {
  return Run(
      context, address, is_new ? "started and joined" : "started and caught up",
      [&](kv739_client* client) {
        return kv739_client_start(client, address.c_str(), is_new ? 1 : 0,
                                  context.options.timeout_ms);
      },
      [&](ClusterClient* cluster) {
        return WhyNotJoined(FetchView(cluster), cluster->MappedName(address));
      });
}

int ServerLeave(Context& context, const std::vector<std::string>& servers,
                const LeaveArguments& arguments) {
  if (servers.size() > 1 || arguments.dry_run || arguments.undo ||
      !LeavesWithoutDraining(context, servers.front())) {
    return ServersLeave(context, servers, arguments);
  }
  const bool wait = !arguments.no_wait_stop;
  const std::string& address = servers.front();
  return Run(
      context, address, wait ? "left and stopped" : "left",
      [&](kv739_client* client) {
        return kv739_client_leave(client, address.c_str(), wait ? 1 : 0,
                                  context.options.timeout_ms);
      },
      [](ClusterClient* cluster) {
        const ClusterView view = FetchView(cluster);
        std::vector<uint64_t> changing;
        for (const GroupView& group : view.groups) {
          if (group.changing) changing.push_back(group.id);
        }
        return RemovalWaitsFor(view, changing);
      });
}

}  // namespace kv739::command

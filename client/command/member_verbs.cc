// member, and the parts of server that start servers and take them out.
#include <algorithm>
#include <set>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "client/command/base/interrupt.h"
#include "client/command/base/progress.h"
#include "client/command/directory_leader.h"
#include "client/command/leave_verb.h"
#include "client/command/member_view.h"
#include "client/command/removal_wait.h"
#include "client/command/report/status_model.h"
#include "client/command/report/steady_time.h"
#include "client/command/report/text.h"
#include "client/command/report/wait_view.h"
#include "client/command/verbs.h"
#include "kv/base/edit_distance.h"

namespace kv739::command {
namespace {

constexpr absl::Duration kBetweenMemberLooks = absl::Milliseconds(200);
constexpr absl::Duration kChange =
    absl::Milliseconds(KV739_MEMBERSHIP_TIMEOUT_MS);
// What the log of group 0 must carry.
constexpr absl::Duration kRecord = absl::Seconds(5);

// A call of the library that takes long, with what it does on the terminal.
int Run(Context& context, const std::string& address, const char* done,
        const std::function<int(kv739_client*)>& call,
        const std::function<std::string(ClusterClient*)>& tell = ChangesText) {
  absl::StatusOr<kv739_client*> data = context.Data();
  if (!data.ok()) {
    return context.Fail(kUsage, std::string(data.status().message()));
  }
  absl::StatusOr<ClusterClient*> cluster = context.Cluster();
  if (!cluster.ok()) {
    return context.Fail(kUsage, std::string(cluster.status().message()));
  }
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

int ExitOf(const absl::Status& status) {
  if (absl::IsUnavailable(status) || absl::IsDeadlineExceeded(status)) {
    return kUnreachable;
  }
  return absl::IsInvalidArgument(status) || absl::IsNotFound(status) ? kUsage
                                                                     : kNo;
}

// Until the group has these voters and no others. kNo when it is to have
// others now.
int AwaitMembers(const Context& context, ClusterClient* client, uint64_t group,
                 const std::vector<std::string>& servers) {
  const absl::Time end = SteadyNow() + context.Timeout(kChange);
  // Who has recorded it may be gone, and the others may not know of it yet.
  const absl::Time known = SteadyNow() + kRecord;
  bool seen = false;
  Interrupt interrupt;
  while (true) {
    const ClusterView view = BuildView(client->Ask(kPerServer), client->file());
    if (const GroupView* found = view.FindGroup(group)) {
      const bool wanted = IsTarget(*found, servers);
      if (wanted && !found->changing) return kOk;
      if (!wanted && (seen || SteadyNow() >= known)) return kNo;
      seen = seen || wanted;
    }
    if (SteadyNow() >= end || interrupt.Wait(kBetweenMemberLooks)) break;
  }
  return kUnknown;
}

}  // namespace

int MemberList(Context& context) {
  absl::StatusOr<ClusterClient*> client = context.Cluster();
  if (!client.ok()) {
    return context.Fail(kUsage, std::string(client.status().message()));
  }
  const ClusterAnswers answers =
      (*client)->Ask(std::min(kPerServer, context.Timeout(kPerServer)));
  if (!answers.map.has_value()) {
    return context.FailUnanswered(answers,
                                  "no server returned the cluster map");
  }
  const MembersView view =
      BuildMembers(answers, BuildView(answers, (*client)->file()));
  if (context.options.json) {
    context.Print(MembersJson(view));
  } else {
    context.io.out << MembersText(view, context.UseColor()) << std::flush;
  }
  return kOk;
}

int MemberSet(Context& context, uint64_t group,
              std::vector<std::string> servers, bool wait) {
  absl::StatusOr<ClusterClient*> client = context.Cluster();
  if (!client.ok()) {
    return context.Fail(kUsage, std::string(client.status().message()));
  }
  const ClusterAnswers answers = (*client)->Ask(kPerServer);
  const ClusterView view = BuildView(answers, (*client)->file());
  if (!answers.map.has_value()) {
    return context.FailUnanswered(answers,
                                  "no server returned the cluster map");
  }
  const GroupView* found = view.FindGroup(group);
  if (found == nullptr) {
    return context.Fail(kUsage, absl::StrCat("no such group: ", group));
  }
  for (std::string& server : servers) server = (*client)->MappedName(server);
  if (absl::Status s = CheckNames(*answers.map, servers); !s.ok()) {
    return context.Fail(kUsage, std::string(s.message()));
  }
  const GroupView* directory = view.FindGroup(0);
  if (directory == nullptr || directory->leader.empty()) {
    return context.Fail(kUnreachable,
                        "the metadata group (group 0) has no leader");
  }
  v1::SetMembersRequest request;
  request.set_group(group);
  request.mutable_servers()->Add(servers.begin(), servers.end());
  // Two operators at once: the second hears of it.
  request.mutable_expected()->Add(found->target.begin(), found->target.end());
  if (absl::Status s = (*client)->SetMembers(directory->leader, request,
                                             context.Timeout(kRecord));
      !s.ok()) {
    return context.Fail(
        static_cast<ExitCode>(ExitOf(s)),
        absl::StrCat("cannot change group ", group, ": ", s.message()));
  }
  if (wait) {
    const auto why = [&] {
      return WhyChanging(
          BuildView((*client)->Ask(kPerServer), (*client)->file()), {group});
    };
    const int code = WithProgress(
        context, [&] { return AwaitMembers(context, *client, group, servers); },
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
        const ClusterView view =
            BuildView(cluster->Ask(kPerServer), cluster->file());
        return WhyNotJoined(view, cluster->MappedName(address));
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
        const ClusterView view =
            BuildView(cluster->Ask(kPerServer), cluster->file());
        std::vector<uint64_t> changing;
        for (const GroupView& group : view.groups) {
          if (group.changing) changing.push_back(group.id);
        }
        return RemovalWaitsFor(view, changing);
      });
}

}  // namespace kv739::command

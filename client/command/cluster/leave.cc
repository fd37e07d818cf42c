// member remove: the cluster plans and records the removal; the command shows
// the plan and follows it.
#include <algorithm>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "client/command/base/interrupt.h"
#include "client/command/cluster/removal_wait.h"
#include "client/command/cluster/server.h"
#include "client/command/cluster/survey.h"
#include "client/command/report/table.h"

namespace kv739::command {
namespace {

struct LeaveArguments {
  bool no_wait_stop = false;  // return before the processes have exited
  bool dry_run = false;
  bool undo = false;
};

constexpr absl::Duration kBetweenLooks = absl::Milliseconds(500);

using Json = nlohmann::ordered_json;
using AddressList = google::protobuf::RepeatedPtrField<std::string>;

// "remove a, b": those of `list` that `other` lacks. Nothing if there are none.
void AppendDifference(absl::string_view verb, const AddressList& list,
                      const AddressList& other,
                      std::vector<std::string>* parts) {
  std::set<std::string> only(list.begin(), list.end());
  for (const std::string& address : other) only.erase(address);
  if (only.empty()) return;
  parts->push_back(absl::StrCat(verb, " ", absl::StrJoin(only, ", ")));
}

std::string GroupPlanText(const v1::GroupPlan& group) {
  if (group.after().empty()) {
    return group.slots() == 0 ? "close" : "move the slots away, then close";
  }
  std::vector<std::string> parts;
  AppendDifference("remove", group.before(), group.after(), &parts);
  AppendDifference("add", group.after(), group.before(), &parts);
  return parts.empty() ? "keep" : absl::StrJoin(parts, "; ");
}

std::string RemovalPlanText(const v1::RemoveServersResponse& plan,
                            bool use_color) {
  using Align = Table::Align;
  Table table({{"GROUP", Align::kRight},
               {"SLOTS", Align::kRight},
               {"SIZE", Align::kRight},
               {"VOTERS"},
               {"PLAN"}});
  for (const v1::GroupPlan& group : plan.groups()) {
    table.Add(
        {absl::StrCat(group.group()), absl::StrCat(group.slots()),
         group.bytes() == 0 ? "-" : Bytes(static_cast<double>(group.bytes())),
         absl::StrCat(group.before_size(), " -> ", group.after_size()),
         GroupPlanText(group)});
  }
  std::string text =
      plan.groups().empty() ? "no group changes\n" : table.Format(use_color);
  if (!plan.spares().empty()) {
    absl::StrAppend(
        &text, "spares afterwards: ", absl::StrJoin(plan.spares(), ", "), "\n");
  }
  return text;
}

// One run of the command.
class Leaving {
 public:
  Leaving(Context& context, const Survey& cluster,
          const LeaveArguments& arguments)
      : context_(context),
        client_(cluster.client),
        arguments_(arguments),
        end_(context.options.timeout_ms > 0
                 ? SteadyNow() + context.Timeout(kPerServer)
                 : absl::InfiniteFuture()) {}

  int Run(const Survey& cluster, const std::vector<std::string>& servers) {
    int code = FindServers(*cluster.answers.map, servers);
    if (code == kOk) code = Request(cluster);
    if (code != kOk) return code;
    if (arguments_.dry_run) {
      context_.Show(RemovalPlanText(plan_, context_.UseColor()),
                    WithPlan({{"servers", names_}, {"dry_run", true}}));
      return kOk;
    }
    context_.changed = true;
    if (!context_.options.json) {
      context_.io.err << RemovalPlanText(plan_, /*use_color=*/false)
                      << std::flush;
    }
    if (arguments_.undo) return ShowUndone();
    code = Follow();
    if (code != kOk) return code;
    const char* done = arguments_.no_wait_stop ? "left" : "left and stopped";
    context_.Confirm(absl::StrCat(absl::StrJoin(names_, ", "), " ", done),
                     WithPlan({{"servers", names_}, {"done", done}}));
    return kOk;
  }

 private:
  int FindServers(const v1::GetMapResponse& map,
                  const std::vector<std::string>& servers) {
    for (const std::string& server : servers) {
      names_.insert(client_->MappedName(server));
    }
    std::set<std::string> unknown = names_;
    for (const v1::Node& node : map.nodes()) {
      if (!names_.contains(node.address())) continue;
      unknown.erase(node.address());
      // A new server at the same address is not waited for.
      if (node.state() != v1::LEFT) ids_.insert(node.id());
    }
    if (unknown.empty()) return kOk;
    return context_.Fail(kUsage, "no such server: " + Escape(*unknown.begin()));
  }

  // Until the leader of group 0 has accepted or rejected the plan.
  int Request(const Survey& cluster) {
    v1::RemoveServersRequest request;
    for (const std::string& name : names_) request.add_servers(name);
    request.set_dry_run(arguments_.dry_run);
    request.set_undo(arguments_.undo);
    std::vector<std::string> servers = {cluster.leader};
    for (const MemberView& member : cluster.view.FindGroup(0)->members) {
      if (member.server != cluster.leader) servers.push_back(member.server);
    }
    auto plan = client_->Change<v1::RemoveServersResponse>(
        servers, request,
        {std::min(admin::kPerChange, context_.Timeout(admin::kPerChange))},
        [this](const std::string& /*server*/, const absl::Status& status) {
          return admin::IsTransient(status) &&
                 Pause(std::string(status.message()));
        });
    report_.Clear();
    const absl::Status& status = plan.status();
    if (status.ok()) {
      plan_ = *std::move(plan);
      return kOk;
    }
    if (admin::IsTransient(status)) {
      return context_.Fail(
          kUnknown,
          absl::StrCat("the cluster has not confirmed the request: ",
                       status.message(), "; run the same command again"));
    }
    return FailRequest(context_,
                       arguments_.undo ? "cannot undo the removal"
                                       : "the removal was rejected",
                       status);
  }

  int Follow() {
    std::vector<uint64_t> groups;
    for (const v1::GroupPlan& group : plan_.groups()) {
      groups.push_back(group.group());
    }
    size_t remaining = ids_.size();
    while (true) {
      const ClusterAnswers answers = client_->Ask(kPerServer);
      const ClusterView view = BuildView(answers, client_->file());
      std::string reason = RemovalWaitsFor(view, groups);
      if (answers.map.has_value() && answers.map->epoch() >= plan_.epoch()) {
        const std::set<std::string> kept = InState(*answers.map, v1::ACTIVE);
        if (!kept.empty()) {
          report_.Clear();
          return context_.Fail(
              kNo, absl::StrCat("the removal of ", absl::StrJoin(kept, ", "),
                                " was undone by another command"));
        }
        remaining = InState(*answers.map, v1::LEAVING).size();
        if (remaining == 0) {
          if (arguments_.no_wait_stop || HaveStopped(view)) break;
          reason = "the servers have left and are shutting down";
        }
      }
      if (Pause(reason)) continue;
      return context_.Fail(
          kUnknown,
          absl::StrCat("stopped waiting with ", names_.size() - remaining,
                       " of ", Count(names_.size(), "server"),
                       " removed: ", reason,
                       ". The plan stays in effect; run the same command again "
                       "to follow it, or add --undo to cancel it"));
    }
    report_.Clear();
    return kOk;
  }

  // False if the time is up or the user interrupts.
  bool Pause(const std::string& reason) {
    if (SteadyNow() < end_) {
      report_.Show(reason);
      if (!interrupt_.Wait(kBetweenLooks)) return true;
    }
    report_.Clear();
    return false;
  }

  std::set<std::string> InState(const v1::GetMapResponse& map,
                                v1::NodeState state) const {
    std::set<std::string> found;
    for (const v1::Node& node : map.nodes()) {
      if (ids_.contains(node.id()) && node.state() == state) {
        found.insert(node.address());
      }
    }
    return found;
  }

  bool HaveStopped(const ClusterView& view) const {
    return absl::c_none_of(view.servers, [&](const ServerView& server) {
      return server.reachable && server.membership != "active" &&
             names_.contains(server.address);
    });
  }

  int ShowUndone() {
    const ClusterAnswers answers = client_->Ask(kPerServer);
    if (!answers.map.has_value()) {
      return context_.FailUnanswered(
          answers, "the undo is recorded, but no server returned the result");
    }
    std::set<std::string> kept = InState(*answers.map, v1::ACTIVE);
    // The map may be older than the change.
    kept.merge(InState(*answers.map, v1::LEAVING));
    std::set<std::string> left = names_;
    for (const std::string& name : kept) left.erase(name);
    context_.Confirm(
        absl::StrCat(
            absl::StrJoin(kept, ", "), " will stay in the cluster",
            left.empty() ? "" : "; already left: ", absl::StrJoin(left, ", ")),
        WithPlan({{"servers", names_}, {"kept", kept}, {"left", left}}));
    return kOk;
  }

  // `json` with the plan added.
  Json WithPlan(Json json) const {
    const auto list = [](const AddressList& addresses) {
      return std::vector<std::string>(addresses.begin(), addresses.end());
    };
    if (names_.size() == 1) json["server"] = *names_.begin();
    json["groups"] = Json::array();
    for (const v1::GroupPlan& group : plan_.groups()) {
      json["groups"].push_back({{"group", group.group()},
                                {"before", list(group.before())},
                                {"after", list(group.after())},
                                {"slots", group.slots()},
                                {"bytes", group.bytes()}});
    }
    json["spares"] = list(plan_.spares());
    return json;
  }

  Context& context_;
  ClusterClient* const client_;
  const LeaveArguments arguments_;
  const absl::Time end_;
  std::set<std::string> names_;
  std::set<uint64_t> ids_;  // of those that had not left at the start
  v1::RemoveServersResponse plan_;
  Interrupt interrupt_;
  WaitReport report_{context_};
};

// Whether the library's leave call is enough for this server: no group closes
// for it, or the cluster returns no plan. Shows the plan if so.
bool LeavesWithoutDraining(Context& context, const std::string& server) {
  Survey cluster;
  if (!context.Cluster().ok() ||
      AskCluster(context, &cluster, kPerServer) != kOk) {
    return true;
  }
  v1::RemoveServersRequest request;
  request.add_servers(cluster.client->MappedName(server));
  request.set_dry_run(true);
  const auto plan =
      SendChange<v1::RemoveServersResponse>(context, cluster, request);
  if (!plan.ok()) return !absl::IsFailedPrecondition(plan.status());
  if (absl::c_any_of(plan->groups(), [](const v1::GroupPlan& group) {
        return group.after().empty();
      })) {
    return false;
  }
  if (!context.options.json) {
    context.io.err << RemovalPlanText(*plan, /*use_color=*/false) << std::flush;
  }
  return true;
}

int ServerLeave(Context& context, const std::vector<std::string>& servers,
                const LeaveArguments& arguments) {
  if (servers.size() > 1 || arguments.dry_run || arguments.undo ||
      !LeavesWithoutDraining(context, servers.front())) {
    Survey cluster;
    if (const int code = FindDirectoryLeader(context, &cluster)) return code;
    return Leaving(context, cluster, arguments).Run(cluster, servers);
  }
  const bool wait = !arguments.no_wait_stop;
  const std::string& address = servers.front();
  return ChangeServer(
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

}  // namespace

Command* AddLeave(Command* parent, const char* name, const char* what,
                  Examples examples) {
  auto* const servers = parent->Keep<std::vector<std::string>>();
  auto* const a = parent->Keep<LeaveArguments>();
  Command* leave = parent->Add(
      name, what, std::move(examples),
      [servers, a](Context& c) { return ServerLeave(c, *servers, *a); });
  leave->add_option("ADDRESS", *servers, "Each server's host:port")->required();
  leave->add_flag("--no-wait-stop", a->no_wait_stop,
                  "Do not wait for the servers to stop");
  leave->add_flag("--dry-run", a->dry_run, "Only show the plan");
  leave->add_flag("--undo", a->undo, "Keep the servers that have not left yet");
  return leave;
}

}  // namespace kv739::command

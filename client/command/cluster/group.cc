// group and rebalance: groups that come and go, and slots that follow them.
#include <algorithm>
#include <functional>
#include <map>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "client/admin/steady_time.h"
#include "client/command/base/option_values.h"
#include "client/command/base/progress.h"
#include "client/command/cluster/removal_wait.h"
#include "client/command/cluster/survey.h"
#include "client/command/commands.h"
#include "client/command/report/table.h"
#include "client/command/report/wait_view.h"
#include "kv/cluster/slot_plan.h"

namespace kv739::command {
namespace {

using Json = nlohmann::ordered_json;

// Until `done` says so. False when nothing was new for too long, or the user
// does not want to wait; then it goes on without us.
bool AwaitMap(const Context& context, ClusterClient* client,
              const std::function<bool(const ClusterView&)>& done) {
  std::pair<uint64_t, uint64_t> seen;  // an epoch, and the bytes moved in it
  return Await(context, [&] {
    const ClusterView view = FetchView(client);
    if (view.epoch > 0 && done(view)) return Poll::kDone;
    std::pair<uint64_t, uint64_t> now(view.epoch, 0);
    for (const MoveView& move : view.moves) now.second += move.bytes;
    if (now <= seen) return Poll::kWaiting;
    seen = now;
    return Poll::kProgress;
  });
}

// The leader may need a moment to connect to a spare that has just joined.
int RequestGroup(Context& context, const Survey& cluster,
                 const v1::AddGroupRequest& request,
                 v1::AddGroupResponse* added) {
  constexpr absl::Duration kConnectTime = absl::Seconds(5);
  const auto& servers = cluster.view.servers;
  const bool fresh_spare =
      std::any_of(servers.begin(), servers.end(), [&](const auto& server) {
        return server.spare && server.reachable &&
               absl::Seconds(server.uptime_seconds) < kConnectTime;
      });
  const absl::Time end = admin::SteadyNow() + kConnectTime;
  auto sent = SendChange<v1::AddGroupResponse>(context, cluster, request);
  if (fresh_spare && absl::IsFailedPrecondition(sent.status())) {
    Await(context, [&] {
      sent = SendChange<v1::AddGroupResponse>(context, cluster, request);
      return absl::IsFailedPrecondition(sent.status()) &&
                     admin::SteadyNow() < end
                 ? Poll::kWaiting
                 : Poll::kDone;
    });
  }
  if (!sent.ok()) {
    return FailChange(context, "cannot create a group", sent.status());
  }
  context.changed = true;
  *added = *sent;
  return kOk;
}

// What the plan depends on, of the map that servers send.
kv::ClusterMap MapOf(const v1::GetMapResponse& message) {
  kv::ClusterMap map;
  for (const v1::Group& group : message.groups()) {
    kv::GroupInfo& info = map.groups.emplace_back();
    info.id = raft::GroupId(group.id());
    info.state = group.state() == v1::FORMING    ? kv::GroupState::kForming
                 : group.state() == v1::DRAINING ? kv::GroupState::kDraining
                                                 : kv::GroupState::kServing;
  }
  for (const uint64_t owner : admin::OwnersOf(message)) {
    map.slots.emplace_back(owner);
  }
  for (const v1::Move& move : message.moves()) {
    kv::SlotMove& info = map.moves.emplace_back();
    info.to = raft::GroupId(move.to());
    info.cancelled = move.cancelled();
    for (const uint32_t slot : move.slots()) {
      if (slot < kv::kSlotCount) {
        info.slots.push_back(static_cast<kv::Slot>(slot));
      }
    }
  }
  return map;
}

void ShowPlan(const Context& context, const std::vector<kv::SlotSet>& plan,
              const std::string& note) {
  std::map<std::pair<uint64_t, uint64_t>, std::pair<size_t, size_t>> pairs;
  size_t slots = 0;
  for (const kv::SlotSet& set : plan) {
    auto& [moves, all] = pairs[{set.from.value(), set.to.value()}];
    ++moves;
    all += set.slots.size();
    slots += set.slots.size();
  }
  if (context.options.json) {
    Json json = {{"slots", slots}, {"moves", Json::array()}};
    for (const kv::SlotSet& set : plan) {
      json["moves"].push_back({{"from", set.from.value()},
                               {"to", set.to.value()},
                               {"slots", set.slots}});
    }
    context.Print(json);
    return;
  }
  if (plan.empty()) {
    context.io.err << "nothing to move: "
                   << (note.empty() ? "the slots are balanced" : note)
                   << std::endl;
    return;
  }
  using Align = Table::Align;
  Table table({{"FROM", Align::kRight},
               {"TO", Align::kRight},
               {"SLOTS", Align::kRight},
               {"MOVES", Align::kRight}});
  for (const auto& [pair, sum] : pairs) {
    table.Add({absl::StrCat(pair.first), absl::StrCat(pair.second),
               absl::StrCat(sum.second), absl::StrCat(sum.first)});
  }
  context.io.out << table.Format(context.UseColor()) << std::flush;
}

void ShowBalance(const Context& context, const ClusterView& view) {
  if (context.options.json) {
    Json json = {{"state", view.balancing},
                 {"note", view.balancing_note},
                 {"open_moves", view.moves.size()},
                 {"groups", Json::array()}};
    for (const GroupView& group : view.groups) {
      json["groups"].push_back(
          {{"id", group.id},
           {"state", group.state},
           {"slots", group.slots},
           {"leader",
            group.leader.empty() ? Json(nullptr) : Json(group.leader)}});
    }
    context.Print(json);
    return;
  }
  context.io.out << (view.balancing_note.empty() ? "the slots are balanced"
                                                 : view.balancing_note)
                 << "\n";
  for (const MoveView& move : view.moves) {
    if (move.begun || move.queued_after == 0) {
      context.io.out << MoveText(move) << "\n";
    }
  }
  using Align = Table::Align;
  Table table({{"GROUP", Align::kRight},
               {"STATE"},
               {"SLOTS", Align::kRight},
               {"SHARE", Align::kRight}});
  for (const GroupView& group : view.groups) {
    const bool is_down = group.state == "serving" && group.leader.empty();
    table.Add(
        {absl::StrCat(group.id), is_down ? "no leader" : group.state,
         absl::StrCat(group.slots),
         absl::StrFormat("%.1f %%", 100.0 * group.slots / kv::kSlotCount)});
  }
  context.io.out << table.Format(context.UseColor()) << std::flush;
}

// Groups that keep fewer slots for their load or their disks, as the leader of
// the directory says.
std::vector<raft::GroupId> GroupsWithFewSlots(const ClusterAnswers& answers) {
  std::vector<raft::GroupId> few;
  for (const ServerAnswer& answer : answers.servers) {
    for (const v1::ReplicaStatus& replica : answer.response.replicas()) {
      for (const uint64_t group : replica.busy_with_few()) {
        few.emplace_back(group);
      }
      for (const uint64_t group : replica.limited_by_disk()) {
        few.emplace_back(group);
      }
    }
  }
  return few;
}

int GroupAdd(Context& context, const std::vector<std::string>& servers,
             bool wait) {
  Survey cluster;
  if (const int code = FindDirectoryLeader(context, &cluster)) return code;
  v1::AddGroupRequest request;
  for (const std::string& server : servers) {
    request.add_servers(cluster.client->MappedName(server));
  }
  v1::AddGroupResponse added;
  if (const int code = RequestGroup(context, cluster, request, &added)) {
    return code;
  }
  const std::vector<uint64_t> groups(added.groups().begin(),
                                     added.groups().end());
  const std::string names = absl::StrCat(
      groups.size() == 1 ? "group " : "groups ", absl::StrJoin(groups, ", "));
  const auto why = [&] {
    return WhyChanging(FetchView(cluster.client), groups);
  };
  const auto serving = [&](const ClusterView& view) {
    return std::all_of(groups.begin(), groups.end(), [&](uint64_t id) {
      const GroupView* group = view.FindGroup(id);
      return group != nullptr && group->state == "serving";
    });
  };
  const auto await = [&] {
    return AwaitMap(context, cluster.client, serving) ? kOk : kUnknown;
  };
  const bool formed = wait && WithProgress(context, await, why) == kOk;
  if (wait && !formed) {
    return context.Fail(
        kUnknown, absl::StrCat("still creating ", names, " in the background (",
                               why(), "); see `kv739 status`"));
  }
  context.Confirm(
      formed ? "created " + names + ", with no slots yet" : "creating " + names,
      {{"groups", groups}, {"formed", formed}});
  return kOk;
}

int GroupRemove(Context& context, uint64_t group, bool undo, bool wait) {
  Survey cluster;
  if (const int code = FindDirectoryLeader(context, &cluster)) return code;
  v1::RemoveGroupRequest request;
  request.set_group(group);
  request.set_undo(undo);
  if (const int code = MakeChange<v1::RemoveGroupResponse>(
          context, cluster, absl::StrCat("cannot change group ", group),
          request))
    return code;
  WaitReport report(context);
  std::string reason = "no server responds";
  const bool drained =
      !undo && wait &&
      AwaitMap(context, cluster.client, [&](const ClusterView& view) {
        const GroupView* found = view.FindGroup(group);
        if (found == nullptr || found->slots == 0) return true;
        reason = RemovalWaitsFor(view, {group});
        report.Show(reason);
        return false;
      });
  report.Clear();
  if (!undo && wait && !drained) {
    return context.Fail(
        kUnknown, absl::StrCat("stopped waiting: ", reason,
                               ". The removal stays in effect; `kv739 group "
                               "keep ",
                               group, "` cancels it"));
  }
  const char* result =
      undo      ? " will not be removed"
      : drained ? " has no slots left; its servers become spares when it closes"
                : " will close after its slots have moved to other groups";
  const bool paused = !undo && !drained && cluster.view.balancing != "on";
  context.Confirm(
      absl::StrCat(
          "group ", group, result,
          paused ? "; no slots move until `kv739 rebalance resume`" : ""),
      {{"group", group}, {"stays", undo}, {"drained", drained}});
  return kOk;
}

int ShowGroupSize(Context& context) {
  Survey cluster;
  if (const int code = FetchMap(context, &cluster)) return code;
  const uint32_t size = cluster.view.group_size;
  std::string text = absl::StrCat(size, "\n");
  Json json = {{"group_size", size}, {"groups", Json::array()}};
  for (const v1::Group& group : cluster.answers.map->groups()) {
    const uint32_t voters = group.members_size();
    if (voters == size) continue;
    absl::StrAppend(&text, "group ", group.id(), ": ", voters, " voters\n");
    json["groups"].push_back({{"group", group.id()}, {"voters", voters}});
  }
  context.Show(text, json);
  return kOk;
}

// Also waits for the groups of an interrupted command.
bool AwaitResize(Context& context, int size, uint64_t epoch, Survey* cluster) {
  WaitReport report(context);
  std::string why;
  const bool done = Await(context, [&] {
    if (AskCluster(context, cluster, kPerServer) != kOk ||
        cluster->view.epoch < epoch || cluster->leader.empty()) {
      return Poll::kWaiting;
    }
    std::vector<uint64_t> groups;
    for (const v1::Group& group : cluster->answers.map->groups()) {
      if (group.state() == v1::SERVING && group.target_size() <= size &&
          group.members_size() != group.target_size()) {
        groups.push_back(group.id());
      }
    }
    if (groups.empty()) return Poll::kDone;
    const auto before = std::exchange(why, WhyChanging(cluster->view, groups));
    report.Show(why);
    return why == before ? Poll::kWaiting : Poll::kProgress;
  });
  report.Clear();
  return done;
}

int SetGroupSize(Context& context, int size, bool dry_run) {
  Survey cluster;
  if (const int code = FindDirectoryLeader(context, &cluster)) return code;
  v1::SetGroupSizeRequest request;
  request.set_size(size);
  request.set_dry_run(dry_run);
  v1::SetGroupSizeResponse step;
  std::string text = absl::StrCat(size, dry_run ? " (dry run)\n" : "\n");
  Json json = {{"group_size", size}, {"groups", Json::array()}};
  for (const char* what = "cannot set the size";; request.set_resize(true)) {
    if (int code = MakeChange(context, cluster, what, request, &step))
      return code;
    for (const v1::GroupPlan& group : step.groups()) {
      const std::vector after(group.after().begin(), group.after().end());
      json["groups"].push_back({{"group", group.group()}, {"after", after}});
      absl::StrAppend(&text, "group ", group.group(), ": ",
                      absl::StrJoin(after, ", "), "\n");
    }
    if (dry_run || (request.resize() && step.groups().empty())) break;
    if (AwaitResize(context, size, step.epoch(), &cluster)) continue;
    return context.Fail(kUnknown,
                        "stopped waiting; run it again, or replace hung voters "
                        "with `kv739 member set`");
  }
  context.changed = !dry_run;
  json["skipped"] = std::vector(step.skipped().begin(), step.skipped().end());
  json["missing_servers"] = step.missing_servers();
  context.Show(text, json);
  if (step.missing_servers() > 0) {
    return context.Fail(
        kNo, Count(step.missing_servers(), "more server") +
                 " must join, in zones that fit, to fill the groups");
  }
  if (step.skipped().empty()) return kOk;
  return context.Fail(kNo, "retry later for these changing or sick groups: " +
                               absl::StrJoin(step.skipped(), ", "));
}

int Rebalance(Context& context, const std::string& what, bool dry_run) {
  Survey cluster;
  if (const int code = FindDirectoryLeader(context, &cluster)) return code;
  if (dry_run) {
    const std::vector<raft::GroupId> few = GroupsWithFewSlots(cluster.answers);
    ShowPlan(context, kv::PlanSlots(MapOf(*cluster.answers.map), few),
             few.empty() ? "" : cluster.view.balancing_note);
    return kOk;
  }
  if (what == "status") {
    ShowBalance(context, cluster.view);
    return kOk;
  }
  v1::SetBalancingRequest request;
  request.set_paused(what == "pause");
  if (const int code = MakeChange<v1::SetBalancingResponse>(
          context, cluster, absl::StrCat("cannot ", what, " balancing"),
          request))
    return code;
  const bool paused = request.paused();
  const bool resumed = !paused && cluster.view.balancing != "on";
  context.Confirm(paused ? "balancing is paused; moves in progress will finish "
                           "unless you run `kv739 move cancel all`"
                  : resumed
                      ? "balancing has resumed; see `kv739 rebalance status`"
                      : "balancing is already on; see `kv739 rebalance status`",
                  {{"state", paused ? "paused" : "on"}, {"resumed", resumed}});
  return kOk;
}

constexpr char kGroupAddHelp[] =
    "Enough spares also form a group automatically after one minute, unless "
    "keep_spares=N in the cluster file reserves them.";

constexpr char kGroupRemoveHelp[] =
    "The group closes ten minutes after its last slot has moved, and its "
    "servers become spares. Group 0 cannot be removed.";

constexpr char kRebalanceHelp[] =
    "The cluster moves slots automatically to balance its groups. A pause "
    "stops new moves; moves in progress finish. A cluster without zones also "
    "spreads its voters over its hosts.";

}  // namespace

void AddGroup(Command* app) {
  Command* parent = app->AddParent("group", "Add, remove or resize groups");
  auto* const spares = app->Keep<std::vector<std::string>>();
  auto* const group = app->Keep<uint64_t>();
  bool* const no_wait = app->Keep(false);
  Command* add = parent->Add(
      "add", "Create a group from spare servers", {"kv739 group add"},
      [=](Context& c) { return GroupAdd(c, *spares, !*no_wait); });
  add->add_option("SERVER", *spares,
                  "Each spare's host:port (default: any spares)");
  add->add_flag("--no-wait", *no_wait, "Do not wait for the group to form");
  add->footer(kGroupAddHelp);
  Command* remove =
      parent->Add("remove", "Move a group's slots away and close the group",
                  {"kv739 group remove 1"}, [=](Context& c) {
                    return GroupRemove(c, *group, /*undo=*/false, !*no_wait);
                  });
  AddGroupArgument(remove, group);
  remove->add_flag("--no-wait", *no_wait, "Do not wait for the slots to move");
  remove->footer(kGroupRemoveHelp);
  Command* keep = parent->Add("keep", "Cancel the removal of a group",
                              {"kv739 group keep 1"}, [=](Context& c) {
                                return GroupRemove(c, *group, /*undo=*/true,
                                                   /*wait=*/false);
                              });
  AddGroupArgument(keep, group);
  auto* const size = app->Keep<int>();
  bool* const dry_run = app->Keep(false);
  Command* resize = parent->Add(
      "size", "Show or change the number of copies of each key",
      {"kv739 group size 3 --dry-run"}, [=](Context& c) {
        return *size == 0 ? ShowGroupSize(c) : SetGroupSize(c, *size, *dry_run);
      });
  resize->add_option("SIZE", *size, "3 or 5; the groups change one at a time")
      ->check(CLI::IsMember({3, 5}));
  resize->add_flag("--dry-run", *dry_run, "Only show each group's new voters");
}

void AddRebalance(Command* app) {
  auto* const what = app->Keep<std::string>("resume");
  bool* const dry_run = app->Keep(false);
  Command* rebalance =
      app->Add("rebalance", "Pause, resume or show automatic slot balancing",
               {"kv739 rebalance pause"},
               [=](Context& c) { return Rebalance(c, *what, *dry_run); });
  rebalance
      ->add_option("ACTION", *what, "pause, resume or status (default: resume)")
      ->check(CLI::IsMember({"pause", "resume", "status"}));
  rebalance->add_flag("--dry-run", *dry_run, "Only show the planned moves");
  rebalance->footer(kRebalanceHelp);
}

}  // namespace kv739::command

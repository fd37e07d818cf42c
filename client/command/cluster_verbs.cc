// status, server, leader, ring: through the Cluster and Admin services.
#include <algorithm>
#include <map>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/time/clock.h"
#include "client/admin/report/status_json.h"
#include "client/command/base/interrupt.h"
#include "client/command/base/progress.h"
#include "client/command/report/status_view.h"
#include "client/command/report/table.h"
#include "client/command/report/wait_view.h"
#include "client/command/survey.h"
#include "client/command/verbs.h"
#include "kv/base/types.h"

namespace kv739::command {
namespace {

using Json = nlohmann::ordered_json;

constexpr absl::Duration kWaitForLeaders = absl::Seconds(30);
constexpr absl::Duration kBetweenAsks = absl::Milliseconds(100);
// A transfer takes an election timeout at most; then the answer is that it
// did not happen.
constexpr absl::Duration kTransfer = absl::Seconds(5);

// A member that has not moved for so long stands still; one that lags under
// load moves every few milliseconds, and on a slow disk in a second.
constexpr absl::Duration kStandstill = absl::Seconds(2);
constexpr absl::Duration kLongestPause = absl::Milliseconds(500);
constexpr absl::Duration kBetweenMoveLooks = absl::Milliseconds(300);

// Looks until every member has moved since `first`, or long enough to say that
// one does not. An interrupt leaves it at the first look.
ClusterView LookAgain(ClusterClient* client, absl::Duration each,
                      const ClusterView& first,
                      std::optional<Interrupt>* interrupt) {
  const absl::Time end = SteadyNow() + kStandstill;
  for (absl::Duration pause = kBetweenAsks;;
       pause = std::min(2 * pause, kLongestPause)) {
    if (!interrupt->has_value()) {
      absl::SleepFor(pause);
    } else if ((*interrupt)->Wait(pause)) {
      return first;
    }
    ClusterView view = FetchView(client, each, &first);
    if (!view.NeedsAnotherLook() || SteadyNow() >= end) return view;
  }
}

// The status for a caller that is not let in, and so knows nothing of servers.
Json DeniedJson(ClusterView view, const std::string& rejection) {
  view.servers.clear();
  view.problems = {rejection};
  Json json = StatusJson(view);
  json["verdict"] = "denied";
  return json;
}

ExitCode StatusExit(const ClusterView& view) {
  switch (view.verdict) {
    case Verdict::kOk:
      return kOk;
    case Verdict::kDegraded:
      return kDegraded;
    case Verdict::kUnreachable:
      return kUnreachable;
  }
  return kUnreachable;
}

int RingOfKey(const Context& context, const ClusterAnswers& answers,
              const ClusterView& view, const std::string& key) {
  if (key.empty() || key.size() > kv::kMaxKeyBytes) {
    return context.Fail(kUsage,
                        absl::StrCat("a key must have 1 to ", kv::kMaxKeyBytes,
                                     " bytes, but this key has ", key.size()));
  }
  const uint32_t slot =
      kv::SlotOf(answers.map->hash_tags() ? kv::SlotFunction::kTag
                                          : kv::SlotFunction::kHash,
                 key);
  for (const v1::SlotRange& range : answers.map->slots()) {
    if (slot < range.first() || slot > range.last()) continue;
    const GroupView* group = view.FindGroup(range.group());
    const std::string leader = group == nullptr ? "" : group->leader;
    context.Show(
        absl::StrCat("slot ", slot, ", group ", range.group(), ", leader ",
                     leader.empty() ? "none" : leader, "\n"),
        {{"key", ValueJson(key)},
         {"slot", slot},
         {"group", range.group()},
         {"leader", leader.empty() ? Json(nullptr) : Json(leader)}});
    return kOk;
  }
  return context.Fail(kDegraded, absl::StrCat("the cluster map assigns slot ",
                                              slot, " to no group"));
}

}  // namespace

int Status(Context& context, bool wait) {
  // Before the first connection: gRPC's threads inherit what is blocked.
  std::optional<Interrupt> interrupt;
  if (wait) interrupt.emplace();
  absl::StatusOr<ClusterClient*> client = context.Cluster();
  if (!client.ok()) return context.FailUsage(client.status());
  // With --wait the timeout is for the whole; each server is still asked
  // briefly.
  const absl::Duration each = wait ? kPerServer : context.QuickTimeout();
  const absl::Time end = SteadyNow() + context.Timeout(kWaitForLeaders);
  ClusterView view;
  ProgressLine progress(context, wait);
  for (absl::Duration time = each; time > absl::ZeroDuration();
       time = std::min(each, end - SteadyNow())) {
    const ClusterAnswers answers = (*client)->Ask(time);
    ClusterView seen = BuildView(answers, (*client)->file());
    // Servers only seem unreachable when the deadline cuts the look short.
    if (time == each || seen.AllGroupsLed()) view = std::move(seen);
    if (const std::string rejection = context.Rejection(answers.servers);
        !rejection.empty()) {
      progress.Clear();
      if (context.options.json) context.Print(DeniedJson(view, rejection));
      return context.Fail(kNo, rejection);
    }
    if (!wait || view.Settled() || SteadyNow() >= end ||
        interrupt->Wait(kBetweenAsks)) {
      break;
    }
    if (progress.Due()) progress.Show("waiting: " + WhyUnsettled(view));
  }
  progress.Clear();
  const std::vector<MoveView> moves = view.moves;
  const absl::Time looked = SteadyNow();
  if (std::any_of(moves.begin(), moves.end(), [](const MoveView& move) {
        return move.begun && !StandsStill(move);
      })) {
    // It takes two looks to see how fast they are.
    absl::SleepFor(kBetweenMoveLooks);
    view = FetchView(*client, each);
  }
  if (view.NeedsAnotherLook()) {
    view = LookAgain(*client, each, view, &interrupt);
  }
  AddRates(moves, absl::ToDoubleSeconds(SteadyNow() - looked), &view.moves);
  if (std::string warning = context.ExpiryWarning(); !warning.empty()) {
    view.notices.push_back(std::move(warning));
  }
  context.Show(StatusText(view, context.UseColor()),
               StatusJson(view, /*with_keys=*/true));
  if (!wait) return StatusExit(view);
  if (view.AllGroupsLed() && view.outages.empty()) return kOk;
  if (!context.options.json) {
    context.io.err << "stopped waiting: " << WhyUnsettled(view) << std::endl;
  }
  return StatusExit(view);
}

int ServerList(Context& context) {
  Survey cluster;
  if (const int code =
          AskCluster(context, &cluster, context.Timeout(kPerServer)))
    return code;
  if (const std::string rejection = context.Rejection(cluster.answers.servers);
      !rejection.empty()) {
    return context.Fail(kNo, rejection);
  }
  const ClusterView& view = cluster.view;
  context.Show(ServersText(view, context.UseColor()), ServersJson(view));
  return view.verdict == Verdict::kUnreachable ? kUnreachable : kOk;
}

int ServerDie(Context& context, const std::string& address, bool now) {
  absl::StatusOr<kv739_client*> client = context.Data();
  if (!client.ok()) return context.FailUsage(client.status());
  const int code = kv739_client_die(*client, address.c_str(), now ? 0 : 1,
                                    context.options.timeout_ms);
  if (code != KV739_OK) {
    return context.Fail(ExitOf(code), kv739_last_error());
  }
  context.changed = true;
  context.Confirm(
      address + (now ? " was told to exit immediately" : " stopped"),
      {{"server", address}, {"stopped", true}});
  return kOk;
}

int LeaderMove(Context& context, uint64_t group, const std::string& to) {
  Survey cluster;
  if (const int code = FetchMap(context, &cluster)) return code;
  const GroupView* found = cluster.view.FindGroup(group);
  if (found == nullptr) {
    return context.Fail(kUsage, absl::StrCat("no such group: ", group));
  }
  if (found->leader.empty()) {
    return context.Fail(kUnreachable,
                        absl::StrCat("group ", group, " has no leader"));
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

int Ring(Context& context, const std::optional<std::string>& key) {
  Survey cluster;
  if (const int code = FetchMap(context, &cluster, context.QuickTimeout()))
    return code;
  const ClusterAnswers& answers = cluster.answers;
  const ClusterView& view = cluster.view;
  if (key.has_value() && !context.key_namespace().empty()) {
    return context.Fail(kUsage,
                        "`ring` takes a full key; give the key with its prefix "
                        "instead of a namespace");
  }
  if (key.has_value()) return RingOfKey(context, answers, view, *key);

  std::map<uint64_t, int> ranges;
  for (const v1::SlotRange& range : answers.map->slots()) {
    ++ranges[range.group()];
  }
  Table table({{"GROUP", Table::Align::kRight},
               {"SLOTS", Table::Align::kRight},
               {"SHARE", Table::Align::kRight},
               {"RANGES", Table::Align::kRight},
               {"LEADER"}});
  Json json = {{"epoch", view.epoch}, {"slots", kv::kSlotCount}};
  json["groups"] = Json::array();
  for (const GroupView& group : view.groups) {
    const double share = static_cast<double>(group.slots) / kv::kSlotCount;
    table.Add({absl::StrCat(group.id), absl::StrCat(group.slots),
               absl::StrFormat("%.1f %%", 100 * share),
               absl::StrCat(ranges[group.id]),
               group.leader.empty() ? "none" : group.leader});
    json["groups"].push_back(
        {{"id", group.id},
         {"slots", group.slots},
         {"share", share},
         {"ranges", ranges[group.id]},
         {"leader",
          group.leader.empty() ? Json(nullptr) : Json(group.leader)}});
  }
  context.Show(table.Format(context.UseColor()), json);
  return kOk;
}

}  // namespace kv739::command

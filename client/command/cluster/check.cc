// check: every group's leader compares its replicas at one index of its log.
#include <algorithm>
#include <string>

#include "absl/strings/str_cat.h"
#include "client/admin/report/check_cluster.h"
#include "client/command/base/option_values.h"
#include "client/command/commands.h"
#include "client/command/report/table.h"

namespace kv739::command {
namespace {

using admin::CheckedGroupView;
using admin::CheckView;

// Each replica reads all that it has: so long, and as long again for each GiB.
constexpr absl::Duration kCheck = absl::Minutes(1);

std::string CheckText(const CheckView& view, bool use_color) {
  using Align = Table::Align;
  Table table({{"GROUP", Align::kRight},
               {"SERVER"},
               {"INDEX", Align::kRight},
               {"HASH"},
               {"KEYS", Align::kRight},
               {"FINDING"}});
  size_t replicas = 0;
  size_t findings = 0;
  for (const CheckedGroupView& group : view.groups) {
    const std::string id = absl::StrCat(group.id);
    if (!group.problem.empty()) {
      ++findings;
      table.Add({id, group.leader.empty() ? "-" : group.leader, "-", "-", "-",
                 group.problem},
                Color::kRed);
    }
    for (const admin::CheckedReplicaView& replica : group.replicas) {
      ++replicas;
      findings += !replica.finding.empty();
      // A replica of which nothing is known has no state to show.
      const bool known = replica.index != 0;
      table.Add({id, replica.server, known ? absl::StrCat(replica.index) : "-",
                 known ? HexId(replica.hash) : "-",
                 known ? absl::StrCat(replica.keys) : "-",
                 replica.finding.empty() ? "ok" : replica.finding},
                replica.finding.empty() ? Color::kNone : Color::kRed);
    }
  }
  const std::string sum = absl::StrCat(
      Count(view.groups.size(), "group"), ", ", Count(replicas, "replica"),
      ": ",
      findings == 0 ? Paint("all equal", Color::kGreen, use_color)
                    : Paint(Count(findings, "finding"), Color::kRed, use_color),
      "\n");
  return absl::StrCat(sum, "\n", table.Format(use_color));
}

int Check(Context& context, std::optional<uint64_t> group) {
  absl::StatusOr<ClusterClient*> client = context.Cluster();
  if (!client.ok()) return context.FailUsage(client.status());
  const absl::StatusOr<CheckView> view = CheckCluster(
      *client, group, context.Timeout(kCheck), nullptr,
      context.options.timeout_ms > 0 ? absl::ZeroDuration() : kCheck);
  if (!view.ok()) {
    const std::string why(view.status().message());
    if (absl::IsNotFound(view.status())) return context.Fail(kUsage, why);
    return context.FailUnanswered(
        (*client)->Ask(std::min(kPerServer, context.Timeout(kCheck) / 4)), why);
  }
  // A group that the caller may not check is not a finding, and neither is one
  // whose leader kept changing.
  CheckView allowed;
  int code = kOk;
  for (const CheckedGroupView& checked : view->groups) {
    if (!checked.denied && !checked.interrupted) {
      allowed.groups.push_back(checked);
    } else if (code == kOk && checked.denied) {
      code = context.Fail(kNo,
                          absl::StrCat(checked.leader, ": ", checked.problem));
    } else if (code == kOk) {
      code = context.Fail(
          kUnreachable,
          absl::StrCat("cannot check group ", checked.id,
                       " in time: ", checked.problem,
                       "; run the command again, or raise --timeout"));
    }
  }
  if (context.options.json) {
    context.Print(CheckJson(*view));
  } else if (!allowed.groups.empty()) {
    context.io.out << CheckText(allowed, context.UseColor()) << std::flush;
  }
  return allowed.Finds() ? kDegraded : code;
}

}  // namespace

void AddCheck(Command* app) {
  auto* const group = app->Keep<std::optional<uint64_t>>();
  app->Add("check", "Compare replicas (exit status 4 if they differ)",
           {"kv739 check"}, [group](Context& c) { return Check(c, *group); })
      ->add_option_function<uint64_t>(
          "GROUP", [group](const uint64_t& id) { *group = id; },
          "Group ID (default: all groups)")
      ->check(WholeNumber());
}

}  // namespace kv739::command

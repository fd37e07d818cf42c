// check: every group's leader compares its replicas at one index of its log.
#include <algorithm>
#include <string>

#include "absl/strings/str_cat.h"
#include "client/command/report/check_cluster.h"
#include "client/command/verbs.h"

namespace kv739::command {
namespace {

// Each replica reads all that it has.
constexpr absl::Duration kCheck = absl::Minutes(1);

}  // namespace

int Check(Context& context, std::optional<uint64_t> group) {
  absl::StatusOr<ClusterClient*> client = context.Cluster();
  if (!client.ok()) {
    return context.Fail(kUsage, std::string(client.status().message()));
  }
  const absl::StatusOr<CheckView> view =
      CheckCluster(*client, group, context.Timeout(kCheck));
  if (!view.ok()) {
    const std::string why(view.status().message());
    if (absl::IsNotFound(view.status())) return context.Fail(kUsage, why);
    return context.FailUnanswered(
        (*client)->Ask(std::min(kPerServer, context.Timeout(kCheck) / 4)), why);
  }
  // A group that the caller may not check is not a finding.
  CheckView allowed;
  std::string denial;
  for (const CheckedGroupView& checked : view->groups) {
    if (!checked.denied) {
      allowed.groups.push_back(checked);
    } else if (denial.empty()) {
      denial = absl::StrCat(checked.leader, ": ", checked.problem);
    }
  }
  if (!denial.empty()) context.Fail(kNo, denial);
  if (context.options.json) {
    context.Print(CheckJson(*view));
  } else if (!allowed.groups.empty()) {
    context.io.out << CheckText(allowed, context.UseColor()) << std::flush;
  }
  if (allowed.Finds()) return kDegraded;
  return denial.empty() ? kOk : kNo;
}

}  // namespace kv739::command

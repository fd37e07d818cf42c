// events: the newest lines of the servers' logs.
#include <algorithm>
#include <string>
#include <vector>

#include "absl/strings/str_join.h"
#include "client/admin/report/event_view.h"
#include "client/command/base/option_values.h"
#include "client/command/cluster/survey.h"
#include "client/command/commands.h"
#include "kv/base/event_types.h"

namespace kv739::command {
namespace {

int Events(Context& context, uint64_t count,
           const std::vector<std::string>& types) {
  v1::GetStatusRequest question;
  question.set_log_lines(static_cast<uint32_t>(
      types.empty() ? std::min<uint64_t>(count, admin::kMostEvents)
                    : admin::kMostEvents));
  Survey cluster;
  if (const int code =
          AskCluster(context, &cluster, context.QuickTimeout(), question)) {
    return code;
  }
  const admin::EventView view = BuildEvents(cluster.answers, count, types);
  if (view.servers == 0) {
    return context.FailUnanswered(cluster.answers, "no server responded");
  }
  context.Show(EventText(view), EventJson(view));
  return kOk;
}

}  // namespace

void AddEvents(Command* app) {
  auto* const count = app->Keep<uint64_t>(50);
  auto* const types = app->Keep<std::vector<std::string>>();
  Command* events = app->Add(
      "events", "Show recent log lines from all servers",
      {"kv739 events -n 20"},
      [count, types](Context& c) { return Events(c, *count, *types); });
  events
      ->add_option("-n", *count, "Number of lines (default: 50, maximum: 200)")
      ->check(WholeNumber());
  events
      ->add_option("--type", *types,
                   "Show only events of these types, separated by commas: " +
                       absl::StrJoin(kv::kEventTypes, ", "))
      ->type_name("TYPE")
      ->delimiter(',')
      ->check(CLI::IsMember(std::vector<std::string>(kv::kEventTypes.begin(),
                                                     kv::kEventTypes.end())));
}

}  // namespace kv739::command

// slow: the recent slow requests, and where their time went.
#include <algorithm>
#include <cstdint>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "client/admin/report/backup_view.h"
#include "client/admin/report/slow_view.h"
#include "client/command/base/option_values.h"
#include "client/command/cluster/survey.h"
#include "client/command/commands.h"
#include "client/command/report/table.h"
#include "kv/text/text.h"

namespace kv739::command {
namespace {

// "disk 310, replication 25": the longest first, without the negligible ones.
std::string SlowPhasesText(const v1::SlowRequest& slow) {
  using Phase = v1::SlowRequest::Phase;
  std::vector<Phase> phases(slow.phases().begin(), slow.phases().end());
  std::erase_if(phases, [&slow](const Phase& phase) {
    return phase.micros() < slow.micros() / 20;
  });
  std::stable_sort(
      phases.begin(), phases.end(),
      [](const Phase& a, const Phase& b) { return a.micros() > b.micros(); });
  return absl::StrJoin(phases, ", ", [](std::string* out, const Phase& phase) {
    absl::StrAppend(out, phase.name(), " ", phase.micros() / 1000);
  });
}

std::string SlowText(const admin::SlowView& view, bool use_color) {
  using Align = Table::Align;
  Table table({{"TIME"},
               {"SERVER"},
               {"GROUP", Align::kRight},
               {"ACTION"},
               {"RESULT"},
               {"MS", Align::kRight},
               {"PHASES (MS)"},
               {"KEY"}});
  for (const admin::SlowRow& row : view.rows) {
    const v1::SlowRequest& slow = row.request;
    table.Add(
        {admin::UtcText(static_cast<uint64_t>(slow.unix_ms())), row.server,
         absl::StrCat(slow.group()), slow.action(), slow.result(),
         absl::StrCat(slow.micros() / 1000), SlowPhasesText(slow), slow.key()},
        slow.result() == "ok" ? Color::kNone : Color::kRed);
  }
  std::string text =
      view.rows.empty()
          ? "no slow requests (the setting log.slow_request_ms is the limit)\n"
          : table.Format(use_color);
  if (!view.unreachable.empty()) {
    absl::StrAppend(&text, "no response from ", JoinSome(view.unreachable, 8),
                    "\n");
  }
  return text;
}

int Slow(Context& context, uint64_t count) {
  v1::GetStatusRequest question;
  question.set_slow_requests(true);
  Survey cluster;
  if (const int code =
          AskCluster(context, &cluster, context.QuickTimeout(), question)) {
    return code;
  }
  const admin::SlowView view = admin::BuildSlow(cluster.answers, count);
  if (view.servers == 0) {
    return context.FailUnanswered(cluster.answers, "no server responded");
  }
  context.Show(SlowText(view, context.UseColor()), admin::SlowJson(view));
  return kOk;
}

}  // namespace

void AddSlow(Command* app) {
  auto* const count = app->Keep<uint64_t>(50);
  app->Add("slow", "Show recent slow requests and where their time went",
           {"kv739 slow -n 20"},
           [count](Context& c) { return Slow(c, *count); })
      ->add_option("-n", *count, "Number of requests (default: 50)")
      ->check(WholeNumber());
}

}  // namespace kv739::command

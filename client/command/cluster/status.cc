// status: the health of the cluster.
#include <algorithm>
#include <utility>

#include "absl/time/clock.h"
#include "client/admin/report/status_json.h"
#include "client/command/base/interrupt.h"
#include "client/command/base/progress.h"
#include "client/command/cluster/survey.h"
#include "client/command/commands.h"
#include "client/command/report/status_view.h"
#include "client/command/report/wait_view.h"

namespace kv739::command {
namespace {

using Json = nlohmann::ordered_json;

constexpr absl::Duration kWaitForLeaders = absl::Seconds(30);
constexpr absl::Duration kBetweenAsks = absl::Milliseconds(100);
// A member that has not moved for so long stands still; one that lags under
// load moves every few milliseconds, and on a slow disk in a second.
constexpr absl::Duration kStandstill = absl::Seconds(2);
constexpr absl::Duration kLongestPause = absl::Milliseconds(500);
constexpr absl::Duration kLongestPauseOfLarge = absl::Seconds(4);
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
    const absl::Time asked = SteadyNow();
    const ClusterAnswers answers = (*client)->Ask(time);
    ClusterView seen = BuildView(answers, (*client)->file());
    const bool was_settled = view.Settled();
    // Servers only seem unreachable when the deadline cuts the look short.
    if (time == each || seen.AllGroupsLed()) view = std::move(seen);
    if (const std::string rejection = context.Rejection(answers.servers);
        !rejection.empty()) {
      progress.Clear();
      if (context.options.json) context.Print(DeniedJson(view, rejection));
      return context.Fail(kNo, rejection);
    }
    // Servers that are slow to respond get time for their own work. Asking a
    // hundred on one host takes enough CPU to keep them from starting.
    const absl::Duration spent = SteadyNow() - asked;
    const absl::Duration pause =
        answers.servers.size() > kv::kMostServersOfFullMesh
            ? std::clamp(3 * spent, kBetweenAsks, kLongestPauseOfLarge)
            : std::clamp(spent, kBetweenAsks, kLongestPause);
    // In the look that first finds a new cluster open, some servers may have
    // responded just before they learned that. So a problem must be seen twice.
    const bool done =
        view.Settled() && (view.verdict == Verdict::kOk || was_settled);
    if (!wait || done || SteadyNow() >= end ||
        interrupt->Wait(std::min(pause, end - SteadyNow()))) {
      break;
    }
    if (!view.Settled() && progress.Due())
      progress.Show("waiting: " + WhyUnsettled(view));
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

}  // namespace

void AddStatus(Command* app) {
  bool* const wait = app->Keep(false);
  app->Add("status", "Show cluster health (exit status 4 if degraded)",
           {"kv739 status --wait"},
           [wait](Context& c) { return Status(c, *wait); })
      ->add_flag("--wait", *wait,
                 "Wait up to 30 s (--timeout) until every group has a leader "
                 "and every slot is served");
}

}  // namespace kv739::command

// top and events: what the cluster does, and what has happened to it.
#include <algorithm>
#include <string>

#include "client/command/report/event_view.h"
#include "client/command/report/load_view.h"
#include "client/command/verbs.h"

namespace kv739::command {
namespace {

// What all servers answer to `question`; not kOk when there is nothing to show.
int AskAll(Context& context, const v1::GetStatusRequest& question,
           ClusterAnswers* answers) {
  absl::StatusOr<ClusterClient*> client = context.Cluster();
  if (!client.ok()) {
    return context.Fail(kUsage, std::string(client.status().message()));
  }
  *answers = (*client)->Ask(std::min(kPerServer, context.Timeout(kPerServer)),
                            question);
  return kOk;
}

}  // namespace

int Top(Context& context, uint64_t count) {
  v1::GetStatusRequest question;
  question.set_load(true);
  ClusterAnswers answers;
  if (const int code = AskAll(context, question, &answers); code != kOk) {
    return code;
  }
  const LoadView view = BuildLoad(answers, count);
  if (view.groups.empty()) {
    return context.FailUnanswered(answers, "no group has a reachable leader");
  }
  if (context.options.json) {
    context.Print(LoadJson(view));
  } else {
    context.io.out << LoadText(view, context.UseColor()) << std::flush;
  }
  return kOk;
}

int Events(Context& context, uint64_t count) {
  v1::GetStatusRequest question;
  question.set_log_lines(
      static_cast<uint32_t>(std::min<uint64_t>(count, kMostEvents)));
  ClusterAnswers answers;
  if (const int code = AskAll(context, question, &answers); code != kOk) {
    return code;
  }
  const EventView view = BuildEvents(answers, count);
  if (view.servers == 0) {
    return context.FailUnanswered(answers, "no server responded");
  }
  if (context.options.json) {
    context.Print(EventJson(view));
  } else {
    context.io.out << EventText(view) << std::flush;
  }
  return kOk;
}

}  // namespace kv739::command

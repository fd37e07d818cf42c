#include "client/command/directory_leader.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/time/clock.h"

namespace kv739::command {
namespace {

// So it is in the first moments of a cluster, and at the end of an upgrade.
bool LevelIsAboutToRise(const ClusterAnswers& answers) {
  return answers.map.has_value() &&
         std::all_of(answers.servers.begin(), answers.servers.end(),
                     [&](const ServerAnswer& answer) {
                       return answer.status.ok() &&
                              answer.response.feature_level() >
                                  answers.map->feature_level();
                     });
}

// What needs the next feature level is not refused for a moment's sake.
ClusterAnswers AskAtSettledLevel(ClusterClient* client) {
  constexpr int kLevelLooks = 50;
  ClusterAnswers answers = client->Ask(absl::Seconds(1));
  for (int i = 0; i < kLevelLooks && LevelIsAboutToRise(answers); ++i) {
    absl::SleepFor(absl::Milliseconds(100));
    answers = client->Ask(absl::Seconds(1));
  }
  return answers;
}

}  // namespace

int FindDirectoryLeader(Context& context, DirectoryLeader* leader) {
  absl::StatusOr<ClusterClient*> client = context.Cluster();
  if (!client.ok()) {
    return context.Fail(kUsage, std::string(client.status().message()));
  }
  leader->client = *client;
  leader->answers = AskAtSettledLevel(*client);
  leader->view = BuildView(leader->answers, (*client)->file());
  if (!leader->answers.map.has_value()) {
    return context.FailUnanswered(leader->answers,
                                  "no server returned the cluster map");
  }
  const GroupView* group = leader->view.FindGroup(0);
  if (group == nullptr || group->leader.empty()) {
    return context.Fail(kUnreachable,
                        "the metadata group (group 0) has no leader");
  }
  leader->address = group->leader;
  return kOk;
}

std::string ChangesText(ClusterClient* client) {
  return ChangesTextOf(
      BuildView(client->Ask(absl::Seconds(1)), client->file()));
}

std::string ChangesTextOf(const ClusterView& view) {
  if (view.changes.empty()) {
    return view.balancing_note.empty() ? "a change is in progress"
                                       : view.balancing_note;
  }
  constexpr size_t kShownChanges = 3;
  const size_t shown = std::min(view.changes.size(), kShownChanges);
  std::string text =
      absl::StrJoin(view.changes.begin(), view.changes.begin() + shown, "; ");
  if (shown < view.changes.size()) {
    absl::StrAppend(&text, "; and ", view.changes.size() - shown, " more");
  }
  return text;
}

ExitCode ExitOfRefusal(const absl::Status& status) {
  if (absl::IsUnavailable(status) || absl::IsDeadlineExceeded(status)) {
    return kUnreachable;
  }
  return absl::IsInvalidArgument(status) || absl::IsNotFound(status) ? kUsage
                                                                     : kNo;
}

}  // namespace kv739::command

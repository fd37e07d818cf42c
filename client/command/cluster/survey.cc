#include "client/command/cluster/survey.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "client/command/base/interrupt.h"
#include "client/command/base/progress.h"

namespace kv739::command {
namespace {

// So it is in the first moments of a cluster, and at the end of an upgrade.
bool LevelIsAboutToRise(const ClusterAnswers& answers) {
  return answers.map.has_value() &&
         std::all_of(answers.servers.begin(), answers.servers.end(),
                     [&](const ServerAnswer& answer) {
                       return (answer.status.ok() || answer.stranger) &&
                              answer.response.feature_level() >
                                  answers.map->feature_level();
                     });
}

}  // namespace

int AskCluster(Context& context, Survey* cluster, absl::Duration each,
               const v1::GetStatusRequest& question) {
  const absl::StatusOr<ClusterClient*> client = context.Cluster();
  if (!client.ok()) return context.FailUsage(client.status());
  cluster->client = *client;
  cluster->answers = (*client)->Ask(each, question);
  cluster->view = BuildView(cluster->answers, (*client)->file());
  const GroupView* metadata = cluster->view.FindGroup(0);
  cluster->leader = metadata == nullptr ? "" : metadata->leader;
  return kOk;
}

int FetchMap(Context& context, Survey* cluster, absl::Duration each) {
  const int code = AskCluster(context, cluster, each);
  if (code != kOk || cluster->answers.map.has_value()) return code;
  return context.FailUnanswered(cluster->answers,
                                cluster->view.problems.back());
}

int FindDirectoryLeader(Context& context, Survey* cluster) {
  constexpr int kLevelLooks = 50;
  int code = FetchMap(context, cluster);
  // What needs the next feature level is not refused for a moment's sake.
  for (int i = 0; i < kLevelLooks && LevelIsAboutToRise(cluster->answers);
       ++i) {
    absl::SleepFor(absl::Milliseconds(100));
    code = FetchMap(context, cluster);
  }
  if (code != kOk || !cluster->leader.empty()) return code;
  return context.Fail(kUnreachable, admin::kNoMetadataLeader);
}

ClusterClient::Retry RetryWhileLeaderChanges() {
  constexpr int kRetries = 10;
  return [left = kRetries](const std::string& /*server*/,
                           const absl::Status& status) mutable {
    if (!absl::IsUnavailable(status) || left-- == 0) return false;
    absl::SleepFor(absl::Milliseconds(100));
    return true;
  };
}

absl::StatusOr<std::vector<const ServerAnswer*>> ChooseServers(
    const Survey& cluster, std::vector<std::string> names) {
  const ClusterAnswers& answers = cluster.answers;
  if (names.empty()) {
    for (const v1::Node& node : answers.map->nodes()) {
      if (node.state() != v1::LEFT) names.push_back(node.address());
    }
  }
  std::vector<const ServerAnswer*> chosen;
  for (const std::string& name : names) {
    const auto found =
        std::ranges::find(answers.servers, cluster.client->MappedName(name),
                          &ServerAnswer::address);
    if (found == answers.servers.end()) {
      return absl::NotFoundError(absl::StrCat(
          "no such server: ", name, "; `kv739 server list` shows them all"));
    }
    if (std::ranges::find(chosen, &*found) == chosen.end()) {
      chosen.push_back(&*found);
    }
  }
  return chosen;
}

int FailRequest(const Context& context, const std::string& what,
                const absl::Status& status) {
  ExitCode code = kNo;
  if (absl::IsUnavailable(status) || absl::IsDeadlineExceeded(status)) {
    code = kUnreachable;
  } else if (absl::IsInvalidArgument(status) || absl::IsNotFound(status)) {
    code = kUsage;
  }
  return context.Fail(code, absl::StrCat(what, ": ", status.message()));
}

int FailChange(const Context& context, const std::string& what,
               const absl::Status& status) {
  if (!admin::MayBeApplied(status)) return FailRequest(context, what, status);
  return context.Fail(
      kUnknown, absl::StrCat(what, ": ", status.message(),
                             "; the change may still take effect, so check "
                             "before you retry"));
}

int ChangeServer(Context& context, const std::string& address, const char* done,
                 const std::function<int(kv739_client*)>& call,
                 const std::function<std::string(ClusterClient*)>& tell,
                 const std::function<std::string(ClusterClient*)>& instead) {
  absl::StatusOr<kv739_client*> data = context.Data();
  if (!data.ok()) return context.FailUsage(data.status());
  absl::StatusOr<ClusterClient*> cluster = context.Cluster();
  if (!cluster.ok()) return context.FailUsage(cluster.status());
  const int code = WithProgress(
      context, [&] { return call(*data); }, [&] { return tell(*cluster); });
  if (code != KV739_OK) {
    return context.Fail(ExitOf(code), kv739_last_error());
  }
  context.changed = true;
  std::string outcome = instead ? instead(*cluster) : "";
  if (outcome.empty()) outcome = done;
  context.Confirm(absl::StrCat(address, " ", outcome),
                  {{"server", address}, {"done", outcome}});
  return kOk;
}

bool Await(const Context& context, absl::FunctionRef<Poll()> poll) {
  constexpr absl::Duration kWithoutProgress =
      absl::Milliseconds(KV739_MEMBERSHIP_TIMEOUT_MS);
  constexpr absl::Duration kBetweenPolls = absl::Milliseconds(200);
  absl::Time end = SteadyNow() + context.Timeout(kWithoutProgress);
  Interrupt interrupt;
  while (true) {
    const Poll state = poll();
    if (state == Poll::kDone) return true;
    if (state == Poll::kProgress && context.options.timeout_ms <= 0) {
      end = SteadyNow() + kWithoutProgress;
    }
    if (SteadyNow() >= end || interrupt.Wait(kBetweenPolls)) return false;
  }
}

}  // namespace kv739::command

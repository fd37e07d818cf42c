// The steps that the cluster commands share: survey the cluster, change its
// metadata, and wait. A function that returns int returns kOk, or else the
// command's exit status after it has printed the error.
#ifndef KV739_CLIENT_COMMAND_CLUSTER_SURVEY_H_
#define KV739_CLIENT_COMMAND_CLUSTER_SURVEY_H_

#include <functional>
#include <string>
#include <vector>

#include "absl/functional/function_ref.h"
#include "client/command/base/context.h"

namespace kv739::command {

struct Survey {
  ClusterClient* client = nullptr;
  ClusterAnswers answers;
  ClusterView view;
  std::string leader;  // of group 0; "" if it has none
};

// Succeeds even if no server responds.
int AskCluster(Context& context, Survey* cluster, absl::Duration each,
               const v1::GetStatusRequest& question = {});
// Fails without a cluster map.
int FetchMap(Context& context, Survey* cluster,
             absl::Duration each = kPerServer);
// Also fails without a leader of group 0.
int FindDirectoryLeader(Context& context, Survey* cluster);

// Those named, in that order and once each, or all that have not left. Call it
// after FetchMap().
absl::StatusOr<std::vector<const ServerAnswer*>> ChooseServers(
    const Survey& cluster, std::vector<std::string> names);

// "`what`: reason", for a request that only reads, and for a change.
int FailRequest(const Context& context, const std::string& what,
                const absl::Status& status);
int FailChange(const Context& context, const std::string& what,
               const absl::Status& status);

// For a second, retries a change that group 0 could not accept at the moment.
ClusterClient::Retry RetryWhileLeaderChanges();

template <typename Response>
absl::StatusOr<Response> SendChange(const Context& context,
                                    const Survey& cluster,
                                    const admin::Message& request) {
  if (cluster.leader.empty()) {
    return absl::UnavailableError(admin::kNoMetadataLeader);
  }
  return cluster.client->Change<Response>({cluster.leader}, request,
                                          {context.Timeout(admin::kPerChange)},
                                          RetryWhileLeaderChanges());
}

// SendChange() for a command that fails if the change does.
template <typename Response>
int MakeChange(Context& context, const Survey& cluster, const std::string& what,
               const admin::Message& request, Response* response = nullptr) {
  const auto sent = SendChange<Response>(context, cluster, request);
  if (!sent.ok()) return FailChange(context, what, sent.status());
  context.changed = true;
  if (response != nullptr) *response = *sent;
  return kOk;
}

// Makes a long `call` of lib739kv about a server, shows what `tell` says in the
// meantime, and prints "`address` `done`", or what `instead` returns, if any.
int ChangeServer(
    Context& context, const std::string& address, const char* done,
    const std::function<int(kv739_client*)>& call,
    const std::function<std::string(ClusterClient*)>& tell,
    const std::function<std::string(ClusterClient*)>& instead = {});

enum class Poll { kDone, kProgress, kWaiting };
// Polls until kDone. False after Ctrl-C or --timeout, or without that option
// after two minutes without progress.
bool Await(const Context& context, absl::FunctionRef<Poll()> poll);

}  // namespace kv739::command

#endif  // KV739_CLIENT_COMMAND_CLUSTER_SURVEY_H_

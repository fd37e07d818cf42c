// Who can change the cluster map, for verbs that ask for it.
#ifndef KV739_CLIENT_COMMAND_DIRECTORY_LEADER_H_
#define KV739_CLIENT_COMMAND_DIRECTORY_LEADER_H_

#include <string>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "client/command/base/context.h"
#include "client/command/report/cluster_client.h"
#include "client/command/report/status_model.h"

namespace kv739::command {

// What the log of group 0 must carry.
inline constexpr absl::Duration kDirectoryEntry = absl::Seconds(5);

struct DirectoryLeader {
  ClusterClient* client = nullptr;
  ClusterAnswers answers;  // with a map
  ClusterView view;
  std::string address;
};

// kOk, or what the verb ends with; all has been said then.
int FindDirectoryLeader(Context& context, DirectoryLeader* leader);
// What is under way in the cluster, in one line. Asks the servers.
std::string ChangesText(ClusterClient* client);
std::string ChangesTextOf(const ClusterView& view);
// For a change that was refused, or did not get there.
ExitCode ExitOfRefusal(const absl::Status& status);

}  // namespace kv739::command

#endif  // KV739_CLIENT_COMMAND_DIRECTORY_LEADER_H_

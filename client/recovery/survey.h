// What all servers say at one time, and the newest cluster map among them.
#ifndef KV739_CLIENT_RECOVERY_SURVEY_H_
#define KV739_CLIENT_RECOVERY_SURVEY_H_

#include <map>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "client/recovery/environment.h"
#include "kv/request/recovery.h"

namespace kv739::recovery {

inline constexpr uint64_t kAskTimeoutMs = 5000;

struct Survey {
  struct Server {
    std::string address;  // at which it responded
    kv::SurveyReport report;
  };
  struct Replica {
    raft::NodeId server;
    const kv::SurveyedReplica* state = nullptr;
  };

  kv::SurveyedMap map;
  std::string encoded_map;
  std::map<raft::NodeId, Server> live;  // none that has left the cluster
  std::map<std::string, absl::Status> failures;  // by address

  const kv::SurveyedMap::Server* FindServer(raft::NodeId id) const;
  const kv::SurveyedMap::Group* FindGroup(raft::GroupId id) const;
  std::vector<std::string> LiveAddresses() const;
  // The most advanced log first. They point into this survey.
  std::vector<Replica> ReplicasOf(raft::GroupId group) const;
  // UNAVAILABLE, or the server's own error, unless all others are live.
  absl::Status CheckAllRespond(const kv::RecoveryOrder& but_for) const;
};

// Asks `servers`, and all that the newest map names, except for the lost ones
// of `skipped`. Fails if none responds, or if they are of different clusters.
absl::StatusOr<Survey> TakeSurvey(Environment* environment,
                                  const std::vector<std::string>& servers,
                                  const kv::RecoveryOrder& skipped = {});

// Whether asking again cannot help.
bool IsFinal(const absl::Status& status);
// Adds the server's name, and explains UNIMPLEMENTED.
absl::Status FailureAt(const std::string& server, const absl::Status& status);

}  // namespace kv739::recovery

#endif  // KV739_CLIENT_RECOVERY_SURVEY_H_

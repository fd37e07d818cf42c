// How a new node becomes one of the cluster's.
#include <algorithm>
#include <memory>
#include <optional>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "kv/directory/directory.h"
#include "server/base/clock.h"
#include "server/base/identity_file.h"
#include "server/join/joining.h"
#include "server/join/joining_pause.h"
#include "server/log/logging.h"
#include "server/membership/map_file.h"
#include "server/os/exit_code.h"

namespace kv739::server {
namespace {

// Whom to ask: where the last answer points, else one after the other.
class Candidates {
 public:
  Candidates(const MembershipConfig& config, const kv::Address& own,
             const kv::ClusterMap& map) {
    for (const kv::NodeInfo& node : map.nodes) {
      if (node.state != kv::NodeState::kLeft) Add(own, node.address);
    }
    for (const kv::ServerLine& line : config.cluster.servers) {
      if (!(line.address == config.listen)) Add(own, line.address);
    }
  }
  void Hint(const std::string& leader) {
    const auto address = kv::Address::Parse(leader);
    if (address.ok()) hint_ = *address;
  }
  kv::Address Next() {
    if (hint_) return *std::exchange(hint_, std::nullopt);
    return addresses_[next_++ % addresses_.size()];
  }
  bool empty() const { return addresses_.empty(); }

 private:
  void Add(const kv::Address& own, const kv::Address& address) {
    if (address == own || absl::c_linear_search(addresses_, address)) return;
    addresses_.push_back(address);
  }

  std::vector<kv::Address> addresses_;
  std::optional<kv::Address> hint_;
  size_t next_ = 0;
};

// Without these nobody is taken in.
std::string NeededMembers(const kv::ClusterMap& map) {
  const kv::GroupInfo* group = map.FindGroup(kv::kDirectoryGroup);
  if (group == nullptr) return "";
  std::vector<std::string> members;
  for (raft::NodeId id : group->members) {
    const kv::NodeInfo* node = map.FindNode(id);
    if (node != nullptr) members.push_back(node->address.ToString());
  }
  std::sort(members.begin(), members.end());
  return absl::StrCat("waiting to join, which needs a leader in group 0, so ",
                      members.size() / 2 + 1, " of ",
                      absl::StrJoin(members, ", "),
                      " must be running with their data intact");
}

// Asking again cannot help.
bool IsRefusal(const absl::Status& status) {
  return absl::IsFailedPrecondition(status) ||
         absl::IsInvalidArgument(status) || absl::IsPermissionDenied(status);
}

std::string WhyNotJoined(const kv::Address& asked, const absl::Status& status) {
  if (status.ok()) return asked.ToString() + " is not the leader of group 0";
  if (absl::IsUnimplemented(status)) {
    return asked.ToString() + " is itself waiting to start or join";
  }
  return std::string(status.message());  // it begins with the address
}

}  // namespace

absl::Status Join(const MembershipConfig& config,
                  const ServerQuestions& questions,
                  const DataDirectory* directory, Membership* membership) {
  Candidates candidates(config, membership->self.address, *membership->map);
  if (candidates.empty()) {
    return WithExit(absl::InvalidArgumentError(
                        "cannot join: no other server is configured"),
                    kExitUsage);
  }
  // Nobody else serves this address on this host: the directory would give the
  // places of that one to this.
  // With discovery, a map would present this server as a founder.
  auto presence =
      questions.appear(config.discovery ? kv::ClusterMap()
                                        : kv::InitialClusterMap(config.cluster),
                       /*incarnation=*/0);
  if (!presence.ok()) return presence.status();
  const JoinQuestion question{membership->map->cluster_id, membership->self};
  const std::string needed = NeededMembers(*membership->map);
  const absl::Time began = MonotonicTime();
  // Who was told to join now says when it cannot. One whose disk was replaced
  // may wait for an operator to put others back.
  const absl::Time end =
      config.join ? began + config.deadline : absl::InfiniteFuture();
  absl::Time tell_at = began + kJoinProgress;
  LogInfo(EventType::kMembership, "joining cluster ",
          FormatId(question.cluster_id), " as node ",
          FormatId(question.node.id.value()));
  absl::Duration pause = kJoinPause;
  for (;;) {
    const kv::Address to = candidates.Next();
    auto answer = questions.join(to, question, kJoinAttemptTimeout);
    if (answer.ok() && answer->map &&
        answer->map->cluster_id == question.cluster_id &&
        answer->map->FindNode(question.node.id) != nullptr) {
      auto map = std::make_shared<kv::ClusterMap>(*std::move(answer->map));
      absl::Status status = WriteMapFile(directory->map_path(), *map);
      if (!status.ok()) return WithExit(status, kExitDirectory);
      LogInfo(EventType::kMembership, "joined the cluster, map epoch ",
              map->epoch);
      membership->map = std::move(map);
      membership->joining = false;
      return absl::OkStatus();
    }
    if (IsTooNew(answer.status())) return answer.status();
    if (IsRefusal(answer.status())) {
      return WithExit(absl::FailedPreconditionError(
                          absl::StrCat(to.ToString(), " rejected this server: ",
                                       answer.status().message())),
                      kExitFailure);
    }
    if (answer.ok()) candidates.Hint(answer->leader);
    const std::string why = WhyNotJoined(to, answer.status());
    const absl::Time now = MonotonicTime();
    if (now >= end) {
      return WithExit(absl::UnavailableError(absl::StrCat(
                          "could not join the cluster within ",
                          absl::FormatDuration(config.deadline), " (", why,
                          "; ", needed, "). Restart the server to retry")),
                      kExitFailure);
    }
    (*presence)->Explain(needed);
    if (now >= tell_at) {
      LogInfo(EventType::kMembership, "still joining; ", why, "; ", needed);
      tell_at = now + (now - began < kNextWord ? kJoinProgress : kNextWord);
    }
    // A hint is worth following at once.
    const bool hinted = answer.ok() && !answer->leader.empty();
    if (!PauseStart(config, needed, hinted ? kJoinPause : pause)) {
      return StartCancelled();
    }
    pause = NextPause(pause);
  }
}

}  // namespace kv739::server

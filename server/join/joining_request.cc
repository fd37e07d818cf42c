#include "server/join/joining_request.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "kv/directory/directory.h"
#include "server/base/identity_file.h"
#include "server/membership/map_file.h"
#include "server/os/exit_code.h"

namespace kv739::server {
namespace {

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

StartStep Failure(absl::Status status) {
  StartStep step;
  step.decision = std::move(status);
  return step;
}

}  // namespace

JoinRequests::JoinRequests(StartOptions options, StartDecision decision,
                           raft::Random* random)
    : options_(std::move(options)),
      decision_(std::move(decision)),
      pacer_(random) {
  for (const kv::NodeInfo& node : decision_.map->nodes) {
    if (node.state != kv::NodeState::kLeft) candidates_.push_back(node.address);
  }
  for (const kv::ServerLine& line : options_.cluster.servers) {
    if (line.address != options_.listen &&
        std::ranges::count(candidates_, line.address) == 0) {
      candidates_.push_back(line.address);
    }
  }
  std::erase(candidates_, decision_.self.address);
}

StartStep JoinRequests::Next(absl::Time now, StartEvent event) {
  auto* reply = std::get_if<absl::StatusOr<JoinReply>>(&event);
  return reply == nullptr ? Begin(now) : OnReply(now, std::move(*reply));
}

StartStep JoinRequests::Begin(absl::Time now) {
  if (candidates_.empty()) {
    return Failure(WithExit(absl::InvalidArgumentError(
                                "cannot join: no other server is configured"),
                            kExitUsage));
  }
  // A server whose disk was replaced has no deadline: it may have to wait until
  // an operator has restored other servers.
  if (options_.join) deadline_ = now + options_.deadline;
  pacer_.NoteProgress(now);
  StartStep step;
  // Holding the port shows that no other server of this host has the address,
  // whose replicas this one would get. With discovery or after a call, a map
  // would present this server as a founder.
  step.announce = {options_.discovery || decision_.was_called
                       ? kv::ClusterMap()
                       : kv::InitialClusterMap(options_.cluster)};
  step.log.push_back(
      {LogLevel::kInfo, EventType::kMembership,
       absl::StrCat("joining cluster ", FormatId(decision_.map->cluster_id),
                    " as node ", FormatId(decision_.self.id.value()))});
  Ask("", &step);
  return step;
}

StartStep JoinRequests::OnReply(absl::Time now,
                                absl::StatusOr<JoinReply> reply) {
  StartStep step;
  std::optional<kv::ClusterMap> map =
      reply.ok() ? std::move(reply->map) : std::nullopt;
  if (map && map->cluster_id == decision_.map->cluster_id &&
      map->FindNode(decision_.self.id) != nullptr) {
    step.map = std::make_shared<const kv::ClusterMap>(*std::move(map));
    step.log.push_back(
        {LogLevel::kInfo, EventType::kMembership,
         absl::StrCat("joined the cluster, map epoch ", step.map->epoch)});
    decision_.map = step.map;
    step.decision = decision_;
    return step;
  }
  if (IsTooNew(reply.status())) return Failure(reply.status());
  if (IsRefusal(reply.status())) {
    return Failure(absl::FailedPreconditionError(
        absl::StrCat(asked_.ToString(),
                     " rejected this server: ", reply.status().message())));
  }
  step.reason = NeededMembers(*decision_.map);
  const std::string why =
      absl::StrCat(WhyNotJoined(asked_, reply.status()), "; ", step.reason);
  if (now >= deadline_) {
    return Failure(absl::UnavailableError(
        absl::StrCat("could not join the cluster within ",
                     absl::FormatDuration(options_.deadline), " (", why,
                     "). Restart the server to retry")));
  }
  if (pacer_.MayLog(now, why)) {
    step.log.push_back(
        {LogLevel::kInfo, EventType::kMembership, "still joining; " + why});
  }
  const std::string hint = reply.ok() ? reply->leader : "";
  step.pause =
      hint.empty() ? pacer_.NextPause() : pacer_.Jitter(Pacer::kFirstPause);
  Ask(hint, &step);
  return step;
}

void JoinRequests::Ask(const std::string& hint, StartStep* step) {
  const absl::StatusOr<kv::Address> leader = kv::Address::Parse(hint);
  asked_ = leader.ok() ? *leader : candidates_[next_++ % candidates_.size()];
  // Unlike an inquiry, the request waits for a commit in group 0.
  step->join = {
      asked_, {decision_.map->cluster_id, decision_.self}, 3 * kInquireTimeout};
}

}  // namespace kv739::server

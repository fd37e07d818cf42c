#include "server/join/address_keeper.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "server/base/clock.h"
#include "server/join/single_server.h"
#include "server/log/logging.h"
#include "server/os/exit_code.h"

namespace kv739::server {

AddressKeeper::AddressKeeper(Parts parts)
    : parts_(std::move(parts)),
      from_(parts_.maps->Get()->FindNode(parts_.self.id)->address),
      saved_(parts_.directory->identity().address ==
             parts_.self.address.ToString()) {}

bool AddressKeeper::IsMoving() const {
  if (from_ == parts_.self.address || arrived_) return false;
  const MapHolder::Map map = parts_.maps->Get();
  const kv::NodeInfo* const node = map->FindNode(parts_.self.id);
  return node != nullptr && node->state != kv::NodeState::kLeft &&
         node->address == from_;
}

void AddressKeeper::OnAnnounced(MoveReplies replies) {
  const std::lock_guard lock(mutex_);
  replies_ = std::move(replies);
}

MoveReplies AddressKeeper::replies() const {
  const std::lock_guard lock(mutex_);
  return replies_;
}

bool AddressKeeper::IsInDoubt(raft::GroupId group) const {
  const std::lock_guard lock(mutex_);
  return !saved_ && !caught_up_.contains(group);
}

void AddressKeeper::EndDoubt(raft::GroupId group) {
  const std::lock_guard lock(mutex_);
  caught_up_.insert(group);
}

std::optional<raft::GroupId> AddressKeeper::GroupInDoubt(
    const kv::ClusterMap& map) const {
  if (saved_) return std::nullopt;
  for (const kv::GroupInfo& group : map.groups) {
    if (group.Concerns(parts_.self.id) && IsInDoubt(group.id)) return group.id;
  }
  return std::nullopt;
}

std::string AddressKeeper::Problem() const {
  const std::string moving =
      absl::StrCat("it is moving to ", parts_.self.address.ToString());
  const std::string objector = IsMoving() ? replies().objector : "";
  const auto group = GroupInDoubt(*parts_.maps->Get());
  if (objector.empty() && group) {
    return absl::StrCat(moving, ", and has not caught up in group ",
                        group->value(), "; ", kQuorumOfMove);
  }
  if (!IsMoving()) return "";
  return absl::StrCat(
      moving, ", but the cluster map still has ", from_.ToString(),
      objector.empty()
          ? ""
          : absl::StrCat("; check that ", objector,
                         " can resolve and reach the new address"));
}

absl::StatusOr<bool> AddressKeeper::Step() {
  const kv::NodeInfo& self = parts_.self;
  // Read before the map, which is then at least as new.
  const bool had_arrived = arrived_;
  const MapHolder::Map map = parts_.maps->Get();
  const kv::NodeInfo* const node = map->FindNode(self.id);
  if (node == nullptr || node->state == kv::NodeState::kLeft) return true;
  const bool is_here = node->address == self.address;
  kv::SetAddress change = {self.id, self.address, self.metrics_port,
                           self.http_port};
  if (IsAlone(*map, self.id)) {
    if (!is_here || node->metrics_port != self.metrics_port ||
        node->http_port != self.http_port) {
      if (map->opened()) parts_.propose(change);
      return false;
    }
  } else if (!is_here) {
    if (had_arrived || node->address != from_ || !map->opened()) {
      return MovedAwayError(self.address, node->address);
    }
    const MoveReplies said = replies();
    change.from = from_;
    if (said.following > 0 && said.objector.empty()) parts_.propose(change);
    return false;
  }
  arrived_ = true;
  if (GroupInDoubt(*map)) return false;
  if (absl::Status s = SaveAddress(); !s.ok()) return s;
  return true;
}

absl::Status AddressKeeper::SaveAddress() {
  if (saved_.exchange(true)) return absl::OkStatus();
  const std::string before = parts_.directory->identity().address;
  const std::string now = parts_.self.address.ToString();
  const absl::Status status = parts_.save_map()
                                  ? parts_.directory->SaveAddress(now)
                                  : absl::ResourceExhaustedError("");
  if (absl::IsResourceExhausted(status)) {
    saved_ = false;  // the next step tries again
    return absl::OkStatus();
  }
  if (!status.ok()) return WithExit(status, kExitDirectory);
  LogInfo(EventType::kMembership, "this server has moved from ", before, " to ",
          now);
  return absl::OkStatus();
}

absl::Status AddressKeeper::Await(const Notification* cancel) {
  const absl::Time end = MonotonicTime() + absl::Minutes(1);
  while (MonotonicTime() < end) {
    const absl::StatusOr<bool> done = Step();
    if (!done.ok() || *done) return done.status();
    if (cancel != nullptr && cancel->HasBeenNotified()) return absl::OkStatus();
    absl::SleepFor(absl::Milliseconds(20));
  }
  LogWarn(EventType::kMembership,
          "the cluster map does not have this server's new address yet; "
          "retrying in the background");
  return absl::OkStatus();
}

absl::Status MovedAwayError(const kv::Address& own, const kv::Address& mapped) {
  return WithExit(
      absl::FailedPreconditionError(absl::StrCat(
          "the cluster has this server at ", mapped.ToString(), ", not at ",
          own.ToString(),
          ". If a copy of its data directory runs there, keep this one until "
          "you know that the cluster has all writes; otherwise start it at "
          "that address first")),
      kExitDirectory);
}

absl::Status ReplacedError(const kv::Address& own,
                           const std::string& data_dir) {
  return WithExit(
      absl::FailedPreconditionError(absl::StrCat(
          "the server of the data directory ", data_dir,
          " has left the cluster, and the cluster needs the one that replaced "
          "it at ",
          own.ToString(),
          " while this disk was missing. Unmount the disk to start that server "
          "again. Or, if the other servers have a majority, empty the "
          "directory "
          "to rebuild the server here. No data was deleted")),
      kExitUsage);
}

}  // namespace kv739::server

// A leader's part in the membership of its group: asks the keeper, and does
// what it says.
#include <algorithm>
#include <functional>
#include <optional>
#include <utility>
#include <variant>
#include <vector>

#include "absl/strings/str_join.h"
#include "kv/directory/directory.h"
#include "server/log/logging.h"
#include "server/replica/replica.h"
#include "server/replica/snapshot/snapshot_replica.h"

namespace kv739::server {
namespace {

std::string VoterNames(const raft::Configuration& configuration) {
  return absl::StrJoin(configuration.voters, ", ",
                       [](std::string* out, raft::NodeId voter) {
                         out->append(ServerName(voter));
                       });
}

}  // namespace

void Replica::Keep(const kv::ClusterMap& map,
                   absl::Span<const SpareNode> spares, uint64_t now_ticks,
                   DirectoryClient* directory) {
  if (group_ == kv::kDirectoryGroup && machine_->directory() == nullptr) {
    if (core_->applied() < core_->last_index()) return;  // the log may have it
    // A new cluster: what the servers' files agree on becomes the directory.
    creates_cluster_ = true;
    ProposeChange(kv::Bootstrap{map});
    RaiseLevel(map, directory->levels());
    return;
  }
  if (group_ == kv::kDirectoryGroup) {
    RaiseLevel(map, directory->levels());
    if (map.opened() && !map.recovery.running()) {
      Plan(map, now_ticks, directory);
    }
  }
  if (!map.opened()) return;
  const kv::GroupInfo* group = map.FindGroup(group_);
  if (group == nullptr) return;
  raft::CoreStatus core = core_->Status();
  // The core counts a peer's silence from the election.
  for (raft::PeerProgress& peer : core.peers) {
    if (peer.recently_active) continue;
    peer.silent_ticks = std::max<uint64_t>(
        peer.silent_ticks, directory->waits().Unreachable(peer.id));
  }
  const SlowMembers& slow = snapshots_->slow_members();
  const std::vector<raft::NodeId> too_slow = slow.Ids();
  for (raft::PeerProgress& peer : core.peers) {
    const uint64_t nanos =
        slow.FailingNanos(peer.id, context_.clock->MonotonicNanos());
    peer.silent_ticks = std::max(peer.silent_ticks,
                                 nanos / 1'000'000 / options_.keeper.tick_ms);
  }
  std::vector<SentSnapshot> sent;
  uint64_t other_bytes = 0;
  if (!core.configuration.learners.empty()) {
    ReplicaStats stats;
    snapshots_->AddStats(&stats);
    for (const SnapshotTransferStats& transfer : stats.sending) {
      sent.push_back({transfer.peer, transfer.bytes});
    }
    ClusterSpace::Server own = directory->rooms().ServerOf(options_.self);
    other_bytes = std::max<int64_t>(0, own.disk.data - own.replicas[group_]);
  }
  const KeeperStatus before = keeper_.status();
  std::optional<SpaceBudget> budget;  // rarely needed
  const auto has_space = [&](raft::NodeId spare) {
    if (!budget) budget.emplace(map, directory->rooms().Space(map));
    return budget->ReplicaFits(group_, spare);
  };
  KeeperAction action = keeper_.Decide(
      {options_.self, core, *group, spares, now_ticks, map.groups, map.nodes,
       sent, std::cref(has_space), other_bytes, too_slow});
  const KeeperStatus& status = keeper_.status();
  if (!status.SaysTheSameAs(before)) {
    LogInfo(EventType::kMembership, group_, ": members: ",
            status.state == KeeperState::kSettled
                ? VoterNames(core.configuration)
                : status.Describe());
  }
  if (auto* configuration = std::get_if<raft::Configuration>(&action)) {
    auto position = core_->ProposeConfiguration(std::move(*configuration));
    if (position.ok()) {
      LogInfo(EventType::kMembership, group_,
              ": membership change started at entry ", position->index.value());
    }
  } else if (auto* change = std::get_if<kv::DirectoryChange>(&action)) {
    directory->Send(*change);
  }
}

void Replica::RaiseLevel(const kv::ClusterMap& map, const PeerLevels& levels) {
  std::optional<kv::DirectoryChange> change = levels.Decide(map);
  if (!change) return;
  auto* const raise = std::get_if<kv::RaiseLevel>(&*change);
  if (raise != nullptr) {
    raise->generation = context_.random->Next() | 1;
    raise->await_restore = options_.await_restore;
    raise->is_new = creates_cluster_;
  }
  // An absent server may return with a release that lacks the level.
  ProposeChange(*change,
                raise != nullptr && raise->some_absent ? raise->level : 0);
}

void Replica::ProposeChange(const kv::DirectoryChange& change,
                            uint8_t stops_below) {
  const std::string encoded = kv::EncodeDirectoryChange(change);
  // After a failure, the next Keep() decides again.
  writes_
      .ProposeNow({.op = kv::Op::kDirectory,
                   .value = encoded,
                   .stops_below = stops_below})
      .IgnoreError();
}

void Replica::Plan(const kv::ClusterMap& map, uint64_t now_ticks,
                   DirectoryClient* directory) {
  const PlannerState before = planner_.status().state;
  const auto is_there = [directory](raft::NodeId node) {
    return directory->IsThere(node);
  };
  const auto sizes = [directory, &map] {
    return directory->rooms().SlotSizes(map);
  };
  const auto works = [directory, &map] {
    return directory->loads().Works(map);
  };
  std::function<ClusterSpace()> space;
  if (directory->rooms().expected()) {
    space = [directory, &map] {
      directory->rooms().Observe(map);
      return directory->rooms().Space(map);
    };
  }
  directory->waits().ObserveMap(map);
  const auto change =
      planner_.Decide({core_->term(), map, is_there, now_ticks, sizes, works,
                       directory->waits(), std::move(space)});
  const PlannerStatus& status = planner_.status();
  if (status.state != before && !status.text.empty()) {
    const bool of_groups = status.state == PlannerState::kForming ||
                           status.state == PlannerState::kClosing;
    LogInfo(of_groups ? EventType::kMembership : EventType::kMove,
            "cluster: ", status.text);
  }
  if (change) directory->Send(*change);
}

// Behind by more than this would hold back writes for too long.
constexpr uint64_t kAbleLag = 4096;

LeaderBalance::Group Replica::BalanceView() const {
  const raft::CoreStatus core = core_->Status();
  LeaderBalance::Group view;
  view.id = group_;
  view.term = core.soft.term;
  view.leader = core.soft.leader;
  view.voters = core.configuration.voters;
  const KeeperState members = keeper_.status().state;
  const bool calm =
      core_->IsLeader() && !core.transferring && !core.changing && core.fit &&
      !transfer_done_ && !snapshots_->held_log().in_use() &&
      (members == KeeperState::kSettled || members == KeeperState::kNoSpare);
  if (!calm) return view;
  for (const raft::PeerProgress& peer : core.peers) {
    if (!peer.learner && !peer.behind &&
        peer.match + kAbleLag >= core.last_index) {
      view.able.push_back(peer.id);
    }
  }
  return view;
}

}  // namespace kv739::server

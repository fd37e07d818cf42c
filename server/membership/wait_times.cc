#include "server/membership/wait_times.h"

#include <xxhash.h>

#include <algorithm>
#include <cstddef>
#include <vector>

#include "absl/algorithm/container.h"
#include "kv/base/coding.h"
#include "kv/directory/directory.h"
#include "raft/planted.h"

namespace kv739::server {
namespace {

constexpr uint8_t kWaitsFormat = 1;
// Longer than any setting, and too short for an overflow.
constexpr uint64_t kLongestWaitMs = uint64_t{1} << 40;

uint64_t HashOfActiveServers(const kv::ClusterMap& map) {
  std::string ids;
  for (const kv::NodeInfo& node : map.nodes) {
    if (node.state == kv::NodeState::kActive) {
      kv::AppendFixed64(&ids, node.id.value());
    }
  }
  return XXH3_64bits(ids.data(), ids.size());
}

// A new group whose leader has yet to report. Withdrawn servers may have become
// voters without a report, and without them there may never be a leader again.
bool AwaitsLeader(const kv::GroupInfo& group) {
  return group.unborn() ||
         (group.state == kv::GroupState::kForming && !group.withdrawn.empty() &&
          !KV739_PLANTED(H7_new_group_waits_for_withdrawn_voters));
}

}  // namespace

bool IsDrained(const kv::ClusterMap& map, const kv::GroupInfo& group) {
  return group.state == kv::GroupState::kDraining &&
         !absl::c_linear_search(map.slots, group.id) &&
         absl::c_none_of(map.moves, [&](const kv::SlotMove& move) {
           return move.from == group.id || move.to == group.id;
         });
}

bool HasReachableMajority(const kv::GroupInfo& group,
                          absl::FunctionRef<bool(raft::NodeId)> is_there) {
  const auto there =
      static_cast<size_t>(absl::c_count_if(group.members, is_there));
  return 2 * there > group.members.size();
}

void WaitTimes::Observe(const kv::ClusterMap& map,
                        absl::FunctionRef<bool(raft::NodeId)> is_there,
                        uint64_t now) {
  const kv::GroupInfo* directory = map.FindGroup(kv::kDirectoryGroup);
  const bool counts =
      directory != nullptr && HasReachableMajority(*directory, is_there);
  std::vector<bool> there;
  there.reserve(map.nodes.size());
  for (const kv::NodeInfo& node : map.nodes) there.push_back(is_there(node.id));

  const std::lock_guard lock(mutex_);
  if (!started_at_) started_at_ = now_ = now;
  if (counts && now > now_) clock_ += static_cast<int64_t>(now - now_);
  now_ = std::max(now_, now);
  TakeMap(map);
  for (size_t i = 0; i < there.size(); ++i) {
    const raft::NodeId node = map.nodes[i].id;
    const Key key{Kind::kUnreachable, node.value()};
    if (!there[i]) {
      since_.try_emplace(key, clock_);
      continue;
    }
    since_.erase(key);
    if (MayInherit()) reached_.insert(node);
  }
}

void WaitTimes::ObserveMap(const kv::ClusterMap& map) {
  const std::lock_guard lock(mutex_);
  TakeMap(map);
}

void WaitTimes::TakeMap(const kv::ClusterMap& map) {
  if (epoch_ && map.epoch <= *epoch_) return;
  epoch_ = map.epoch;
  std::map<Key, int64_t> kept;
  const auto holds = [&](Kind kind, uint64_t id) {
    const auto before = since_.find({kind, id});
    kept[{kind, id}] = before == since_.end() ? clock_ : before->second;
  };
  for (const kv::NodeInfo& node : map.nodes) {
    if (since_.contains({Kind::kUnreachable, node.id.value()})) {
      holds(Kind::kUnreachable, node.id.value());
    }
  }
  for (raft::NodeId spare : map.Spares()) holds(Kind::kSpare, spare.value());
  for (const kv::GroupInfo& group : map.groups) {
    if (AwaitsLeader(group)) holds(Kind::kUnborn, group.id.value());
    if (IsDrained(map, group)) holds(Kind::kDrained, group.id.value());
  }
  for (const kv::SlotMove& move : map.moves) holds(Kind::kMoveOpen, move.id);
  if (map.moves.empty()) holds(Kind::kNoMoves, map.moves_started);
  if (map.balancing == kv::Balancing::kHeld) holds(Kind::kBalancingHeld, 0);
  holds(Kind::kSameServers, HashOfActiveServers(map));
  since_ = std::move(kept);
}

uint64_t WaitTimes::AgeOf(Key key) const {
  const auto it = since_.find(key);
  return it == since_.end() ? 0 : static_cast<uint64_t>(clock_ - it->second);
}

uint64_t WaitTimes::Age(Key key) const {
  const std::lock_guard lock(mutex_);
  return AgeOf(key);
}

uint64_t WaitTimes::AgeOfOnly(Kind kind) const {
  const std::lock_guard lock(mutex_);
  const auto it = since_.lower_bound({kind, 0});
  return it == since_.end() || it->first.first != kind ? 0 : AgeOf(it->first);
}

uint64_t WaitTimes::Unreachable(raft::NodeId node) const {
  return Age({Kind::kUnreachable, node.value()});
}

uint64_t WaitTimes::WithoutMajority(const kv::GroupInfo& group) const {
  if (group.members.empty()) return 0;
  std::vector<uint64_t> times;
  times.reserve(group.members.size());
  for (raft::NodeId member : group.members) {
    times.push_back(Unreachable(member));
  }
  // The last voter of the majority that was reachable most recently.
  std::sort(times.begin(), times.end());
  return times[times.size() / 2];
}

uint64_t WaitTimes::Spare(raft::NodeId node) const {
  return Age({Kind::kSpare, node.value()});
}

uint64_t WaitTimes::Unborn(raft::GroupId group) const {
  return Age({Kind::kUnborn, group.value()});
}

uint64_t WaitTimes::Drained(raft::GroupId group) const {
  return Age({Kind::kDrained, group.value()});
}

uint64_t WaitTimes::MoveOpen(uint64_t move) const {
  return Age({Kind::kMoveOpen, move});
}

uint64_t WaitTimes::BalancingHeld() const {
  return AgeOfOnly(Kind::kBalancingHeld);
}

uint64_t WaitTimes::SameServers() const {
  return AgeOfOnly(Kind::kSameServers);
}

uint64_t WaitTimes::NoMoves() const { return AgeOfOnly(Kind::kNoMoves); }

uint64_t WaitTimes::Uptime() const {
  const std::lock_guard lock(mutex_);
  return now_ - started_at_.value_or(now_);
}

bool WaitTimes::MayInherit() const {
  return (now_ - started_at_.value_or(now_)) * tick_ms_ < kInheritMs;
}

bool WaitTimes::Inherits() const {
  const std::lock_guard lock(mutex_);
  return MayInherit();
}

std::string WaitTimes::Encode() const {
  std::string out(1, static_cast<char>(kWaitsFormat));
  const std::lock_guard lock(mutex_);
  for (const auto& [key, since] : since_) {
    out.push_back(static_cast<char>(key.first));
    kv::AppendFixed64(&out, key.second);
    kv::AppendVarint(&out, static_cast<uint64_t>(clock_ - since) * tick_ms_);
  }
  return out;
}

void WaitTimes::Inherit(absl::string_view payload) {
  if (KV739_PLANTED(H8_restart_begins_waits_again)) return;
  kv::Reader in(payload);
  uint8_t format = 0;
  if (!in.Byte(&format) || format != kWaitsFormat) return;
  const std::lock_guard lock(mutex_);
  if (!MayInherit()) return;
  uint8_t kind = 0;
  uint64_t id = 0;
  uint64_t ms = 0;
  while (in.Byte(&kind) && in.Fixed64(&id) && in.Varint(&ms)) {
    const auto it = since_.find({static_cast<Kind>(kind), id});
    if (it == since_.end() || (it->first.first == Kind::kUnreachable &&
                               reached_.contains(raft::NodeId(id)))) {
      continue;
    }
    const auto age =
        static_cast<int64_t>(std::min(ms, kLongestWaitMs) / tick_ms_);
    it->second = std::min(it->second, clock_ - age);
  }
}

}  // namespace kv739::server

// How long the conditions have held that leaders wait on: a server is
// unreachable, a group has no slots, no server has joined, and so on.
//
// Every server keeps these times, whether or not it leads, so an election does
// not restart a wait. A server that has just started asks the others for
// theirs, so a restart does not either. Time counts only while a majority of
// group 0 is reachable: a server that was cut off must not conclude that all
// others were down.
//
// Threads: any. Time: ticks of the host.
#ifndef KV739_SERVER_MEMBERSHIP_WAIT_TIMES_H_
#define KV739_SERVER_MEMBERSHIP_WAIT_TIMES_H_

#include <cstdint>
#include <map>
#include <mutex>
#include <optional>
#include <string>
#include <utility>

#include "absl/container/flat_hash_set.h"
#include "absl/functional/function_ref.h"
#include "absl/strings/string_view.h"
#include "kv/cluster/cluster_map.h"
#include "raft/types.h"

namespace kv739::server {

class WaitTimes {
 public:
  // Other servers' times are accepted for this long after the start.
  static constexpr uint64_t kInheritMs = 15'000;

  explicit WaitTimes(uint64_t tick_ms) : tick_ms_(tick_ms) {}

  // To be called every few ticks. `now` never decreases.
  void Observe(const kv::ClusterMap& map,
               absl::FunctionRef<bool(raft::NodeId)> is_there, uint64_t now);
  // Makes the times below describe this map, unless a newer one was observed.
  void ObserveMap(const kv::ClusterMap& map);

  // For how many ticks the condition has held; 0 if it does not hold.
  uint64_t Unreachable(raft::NodeId node) const;
  uint64_t WithoutMajority(const kv::GroupInfo& group) const;
  uint64_t Spare(raft::NodeId node) const;
  uint64_t Unborn(raft::GroupId group) const;
  uint64_t Drained(raft::GroupId group) const;
  uint64_t MoveOpen(uint64_t move) const;
  uint64_t BalancingHeld() const;
  uint64_t SameServers() const;
  uint64_t NoMoves() const;
  // Since the first Observe().
  uint64_t Uptime() const;

  // Whether this server should ask others for their times.
  bool Inherits() const;
  // The payload of NodeMessage::Kind::kWaits; an empty one requests it.
  std::string Encode() const;
  // Adopts the longer times. Ignores a malformed payload.
  void Inherit(absl::string_view payload);

 private:
  // The numbers are on the wire.
  enum class Kind : uint8_t {
    kUnreachable = 1,
    kSpare = 2,
    kUnborn = 3,
    kDrained = 4,
    kMoveOpen = 5,
    kBalancingHeld = 6,
    kSameServers = 7,
    kNoMoves = 8,
  };
  // The number tells one occurrence of a condition from another.
  using Key = std::pair<Kind, uint64_t>;

  // These need the mutex.
  void TakeMap(const kv::ClusterMap& map);
  uint64_t AgeOf(Key key) const;
  bool MayInherit() const;

  uint64_t Age(Key key) const;
  // Of a kind that has at most one condition.
  uint64_t AgeOfOnly(Kind kind) const;

  const uint64_t tick_ms_;
  mutable std::mutex mutex_;  // guards what follows
  std::optional<uint64_t> started_at_;
  uint64_t now_ = 0;
  int64_t clock_ = 0;  // ticks with a reachable majority of group 0
  std::optional<uint64_t> epoch_;
  // By `clock_`. Bounded by the servers, groups and moves of the map.
  std::map<Key, int64_t> since_;
  // Servers reached while inheriting: others cannot know better about these.
  absl::flat_hash_set<raft::NodeId> reached_;
};

// Whether the group is draining and has neither slots nor moves.
bool IsDrained(const kv::ClusterMap& map, const kv::GroupInfo& group);
// Whether more than half of the group's voters are reachable now.
bool HasReachableMajority(const kv::GroupInfo& group,
                          absl::FunctionRef<bool(raft::NodeId)> is_there);

}  // namespace kv739::server

#endif  // KV739_SERVER_MEMBERSHIP_WAIT_TIMES_H_

// What the cluster map says about recoveries from a lost majority
// (docs/internals/recovery.md).
#ifndef KV739_KV_CLUSTER_RECOVERY_STATE_H_
#define KV739_KV_CLUSTER_RECOVERY_STATE_H_

#include <algorithm>
#include <cstdint>
#include <tuple>
#include <vector>

#include "kv/base/types.h"
#include "raft/types.h"

namespace kv739::kv {

// How far a recovery raises terms, epochs and move ids above all known ones.
inline constexpr uint64_t kRecoveryJump = 1'000'000;
inline constexpr size_t kMaxEarlierGenerations = 16;

// A group that has lost its majority.
struct BrokenGroup {
  raft::GroupId id;
  // Becomes its only voter. None: no replica is left, and the group is removed.
  raft::NodeId seed;
  // Only for group 0: no replica is left, and `seed` begins with no keys.
  bool empty = false;

  bool operator==(const BrokenGroup&) const = default;
  static auto Fields(auto& self) {
    return std::tie(self.id, self.seed, self.empty);
  }
};

// The part of a plan that servers act on.
struct RecoveryOrder {
  uint64_t number = 0;  // rises with every recovery that begins
  // Random. It identifies the plan, and becomes the cluster's generation.
  uint64_t id = 0;
  // The logs of the broken groups start again here, far above all old entries.
  raft::LogPosition start;
  std::vector<raft::NodeId> lost;   // sorted; those of earlier recoveries too
  std::vector<BrokenGroup> groups;  // by id

  bool IsLost(raft::NodeId node) const {
    return std::binary_search(lost.begin(), lost.end(), node);
  }
  const BrokenGroup* Find(raft::GroupId wanted) const {
    for (const BrokenGroup& group : groups) {
      if (group.id == wanted) return &group;
    }
    return nullptr;
  }
  bool operator==(const RecoveryOrder&) const = default;
  static auto Fields(auto& self) {
    return std::tie(self.number, self.id, self.start, self.lost, self.groups);
  }
};

struct RecoveryState {
  enum class Stage : uint8_t {
    kDone,      // or there has never been a recovery
    kBegun,     // no slots move, and the map's owners may be wrong
    kAssigned,  // the map's owners are final; the groups adopt them
    kLast = kAssigned,
  };
  RecoveryOrder order;  // of the newest recovery
  Stage stage = Stage::kDone;
  Version floor = 0;  // later writes have higher versions
  // These groups serve nothing until the recovery is done; sorted.
  std::vector<raft::GroupId> closed;
  std::vector<uint64_t> earlier_generations;  // oldest first

  bool running() const { return stage != Stage::kDone; }
  // Whether this cluster was recovered from one of that generation.
  bool Succeeds(uint64_t generation) const {
    return std::find(earlier_generations.begin(), earlier_generations.end(),
                     generation) != earlier_generations.end();
  }
  bool operator==(const RecoveryState&) const = default;
  static auto Fields(auto& self) {
    return std::tie(self.order, self.stage, self.floor, self.closed,
                    self.earlier_generations);
  }
};

// A change of the cluster metadata. Each step may be repeated, and a late copy
// of one does nothing.
struct ChangeRecovery {
  enum class Step : uint8_t {
    kBegin,   // takes `floor`
    kAssign,  // takes `owners`, and closes `slots` as lost
    kFinish,
    kOpen,  // opens the lost `slots` empty; only the order's id counts
    kLast = kOpen,
  };
  Step step = Step::kBegin;
  RecoveryOrder order;
  Version floor = 0;
  std::vector<raft::GroupId> owners = {};  // kSlotCount
  std::vector<Slot> slots = {};            // sorted

  static auto Fields(auto& self) {
    return std::tie(self.step, self.order, self.floor, self.owners, self.slots);
  }
};

}  // namespace kv739::kv

#endif  // KV739_KV_CLUSTER_RECOVERY_STATE_H_

// The part of the cluster planner that goes by disk space (disk_space.h).
//
// A group that should get more slots and has no space for them is *limited*: it
// keeps what it has, and the others share the rest. That is computed from the
// reports each time, so it ends when there is space again.
//
// A group with a server that is short gives slots away. For hold_ticks
// afterwards that server needs twice the headroom to receive any, so the slots
// do not go back and forth. After a move was aborted for lack of space, its
// destination receives nothing for a time that doubles with each abort.
//
// It decides and does nothing itself.
// Threads: one caller at a time. Time: ticks of the core.
#ifndef KV739_SERVER_MEMBERSHIP_SPACE_PLANNER_H_
#define KV739_SERVER_MEMBERSHIP_SPACE_PLANNER_H_

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "absl/functional/function_ref.h"
#include "kv/cluster/cluster_map.h"
#include "kv/cluster/slot_plan.h"
#include "raft/types.h"
#include "server/membership/disk_space.h"

namespace kv739::server {

class SpacePlanner {
 public:
  struct Options {
    uint64_t hold_ticks = 0;
    // How long a server's first report is waited for.
    uint64_t report_ticks = 0;
    // How long the space of slots that were given away may take to come back.
    uint64_t settle_ticks = 0;
  };

  explicit SpacePlanner(const Options& options) : options_(options) {}

  // With every new map, and regularly in between. The other methods take the
  // same map. Until the first call every group has unlimited space.
  void Look(const kv::ClusterMap& map, ClusterSpace space,
            absl::FunctionRef<bool(raft::NodeId)> is_there, uint64_t now);

  // kv::PlanSlots() without the limited groups, which it finds.
  std::vector<kv::SlotSet> Plan(const kv::ClusterMap& map,
                                const std::vector<raft::GroupId>& keep);
  const std::vector<raft::GroupId>& limited() const { return limited_; }

  // The part of the set that fits now; none if that is not worth a move.
  std::optional<kv::SlotSet> Fit(const kv::ClusterMap& map,
                                 const kv::SlotSet& set) const;
  // A server of either group whose report is still awaited, or none.
  raft::NodeId Awaited(const kv::ClusterMap& map, const kv::SlotSet& set) const;
  // The next slots that a group must give away, for the group with the fewest
  // slots among those that have space and for which the move `may_start`.
  std::optional<kv::SlotSet> Relieve(
      const kv::ClusterMap& map,
      absl::FunctionRef<bool(const kv::SlotSet&)> may_start) const;

  // For people: which groups are short or limited, and why; empty if none is.
  std::string Describe(const kv::ClusterMap& map) const;

 private:
  struct Shortage {
    uint64_t reports = 0;  // ClusterSpace::Server::shortages
    uint64_t seen_at = 0;
  };
  struct Backoff {
    uint64_t ticks = 0;
    uint64_t until = 0;
  };
  struct Relief {
    raft::NodeId server;          // that needs it most
    std::vector<kv::Slot> slots;  // still to give away
    int64_t free = 0;             // of the server when they were chosen
    uint64_t again_at = 0;        // more are chosen from then on
  };

  void MarkShortages(ClusterSpace* space);
  void NoticeAborts(const kv::ClusterMap& map);
  void PlanRelief(const kv::ClusterMap& map, const kv::GroupInfo& group);
  bool BacksOff(raft::GroupId group) const;
  // Without `promises`, as if no data were on its way to the destination.
  std::optional<kv::SlotSet> Trim(const kv::ClusterMap& map,
                                  const kv::SlotSet& set, bool promises) const;

  const Options options_;
  uint64_t now_ = 0;
  SpaceBudget budget_;
  // All bounded by the servers, groups and moves of the map.
  std::map<raft::NodeId, uint64_t> unreported_since_;
  std::map<raft::NodeId, Shortage> shortages_;
  std::map<raft::GroupId, Backoff> backoffs_;
  std::map<raft::GroupId, Relief> reliefs_;
  std::vector<kv::SlotMove> moves_;  // of the previous map
  std::vector<raft::GroupId> limited_;
  // The plan for unlimited space, and what it was made of.
  std::vector<kv::SlotSet> even_plan_;
  uint64_t even_epoch_ = 0;
  std::vector<raft::GroupId> even_keep_;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_MEMBERSHIP_SPACE_PLANNER_H_

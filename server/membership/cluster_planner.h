// What the leader of group 0 does next about the groups and the slots of the
// whole cluster, so that it grows and shrinks with its servers.
//
// Of these the first that applies:
//
//   the map and the servers show              | what follows
//   ------------------------------------------+---------------------------------
//   a group that is to go, without slots      | closed after retire_ticks, or
//                                             | lost_ticks without a majority
//                                             | or while servers are leaving
//   a group without slots whose servers are   | a new group continues without
//   unreachable for give_up_ticks             | them if it can; others are
//                                             | removed
//   a new group that its first server has not | after lost_ticks it is given
//   made, or without a majority               | up, and another id begins with
//                                             | another server
//   balancing is paused                       | nothing, until somebody resumes
//   a move was cancelled                      | nothing for hold_ticks, then on
//   group_size more spares than are kept or   | after calm_ticks they form a
//   are needed in the place of silent voters  | group
//   a zone has too many voters of a group     | two servers trade places, or
//   (zone_spread.h)                           | four voters become five or
//                                             | three, calm_ticks after servers
//                                             | have joined or were removed
//   without zones, a host has too many        | two trade places at once
//   a server that is short of disk space      | its groups give slots away
//   slots that are to move (kv::PlanSlots)    | the first set that may begin,
//                                             | calm_ticks after servers have
//                                             | changed, unless `asked_`
//   some groups hold much more than others    | large slots of the fullest go
//   (kv::PlanSizes)                           | to the emptiest one, even_ticks
//                                             | after the move before
//   a group works much more than the others   | busy slots go, or others make
//   (kv::PlanWork)                            | room, if sizes stay even
//   a leader is the limit all the same        | every group gets siblings, once
//   (kv::NeedsMoreLeaders)                    | all of them are whole
//
// A set may begin when neither group has an open move, at most kOpenMoves are
// open, and both groups are whole: not changing their members, with all of them
// there. A group that is to go needs no more than a majority. A server that
// stays unreachable is waited for until give_up_ticks, or until lost_ticks if
// the source is to go. A group without a majority for lost_ticks is *lost*: it
// keeps its slots, and the others are balanced without it and its moves.
//
// Every set is cut down to what fits on the destination's disks, and groups
// without disk space get smaller shares (space_planner.h).
//
// The plan is nowhere but in the map: it is made anew from each, and a new
// leader goes on with what it finds, and with the same waits (wait_times.h).
//
// One belongs to one replica of group 0 and is asked while that leads. It
// decides and does nothing itself.
// Threads: one caller at a time. Time: ticks of the core.
#ifndef KV739_SERVER_CLUSTER_PLANNER_H_
#define KV739_SERVER_CLUSTER_PLANNER_H_

#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/functional/function_ref.h"
#include "kv/cluster/cluster_map.h"
#include "kv/cluster/slot_plan.h"
#include "kv/cluster/work_plan.h"
#include "kv/directory/directory.h"
#include "raft/types.h"
#include "server/membership/space_planner.h"
#include "server/membership/wait_times.h"

namespace kv739::server {

struct PlannerOptions {
  uint64_t calm_ticks = 3000;
  uint64_t retire_ticks = 30'000;
  bool retire_is_default = true;  // only then does a removal shorten it
  uint64_t hold_ticks = 30'000;
  uint64_t lost_ticks = 1500;
  uint64_t give_up_ticks = 15'000;
  bool remove_lost_groups = true;
  // Every server has reported its load this long after our start.
  uint64_t report_ticks = 600;
  // Sizes of slots are told every minute: two of these.
  uint64_t even_ticks = 6000;
  // How often the work of the groups is looked at for BusyWithFew().
  uint64_t work_ticks = 500;
  // How often zones are checked while the map is unchanged or slots move.
  uint64_t zone_ticks = 250;
  // How often the reports of disk space are read.
  uint64_t space_ticks = 50;
  // A change is sent to the directory again after so long without a new map.
  uint64_t repeat_ticks = 50;
  // Spares that no group is formed of. Empty: as many as the map says.
  std::optional<uint32_t> keep_spares;
  // See kv::NeedsMoreLeaders. 0: there are never more.
  double leader_processors = 0;
  uint64_t tick_ms = 20;  // for people
};

enum class PlannerState : uint8_t {
  kBalanced,  // nothing to do
  kPaused,
  kHeld,     // because a move was cancelled
  kForming,  // a group is being formed
  kCalming,  // members have changed a short while ago
  kWaiting,  // slots are to move and cannot now
  kMoving,
  kClosing,  // a group without slots is to be closed
};

struct PlannerStatus {
  PlannerState state = PlannerState::kBalanced;
  std::string text;  // for people; empty when there is nothing to do
  std::vector<raft::GroupId> few;                   // see kv::BusyWithFew
  std::vector<raft::GroupId> limited_by_disk = {};  // see SpacePlanner
};

class ClusterPlanner {
 public:
  static constexpr size_t kOpenMoves = 5;
  // No slots move for fewer bytes.
  static constexpr uint64_t kLeastDifference = uint64_t{256} << 20;

  struct View {
    raft::Term term;  // in which this node leads
    const kv::ClusterMap& map;
    absl::FunctionRef<bool(raft::NodeId)> is_there;
    uint64_t now = 0;  // ticks; never falls
    // Bytes of each slot, or nothing: see kv::PlanSizes. Rarely asked.
    absl::FunctionRef<std::vector<uint64_t>()> sizes;
    // Of the groups that it is known of.
    absl::FunctionRef<std::vector<kv::GroupWork>()> works;
    const WaitTimes& waits;  // has observed `map`
    // None: disk space is unlimited.
    std::function<ClusterSpace()> space = {};
  };

  explicit ClusterPlanner(const PlannerOptions& options)
      : options_(options),
        space_({options.hold_ticks, options.report_ticks,
                options.even_ticks / 2}) {}

  // To be asked every few ticks, and its answer sent to the directory at once.
  std::optional<kv::DirectoryChange> Decide(const View& view);
  const PlannerStatus& status() const { return status_; }

 private:
  using Change = std::optional<kv::DirectoryChange>;

  // Brings the plan up to date.
  void Remember(const View& view);
  void LookAtWork(const View& view);
  Change Next(const View& view);
  // Each has nothing to say when there is nothing to be done about it.
  Change GiveUp(const View& view);
  Change BeginAgain(const View& view);
  Change Close(const View& view);
  Change Form(const View& view);
  Change SpreadOverZones(const View& view);
  Change Relieve(const View& view);
  Change Move(const View& view);
  Change Even(const View& view);
  Change AddLeaders(const View& view);
  // The first set of slots that makes the work more even, and nothing uneven.
  std::optional<kv::SlotSet> Spread(const View& view,
                                    const std::vector<uint64_t>& sizes);
  // Adds what disk space keeps from being done to the status.
  void SayWhatDoesNotFit(const View& view);
  // Why the set cannot begin now; empty: it can.
  std::string Obstacle(const View& view, const kv::SlotSet& set) const;
  // `patience`: for how long an unreachable server is waited for.
  std::string ObstacleOf(const View& view, raft::GroupId group,
                         uint64_t patience) const;
  bool IsLost(raft::GroupId group) const;
  // Neither of its groups is lost.
  bool IsLive(const kv::SlotMove& move) const;
  void Say(PlannerState state, std::string text) {
    status_ = {state, std::move(text), few_, space_.limited()};
  }
  // What remains of `ticks`, for people: "43 s".
  std::string Left(uint64_t waited, uint64_t ticks) const;

  const PlannerOptions options_;
  SpacePlanner space_;
  uint64_t space_read_at_ = 0;
  PlannerStatus status_;
  raft::Term term_;
  uint64_t elected_at_ = 0;
  uint64_t epoch_ = 0;                // of the map that was looked at last
  std::vector<raft::NodeId> spares_;  // of that map
  std::vector<raft::GroupId> lost_;
  std::optional<uint64_t> evened_at_;  // sizes were looked at
  uint64_t worked_at_ = 0;             // work was looked at for few_
  uint64_t zones_at_ = 0;              // zones were checked, in the map of
  uint64_t zones_epoch_ = 0;           // this epoch
  // Groups that have given slots away for their work, and of these the ones
  // that need no more now, see kv::BusyWithFew.
  std::vector<raft::GroupId> gave_;
  std::vector<raft::GroupId> few_;
  bool inherits_ = false;  // not all have told of their work in this term
  std::string alone_;      // of a slot that no move can help
  std::vector<kv::SlotSet> plan_;
  raft::GroupId next_group_;               // of the map that was looked at last
  std::optional<raft::GroupId> proposed_;  // by Form()
  bool asked_ = false;  // the plan fills a group that an operator has added
  // What was sent last, for which map and when.
  uint64_t sent_epoch_ = 0;
  uint64_t sent_at_ = 0;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_CLUSTER_PLANNER_H_

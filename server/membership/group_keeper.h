// What the leader of a group does next so that the group's voters become those
// that the cluster map wants: learners first, then one joint change, then a
// report to the directory (thesis sections 4.2.1 and 4.3). And who takes the
// place of a voter that is away for too long.
//
// No change waits for a server that is gone, whoever asked for it:
//
//   who does not answer         | what becomes of it
//   ----------------------------+---------------------------------------------
//   one that is to join, or its | after candidate_timeout (five times that when
//   copy does not move          | it answers) a connected spare gets its place.
//                               | With no spare the change goes on without it,
//                               | and it comes in when it is there
//   a voter that is to stay     | after replace_after a spare gets its place,
//                               | also in the middle of another change
//   a voter that is to go       | is not needed; one that is being replaced for
//                               | its absence and returns keeps its place
//   too many of the next voters | the change is not begun before a majority of
//                               | them is there
//   some during the joint       | it ends as soon as majorities of both halves
//   change                      | are there; nothing can take it back
//   the leader                  | the next one finds target and configuration,
//                               | and continues the waits (wait_times.h)
//
// A member that answers, but is too slow to catch up, is treated like one that
// has not answered since that was found.
//
// A group that goes on without a joiner has as many voters as it is to have,
// with some of the old ones for those that are missing. Only who leaves the
// cluster goes at once, provided that kSmallestGroup others remain. The target
// stays what was asked for, so the group is at full strength as soon as there
// are servers.
//
// One keeper belongs to one replica and is asked while that leads. It decides
// and does nothing itself. All that matters is in the group's log and in the
// map; what a keeper remembers (since when it waits, whom it tried) may be lost
// at any time, and is with every change of leaders.
//
// Who takes the place of a silent X: of the active nodes that are connected,
// are not in the group, may have another place (the map's groups_per_five) and
// were not given up recently (or else, if X is silent, of those that were)
//   1. one that has taken the place of X in a sibling group: one that has all
//      others of this group's target in its own, and has X no more,
//   2. then one in the zone that has the fewest of the other voters,
//   3. then one with the fewest places: a spare, if there is one,
//   4. then the one that a hash prefers, the same one for all sibling groups:
//      groups that have the same target.
// So the groups of one five, each under its own leader, come to the same node,
// whether they choose at once or one after the other.
//
// The map that it is given may be old. So it first has its own configuration
// recorded there, and goes on only with a map that shows it. That also lets
// nodes go that were withdrawn (kv/directory/directory.h).
//
// Threads: one caller at a time. Time: ticks of the core.
#ifndef KV739_SERVER_GROUP_KEEPER_H_
#define KV739_SERVER_GROUP_KEEPER_H_

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "absl/strings/string_view.h"
#include "absl/types/span.h"
#include "kv/cluster/cluster_map.h"
#include "kv/directory/directory.h"
#include "raft/core.h"
#include "raft/types.h"
#include "server/membership/learner_watch.h"

namespace kv739::server {

struct KeeperOptions {
  // A voter that is silent for so long is replaced by a spare; 0: never.
  uint64_t replace_after_ticks = 0;
  // Who is to join and is silent for so long is given up for a spare, and for
  // ten times as long it is the last choice.
  uint64_t candidate_timeout_ticks = 1500;
  // A change is sent to the directory again after so long without a new map.
  uint64_t repeat_ticks = 50;
  // When a learner has caught up, see learner_watch.h; an election timeout.
  uint64_t caught_up_entries = 1000;
  uint64_t round_ticks = 25;
  uint64_t tick_ms = 20;  // for people
};

// An active node that may get a place.
struct SpareNode {
  raft::NodeId id;
  bool connected = false;
  size_t places = 0;  // that it has in other groups
};

enum class KeeperState : uint8_t {
  kSettled,           // nothing to do
  kNoSpare,           // a voter is away for too long, and nobody to replace it
  kReporting,         // the directory is to hear what the voters are
  kAskingForTarget,   // ... or who we think they should be
  kChangingLearners,  // proposed
  kCatchingUp,        // learners get what they lack
  kWaitingForMajority,  // too few of the new voters are there
  kChangingVoters,      // proposed, or a change is under way
  kHeldUp,              // leadership is going elsewhere
};

struct KeeperStatus {
  KeeperState state = KeeperState::kSettled;
  raft::NodeId node;  // that it is about, if about one
  std::string name;   // its address, where the map has it
  // Of the log that `node` has, in 1/100; in kCatchingUp.
  uint32_t percent = 0;
  bool snapshot = false;      // `node` is waiting for one
  bool silent = false;        // `node` has not answered for a while
  uint64_t silent_ticks = 0;  // for how long
  uint64_t silent_seconds = 0;
  bool too_slow = false;  // `node` cannot catch up with the writers
  // `node` was to join and is not waited for: what can be done without it is.
  bool passed_over = false;
  // In kNoSpare: a connected spare was left out for lack of disk space.
  bool small_spare = false;
  // The same in all but numbers that change by themselves.
  bool SaysTheSameAs(const KeeperStatus& other) const {
    return state == other.state && node == other.node &&
           silent == other.silent && too_slow == other.too_slow &&
           passed_over == other.passed_over;
  }
  // For people: "waiting for h:7 to catch up: 93 %".
  std::string Describe() const;
};

// At most one at a time: propose this configuration in the group, or have the
// directory make this change.
using KeeperAction =
    std::variant<std::monostate, raft::Configuration, kv::DirectoryChange>;

class GroupKeeper {
 public:
  struct View {
    raft::NodeId self;
    const raft::CoreStatus& core;  // of a leader
    const kv::GroupInfo& group;    // as the newest map has it
    absl::Span<const SpareNode> spares;
    uint64_t now = 0;  // ticks; never falls
    // All of the map, this one too.
    absl::Span<const kv::GroupInfo> groups = {};
    absl::Span<const kv::NodeInfo> nodes = {};
    absl::Span<const SentSnapshot> snapshots = {};  // to members of the group
    // Whether a replica of the group fits on a spare's disk; none: it does.
    std::function<bool(raft::NodeId)> has_space = {};
    uint64_t other_bytes = 0;  // of replicas that a learner may fetch first
    // The members that cannot catch up. Their `silent_ticks` in `core` include
    // the time since that was found.
    absl::Span<const raft::NodeId> too_slow = {};
  };

  explicit GroupKeeper(const KeeperOptions& options)
      : options_(options),
        watch_({options.caught_up_entries, options.round_ticks,
                options.candidate_timeout_ticks}) {}

  // To be asked every few ticks and done at once. It is not remembered what was
  // proposed: a proposal that was refused comes again.
  KeeperAction Decide(const View& view);
  const KeeperStatus& status() const { return status_; }

 private:
  // To the directory: voters that are asked for, or that were found in the
  // configuration at this index.
  struct Sent {
    std::vector<raft::NodeId> voters;
    raft::Index at;  // 0: asked for
    uint64_t released = 0;
    bool operator==(const Sent&) const = default;
  };

  // The map lacks what the log has, or may lack it and there is something to
  // be done by it.
  static bool MustReport(const View& view);
  KeeperAction Report(const View& view);
  // The configuration has nobody that was withdrawn.
  static bool WithoutWithdrawn(const View& view);
  KeeperAction TowardsTarget(const View& view);
  // The change of voters that can be made without who is stuck; as they are
  // when there is none.
  std::vector<raft::NodeId> WithoutStuck(const View& view) const;
  KeeperAction ChangeVoters(const View& view, std::vector<raft::NodeId> next);

  // ---- another target, where the one that there is cannot be had ----
  // Each has nothing to say when there is nothing to be done.

  // Who is being replaced for its absence is back.
  std::optional<KeeperAction> TakeBack(const View& view);
  // Who is to join is stuck, and somebody else is there.
  std::optional<KeeperAction> GiveUp(const View& view);
  // A voter that is to stay is away for too long. `no_spare`: and there is
  // nobody for it.
  std::optional<KeeperAction> ReplaceSilent(const View& view,
                                            raft::NodeId* no_spare);
  // For the place of `out` in the target. None when there is none that is
  // connected.
  raft::NodeId ChooseSpare(const View& view, raft::NodeId out) const;
  KeeperAction AskForTarget(const View& view, std::vector<raft::NodeId> target,
                            bool automatic);
  // True, and noted, unless just this was sent a short while ago.
  bool MaySend(const View& view, Sent what);
  void Say(KeeperState state) {
    status_ = {};
    status_.state = state;
  }
  void SayOf(KeeperState state, const View& view, raft::NodeId node);

  KeeperOptions options_;
  KeeperStatus status_;
  raft::Term term_;
  LearnerWatch watch_;
  Sent sent_;
  uint64_t sent_at_ = 0;
  // Nodes that were given up, and until when.
  std::map<raft::NodeId, uint64_t> given_up_;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_GROUP_KEEPER_H_

// The directory: the cluster map as a replicated value of group 0, and the
// changes that its log carries. Values and pure functions, no threads.
//
// A change of members is asked for by giving a group another `target`. The
// group's own leader takes it there (learners, joint consensus) and reports the
// voters that it has then (GroupSettled); only that changes `members`. So the
// directory says what is wanted, the group's log what is, and a crash of
// anybody leaves a target that the next leader goes on with.
//
// A node has places in at most `groups_per_five` groups: among the members or
// in the target of a group.
//
// Every change that changes something raises the epoch by one. A change that
// asks for what is there already is OK and changes nothing: whoever is in doubt
// sends it again.
//
// A leader may act on an older map than the directory's. A node that was in a
// target may so be in the group's configuration, or get there, before it is
// among the members and after the target has it no more. Such a node is
// withdrawn, not gone: it keeps its place, and serves, until a leader that
// knows of the withdrawal says that the group is without it. That leader has a
// configuration without the node in the log, behind the last report; so every
// later leader with an older map sees that its log knows more than its map, and
// asks before it acts.
//
// A group whose final voters still have their places in draining groups keeps
// them in `planned`, and its leaving nodes stay in the target meanwhile. The
// change that frees a place also gives it to the waiting group, so nothing else
// can take it. Other changes of the target carry over to `planned`; a target
// without leaving nodes replaces the plan.
#ifndef KV739_KV_DIRECTORY_H_
#define KV739_KV_DIRECTORY_H_

#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "kv/cluster/cluster_map.h"
#include "raft/types.h"

namespace kv739::kv {

inline constexpr raft::GroupId kDirectoryGroup{0};
inline constexpr size_t kSmallestGroup = 3;  // no change leaves fewer
inline constexpr size_t kLargestGroup = 9;   // nor makes more
inline constexpr size_t kMaxNodes = 1024;    // those that left included
// Withdrawn and not let go yet, in all groups together.
inline constexpr size_t kMaxWithdrawn = 1024;
inline constexpr size_t kMaxMoves = 64;  // that are open
// Nodes that have left and are remembered; the oldest is forgotten first.
inline constexpr size_t kMaxLeftNodes = 64;

// The first change of all: the map that the servers of the cluster file agree
// on. Keeps its epoch. Nothing when there is a directory already.
struct Bootstrap {
  ClusterMap map;
};
// A node with a new id. It gets a place in the smallest group (by target, then
// by id) that has fewer than `group_size`, and further ones while it may have
// them: first in groups that have the same target as that one had, then again
// in the smallest. With none it is a spare. When another node has its address,
// that one is lost (its disk is): it leaves at once, and the new one takes its
// places in every target before any other. An id that is known with this
// address gets the new ports.
// Refused: an id that has left or has another address; too many nodes.
struct AddNode {
  NodeInfo node;
};
struct GroupTarget {
  raft::GroupId group;
  std::vector<raft::NodeId> expected;  // the target that this was based on
  std::vector<raft::NodeId> target;    // sorted
};
// The node becomes kLeaving and, when no group has it any more, kLeft.
// `targets` takes it out of the groups that have or are to have it, but for
// those of `drained`: these are drained as by DrainGroup, and the node keeps
// its place in them until they are closed. Nothing when it is leaving already.
// Refused: an unknown node; other groups than those (ABORTED); targets that
// still name the node or break a rule of SetTarget; what DrainGroup refuses; a
// node that is in `planned`, or in a group that has such a list (ABORTED).
struct RemoveNode {
  raft::NodeId node;
  std::vector<GroupTarget> targets;
  std::vector<raft::GroupId> drained = {};
};
// A whole removal plan, or its revision. `leaving` become kLeaving, and
// `staying` active again. Each of `targets` names a group's final voters, which
// become its target as they get free places. Does nothing when all these nodes
// have their new state already.
// Rejected: an unknown node or group; one of
// `staying` that has left; what DrainGroup rejects; a voter list that SetTarget
// rejects for its form; a plan that the map has outdated (ABORTED): another
// target than expected, a remaining group that would keep a leaving node, or a
// node that would have too many places after the draining groups have closed.
struct RemoveNodes {
  std::vector<raft::NodeId> leaving;
  std::vector<raft::NodeId> staying;
  std::vector<GroupTarget> targets;
  std::vector<raft::GroupId> drained;
  std::vector<raft::GroupId> kept;  // no longer draining
  // No group waits for a free place. Its new voters join at once, and have too
  // many places until the draining groups have closed.
  bool overlap = false;
};
// Refused: an unknown group; another target than expected (ABORTED); fewer than
// kSmallestGroup or more than kLargestGroup; a node that is unknown, not
// active, or has as many places in other groups as it may have; a node twice;
// more than kMaxWithdrawn nodes withdrawn.
struct SetTarget {
  GroupTarget group;
  bool automatic = false;
};
// The group's leader reports its voters: a committed configuration that is not
// joint, at this index of the group's log. A report that is older than the last
// one is nothing. It is taken as it is: the group's log says what is.
// Refused: an unknown group or node; no members.
struct GroupSettled {
  raft::GroupId group;
  raft::Index index;
  std::vector<raft::NodeId> members;
  // The group's `withdrawn_at` when the log has, behind the last report, a
  // configuration without any that were withdrawn until then, and has none of
  // them now: they are let go, unless more were withdrawn meanwhile. 0: none.
  uint64_t released = 0;
};

// All nodes that have not left know this level. Nothing when the map has it
// already. Refused: one that this program does not know (it cannot come from a
// sound server); a newer map than the one that this is based on, as a node may
// have come that does not know the level (ABORTED).
struct RaiseLevel {
  uint32_t level = 0;
  uint64_t epoch = 0;  // of that map; 0: of no matter which
  // Becomes the cluster's, unless it has one.
  uint64_t generation = 0;
  // If the map has no generation yet: sets RestoreState::awaited.
  bool await_restore = false;
  // Some nodes are absent, and may lack the level. A map that does not show
  // that all have run gets ClusterMap::has_unseen_servers.
  bool some_absent = false;
  // No earlier release has served the cluster, so it gets RedisPrefix::kLong.
  bool is_new = false;
};
// Stored keys stay as they are.
struct SetRedisPrefix {
  RedisPrefix prefix = RedisPrefix::kShort;
};
// Clears ClusterMap::has_unseen_servers.
struct NoteAllHaveRun {};
// Begins to move slots, in moves of at most kMaxSlotsOfMove, one after the
// other in the order of the slots. Slots that `to` owns already are left out;
// nothing when none remain. Refused: a group that is
// unknown, or not kServing; a slot that is in an open move (ABORTED); a slot
// twice; more than kMaxMoves open ones.
struct StartMove {
  std::vector<Slot> slots;  // sorted
  raft::GroupId to;
  // The id that the first of the moves is to get, ABORTED when another one has
  // it; 0: the next one, whichever that is.
  uint64_t first = 0;
};
// The move is to be given up, and balancing holds (Balancing::kHeld). Nothing
// when it is to be already.
// Refused: a move that is not open (NOT_FOUND).
struct CancelMove {
  uint64_t id = 0;
};
// The leader of the group `to` reports what its log has decided: it has taken
// the slots over, or has given the move up. The move is gone, and in the first
// case the slots have their new owner. Nothing when it is not open.
struct MoveEnded {
  uint64_t id = 0;
  bool taken = false;
};

// New groups of the same servers, as many as a server may have places in. Each
// is born with one voter: the first of them has `seed`, the next one the next
// of `target`, and so on. That node makes the group, which then grows to
// `target` as groups do (GroupSettled), and may get slots when it has.
// `instead` is a group that is still being formed, and so has never had a slot:
// it is gone, and one group is formed in its place. Nothing when a group with
// this id and target is there.
// Refused: another id than the next one (ABORTED), or
// none left; a `target` that breaks a rule of SetTarget or lacks `seed`; an
// `instead` that is not being formed (ABORTED), or has slots.
struct FormGroup {
  raft::GroupId id;
  raft::NodeId seed;
  std::vector<raft::NodeId> target;  // sorted
  std::optional<raft::GroupId> instead = {};
};
// Every group gets siblings, formed as by FormGroup, and
// `groups_per_five` is `group_size` from then on: one for each server to lead.
// Nothing when that is not 1 any more.
// Refused: a group that is not serving, or changes its
// members; what FormGroup refuses.
struct AddSiblings {};
// The group is to go, or to stay after all (`undo`). It gets no more slots;
// whoever balances gives away those that it has. Nothing when it is so already.
// Refused: group 0; an unknown group; no other group
// that could have the slots; undo with members that leave, or that are
// planned for other groups.
struct DrainGroup {
  raft::GroupId group;
  bool undo = false;
};
// A drained group is no more; its nodes are spares that were set free.
// Refused: a group that is not draining, or has slots or open moves.
struct CloseGroup {
  raft::GroupId group;
};
struct SetBalancing {
  Balancing balancing = Balancing::kOn;
  bool if_held = false;  // nothing unless it is held now
};

// In the place of one of the same name, if there is one. Refused: what
// CheckToken() refuses; more than kMaxTokens; a token that another name has.
struct SetToken {
  AccessToken token;
};
// Nothing when there is none of that name.
struct RemoveToken {
  std::string name;
};

// Replaces all tokens with those of a restore point. Rejected unless the
// cluster is a standby in this term, and `step` is its last step.
struct SetStandbyTokens {
  uint64_t term = 0;
  uint64_t step = 0;
  std::vector<AccessToken> tokens;
};

// Sorted. Rejected: a malformed id; more than kMaxRevocations in all.
struct AddRevocations {
  std::vector<std::string> ids;
};

// Rejected: an unknown node, or one that has left.
struct SetRespPort {
  raft::NodeId node;
  uint16_t port = 0;
};
// Rejected: an unknown node, or one that has left; what CheckMachine() rejects.
struct SetMachine {
  raft::NodeId node;
  std::string machine;  // empty: its address tells
};
absl::Status CheckMachine(absl::string_view machine);
// Rejected: more than kMaxKeptSpares.
struct SetKeptSpares {
  uint32_t count = 0;
};
// Rejected: an unknown node, or one that has left.
struct SetZone {
  raft::NodeId node;
  std::string zone;  // empty: none
};
struct SetLeaderZone {
  std::string zone;  // empty: none
};
// Two nodes trade their places in all targets. Each has too many places until
// its former groups have released it.
// Rejected: a node that is unknown or not active; a group of either that
// is changing or not serving; another map than that of `epoch` (ABORTED).
struct ExchangeNodes {
  raft::NodeId first;
  raft::NodeId second;
  uint64_t epoch = 0;
};
// Gives a server another address and other ports.
// Rejected: an unknown node; the address of another member; a node that is not
// at `from`; without `from`, a cluster with another node that has not left.
struct SetAddress {
  raft::NodeId node;
  Address address;
  uint16_t metrics_port = 0;
  uint16_t http_port = 0;
  Address from = {};
};

// Sets ClusterMap::spread_over_hosts.
struct SpreadOverHosts {};
// Changes no group. Rejected: a size other than 3 or 5.
struct SetGroupSize {
  uint32_t size = 0;
};

// Nothing if the namespace exists with these settings.
// Rejected: what CheckNamespace() rejects; a name that is taken; a prefix
// that overlaps another; more than kMaxNamespaces.
struct AddNamespace {
  NamespaceSettings settings;
  static auto Fields(auto& self) { return std::tie(self.settings); }
};
// Changes the settings that are given.
// Rejected: an unknown name (NOT_FOUND); what CheckNamespace() rejects.
struct ChangeNamespace {
  std::string name;
  std::optional<bool> sorted = {};
  std::optional<uint64_t> max_keys = {};
  std::optional<uint64_t> max_bytes = {};
  std::optional<Millis> ttl_ms = {};
  std::optional<Millis> max_ttl_ms = {};
  // With one of these, the change has another tag, and they follow Fields().
  std::optional<uint64_t> max_keys_per_second = {};
  std::optional<uint64_t> max_bytes_per_second = {};

  bool NamesLimit() const {
    return max_keys_per_second || max_bytes_per_second;
  }
  static auto Fields(auto& self) {
    return std::tie(self.name, self.sorted, self.max_keys, self.max_bytes,
                    self.ttl_ms, self.max_ttl_ms);
  }
};
// Its keys stay. Nothing if there is none of that name.
struct RemoveNamespace {
  std::string name;
  static auto Fields(auto& self) { return std::tie(self.name); }
};
// Marks the namespace with this prefix as full or not, as `usage` implies.
// Nothing if it is marked so already, or if there is none.
struct MarkNamespace {
  std::string prefix;
  Usage usage;
  static auto Fields(auto& self) { return std::tie(self.prefix, self.usage); }
};

using DirectoryChange =
    std::variant<Bootstrap, AddNode, RemoveNode, SetTarget, GroupSettled,
                 RaiseLevel, StartMove, CancelMove, MoveEnded, FormGroup,
                 DrainGroup, CloseGroup, SetBalancing, SetToken, RemoveToken,
                 AddSiblings, RemoveNodes, ChangeRestore, ChangeStandby,
                 ChangeRecovery, SetZone, SetLeaderZone, ExchangeNodes,
                 SetAddress, AddNamespace, ChangeNamespace, RemoveNamespace,
                 MarkNamespace, SpreadOverHosts, SetGroupSize, NoteAllHaveRun,
                 SetRespPort, SetKeptSpares, AddRevocations, SetMachine,
                 SetRedisPrefix, SetStandbyTokens>;

// The voters that the group has when all recorded changes are complete, unless
// it is draining.
inline const std::vector<raft::NodeId>& FinalVoters(const GroupInfo& group) {
  return group.planned.empty() ? group.target : group.planned;
}

// Begins with a version byte. Decode is INVALID_ARGUMENT for anything that
// Encode does not make.
std::string EncodeDirectoryChange(const DirectoryChange& change);
absl::StatusOr<DirectoryChange> DecodeDirectoryChange(absl::string_view bytes);

// Everything of the map; also the form of the file and the messages that carry
// it. Ends with a checksum. Decode checks that the map makes sense: ids known,
// lists sorted, every slot owned. FAILED_PRECONDITION, with a sentence that
// names both levels: the map has a feature level above kFeatureLevel, so this
// program must not take part in the cluster.
std::string EncodeClusterMap(const ClusterMap& map);
absl::StatusOr<ClusterMap> DecodeClusterMap(absl::string_view bytes);

// OK, or what Decode would say of it.
absl::Status CheckClusterMap(const ClusterMap& map);
absl::Status CheckNode(const NodeInfo& node);
absl::Status CheckToken(const AccessToken& token);
absl::Status CheckRevocations(const std::vector<std::string>& ids);

// The map after the change, with the epoch raised when anything differs.
// `before` is null before Bootstrap; until then all else is UNAVAILABLE, and so
// is most while the cluster has not opened (kv/upgrade/old_rules.h).
// FAILED_PRECONDITION, ABORTED, NOT_FOUND or INVALID_ARGUMENT with a sentence
// for people when it is refused.
absl::StatusOr<ClusterMap> ApplyDirectoryChange(const ClusterMap* before,
                                                const DirectoryChange& change);

}  // namespace kv739::kv

#endif  // KV739_KV_DIRECTORY_H_

// The cluster map: who the nodes are, which groups they form, and which group
// owns each slot. A value, passed by copy or shared_ptr<const ClusterMap>.
#ifndef KV739_KV_CLUSTER_MAP_H_
#define KV739_KV_CLUSTER_MAP_H_

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "kv/base/types.h"
#include "kv/cluster/cluster_file.h"
#include "kv/cluster/namespaces.h"
#include "kv/cluster/recovery_state.h"
#include "kv/cluster/restore_state.h"
#include "kv/net/principal.h"
#include "raft/types.h"

namespace kv739::kv {

// The numbers are on disk and on the wire.
enum class NodeState : uint8_t {
  kActive = 0,
  kLeaving = 1,  // takes no new place; its places are being filled by others
  // In no target, and never again: kept so that it can be told. One that lost
  // its disk may be among `members` until its group has settled.
  kLeft = 2,
};

struct NodeInfo {
  raft::NodeId id;
  Address address;
  uint16_t metrics_port = 0;
  uint16_t http_port = 0;
  NodeState state = NodeState::kActive;
  // Its group was dissolved because somebody wanted that: no new one is formed
  // of it until somebody asks. It is a spare like others else.
  bool set_free = false;
  // The failure domain that the server has reported. Empty: none.
  std::string zone = {};
  // Of the server's line in its cluster file. 0: none is given.
  uint16_t resp_port = 0;
  // The host that the server has reported, where its name does not tell that.
  std::string machine = {};
  // Servers with the same one fail together.
  const std::string& Host() const {
    return machine.empty() ? address.host : machine;
  }
  bool operator==(const NodeInfo&) const = default;
};

// The numbers are on disk and on the wire.
enum class GroupState : uint8_t {
  kServing = 0,
  // Has been formed and has not had all of its voters yet: gets no slots.
  kForming = 1,
  // Is to go: gives its slots to others, and is closed some time after that.
  kDraining = 2,
};

struct GroupInfo {
  raft::GroupId id;
  // Voters, sorted, as the group's leader last reported them.
  std::vector<raft::NodeId> members;
  // The voters that the group is to have, sorted; as `members` when nothing is
  // to change.
  std::vector<raft::NodeId> target;
  // Of the group's log, where its leader found `members`; 0: never reported.
  raft::Index settled;
  // The change is the replacement of a node that is away: taken back when it
  // returns in time.
  bool automatic = false;
  // Nodes that were in the target, are in neither list now, and may be in a
  // configuration that the group's log has or is getting; sorted. The group
  // needs them until its leader says otherwise (GroupSettled::released).
  std::vector<raft::NodeId> withdrawn;
  // The epoch in which the last of these was withdrawn; 0: none.
  uint64_t withdrawn_at = 0;
  GroupState state = GroupState::kServing;
  // Becomes the target when draining groups have freed these servers; sorted.
  // Empty unless a removal of servers is waiting for that.
  std::vector<raft::NodeId> planned = {};
  // No slot was ever given or sent to it.
  bool unused = false;
  bool MayHaveHadSlots() const {
    return !unused && state != GroupState::kForming;
  }
  // Formed, and nothing of it is there yet: its only member is to make it.
  bool unborn() const { return state == GroupState::kForming && !settled; }
  bool changing() const { return members != target || !withdrawn.empty(); }
  // In any of the lists.
  bool Concerns(raft::NodeId node) const;
  bool operator==(const GroupInfo&) const = default;
};

// Slots on their way from one group to another, which owns them when the move
// has ended. See docs/internals/migration.md, "Moving slots".
struct SlotMove {
  uint64_t id = 0;  // rises with every move; names it in all groups
  raft::GroupId from;
  raft::GroupId to;
  std::vector<Slot> slots;  // sorted, 1..kMaxSlotsOfMove
  // To be given up, unless the new owner has taken over already.
  bool cancelled = false;
  bool operator==(const SlotMove&) const = default;
};
// More slots than this move as several moves, so that each is soon final.
inline constexpr size_t kMaxSlotsOfMove = 128;

// What a caller without a certificate may have instead. The text itself is
// nowhere in the cluster.
struct AccessToken {
  std::string name;  // of whoever has it
  std::string hash;  // HashToken() of the text
  std::vector<Grant> grants;
  int64_t expires_unix = 0;  // 0: never
  bool operator==(const AccessToken&) const = default;
};
inline constexpr size_t kMaxTokens = 1024;
inline constexpr size_t kMaxTokenGrants = 16;
inline constexpr size_t kMaxTokenNameBytes = 64;
inline constexpr size_t kMaxRevocations = 4096;

// Whether slots move by themselves so that all groups have equal numbers, new
// groups are formed of spares, and drained ones closed. The numbers are on disk
// and on the wire.
enum class Balancing : uint8_t {
  kOn = 0,
  kPaused = 1,  // until somebody says otherwise
  // Somebody has cancelled a move: it is not begun again at once.
  kHeld = 2,
};

// A node that may get a place in a group.
struct Candidate {
  raft::NodeId id;
  size_t places = 0;  // groups that have it or are to have it
  bool operator==(const Candidate&) const = default;
};

struct ClusterMap {
  uint64_t cluster_id = 0;
  // Random, so that a cluster that is created again at the same addresses
  // differs from the earlier one. 0 until the cluster has opened.
  uint64_t generation = 0;
  uint64_t epoch = 0;
  // The groups on one set of servers, 1..kMaxGroupsPerFive. No node may have
  // places in more groups.
  uint32_t groups_per_five = 1;
  SlotFunction slot_function = SlotFunction::kHash;  // for ever, too
  // As in the cluster file, then as they came; one that leaves goes to the
  // end.
  std::vector<NodeInfo> nodes;
  std::vector<GroupInfo> groups;     // by id; group 0 carries the directory too
  std::vector<raft::GroupId> slots;  // kSlotCount owners
  // What all servers of the cluster know: log entries, messages and records of
  // a level are made only when the map has it. 0: the first release. Only
  // rises.
  uint32_t feature_level = 0;
  uint64_t moves_started = 0;   // the id of the newest move
  std::vector<SlotMove> moves;  // that are open, by id
  // Ids from here on were never given to a group; 0: those above the groups
  // that there are. Ids of groups do not come back.
  uint64_t next_group = 0;
  Balancing balancing = Balancing::kOn;
  std::vector<AccessToken> tokens;  // by hash
  RestoreState restore;
  RecoveryState recovery;
  std::string leader_zone;  // that leaders prefer; empty: none
  Namespaces namespaces;
  // Has no effect, but is part of stored maps.
  bool spread_over_hosts = false;
  // How many voters a group is filled up to. No group shrinks because of it.
  uint32_t group_size = kDefaultGroupSize;
  // The cluster has opened while a listed server may never have run.
  bool has_unseen_servers = false;
  uint32_t keep_spares = 0;  // see ClusterFile
  // The x509::RevocationId() of each revoked certificate, sorted. Only grows.
  std::vector<std::string> revocations;
  RedisPrefix redis_prefix = RedisPrefix::kShort;  // counts once it has opened

  bool operator==(const ClusterMap&) const = default;

  // False in a new cluster, and in one of an older release, until group 0 has
  // raised the level. See docs/internals/identity.md, "Opening a cluster".
  bool opened() const { return feature_level >= kOldestLevel; }
  // For replaying old logs: whether the map can hold the fields of format 14.
  bool stores_files() const { return feature_level >= 15; }
  // Earlier releases drew the generation only when all servers were connected.
  bool AllServersHaveRun() const {
    return generation != 0 && !has_unseen_servers;
  }

  const NodeInfo* FindNode(raft::NodeId id) const;
  // The one that has the address now: a node that has left gives it up.
  const NodeInfo* FindNode(const Address& address) const;
  // Whether the node has left, and another member has its address.
  bool IsReplaced(raft::NodeId id) const;
  const GroupInfo* FindGroup(raft::GroupId id) const;
  const AccessToken* FindToken(absl::string_view hash) const;
  const SlotMove* FindMove(uint64_t id) const;  // null: ended, or never begun
  // What the next group is called.
  raft::GroupId NextGroup() const;
  Slot SlotOf(absl::string_view key) const {
    return kv::SlotOf(slot_function, key);
  }
  raft::GroupId OwnerOf(Slot slot) const { return slots[slot]; }
  // Active nodes that no group has or is to have.
  std::vector<raft::NodeId> Spares() const;
  // Active nodes with fewer places than a node may have; in the order of
  // `nodes`. With groups_per_five=1 these are the spares.
  std::vector<Candidate> Candidates() const;
  // Of every node that has any: groups that have it or are to have it.
  absl::flat_hash_map<raft::NodeId, size_t> Places() const;
};

// Whether two generations are known to differ: 0 is an unknown one.
inline bool GenerationsDiffer(uint64_t a, uint64_t b) {
  return a != 0 && b != 0 && a != b;
}

// The map that a cluster starts with, epoch 1: with groups_per_five=N, each
// `group_size` servers in a row form groups 0 to N-1, N to 2N-1, ...; three or
// four servers in all form groups of three; what is left over is spare. Zones
// can select other sets (zone_layout.h), but enter the map only later. Node
// ids are hashes of the addresses, the cluster id one of all addresses and of
// what else the file has made of the cluster for ever, so that all servers and
// clients of one file agree on them.
ClusterMap InitialClusterMap(const ClusterFile& file);

// `file` with the choices that kv739d makes for a new cluster.
ClusterFile ForNewCluster(ClusterFile file);
// `file` with the choices that were made for the cluster of this id. Empty if
// the file differs from that cluster's first one in more than these.
std::optional<ClusterFile> AsCreated(ClusterFile file, uint64_t cluster_id);

}  // namespace kv739::kv

#endif  // KV739_KV_CLUSTER_MAP_H_

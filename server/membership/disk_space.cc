#include "server/membership/disk_space.h"

#include <algorithm>
#include <iterator>
#include <map>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "kv/directory/directory.h"
#include "raft/planted.h"

namespace kv739::server {
namespace {

// Moved data is also in the WAL until that is truncated.
constexpr int64_t kMostLoggedBytes = int64_t{512} << 20;

int64_t MarginOf(const ServerSpace& server) {
  return std::clamp((server.free + server.data) / 2, server.reserve / 2,
                    server.reserve);
}

int64_t HeadroomOf(const ServerSpace& server) {
  return MarginOf(server) + server.data / 4;
}

std::vector<raft::NodeId> UnionOfNodes(const std::vector<raft::NodeId>& a,
                                       const std::vector<raft::NodeId>& b) {
  std::vector<raft::NodeId> all;
  std::set_union(a.begin(), a.end(), b.begin(), b.end(),
                 std::back_inserter(all));
  return all;
}

// The servers that hold the group at some point from now on, except those that
// are being replaced.
std::vector<raft::NodeId> FutureMembers(const kv::GroupInfo& group) {
  return UnionOfNodes(group.target, group.planned);
}

bool Drains(const kv::GroupInfo* group) {
  return group != nullptr && group->state == kv::GroupState::kDraining;
}

template <typename Map, typename Key>
int64_t BytesOrZero(const Map& sizes, Key key) {
  const auto found = sizes.find(key);
  return found == sizes.end() ? 0 : found->second;
}

bool IsInAStayingGroup(const kv::ClusterMap& map, raft::NodeId node) {
  return absl::c_any_of(map.groups, [node](const kv::GroupInfo& group) {
    return !Drains(&group) && absl::c_binary_search(group.target, node);
  });
}

// The server without the replicas that `after` takes from it. A server that
// receives data meanwhile holds some of it twice.
ServerSpace SpaceAfter(const kv::ClusterMap& after, raft::NodeId node,
                       const ClusterSpace::Server& server) {
  int64_t freed = 0;
  for (const auto& [id, bytes] : server.replicas) {
    const kv::GroupInfo* group = after.FindGroup(id);
    if (group == nullptr || Drains(group) ||
        !absl::c_binary_search(FutureMembers(*group), node)) {
      freed += bytes;
    }
  }
  if (IsInAStayingGroup(after, node)) freed -= freed / 8;
  return {server.disk.free + freed, server.disk.reserve,
          server.disk.data - freed};
}

absl::Status CheckNewMoves(const kv::ClusterMap& before,
                           const kv::ClusterMap& after,
                           const ClusterSpace& space) {
  std::map<raft::GroupId, int64_t> incoming;
  for (const kv::SlotMove& move : after.moves) {
    if (move.id <= before.moves_started) continue;
    incoming[move.to] += space.BytesOf(move.slots);
  }
  if (incoming.empty()) return absl::OkStatus();
  const SpaceBudget budget(before, space);
  for (const auto& [id, bytes] : incoming) {
    const kv::GroupInfo* group = before.FindGroup(id);
    if (group == nullptr) continue;
    const SpaceBudget::Capacity capacity = budget.CapacityOf(*group, false);
    if (bytes <= capacity.bytes) continue;
    return absl::FailedPreconditionError(absl::StrCat(
        "not enough disk space in group ", id.value(), ": the slots hold ",
        DescribeBytes(bytes), ", but the group can receive only ",
        DescribeBytes(capacity.bytes), " (",
        space.DescribeFree(before, capacity.server),
        ", part of which is kept for writes, compaction and moves in "
        "progress); move fewer slots, choose another group, or free disk "
        "space"));
  }
  return absl::OkStatus();
}

absl::Status CheckNewReplicas(const kv::ClusterMap& before,
                              const kv::ClusterMap& after,
                              const SpaceBudget& budget) {
  const ClusterSpace& space = budget.space();
  for (const kv::GroupInfo& group : after.groups) {
    const kv::GroupInfo* old = before.FindGroup(group.id);
    if (old == nullptr || Drains(&group)) continue;
    // Then it also depends on servers that were already joining.
    const bool loses_voter =
        absl::c_any_of(group.members, [&](raft::NodeId node) {
          return absl::c_binary_search(kv::FinalVoters(*old), node) &&
                 !absl::c_binary_search(kv::FinalVoters(group), node);
        });
    for (raft::NodeId node : FutureMembers(group)) {
      const auto server = space.servers.find(node);
      const bool known =
          old->Concerns(node) || absl::c_binary_search(old->planned, node);
      if ((known && !loses_voter) || server == space.servers.end() ||
          absl::c_binary_search(group.members, node)) {
        continue;
      }
      // A server in the target receives the replica before it loses any.
      const int64_t capacity =
          ReplicaCapacity(absl::c_binary_search(group.target, node)
                              ? server->second.disk
                              : SpaceAfter(after, node, server->second));
      if (budget.Promised(node) <= capacity) continue;
      return absl::FailedPreconditionError(absl::StrCat(
          "not enough disk space for a replica of group ", group.id.value(),
          ": it needs ", DescribeBytes(budget.Promised(node)), ", but only ",
          DescribeBytes(capacity), " can go to ",
          after.FindNode(node)->address.ToString(),
          "; choose another server, or free disk space"));
    }
  }
  return absl::OkStatus();
}

struct DrainFill {
  int64_t left = 0;       // bytes that found no space
  raft::NodeId tightest;  // the first server that was filled
  bool any = false;       // some group can receive slots at all
};

// Deals `bytes` evenly to the groups until their servers are filled.
DrainFill FillGroups(std::vector<std::vector<raft::NodeId>> groups,
                     std::map<raft::NodeId, int64_t> capacity, int64_t bytes) {
  DrainFill fill{.left = bytes};
  const auto drop_groups_below = [&](const auto& least) {
    std::erase_if(groups, [&](const std::vector<raft::NodeId>& servers) {
      return absl::c_any_of(servers, [&](raft::NodeId node) {
        if (capacity[node] >= least(node)) return false;
        if (!fill.tightest) fill.tightest = node;
        return true;
      });
    });
  };
  drop_groups_below([](raft::NodeId) { return 0; });
  fill.any = !groups.empty();
  // Each round places everything or fills a server.
  while (fill.left > 0 && !groups.empty()) {
    std::map<raft::NodeId, int64_t> places;
    for (const auto& servers : groups) {
      for (raft::NodeId node : servers) ++places[node];
    }
    const auto count = static_cast<int64_t>(groups.size());
    int64_t each = (fill.left + count - 1) / count;
    for (const auto& [node, n] : places) {
      each = std::min(each, capacity[node] / n);
    }
    for (const auto& [node, n] : places) capacity[node] -= each * n;
    fill.left -= each * count;
    drop_groups_below([&places](raft::NodeId node) { return places[node]; });
  }
  return fill;
}

absl::Status CheckDrains(const kv::ClusterMap& before,
                         const kv::ClusterMap& after,
                         const SpaceBudget& budget) {
  const ClusterSpace& space = budget.space();
  std::vector<bool> moving(kv::kSlotCount);
  for (const kv::SlotMove& move : after.moves) {
    for (kv::Slot slot : move.slots) moving[slot] = !move.cancelled;
  }
  std::vector<uint64_t> drained;
  int64_t bytes = 0;
  bool starts = false;
  std::vector<std::vector<raft::NodeId>> takers;
  for (const kv::GroupInfo& group : after.groups) {
    if (!Drains(&group)) {
      takers.push_back(FutureMembers(group));
      continue;
    }
    if (!absl::c_linear_search(after.slots, group.id)) continue;
    drained.push_back(group.id.value());
    starts = starts || !Drains(before.FindGroup(group.id));
    for (size_t slot = 0; slot < after.slots.size(); ++slot) {
      if (after.slots[slot] == group.id && !moving[slot]) {
        bytes += space.slots[slot];
      }
    }
  }
  if (!starts || takers.empty()) return absl::OkStatus();
  std::map<raft::NodeId, int64_t> capacity;
  for (const auto& servers : takers) {
    for (raft::NodeId node : servers) {
      const auto server = space.servers.find(node);
      if (server == space.servers.end()) {
        capacity[node] = SpaceBudget::kUnlimited;
      } else if (SlotCapacity(server->second.disk) < 0 &&
                 IsInAStayingGroup(after, node)) {
        capacity[node] = -1;  // the first move could not start
      } else {
        capacity[node] = SlotCapacity(SpaceAfter(after, node, server->second)) -
                         budget.Promised(node);
      }
    }
  }
  const DrainFill fill =
      FillGroups(std::move(takers), std::move(capacity), bytes);
  if (fill.any && fill.left <= 0) return absl::OkStatus();
  return absl::FailedPreconditionError(
      absl::StrCat("not enough disk space for the data of ",
                   drained.size() == 1 ? "group " : "groups ",
                   absl::StrJoin(drained, ", "), ": ", DescribeBytes(bytes),
                   " must move, but the other groups can receive only ",
                   DescribeBytes(bytes - fill.left), " (",
                   space.DescribeFree(after, fill.tightest),
                   "); free disk space or add servers first"));
}

}  // namespace

int64_t SlotCapacity(const ServerSpace& server, bool cautious) {
  const int64_t left = server.free - (cautious ? 2 : 1) * HeadroomOf(server);
  if (left <= 0) return -1;
  // A byte costs itself, its copy in the WAL, and a quarter more headroom.
  return std::max(left * 4 / 9, (left - kMostLoggedBytes) * 4 / 5);
}

int64_t ReplicaCapacity(const ServerSpace& server) {
  return server.free - MarginOf(server) / 2;
}

bool IsShort(const ServerSpace& server) {
  return 2 * server.free < HeadroomOf(server);
}

int64_t ExcessBytes(const ServerSpace& server) {
  const int64_t headroom = HeadroomOf(server);
  return headroom - headroom / 4 - server.free;
}

std::string DescribeBytes(int64_t bytes) {
  const double mib = static_cast<double>(std::max<int64_t>(0, bytes)) / 0x1p20;
  return mib < 10'240 ? absl::StrFormat("%.1f MiB", mib)
                      : absl::StrFormat("%.1f GiB", mib / 1024);
}

int64_t ClusterSpace::BytesOf(absl::Span<const kv::Slot> some) const {
  int64_t bytes = 0;
  for (kv::Slot slot : some) bytes += slots[slot];
  return bytes;
}

std::string ClusterSpace::DescribeFree(const kv::ClusterMap& map,
                                       raft::NodeId node) const {
  const kv::NodeInfo* info = map.FindNode(node);
  const auto server = servers.find(node);
  return absl::StrCat(
      info != nullptr ? info->address.ToString() : "a server", " has ",
      DescribeBytes(server == servers.end() ? 0 : server->second.disk.free),
      " free above its reserve");
}

SpaceBudget::SpaceBudget(const kv::ClusterMap& map, ClusterSpace space)
    : space_(std::move(space)) {
  for (const auto& [node, server] : space_.servers) {
    promised_[node] = server.unreported;
  }
  for (const kv::SlotMove& move : map.moves) {
    const kv::GroupInfo* to = map.FindGroup(move.to);
    if (move.cancelled || to == nullptr) continue;
    const int64_t bytes = space_.BytesOf(move.slots);
    for (raft::NodeId node : UnionOfNodes(to->members, FutureMembers(*to))) {
      promised_[node] += bytes;
    }
  }
  for (const kv::GroupInfo& group : map.groups) {
    if (!group.changing() && group.planned.empty()) continue;
    for (raft::NodeId node : FutureMembers(group)) {
      const auto server = space_.servers.find(node);
      if (server == space_.servers.end() ||
          absl::c_binary_search(group.members, node)) {
        continue;
      }
      promised_[node] += std::max<int64_t>(
          0, BytesOrZero(space_.groups, group.id) -
                 BytesOrZero(server->second.replicas, group.id));
    }
  }
}

bool SpaceBudget::ReplicaFits(raft::GroupId group, raft::NodeId node) const {
  const auto server = space_.servers.find(node);
  return server == space_.servers.end() ||
         Promised(node) + BytesOrZero(space_.groups, group) <=
             ReplicaCapacity(server->second.disk);
}

bool SpaceBudget::ReserveReplica(raft::GroupId group, raft::NodeId node) {
  if (!ReplicaFits(group, node)) return false;
  promised_[node] += BytesOrZero(space_.groups, group);
  return true;
}

int64_t SpaceBudget::Promised(raft::NodeId node) const {
  return BytesOrZero(promised_, node);
}

SpaceBudget::Capacity SpaceBudget::CapacityOf(const kv::GroupInfo& group,
                                              bool cautious) const {
  Capacity least;
  if (KV739_PLANTED(D7_slots_go_where_they_do_not_fit)) return least;
  for (raft::NodeId node : UnionOfNodes(group.members, group.target)) {
    const auto server = space_.servers.find(node);
    if (server == space_.servers.end()) continue;
    const int64_t bytes = SlotCapacity(
        server->second.disk, cautious && server->second.recently_short);
    least.before_promises = std::min(least.before_promises, bytes);
    if (bytes - Promised(node) < least.bytes) {
      least.bytes = bytes - Promised(node);
      least.server = node;
    }
  }
  return least;
}

absl::Status CheckSpace(const kv::ClusterMap& before,
                        const kv::ClusterMap& after,
                        const ClusterSpace& space) {
  absl::Status status = CheckNewMoves(before, after, space);
  if (!status.ok()) return status;
  const SpaceBudget budget(after, space);
  status = CheckNewReplicas(before, after, budget);
  return status.ok() ? CheckDrains(before, after, budget) : status;
}

}  // namespace kv739::server

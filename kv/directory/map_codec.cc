// Encodes, decodes and validates the cluster map.
#include <xxhash.h>

#include <algorithm>
#include <string>
#include <vector>

#include "absl/container/flat_hash_set.h"
#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "kv/directory/directory.h"
#include "kv/directory/field_codec.h"
#include "kv/directory/map_epoch.h"
#include "kv/directory/recovery_change.h"
#include "kv/format/records.h"
#include "kv/net/x509.h"

namespace kv739::kv {
namespace {

// 1 has no number of groups per five, which is 1; 2 has it. 3 has it as well,
// and of every group the nodes that were withdrawn. 4 has the feature level,
// behind the format as in all later ones, of every node whether it was set
// free, the states of groups, and at the end open moves and what balancing
// needs. 5 has the generation after the id of the cluster. 6 has the planned
// voters of every group. 7 has restores and recoveries, before the tokens. 8
// has zones after them, and 9 namespaces after those. 10 marks unused groups.
// 11 has the flag for hosts after the namespaces. 12 has the group size and the
// feature level after that; see LevelToRead(). A map is of the first of them
// that can say all of it, so that older servers read what they can.
constexpr uint8_t kMapFormat = 1;
constexpr uint8_t kSiblingsMapFormat = 2;
constexpr uint8_t kWithdrawnMapFormat = 3;
constexpr uint8_t kMovesMapFormat = 4;
constexpr uint8_t kGenerationMapFormat = 5;
constexpr uint8_t kPlannedMapFormat = 6;
constexpr uint8_t kRestoreMapFormat = 7;
constexpr uint8_t kZoneMapFormat = 8;
constexpr uint8_t kNamespaceMapFormat = 9;
constexpr uint8_t kUnusedMapFormat = 10;
constexpr uint8_t kHostMapFormat = 11;
constexpr uint8_t kGroupSizeMapFormat = 12;
constexpr uint8_t kStandbyMapFormat = 13;  // the standby, before the tokens
constexpr uint8_t kFilesMapFormat = 14;    // all of level 15, after the standby
constexpr uint32_t kLevelOfGroupSizeFormat = 14;
constexpr size_t kChecksumBytes = 8;

// As runs of slots with one owner.
void AppendSlots(const std::vector<raft::GroupId>& slots, std::string* out) {
  std::string runs;
  uint64_t count = 0;
  for (size_t first = 0; first < slots.size();) {
    size_t end = first + 1;
    while (end < slots.size() && slots[end] == slots[first]) ++end;
    AppendVarint(&runs, end - first);
    AppendVarint(&runs, slots[first].value());
    first = end;
    ++count;
  }
  AppendVarint(out, count);
  *out += runs;
}

bool ReadSlots(Reader* in, std::vector<raft::GroupId>* out) {
  uint64_t count = 0;
  if (!in->Varint(&count) || count > kSlotCount) return false;
  out->clear();
  out->reserve(kSlotCount);
  for (uint64_t i = 0; i < count; ++i) {
    uint64_t length = 0;
    uint64_t owner = 0;
    if (!in->Varint(&length) || length == 0 ||
        length > kSlotCount - out->size() || !in->Varint(&owner) ||
        (!out->empty() && out->back() == raft::GroupId(owner))) {
      return false;
    }
    // Most runs are too short for insert() to pay off.
    for (; length > 0; --length) out->emplace_back(owner);
  }
  return true;
}

// Few were, so only their positions in the map are stored.
auto SetFree(auto& nodes) {
  return [&nodes](auto io) {
    std::vector<uint64_t> places;
    for (size_t i = 0; i < nodes.size(); ++i) {
      if (nodes[i].set_free) places.push_back(i);
    }
    return io(List(places, kOneField, nodes.size())) &&
           std::ranges::adjacent_find(places, std::greater_equal()) ==
               places.end() &&
           std::ranges::all_of(places, [&](uint64_t place) {
             return place < nodes.size() && io.Set(nodes[place].set_free, true);
           });
  };
}

// What follows the format byte and the feature level, up to the epoch.
auto MapIdentity(uint8_t format, auto& map) {
  return Seq(
      If(format != kMapFormat, AtMost(map.groups_per_five, kMaxGroupsPerFive)),
      If(format >= kMovesMapFormat, map.slot_function), Fixed(map.cluster_id),
      If(format >= kGenerationMapFormat, Fixed(map.generation)), map.epoch);
}

auto MapBody(uint8_t format, auto& map) {
  const auto group = [format](auto& g) {
    return Seq(
        g.id, NodeList(g.members), NodeList(g.target), g.settled, g.automatic,
        If(format >= kWithdrawnMapFormat, NodeList(g.withdrawn),
           g.withdrawn_at),
        If(format >= kMovesMapFormat, AtMost(g.state, GroupState::kDraining)),
        If(format >= kPlannedMapFormat, NodeList(g.planned)),
        If(format >= kUnusedMapFormat, g.unused));
  };
  const auto move = [](auto& m) {
    return Seq(m.id, m.from, m.to, SlotList(m.slots), m.cancelled);
  };
  auto zones = [&map](auto io) {
    return std::ranges::all_of(map.nodes, [io](auto& n) { return io(n.zone); });
  };
  auto resp_ports = [&map](auto io) {
    return std::ranges::all_of(map.nodes,
                               [io](auto& n) { return io(n.resp_port); });
  };
  auto machines = [&map](auto io) {
    return std::ranges::all_of(map.nodes,
                               [io](auto& n) { return io(n.machine); });
  };
  // They are last, and left out if there are none.
  auto tokens = [&map](auto io) {
    return !io.More(!map.tokens.empty()) ||
           (io(List(map.tokens, kTokenLayout, kMaxTokens)) &&
            !map.tokens.empty());
  };
  return Seq(
      List(map.nodes, kNodeLayout, kMaxNodes),
      List(map.groups, group, kSlotCount),
      Custom(map.slots, AppendSlots, ReadSlots),
      If(format >= kMovesMapFormat, map.moves_started,
         List(map.moves, move, kMaxMoves), map.next_group,
         AtMost(map.balancing, Balancing::kHeld), SetFree(map.nodes)),
      If(format >= kRestoreMapFormat, map.restore, map.recovery),
      If(format >= kZoneMapFormat, std::move(zones), map.leader_zone),
      If(format >= kNamespaceMapFormat, map.namespaces),
      If(format >= kHostMapFormat, map.spread_over_hosts),
      If(format >= kGroupSizeMapFormat, map.group_size, map.feature_level),
      If(format >= kStandbyMapFormat, map.restore.standby),
      If(format >= kFilesMapFormat, map.has_unseen_servers,
         std::move(resp_ports), AtMost(map.keep_spares, kMaxKeptSpares),
         List(map.revocations, kOneField, kMaxRevocations),
         map.restore.standby.primary,
         AtMost(map.redis_prefix, RedisPrefix::kLast), std::move(machines)),
      If(format >= kMovesMapFormat, std::move(tokens)));
}

bool AnyZone(const ClusterMap& map) {
  return !map.leader_zone.empty() ||
         std::any_of(map.nodes.begin(), map.nodes.end(),
                     [](const NodeInfo& node) { return !node.zone.empty(); });
}

bool AnyWithdrawn(const ClusterMap& map) {
  return std::any_of(map.groups.begin(), map.groups.end(),
                     [](const GroupInfo& g) { return !g.withdrawn.empty(); });
}

bool AnyPlanned(const ClusterMap& map) {
  return std::any_of(map.groups.begin(), map.groups.end(),
                     [](const GroupInfo& g) { return !g.planned.empty(); });
}

// The level in the header. A first map with a group size has level 1, but older
// servers cannot read it, and they stop only for a level that they lack.
uint32_t LevelToRead(const ClusterMap& map) {
  if (map.group_size == kDefaultGroupSize) return map.feature_level;
  return std::max(map.feature_level, kLevelOfGroupSizeFormat);
}

uint8_t FormatOf(const ClusterMap& map) {
  if (map.has_unseen_servers || map.keep_spares > 0 ||
      !map.revocations.empty() || map.restore.standby.primary != 0 ||
      map.redis_prefix != RedisPrefix::kShort || AnyHasLimit(map.namespaces) ||
      std::ranges::any_of(map.nodes, [](const NodeInfo& node) {
        return node.resp_port != 0 || !node.machine.empty();
      })) {
    return kFilesMapFormat;
  }
  if (map.restore.standby != Standby()) return kStandbyMapFormat;
  if (map.group_size != kDefaultGroupSize) return kGroupSizeMapFormat;
  if (map.spread_over_hosts) return kHostMapFormat;
  if (std::ranges::any_of(map.groups, &GroupInfo::unused))
    return kUnusedMapFormat;
  if (!map.namespaces.empty()) return kNamespaceMapFormat;
  if (AnyZone(map)) return kZoneMapFormat;
  if (map.restore != RestoreState() || map.recovery != RecoveryState())
    return kRestoreMapFormat;
  if (AnyPlanned(map)) return kPlannedMapFormat;
  if (map.generation != 0) return kGenerationMapFormat;
  if (map.feature_level > 0) return kMovesMapFormat;
  if (AnyWithdrawn(map)) return kWithdrawnMapFormat;
  return map.groups_per_five == 1 ? kMapFormat : kSiblingsMapFormat;
}

bool StrictlyRising(const std::vector<raft::NodeId>& ids) {
  return std::adjacent_find(ids.begin(), ids.end(), std::greater_equal<>()) ==
         ids.end();
}

absl::Status CheckNodes(const ClusterMap& map,
                        absl::flat_hash_set<raft::NodeId>* known) {
  absl::flat_hash_set<std::string> addresses;
  for (const NodeInfo& node : map.nodes) {
    absl::Status status = CheckNode(node);
    if (!status.ok()) return status;
    if (!known->insert(node.id).second)
      return Malformed("map: duplicate node id");
    if (node.state != NodeState::kLeft &&
        !addresses.insert(node.address.ToString()).second) {
      return Malformed("map: duplicate address");
    }
  }
  return absl::OkStatus();
}

absl::Status CheckGroup(const GroupInfo& group,
                        const absl::flat_hash_set<raft::NodeId>& known) {
  for (const auto* list :
       {&group.members, &group.target, &group.withdrawn, &group.planned}) {
    if (group.members.empty() || group.target.empty() ||
        !StrictlyRising(*list)) {
      return Malformed("map: empty or unsorted list");
    }
    for (raft::NodeId node : *list) {
      if (!known.contains(node)) return Malformed("map: unknown node");
    }
  }
  if (!group.planned.empty() && (group.state == GroupState::kDraining ||
                                 group.planned.size() < kSmallestGroup ||
                                 group.planned.size() > kLargestGroup)) {
    return Malformed("map: invalid list of planned voters");
  }
  if (group.automatic && group.members == group.target) {
    return Malformed("map: automatic membership change that changes nothing");
  }
  const auto in = [](const std::vector<raft::NodeId>& list, raft::NodeId id) {
    return std::binary_search(list.begin(), list.end(), id);
  };
  if (group.withdrawn.empty() != (group.withdrawn_at == 0) ||
      std::any_of(group.withdrawn.begin(), group.withdrawn.end(),
                  [&](raft::NodeId id) {
                    return in(group.members, id) || in(group.target, id);
                  })) {
    return Malformed("map: invalid list of withdrawn nodes");
  }
  return absl::OkStatus();
}

absl::Status CheckLevel(uint32_t level) {
  if (level <= kFeatureLevel) return absl::OkStatus();
  return absl::FailedPreconditionError(
      absl::StrCat("the cluster has feature level ", level,
                   ", but this program supports only up to ", kFeatureLevel,
                   "; a newer version is needed"));
}

absl::Status CheckMoves(const ClusterMap& map,
                        const absl::flat_hash_set<raft::GroupId>& groups) {
  if (map.next_group > uint64_t{kMaxGroupId} + 1) {
    return Malformed("map: invalid next group id");
  }
  if (map.moves.size() > kMaxMoves) return Malformed("map: too many moves");
  std::vector<bool> moving(kSlotCount);
  uint64_t before = 0;
  for (const SlotMove& move : map.moves) {
    if (move.id <= before || move.id > map.moves_started) {
      return Malformed("map: invalid move ids");
    }
    before = move.id;
    if (!groups.contains(move.from) || !groups.contains(move.to) ||
        move.from == move.to) {
      return Malformed("map: invalid groups in a move");
    }
    if (move.slots.empty() || move.slots.size() > kMaxSlotsOfMove ||
        std::adjacent_find(move.slots.begin(), move.slots.end(),
                           std::greater_equal<>()) != move.slots.end()) {
      return Malformed("map: invalid slots in a move");
    }
    for (Slot slot : move.slots) {
      if (slot >= kSlotCount || map.slots[slot] != move.from || moving[slot]) {
        return Malformed("map: invalid slots in a move");
      }
      moving[slot] = true;
    }
  }
  return absl::OkStatus();
}

// Reads up to the epoch, and returns a reader for the rest.
absl::StatusOr<Reader> ReadMapHeader(absl::string_view bytes, uint8_t* format,
                                     ClusterMap* map) {
  if (bytes.size() < kChecksumBytes) return Malformed("map: truncated");
  const absl::string_view body = bytes.substr(0, bytes.size() - kChecksumBytes);
  uint64_t checksum = 0;
  if (!Reader(bytes.substr(body.size())).Fixed64(&checksum) ||
      checksum != XXH3_64bits(body.data(), body.size())) {
    return Malformed("map: wrong checksum");
  }
  Reader in(body);
  if (!in.Byte(format) || *format < kMapFormat) {
    return absl::InvalidArgumentError("cluster map has an unknown format");
  }
  if (*format >= kMovesMapFormat) {
    if (!Read(&in, map->feature_level)) return Malformed("map");
    // Before all that such a map may have and this program cannot read.
    absl::Status known = CheckLevel(map->feature_level);
    if (!known.ok()) return known;
  }
  if (*format > kFilesMapFormat) {
    return absl::InvalidArgumentError("cluster map has an unknown format");
  }
  if (!Read(&in, MapIdentity(*format, *map))) return Malformed("map");
  return in;
}

}  // namespace

absl::Status CheckNode(const NodeInfo& node) {
  if (!node.id) return absl::InvalidArgumentError("node id 0 is not valid");
  const absl::StatusOr<Address> address =
      Address::Parse(node.address.ToString());
  if (!address.ok()) return address.status();
  if (!(*address == node.address)) {
    return absl::InvalidArgumentError("an address is not in canonical form");
  }
  const absl::Status machine = CheckMachine(node.machine);
  return machine.ok() ? CheckZone(node.zone) : machine;
}

absl::Status CheckMachine(absl::string_view machine) {
  constexpr size_t kMaxBytes = 253;  // of a name in DNS
  if (machine.size() <= kMaxBytes &&
      std::ranges::all_of(machine, absl::ascii_isgraph)) {
    return absl::OkStatus();
  }
  return absl::InvalidArgumentError(
      absl::StrCat("a machine's name has at most ", kMaxBytes,
                   " printable ASCII characters, and no spaces"));
}

absl::Status CheckToken(const AccessToken& token) {
  if (token.name.empty() || token.name.size() > kMaxTokenNameBytes) {
    return absl::InvalidArgumentError(absl::StrCat(
        "a token name must have 1 to ", kMaxTokenNameBytes, " bytes"));
  }
  if (token.hash.size() != kTokenHashBytes) {
    return absl::InvalidArgumentError("invalid token hash");
  }
  if (token.grants.empty() || token.grants.size() > kMaxTokenGrants) {
    return absl::InvalidArgumentError(
        absl::StrCat("a token must have 1 to ", kMaxTokenGrants, " roles"));
  }
  for (const Grant& grant : token.grants) {
    if (grant.role >= Role::kNode) {
      return absl::InvalidArgumentError(
          "a token cannot have the node role; servers authenticate with "
          "certificates");
    }
    if (grant.prefix.size() > kMaxKeyBytes ||
        (grant.role > Role::kWriter && !grant.prefix.empty())) {
      return absl::InvalidArgumentError(
          "invalid key prefix: it is too long, or the role does not take a "
          "prefix");
    }
  }
  return absl::OkStatus();
}

absl::Status CheckRevocations(const std::vector<std::string>& ids) {
  if (ids.size() > kMaxRevocations) {
    return absl::FailedPreconditionError(absl::StrCat(
        "a cluster stores at most ", kMaxRevocations,
        " revocations; copy the list to each server's tls.revoked file"));
  }
  const auto is_id = [](const std::string& id) {
    return id.size() == x509::kRevocationIdBytes;
  };
  return std::ranges::all_of(ids, is_id) &&
                 std::ranges::adjacent_find(ids, std::greater_equal()) ==
                     ids.end()
             ? absl::OkStatus()
             : Malformed("list of revocations");
}

absl::Status CheckClusterMap(const ClusterMap& map) {
  absl::Status status = CheckLevel(map.feature_level);
  if (!status.ok()) return status;
  if (map.cluster_id == 0 || map.epoch == 0) {
    return Malformed("map: missing cluster id or epoch");
  }
  status = CheckZone(map.leader_zone);
  if (status.ok()) status = CheckNamespaces(map.namespaces);
  if (status.ok()) status = CheckRestoreState(map.restore);
  if (status.ok()) status = CheckRecoveryState(map);
  if (status.ok()) status = CheckRevocations(map.revocations);
  if (!status.ok()) return status;
  if (map.nodes.size() > kMaxNodes) return Malformed("map: too many nodes");
  if (!IsGroupSize(map.group_size)) return Malformed("map: invalid group size");
  if (map.groups_per_five < 1 || map.groups_per_five > kMaxGroupsPerFive) {
    return Malformed("map: invalid groups_per_five");
  }
  absl::flat_hash_set<raft::NodeId> known;
  status = CheckNodes(map, &known);
  if (!status.ok()) return status;
  absl::flat_hash_set<raft::GroupId> groups;
  const GroupInfo* before = nullptr;
  for (const GroupInfo& group : map.groups) {
    if (group.id.value() > kMaxGroupId ||
        (before != nullptr && before->id >= group.id)) {
      return Malformed("map: invalid group ids");
    }
    before = &group;
    groups.insert(group.id);
    status = CheckGroup(group, known);
    if (!status.ok()) return status;
  }
  if (map.slots.size() != kSlotCount) return Malformed("map: slots missing");
  for (size_t slot = 0; slot < kSlotCount; ++slot) {
    const raft::GroupId owner = map.slots[slot];
    if (slot > 0 && owner == map.slots[slot - 1]) continue;
    if (!groups.contains(owner))
      return Malformed("map: a slot belongs to an unknown group");
  }
  for (size_t i = 0; i < map.tokens.size(); ++i) {
    status = CheckToken(map.tokens[i]);
    if (!status.ok()) return status;
    if (i > 0 && map.tokens[i - 1].hash >= map.tokens[i].hash) {
      return Malformed("map: invalid tokens");
    }
  }
  return CheckMoves(map, groups);
}

std::string EncodeClusterMap(const ClusterMap& map) {
  std::string out;
  const uint8_t format = FormatOf(map);
  const uint32_t level = LevelToRead(map);
  Append(&out, Byte(format), If(format >= kMovesMapFormat, level),
         MapIdentity(format, map), MapBody(format, map));
  AppendFixed64(&out, XXH3_64bits(out.data(), out.size()));
  return out;
}

absl::StatusOr<uint64_t> DecodeMapEpoch(absl::string_view bytes) {
  uint8_t format = 0;
  ClusterMap map;
  const absl::StatusOr<Reader> in = ReadMapHeader(bytes, &format, &map);
  if (!in.ok()) return in.status();
  return map.epoch;
}

absl::StatusOr<ClusterMap> DecodeClusterMap(absl::string_view bytes) {
  uint8_t format = 0;
  ClusterMap map;
  absl::StatusOr<Reader> in = ReadMapHeader(bytes, &format, &map);
  if (!in.ok()) return in.status();
  const uint32_t level = map.feature_level;
  if (!Read(&*in, MapBody(format, map)) || !in->done() ||
      FormatOf(map) != format || LevelToRead(map) != level) {
    return Malformed("map");
  }
  absl::Status status = CheckClusterMap(map);
  if (!status.ok()) return status;
  return map;
}

}  // namespace kv739::kv

// The forms of the directory's changes and of the cluster map.
#include <xxhash.h>

#include <algorithm>
#include <limits>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_set.h"
#include "absl/strings/str_cat.h"
#include "kv/base/coding.h"
#include "kv/directory/directory.h"
#include "kv/format/records.h"

namespace kv739::kv {
namespace {

// 1 has no number of groups per five, which is 1; 2 has it. 3 has it as well,
// and of every group the nodes that were withdrawn. 4 has the feature level,
// behind the format as in all later ones, of every node whether it was set
// free, the states of groups, and at the end open moves and what balancing
// needs. 5 has the generation after the id of the cluster. 6 has the planned
// voters of every group. A map is of the first of them that can say all of it,
// so that older servers read what they can.
constexpr uint8_t kMapFormat = 1;
constexpr uint8_t kSiblingsMapFormat = 2;
constexpr uint8_t kWithdrawnMapFormat = 3;
constexpr uint8_t kMovesMapFormat = 4;
constexpr uint8_t kGenerationMapFormat = 5;
constexpr uint8_t kPlannedMapFormat = 6;
constexpr uint8_t kChangeFormat = 1;
constexpr size_t kChecksumBytes = 8;
constexpr uint64_t kMaxPort = std::numeric_limits<uint16_t>::max();

// The numbers are on disk and on the wire.
enum class ChangeKind : uint8_t {
  kBootstrap = 1,
  kAddNode = 2,
  kRemoveNode = 3,
  kSetTarget = 4,
  kGroupSettled = 5,
  kGroupReleased = 6,  // also GroupSettled: one that releases
  kRaiseLevel = 7,
  kStartMove = 8,
  kCancelMove = 9,
  kMoveEnded = 10,
  kRemoveAndDrain = 11,  // also RemoveNode: one that drains groups
  kFormGroup = 12,
  kFormInstead = 13,  // also FormGroup: one in the place of another
  kDrainGroup = 14,
  kCloseGroup = 15,
  kSetBalancing = 16,
  kSetToken = 17,
  kRemoveToken = 18,
  kAddSiblings = 19,
  kRaiseWithGeneration = 20,  // also RaiseLevel: one that has a generation
  kRemoveNodes = 21,
};

absl::Status Malformed(absl::string_view what) {
  return absl::InvalidArgumentError(absl::StrCat("malformed ", what));
}

void AppendNodeIds(std::string* out, const std::vector<raft::NodeId>& ids) {
  AppendVarint(out, ids.size());
  for (raft::NodeId id : ids) AppendFixed64(out, id.value());
}

bool ReadNodeIds(Reader* in, std::vector<raft::NodeId>* out) {
  uint64_t count = 0;
  if (!in->Varint(&count) || count > in->rest().size() / 8) return false;
  out->clear();
  out->reserve(count);
  for (uint64_t i = 0; i < count; ++i) {
    uint64_t id = 0;
    if (!in->Fixed64(&id)) return false;
    out->emplace_back(id);
  }
  return true;
}

void AppendNode(std::string* out, const NodeInfo& node) {
  AppendFixed64(out, node.id.value());
  AppendBytes(out, node.address.host);
  AppendVarint(out, node.address.port);
  AppendVarint(out, node.metrics_port);
  AppendVarint(out, node.http_port);
  out->push_back(static_cast<char>(node.state));
}

bool ReadPort(Reader* in, uint16_t* out) {
  uint64_t port = 0;
  if (!in->Varint(&port) || port > kMaxPort) return false;
  *out = static_cast<uint16_t>(port);
  return true;
}

bool ReadNode(Reader* in, NodeInfo* out) {
  uint64_t id = 0;
  absl::string_view host;
  uint8_t state = 0;
  if (!in->Fixed64(&id) || !in->Bytes(&host) ||
      !ReadPort(in, &out->address.port) || !ReadPort(in, &out->metrics_port) ||
      !ReadPort(in, &out->http_port) || !in->Byte(&state) ||
      state > static_cast<uint8_t>(NodeState::kLeft)) {
    return false;
  }
  out->id = raft::NodeId(id);
  out->address.host = std::string(host);
  out->state = static_cast<NodeState>(state);
  return true;
}

void AppendGroup(std::string* out, uint8_t format, const GroupInfo& group) {
  AppendVarint(out, group.id.value());
  AppendNodeIds(out, group.members);
  AppendNodeIds(out, group.target);
  AppendVarint(out, group.settled.value());
  out->push_back(group.automatic ? 1 : 0);
  if (format < kWithdrawnMapFormat) return;
  AppendNodeIds(out, group.withdrawn);
  AppendVarint(out, group.withdrawn_at);
  if (format < kMovesMapFormat) return;
  out->push_back(static_cast<char>(group.state));
  if (format >= kPlannedMapFormat) AppendNodeIds(out, group.planned);
}

bool ReadBool(Reader* in, bool* out) {
  uint8_t byte = 0;
  if (!in->Byte(&byte) || byte > 1) return false;
  *out = byte == 1;
  return true;
}

template <typename Enum>
bool ReadEnum(Reader* in, Enum last, Enum* out) {
  uint8_t byte = 0;
  if (!in->Byte(&byte) || byte > static_cast<uint8_t>(last)) return false;
  *out = static_cast<Enum>(byte);
  return true;
}

bool ReadGroup(Reader* in, uint8_t format, GroupInfo* out) {
  uint64_t id = 0;
  uint64_t settled = 0;
  if (!in->Varint(&id) || !ReadNodeIds(in, &out->members) ||
      !ReadNodeIds(in, &out->target) || !in->Varint(&settled) ||
      !ReadBool(in, &out->automatic)) {
    return false;
  }
  if (format >= kWithdrawnMapFormat &&
      (!ReadNodeIds(in, &out->withdrawn) || !in->Varint(&out->withdrawn_at))) {
    return false;
  }
  if (format >= kMovesMapFormat &&
      !ReadEnum(in, GroupState::kDraining, &out->state)) {
    return false;
  }
  if (format >= kPlannedMapFormat && !ReadNodeIds(in, &out->planned)) {
    return false;
  }
  out->id = raft::GroupId(id);
  out->settled = raft::Index(settled);
  return true;
}

// As runs of slots with one owner.
void AppendSlots(std::string* out, const std::vector<raft::GroupId>& slots) {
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

void AppendSlotList(std::string* out, const std::vector<Slot>& slots) {
  AppendVarint(out, slots.size());
  for (Slot slot : slots) AppendVarint(out, slot);
}

bool ReadSlotList(Reader* in, std::vector<Slot>* out) {
  uint64_t count = 0;
  if (!in->Varint(&count) || count > kSlotCount) return false;
  out->clear();
  out->reserve(count);
  for (uint64_t i = 0; i < count; ++i) {
    uint64_t slot = 0;
    if (!in->Varint(&slot) || slot >= kSlotCount) return false;
    out->push_back(static_cast<Slot>(slot));
  }
  return true;
}

// Few were: the places of these in the map.
void AppendSetFree(std::string* out, const std::vector<NodeInfo>& nodes) {
  uint64_t count = 0;
  std::string places;
  for (size_t i = 0; i < nodes.size(); ++i) {
    if (!nodes[i].set_free) continue;
    AppendVarint(&places, i);
    ++count;
  }
  AppendVarint(out, count);
  *out += places;
}

bool ReadSetFree(Reader* in, std::vector<NodeInfo>* nodes) {
  uint64_t count = 0;
  if (!in->Varint(&count) || count > nodes->size()) return false;
  uint64_t least = 0;
  for (uint64_t i = 0; i < count; ++i) {
    uint64_t place = 0;
    if (!in->Varint(&place) || place < least || place >= nodes->size()) {
      return false;
    }
    (*nodes)[place].set_free = true;
    least = place + 1;
  }
  return true;
}

void AppendBalance(std::string* out, const ClusterMap& map) {
  AppendVarint(out, map.next_group);
  out->push_back(static_cast<char>(map.balancing));
  AppendSetFree(out, map.nodes);
}

bool ReadBalance(Reader* in, ClusterMap* out) {
  return in->Varint(&out->next_group) &&
         ReadEnum(in, Balancing::kHeld, &out->balancing) &&
         ReadSetFree(in, &out->nodes);
}

void AppendToken(std::string* out, const AccessToken& token) {
  AppendBytes(out, token.name);
  AppendBytes(out, token.hash);
  AppendVarint(out, static_cast<uint64_t>(token.expires_unix));
  AppendVarint(out, token.grants.size());
  for (const Grant& grant : token.grants) {
    out->push_back(static_cast<char>(grant.role));
    AppendBytes(out, grant.prefix);
  }
}

bool ReadToken(Reader* in, AccessToken* out) {
  absl::string_view name;
  absl::string_view hash;
  uint64_t expires = 0;
  uint64_t grants = 0;
  if (!in->Bytes(&name) || !in->Bytes(&hash) || !in->Varint(&expires) ||
      !in->Varint(&grants) || grants > kMaxTokenGrants) {
    return false;
  }
  out->name = std::string(name);
  out->hash = std::string(hash);
  out->expires_unix = static_cast<int64_t>(expires);
  for (uint64_t i = 0; i < grants; ++i) {
    Grant& grant = out->grants.emplace_back();
    absl::string_view prefix;
    if (!ReadEnum(in, Role::kNode, &grant.role) || !in->Bytes(&prefix)) {
      return false;
    }
    grant.prefix = std::string(prefix);
  }
  return true;
}

// At the end of a map, if there are any.
void AppendTokens(std::string* out, const std::vector<AccessToken>& tokens) {
  if (tokens.empty()) return;
  AppendVarint(out, tokens.size());
  for (const AccessToken& token : tokens) AppendToken(out, token);
}

bool ReadTokens(Reader* in, std::vector<AccessToken>* out) {
  if (in->done()) return true;
  uint64_t count = 0;
  if (!in->Varint(&count) || count == 0 || count > kMaxTokens) return false;
  out->resize(count);
  return std::all_of(out->begin(), out->end(),
                     [&](AccessToken& token) { return ReadToken(in, &token); });
}

void AppendMoves(std::string* out, const ClusterMap& map) {
  AppendVarint(out, map.moves_started);
  AppendVarint(out, map.moves.size());
  for (const SlotMove& move : map.moves) {
    AppendVarint(out, move.id);
    AppendVarint(out, move.from.value());
    AppendVarint(out, move.to.value());
    AppendSlotList(out, move.slots);
    out->push_back(move.cancelled ? 1 : 0);
  }
}

bool ReadMoves(Reader* in, ClusterMap* out) {
  uint64_t count = 0;
  if (!in->Varint(&out->moves_started) || !in->Varint(&count) ||
      count > kMaxMoves) {
    return false;
  }
  for (uint64_t i = 0; i < count; ++i) {
    SlotMove& move = out->moves.emplace_back();
    uint64_t from = 0;
    uint64_t to = 0;
    if (!in->Varint(&move.id) || !in->Varint(&from) || !in->Varint(&to) ||
        !ReadSlotList(in, &move.slots) || !ReadBool(in, &move.cancelled)) {
      return false;
    }
    move.from = raft::GroupId(from);
    move.to = raft::GroupId(to);
  }
  return true;
}

bool AnyWithdrawn(const ClusterMap& map) {
  return std::any_of(map.groups.begin(), map.groups.end(),
                     [](const GroupInfo& g) { return !g.withdrawn.empty(); });
}

bool AnyPlanned(const ClusterMap& map) {
  return std::any_of(map.groups.begin(), map.groups.end(),
                     [](const GroupInfo& g) { return !g.planned.empty(); });
}

uint8_t FormatOf(const ClusterMap& map) {
  if (AnyPlanned(map)) return kPlannedMapFormat;
  if (map.generation != 0) return kGenerationMapFormat;
  if (map.feature_level > 0) return kMovesMapFormat;
  if (AnyWithdrawn(map)) return kWithdrawnMapFormat;
  return map.groups_per_five == 1 ? kMapFormat : kSiblingsMapFormat;
}

bool ReadMap(Reader* in, uint8_t format, ClusterMap* out) {
  uint64_t nodes = 0;
  uint64_t groups = 0;
  if (format != kMapFormat) {
    uint64_t per_five = 0;
    if (!in->Varint(&per_five) || per_five > kMaxGroupsPerFive) return false;
    out->groups_per_five = static_cast<uint32_t>(per_five);
  }
  if (format >= kMovesMapFormat) {
    uint8_t function = 0;
    if (!in->Byte(&function) ||
        function > static_cast<uint8_t>(kLastSlotFunction)) {
      return false;
    }
    out->slot_function = static_cast<SlotFunction>(function);
  }
  if (!in->Fixed64(&out->cluster_id) ||
      (format >= kGenerationMapFormat && !in->Fixed64(&out->generation)) ||
      !in->Varint(&out->epoch) || !in->Varint(&nodes) || nodes > kMaxNodes) {
    return false;
  }
  out->nodes.resize(nodes);
  for (NodeInfo& node : out->nodes) {
    if (!ReadNode(in, &node)) return false;
  }
  if (!in->Varint(&groups) || groups > kSlotCount) return false;
  for (uint64_t i = 0; i < groups; ++i) {
    if (!ReadGroup(in, format, &out->groups.emplace_back())) return false;
  }
  if (!ReadSlots(in, &out->slots)) return false;
  if (format >= kMovesMapFormat &&
      (!ReadMoves(in, out) || !ReadBalance(in, out) ||
       !ReadTokens(in, &out->tokens))) {
    return false;
  }
  return in->done() && FormatOf(*out) == format;
}

void AppendTarget(std::string* out, const GroupTarget& target) {
  AppendVarint(out, target.group.value());
  AppendNodeIds(out, target.expected);
  AppendNodeIds(out, target.target);
}

bool ReadTarget(Reader* in, GroupTarget* out) {
  uint64_t group = 0;
  if (!in->Varint(&group) || !ReadNodeIds(in, &out->expected) ||
      !ReadNodeIds(in, &out->target)) {
    return false;
  }
  out->group = raft::GroupId(group);
  return true;
}

struct ChangeEncoder {
  std::string* out;

  void Kind(ChangeKind kind) const { out->push_back(static_cast<char>(kind)); }
  void operator()(const Bootstrap& change) const {
    Kind(ChangeKind::kBootstrap);
    *out += EncodeClusterMap(change.map);
  }
  void operator()(const AddNode& change) const {
    Kind(ChangeKind::kAddNode);
    AppendNode(out, change.node);
  }
  void operator()(const RemoveNode& change) const {
    Kind(change.drained.empty() ? ChangeKind::kRemoveNode
                                : ChangeKind::kRemoveAndDrain);
    AppendFixed64(out, change.node.value());
    AppendVarint(out, change.targets.size());
    for (const GroupTarget& target : change.targets) AppendTarget(out, target);
    if (change.drained.empty()) return;
    AppendVarint(out, change.drained.size());
    for (raft::GroupId group : change.drained) AppendVarint(out, group.value());
  }
  void operator()(const RemoveNodes& change) const {
    Kind(ChangeKind::kRemoveNodes);
    AppendNodeIds(out, change.leaving);
    AppendNodeIds(out, change.staying);
    AppendVarint(out, change.targets.size());
    for (const GroupTarget& target : change.targets) AppendTarget(out, target);
    for (const auto* groups : {&change.drained, &change.kept}) {
      AppendVarint(out, groups->size());
      for (raft::GroupId group : *groups) AppendVarint(out, group.value());
    }
    out->push_back(change.overlap ? 1 : 0);
  }
  void operator()(const SetTarget& change) const {
    Kind(ChangeKind::kSetTarget);
    AppendTarget(out, change.group);
    out->push_back(change.automatic ? 1 : 0);
  }
  void operator()(const GroupSettled& change) const {
    Kind(change.released == 0 ? ChangeKind::kGroupSettled
                              : ChangeKind::kGroupReleased);
    AppendVarint(out, change.group.value());
    AppendVarint(out, change.index.value());
    AppendNodeIds(out, change.members);
    if (change.released != 0) AppendVarint(out, change.released);
  }
  void operator()(const RaiseLevel& change) const {
    Kind(change.generation == 0 ? ChangeKind::kRaiseLevel
                                : ChangeKind::kRaiseWithGeneration);
    AppendVarint(out, change.level);
    AppendVarint(out, change.epoch);
    if (change.generation != 0) AppendFixed64(out, change.generation);
  }
  void operator()(const StartMove& change) const {
    Kind(ChangeKind::kStartMove);
    AppendVarint(out, change.to.value());
    AppendVarint(out, change.first);
    AppendSlotList(out, change.slots);
  }
  void operator()(const CancelMove& change) const {
    Kind(ChangeKind::kCancelMove);
    AppendVarint(out, change.id);
  }
  void operator()(const MoveEnded& change) const {
    Kind(ChangeKind::kMoveEnded);
    AppendVarint(out, change.id);
    out->push_back(change.taken ? 1 : 0);
  }
  void operator()(const FormGroup& change) const {
    Kind(change.instead ? ChangeKind::kFormInstead : ChangeKind::kFormGroup);
    AppendVarint(out, change.id.value());
    AppendFixed64(out, change.seed.value());
    AppendNodeIds(out, change.target);
    if (change.instead) AppendVarint(out, change.instead->value());
  }
  void operator()(const DrainGroup& change) const {
    Kind(ChangeKind::kDrainGroup);
    AppendVarint(out, change.group.value());
    out->push_back(change.undo ? 1 : 0);
  }
  void operator()(const CloseGroup& change) const {
    Kind(ChangeKind::kCloseGroup);
    AppendVarint(out, change.group.value());
  }
  void operator()(const SetBalancing& change) const {
    Kind(ChangeKind::kSetBalancing);
    out->push_back(static_cast<char>(change.balancing));
    out->push_back(change.if_held ? 1 : 0);
  }
  void operator()(const AddSiblings& /*change*/) const {
    Kind(ChangeKind::kAddSiblings);
  }
  void operator()(const SetToken& change) const {
    Kind(ChangeKind::kSetToken);
    AppendToken(out, change.token);
  }
  void operator()(const RemoveToken& change) const {
    Kind(ChangeKind::kRemoveToken);
    AppendBytes(out, change.name);
  }
};

bool ReadTargets(Reader* in, std::vector<GroupTarget>* out) {
  uint64_t count = 0;
  if (!in->Varint(&count) || count > kSlotCount) return false;
  for (uint64_t i = 0; i < count; ++i) {
    if (!ReadTarget(in, &out->emplace_back())) return false;
  }
  return true;
}

bool ReadRemoveNode(Reader* in, RemoveNode* out) {
  uint64_t node = 0;
  if (!in->Fixed64(&node)) return false;
  out->node = raft::NodeId(node);
  return ReadTargets(in, &out->targets);
}

bool ReadGroupOf(Reader* in, raft::GroupId* out) {
  uint64_t group = 0;
  if (!in->Varint(&group)) return false;
  *out = raft::GroupId(group);
  return true;
}

bool ReadGroupIds(Reader* in, std::vector<raft::GroupId>* out) {
  uint64_t count = 0;
  if (!in->Varint(&count) || count > kSlotCount) return false;
  for (uint64_t i = 0; i < count; ++i) {
    if (!ReadGroupOf(in, &out->emplace_back())) return false;
  }
  return true;
}

bool ReadFormGroup(Reader* in, FormGroup* out) {
  uint64_t seed = 0;
  if (!ReadGroupOf(in, &out->id) || !in->Fixed64(&seed) ||
      !ReadNodeIds(in, &out->target)) {
    return false;
  }
  out->seed = raft::NodeId(seed);
  return true;
}

bool ReadGroupSettled(Reader* in, GroupSettled* out) {
  uint64_t group = 0;
  uint64_t index = 0;
  if (!in->Varint(&group) || !in->Varint(&index) ||
      !ReadNodeIds(in, &out->members)) {
    return false;
  }
  out->group = raft::GroupId(group);
  out->index = raft::Index(index);
  return true;
}

bool ReadLevel(Reader* in, uint32_t* out) {
  uint64_t level = 0;
  if (!in->Varint(&level) || level > std::numeric_limits<uint32_t>::max()) {
    return false;
  }
  *out = static_cast<uint32_t>(level);
  return true;
}

bool ReadChange(Reader* in, DirectoryChange* out) {
  uint8_t kind = 0;
  if (!in->Byte(&kind)) return false;
  switch (static_cast<ChangeKind>(kind)) {
    case ChangeKind::kBootstrap: {
      absl::StatusOr<ClusterMap> map = DecodeClusterMap(in->rest());
      if (!map.ok()) return false;
      *out = Bootstrap{*std::move(map)};
      *in = Reader("");
      return true;
    }
    case ChangeKind::kAddNode:
      return ReadNode(in, &out->emplace<AddNode>().node);
    case ChangeKind::kRemoveNode:
      return ReadRemoveNode(in, &out->emplace<RemoveNode>());
    case ChangeKind::kSetTarget: {
      SetTarget& change = out->emplace<SetTarget>();
      return ReadTarget(in, &change.group) && ReadBool(in, &change.automatic);
    }
    case ChangeKind::kGroupSettled:
      return ReadGroupSettled(in, &out->emplace<GroupSettled>());
    case ChangeKind::kGroupReleased: {
      GroupSettled& change = out->emplace<GroupSettled>();
      return ReadGroupSettled(in, &change) && in->Varint(&change.released) &&
             change.released != 0;
    }
    case ChangeKind::kRaiseLevel: {
      RaiseLevel& change = out->emplace<RaiseLevel>();
      return ReadLevel(in, &change.level) && in->Varint(&change.epoch);
    }
    case ChangeKind::kRaiseWithGeneration: {
      RaiseLevel& change = out->emplace<RaiseLevel>();
      return ReadLevel(in, &change.level) && in->Varint(&change.epoch) &&
             in->Fixed64(&change.generation) && change.generation != 0;
    }
    case ChangeKind::kStartMove: {
      StartMove& change = out->emplace<StartMove>();
      uint64_t to = 0;
      if (!in->Varint(&to) || !in->Varint(&change.first) ||
          !ReadSlotList(in, &change.slots)) {
        return false;
      }
      change.to = raft::GroupId(to);
      return true;
    }
    case ChangeKind::kCancelMove:
      return in->Varint(&out->emplace<CancelMove>().id);
    case ChangeKind::kMoveEnded: {
      MoveEnded& change = out->emplace<MoveEnded>();
      return in->Varint(&change.id) && ReadBool(in, &change.taken);
    }
    case ChangeKind::kRemoveAndDrain: {
      RemoveNode& change = out->emplace<RemoveNode>();
      return ReadRemoveNode(in, &change) && ReadGroupIds(in, &change.drained) &&
             !change.drained.empty();
    }
    case ChangeKind::kRemoveNodes: {
      RemoveNodes& change = out->emplace<RemoveNodes>();
      return ReadNodeIds(in, &change.leaving) &&
             ReadNodeIds(in, &change.staying) &&
             ReadTargets(in, &change.targets) &&
             ReadGroupIds(in, &change.drained) &&
             ReadGroupIds(in, &change.kept) && ReadBool(in, &change.overlap);
    }
    case ChangeKind::kFormGroup:
      return ReadFormGroup(in, &out->emplace<FormGroup>());
    case ChangeKind::kFormInstead: {
      FormGroup& change = out->emplace<FormGroup>();
      return ReadFormGroup(in, &change) &&
             ReadGroupOf(in, &change.instead.emplace());
    }
    case ChangeKind::kDrainGroup: {
      DrainGroup& change = out->emplace<DrainGroup>();
      return ReadGroupOf(in, &change.group) && ReadBool(in, &change.undo);
    }
    case ChangeKind::kCloseGroup:
      return ReadGroupOf(in, &out->emplace<CloseGroup>().group);
    case ChangeKind::kSetBalancing: {
      SetBalancing& change = out->emplace<SetBalancing>();
      return ReadEnum(in, Balancing::kHeld, &change.balancing) &&
             ReadBool(in, &change.if_held);
    }
    case ChangeKind::kAddSiblings:
      out->emplace<AddSiblings>();
      return true;
    case ChangeKind::kSetToken:
      return ReadToken(in, &out->emplace<SetToken>().token);
    case ChangeKind::kRemoveToken: {
      absl::string_view name;
      if (!in->Bytes(&name)) return false;
      out->emplace<RemoveToken>().name = std::string(name);
      return true;
    }
  }
  return false;
}

bool StrictlyRising(const std::vector<raft::NodeId>& ids) {
  return std::adjacent_find(ids.begin(), ids.end(), std::greater_equal<>()) ==
         ids.end();
}

absl::Status CheckNodes(const ClusterMap& map,
                        absl::flat_hash_set<raft::NodeId>* known) {
  absl::flat_hash_set<std::string> addresses;
  for (const NodeInfo& node : map.nodes) {
    const absl::Status status = CheckNode(node);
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

// What maps of the first release cannot say.
bool NeedsLevel(const ClusterMap& map) {
  return map.slot_function != SlotFunction::kHash || map.moves_started > 0 ||
         !map.moves.empty() || map.next_group > 0 ||
         map.balancing != Balancing::kOn || !map.tokens.empty() ||
         std::any_of(map.groups.begin(), map.groups.end(),
                     [](const GroupInfo& group) {
                       return group.state != GroupState::kServing;
                     }) ||
         std::any_of(map.nodes.begin(), map.nodes.end(),
                     [](const NodeInfo& node) { return node.set_free; });
}

absl::Status CheckMoves(const ClusterMap& map,
                        const absl::flat_hash_set<raft::GroupId>& groups) {
  if (map.feature_level == 0 && NeedsLevel(map)) {
    return Malformed("map: moves or states without their feature level");
  }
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

}  // namespace

absl::Status CheckNode(const NodeInfo& node) {
  if (!node.id) return absl::InvalidArgumentError("node id 0 is not valid");
  const absl::StatusOr<Address> address =
      Address::Parse(node.address.ToString());
  if (!address.ok()) return address.status();
  if (!(*address == node.address)) {
    return absl::InvalidArgumentError("an address is not in canonical form");
  }
  return absl::OkStatus();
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

absl::Status CheckClusterMap(const ClusterMap& map) {
  absl::Status status = CheckLevel(map.feature_level);
  if (!status.ok()) return status;
  if (map.cluster_id == 0 || map.epoch == 0) {
    return Malformed("map: missing cluster id or epoch");
  }
  if (map.generation != 0 && map.feature_level < kGenerationLevel) {
    return Malformed("map: a generation without its feature level");
  }
  if (map.feature_level < kPlanLevel && AnyPlanned(map)) {
    return Malformed("map: planned voters without their feature level");
  }
  if (map.nodes.size() > kMaxNodes) return Malformed("map: too many nodes");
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
  out.push_back(static_cast<char>(format));
  if (format >= kMovesMapFormat) AppendVarint(&out, map.feature_level);
  if (format != kMapFormat) AppendVarint(&out, map.groups_per_five);
  if (format >= kMovesMapFormat) {
    out.push_back(static_cast<char>(map.slot_function));
  }
  AppendFixed64(&out, map.cluster_id);
  if (format >= kGenerationMapFormat) AppendFixed64(&out, map.generation);
  AppendVarint(&out, map.epoch);
  AppendVarint(&out, map.nodes.size());
  for (const NodeInfo& node : map.nodes) AppendNode(&out, node);
  AppendVarint(&out, map.groups.size());
  for (const GroupInfo& group : map.groups) AppendGroup(&out, format, group);
  AppendSlots(&out, map.slots);
  if (format >= kMovesMapFormat) {
    AppendMoves(&out, map);
    AppendBalance(&out, map);
    AppendTokens(&out, map.tokens);
  }
  AppendFixed64(&out, XXH3_64bits(out.data(), out.size()));
  return out;
}

absl::StatusOr<ClusterMap> DecodeClusterMap(absl::string_view bytes) {
  if (bytes.size() < kChecksumBytes) return Malformed("map: truncated");
  const absl::string_view body = bytes.substr(0, bytes.size() - kChecksumBytes);
  uint64_t checksum = 0;
  if (!Reader(bytes.substr(body.size())).Fixed64(&checksum) ||
      checksum != XXH3_64bits(body.data(), body.size())) {
    return Malformed("map: wrong checksum");
  }
  Reader in(body);
  uint8_t format = 0;
  if (!in.Byte(&format) || format < kMapFormat) {
    return absl::InvalidArgumentError("cluster map has an unknown format");
  }
  ClusterMap map;
  if (format >= kMovesMapFormat) {
    if (!ReadLevel(&in, &map.feature_level)) return Malformed("map");
    // Before all that such a map may have and this program cannot read.
    absl::Status known = CheckLevel(map.feature_level);
    if (!known.ok()) return known;
  }
  if (format > kPlannedMapFormat) {
    return absl::InvalidArgumentError("cluster map has an unknown format");
  }
  if (!ReadMap(&in, format, &map)) return Malformed("map");
  absl::Status status = CheckClusterMap(map);
  if (!status.ok()) return status;
  return map;
}

std::string EncodeDirectoryChange(const DirectoryChange& change) {
  std::string out;
  out.push_back(static_cast<char>(kChangeFormat));
  std::visit(ChangeEncoder{&out}, change);
  return out;
}

absl::StatusOr<DirectoryChange> DecodeDirectoryChange(absl::string_view bytes) {
  Reader in(bytes);
  uint8_t format = 0;
  if (!in.Byte(&format) || format != kChangeFormat) {
    return absl::InvalidArgumentError(
        "cluster metadata change has an unknown format");
  }
  DirectoryChange change;
  if (!ReadChange(&in, &change) || !in.done()) {
    return Malformed("cluster metadata change");
  }
  return change;
}

}  // namespace kv739::kv

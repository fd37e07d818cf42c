// Encodes and decodes changes of the cluster metadata.
#include <string>
#include <utility>
#include <vector>

#include "kv/base/coding.h"
#include "kv/base/fields.h"
#include "kv/directory/directory.h"
#include "kv/directory/field_codec.h"

namespace kv739::kv {
namespace {

constexpr uint8_t kChangeFormat = 1;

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
  kChangeRestore = 22,
  kRaiseAndAwaitRestore = 23,  // also RaiseLevel
  kChangeRecovery = 24,
  kSetZone = 25,
  kSetLeaderZone = 26,
  kExchangeNodes = 27,
  kSetAddress = 28,
  kAddNamespace = 29,
  kChangeNamespace = 30,
  kRemoveNamespace = 31,
  kMarkNamespace = 32,
  kSpreadOverHosts = 33,
};

void AppendTarget(std::string* out, const GroupTarget& target) {
  AppendVarint(out, target.group.value());
  AppendNodeIds(out, target.expected);
  AppendNodeIds(out, target.target);
}

bool ReadTarget(Reader* in, GroupTarget* out) {
  return in->Varint(&out->group) && ReadNodeIds(in, &out->expected) &&
         ReadNodeIds(in, &out->target);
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
         : change.await_restore ? ChangeKind::kRaiseAndAwaitRestore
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
  void operator()(const ChangeRestore& change) const {
    Kind(ChangeKind::kChangeRestore);
    AppendFields(change, out);
  }
  void operator()(const ChangeRecovery& change) const {
    Kind(ChangeKind::kChangeRecovery);
    AppendFields(change, out);
  }
  void operator()(const SetZone& change) const {
    Kind(ChangeKind::kSetZone);
    AppendFixed64(out, change.node.value());
    AppendBytes(out, change.zone);
  }
  void operator()(const SetLeaderZone& change) const {
    Kind(ChangeKind::kSetLeaderZone);
    AppendBytes(out, change.zone);
  }
  void operator()(const ExchangeNodes& change) const {
    Kind(ChangeKind::kExchangeNodes);
    AppendFixed64(out, change.first.value());
    AppendFixed64(out, change.second.value());
    AppendVarint(out, change.epoch);
  }
  void operator()(const SetAddress& change) const {
    Kind(ChangeKind::kSetAddress);
    AppendFixed64(out, change.node.value());
    AppendBytes(out, change.address.host);
    AppendVarint(out, change.address.port);
    AppendVarint(out, change.metrics_port);
    AppendVarint(out, change.http_port);
  }
  void operator()(const SpreadOverHosts& /*change*/) const {
    Kind(ChangeKind::kSpreadOverHosts);
  }
  void operator()(const AddNamespace& change) const {
    Kind(ChangeKind::kAddNamespace);
    AppendFields(change, out);
  }
  void operator()(const ChangeNamespace& change) const {
    Kind(ChangeKind::kChangeNamespace);
    AppendFields(change, out);
  }
  void operator()(const RemoveNamespace& change) const {
    Kind(ChangeKind::kRemoveNamespace);
    AppendFields(change, out);
  }
  void operator()(const MarkNamespace& change) const {
    Kind(ChangeKind::kMarkNamespace);
    AppendFields(change, out);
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
  return in->Fixed64(&out->node) && ReadTargets(in, &out->targets);
}

bool ReadGroupIds(Reader* in, std::vector<raft::GroupId>* out) {
  uint64_t count = 0;
  if (!in->Varint(&count) || count > kSlotCount) return false;
  for (uint64_t i = 0; i < count; ++i) {
    if (!in->Varint(&out->emplace_back())) return false;
  }
  return true;
}

bool ReadFormGroup(Reader* in, FormGroup* out) {
  return in->Varint(&out->id) && in->Fixed64(&out->seed) &&
         ReadNodeIds(in, &out->target);
}

bool ReadGroupSettled(Reader* in, GroupSettled* out) {
  return in->Varint(&out->group) && in->Varint(&out->index) &&
         ReadNodeIds(in, &out->members);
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
      return ReadTarget(in, &change.group) && in->Bool(&change.automatic);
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
    case ChangeKind::kRaiseWithGeneration:
    case ChangeKind::kRaiseAndAwaitRestore: {
      RaiseLevel& change = out->emplace<RaiseLevel>();
      change.await_restore =
          static_cast<ChangeKind>(kind) == ChangeKind::kRaiseAndAwaitRestore;
      return ReadLevel(in, &change.level) && in->Varint(&change.epoch) &&
             in->Fixed64(&change.generation) && change.generation != 0;
    }
    case ChangeKind::kStartMove: {
      StartMove& change = out->emplace<StartMove>();
      return in->Varint(&change.to) && in->Varint(&change.first) &&
             ReadSlotList(in, &change.slots);
    }
    case ChangeKind::kCancelMove:
      return in->Varint(&out->emplace<CancelMove>().id);
    case ChangeKind::kMoveEnded: {
      MoveEnded& change = out->emplace<MoveEnded>();
      return in->Varint(&change.id) && in->Bool(&change.taken);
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
             ReadGroupIds(in, &change.kept) && in->Bool(&change.overlap);
    }
    case ChangeKind::kFormGroup:
      return ReadFormGroup(in, &out->emplace<FormGroup>());
    case ChangeKind::kFormInstead: {
      FormGroup& change = out->emplace<FormGroup>();
      return ReadFormGroup(in, &change) &&
             in->Varint(&change.instead.emplace());
    }
    case ChangeKind::kDrainGroup: {
      DrainGroup& change = out->emplace<DrainGroup>();
      return in->Varint(&change.group) && in->Bool(&change.undo);
    }
    case ChangeKind::kCloseGroup:
      return in->Varint(&out->emplace<CloseGroup>().group);
    case ChangeKind::kSetBalancing: {
      SetBalancing& change = out->emplace<SetBalancing>();
      return in->Enum(Balancing::kHeld, &change.balancing) &&
             in->Bool(&change.if_held);
    }
    case ChangeKind::kAddSiblings:
      out->emplace<AddSiblings>();
      return true;
    case ChangeKind::kSetToken:
      return ReadToken(in, &out->emplace<SetToken>().token);
    case ChangeKind::kRemoveToken:
      return in->Bytes(&out->emplace<RemoveToken>().name);
    case ChangeKind::kChangeRestore:
      return ReadFields(in, &out->emplace<ChangeRestore>());
    case ChangeKind::kChangeRecovery:
      return ReadFields(in, &out->emplace<ChangeRecovery>());
    case ChangeKind::kSetZone: {
      SetZone& change = out->emplace<SetZone>();
      return in->Fixed64(&change.node) && in->Bytes(&change.zone);
    }
    case ChangeKind::kSetLeaderZone:
      return in->Bytes(&out->emplace<SetLeaderZone>().zone);
    case ChangeKind::kExchangeNodes: {
      ExchangeNodes& change = out->emplace<ExchangeNodes>();
      return in->Fixed64(&change.first) && in->Fixed64(&change.second) &&
             in->Varint(&change.epoch);
    }
    case ChangeKind::kSetAddress: {
      SetAddress& change = out->emplace<SetAddress>();
      return in->Fixed64(&change.node) && in->Bytes(&change.address.host) &&
             ReadPort(in, &change.address.port) &&
             ReadPort(in, &change.metrics_port) &&
             ReadPort(in, &change.http_port);
    }
    case ChangeKind::kSpreadOverHosts:
      out->emplace<SpreadOverHosts>();
      return true;
    case ChangeKind::kAddNamespace:
      return ReadFields(in, &out->emplace<AddNamespace>());
    case ChangeKind::kChangeNamespace:
      return ReadFields(in, &out->emplace<ChangeNamespace>());
    case ChangeKind::kRemoveNamespace:
      return ReadFields(in, &out->emplace<RemoveNamespace>());
    case ChangeKind::kMarkNamespace:
      return ReadFields(in, &out->emplace<MarkNamespace>());
  }
  return false;
}

}  // namespace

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

// Encodes and decodes changes of the cluster metadata.
#include <string>
#include <utility>

#include "kv/directory/directory.h"
#include "kv/directory/field_codec.h"

namespace kv739::kv {
namespace {

constexpr uint8_t kChangeFormat = 1;

constexpr auto kTarget = [](auto& t) {
  return Seq(t.group, NodeList(t.expected), NodeList(t.target));
};
auto Targets(auto& targets) { return List(targets, kTarget, kSlotCount); }
auto GroupIds(auto& groups) { return List(groups, kOneField, kSlotCount); }

// The map is the rest of the change.
constexpr auto kBootstrap = [](auto& c) {
  return Custom(
      c.map,
      [](const ClusterMap& map, std::string* out) {
        *out += EncodeClusterMap(map);
      },
      [](Reader* in, ClusterMap* out) {
        auto map = DecodeClusterMap(std::exchange(*in, Reader("")).rest());
        if (!map.ok()) return false;
        *out = *std::move(map);
        return true;
      });
};
constexpr auto kRemoveNode = [](auto& c) {
  return Seq(Fixed(c.node), Targets(c.targets));
};
constexpr auto kSettled = [](auto& c) {
  return Seq(c.group, c.index, NodeList(c.members));
};
constexpr auto kRaise = [](auto& c) {
  return Seq(c.level, c.epoch, Fixed(c.generation));
};
constexpr auto kIsOldRaise = [](auto& c) {
  return !c.some_absent && !c.is_new;
};
constexpr auto kForm = [](auto& c) {
  return Seq(c.id, Fixed(c.seed), NodeList(c.target));
};
constexpr auto kAddress = [](auto& c) {
  return Seq(Fixed(c.node), c.address.host, c.address.port, c.metrics_port,
             c.http_port);
};
constexpr auto kNothing = [](auto& /*change*/) { return Seq(); };

// The tags are on disk and on the wire.
constexpr auto kChange = [](auto& change) {
  // clang-format off
  return Seq(Constant(kChangeFormat), OneOf(change,
    Case<Bootstrap>(1, kBootstrap),
    Case<AddNode>(2, [](auto& c) { return kNodeLayout(c.node); }),
    Case<RemoveNode>(3, kRemoveNode, [](auto& c) { return c.drained.empty(); }),
    Case<SetTarget>(4, [](auto& c) { return Seq(kTarget(c.group), c.automatic); }),
    Case<GroupSettled>(5, kSettled, [](auto& c) { return c.released == 0; }),
    Case<GroupSettled>(6, [](auto& c) { return Seq(kSettled(c), c.released); },
                       [](auto& c) { return c.released != 0; }),
    Case<RaiseLevel>(7, [](auto& c) { return Seq(c.level, c.epoch); },
                     [](auto& c) { return c.generation == 0 && kIsOldRaise(c); }),
    Case<StartMove>(8, [](auto& c) { return Seq(c.to, c.first, SlotList(c.slots)); }),
    Case<CancelMove>(9, [](auto& c) { return Seq(c.id); }),
    Case<MoveEnded>(10, [](auto& c) { return Seq(c.id, c.taken); }),
    Case<RemoveNode>(11, [](auto& c) { return Seq(kRemoveNode(c), GroupIds(c.drained)); },
                     [](auto& c) { return !c.drained.empty(); }),
    Case<FormGroup>(12, kForm, [](auto& c) { return !c.instead; }),
    Case<FormGroup>(13, [](auto& c) { return Seq(kForm(c), Present(true, c.instead, kOneField)); }),
    Case<DrainGroup>(14, [](auto& c) { return Seq(c.group, c.undo); }),
    Case<CloseGroup>(15, [](auto& c) { return Seq(c.group); }),
    Case<SetBalancing>(16, [](auto& c) {
      return Seq(AtMost(c.balancing, Balancing::kHeld), c.if_held); }),
    Case<SetToken>(17, [](auto& c) { return kTokenLayout(c.token); }),
    Case<RemoveToken>(18, [](auto& c) { return Seq(c.name); }),
    Case<AddSiblings>(19, kNothing),
    Case<RaiseLevel>(20, kRaise, [](auto& c) {
      return c.generation != 0 && !c.await_restore && kIsOldRaise(c); }),
    Case<RemoveNodes>(21, [](auto& c) {
      return Seq(NodeList(c.leaving), NodeList(c.staying), Targets(c.targets),
                 GroupIds(c.drained), GroupIds(c.kept), c.overlap); }),
    Case<ChangeRestore>(22, kOneField),
    Case<ChangeStandby>(35, kOneField),
    Case<RaiseLevel>(23, [](auto& c) {
      return Seq(kRaise(c), [&c](auto io) { return io.Set(c.await_restore, true); }); },
                     [](auto& c) { return c.generation != 0 && kIsOldRaise(c); }),
    Case<ChangeRecovery>(24, kOneField),
    Case<SetZone>(25, [](auto& c) { return Seq(Fixed(c.node), c.zone); }),
    Case<SetLeaderZone>(26, [](auto& c) { return Seq(c.zone); }),
    Case<ExchangeNodes>(27, [](auto& c) { return Seq(Fixed(c.first), Fixed(c.second), c.epoch); }),
    Case<SetAddress>(28, kAddress, [](auto& c) { return c.from == Address(); }),
    Case<SetAddress>(41, [](auto& c) { return Seq(kAddress(c), c.from.host, c.from.port); }),
    Case<SetMachine>(42, [](auto& c) { return Seq(Fixed(c.node), c.machine); }),
    Case<AddNamespace>(29, kOneField),
    Case<ChangeNamespace>(30, kOneField, [](auto& c) { return !c.NamesLimit(); }),
    Case<ChangeNamespace>(45, [](auto& c) {
      return Seq(c, c.max_keys_per_second, c.max_bytes_per_second); },
                          [](auto& c) { return c.NamesLimit(); }),
    Case<RemoveNamespace>(31, kOneField),
    Case<MarkNamespace>(32, kOneField),
    Case<SpreadOverHosts>(33, kNothing),
    Case<SetGroupSize>(34, [](auto& c) { return Seq(c.size); }),
    Case<RaiseLevel>(36, [](auto& c) {
      return Seq(kRaise(c), c.await_restore, c.some_absent, c.is_new); },
                     [](auto& c) { return !kIsOldRaise(c); }),
    Case<NoteAllHaveRun>(37, kNothing),
    Case<SetRespPort>(38, [](auto& c) { return Seq(Fixed(c.node), c.port); }),
    Case<SetKeptSpares>(39, [](auto& c) { return Seq(c.count); }),
    Case<AddRevocations>(40, [](auto& c) { return List(c.ids, kOneField, kMaxRevocations); }),
    Case<SetRedisPrefix>(43, [](auto& c) { return AtMost(c.prefix, RedisPrefix::kLast); }),
    Case<SetStandbyTokens>(44, [](auto& c) {
      return Seq(c.term, c.step, List(c.tokens, kTokenLayout, kMaxTokens)); })));
  // clang-format on
};

}  // namespace

std::string EncodeDirectoryChange(const DirectoryChange& change) {
  return Encode(change, kChange);
}

absl::StatusOr<DirectoryChange> DecodeDirectoryChange(absl::string_view bytes) {
  if (bytes.empty() || bytes[0] != kChangeFormat) {
    return absl::InvalidArgumentError(
        "cluster metadata change has an unknown format");
  }
  auto change = Decode<DirectoryChange>(bytes, kChange);
  if (!change) return Malformed("cluster metadata change");
  return *std::move(change);
}

}  // namespace kv739::kv

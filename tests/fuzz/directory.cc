// Changes of the directory, some of them damaged on their way. Promises: each
// is refused or gives a map that makes sense, whose epoch says that it differs.
#include "kv/directory/directory.h"

#include <algorithm>
#include <map>
#include <string>
#include <vector>

#include "kv/cluster/cluster_map.h"
#include "tests/fuzz/fuzz.h"

namespace kv739::fuzz {
namespace {

// Made once: its ring is the larger part of a run's time.
const kv::ClusterMap& FirstMap(uint64_t servers) {
  static auto* maps = new std::map<uint64_t, kv::ClusterMap>;
  const auto found = maps->find(servers);
  if (found != maps->end()) return found->second;
  kv::ClusterFile file;
  for (uint64_t i = 0; i < servers; ++i) {
    kv::ServerLine line;
    line.address = {"localhost", static_cast<uint16_t>(50051 + i)};
    file.servers.push_back(line);
  }
  return maps->emplace(servers, kv::InitialClusterMap(file)).first->second;
}

// Few names and short prefixes, so that they collide.
kv::DirectoryChange AnyNamespaceChange(Input* in) {
  const std::string name(1, static_cast<char>('a' + in->Below(3)));
  const size_t length = in->Below(3);
  const std::string prefix(length, static_cast<char>('p' + in->Below(3)));
  switch (in->Below(5)) {
    case 0:
      return kv::ChangeNamespace{name,         in->Bool(),   in->Below(4),
                                 std::nullopt, in->Number(), in->Below(4)};
    case 1:
      return kv::RemoveNamespace{name};
    case 2:
      return kv::MarkNamespace{prefix, {in->Below(4), in->Number()}};
    default:
      return kv::AddNamespace{{name, prefix, in->Bool(), in->Below(4),
                               in->Number(), in->Below(4), in->Below(4)}};
  }
}

void Change(Input* in) {
  const uint8_t first = in->Byte();
  kv::ClusterMap map = FirstMap(3 + first % 9);
  map.feature_level = first < 128 ? 0 : first < 192 ? 1 : kv::kFeatureLevel;
  for (uint64_t steps = in->Below(6); steps > 0; --steps) {
    const auto node = [&] {
      return in->Below(8) == 0 ? raft::NodeId(in->Number())
                               : map.nodes[in->Below(map.nodes.size())].id;
    };
    const auto target = [&] {
      kv::GroupTarget result;
      result.group = raft::GroupId(in->Below(4));
      if (const kv::GroupInfo* group = map.FindGroup(result.group)) {
        result.expected = result.target = group->target;
      }
      for (uint64_t i = in->Below(3); i > 0; --i) {
        if (in->Bool()) {
          result.target.push_back(node());
        } else if (!result.target.empty()) {
          result.target.pop_back();
        }
      }
      if (in->Bool()) std::sort(result.target.begin(), result.target.end());
      return result;
    };
    kv::DirectoryChange change;
    const auto slots = [&] {
      std::vector<kv::Slot> result;
      const uint64_t step = 1 + in->Below(100);
      for (uint64_t slot = 16 * in->Byte(); slot < kv::kSlotCount;
           slot += step) {
        result.push_back(static_cast<kv::Slot>(slot));
      }
      if (in->Below(8) == 0 && !result.empty()) result.push_back(result[0]);
      return result;
    };
    const uint8_t kind = in->Byte();
    switch (kind < 150   ? kind % 5
            : kind < 214 ? 5 + kind % 8
            : kind < 230 ? 17
                         : 13 + kind % 4) {
      case 0:
        change = kv::Bootstrap{map};
        break;
      case 1: {
        kv::NodeInfo info;
        info.id = node();
        info.address = {"localhost", static_cast<uint16_t>(in->Number())};
        info.metrics_port = static_cast<uint16_t>(in->Number());
        info.http_port = static_cast<uint16_t>(in->Number());
        change = kv::AddNode{info};
        break;
      }
      case 2: {
        kv::RemoveNode remove{node(), {}, {}};
        if (in->Below(4) == 0) {
          remove.drained.push_back(raft::GroupId(in->Below(6)));
        }
        for (uint64_t i = in->Below(3); i > 0; --i) {
          remove.targets.push_back(target());
        }
        change = remove;
        if (in->Bool()) break;
        kv::RemoveNodes plan{
            {remove.node}, {}, remove.targets, remove.drained, {}};
        if (in->Below(4) == 0) {
          plan.staying.push_back(node());
          plan.kept.emplace_back(in->Below(6));
        }
        change = plan;
        break;
      }
      case 3:
        change = kv::SetTarget{target(), in->Bool()};
        break;
      case 5:
        change = kv::RaiseLevel{static_cast<uint32_t>(in->Below(4)),
                                in->Bool() ? map.epoch : in->Below(9),
                                map.epoch % 2};
        break;
      case 6:
        change = kv::StartMove{slots(), raft::GroupId(in->Below(4)),
                               in->Bool() ? 0 : in->Below(4)};
        break;
      case 7:
        change = kv::CancelMove{in->Below(4)};
        break;
      case 8:
        change = kv::MoveEnded{in->Below(4), in->Bool()};
        break;
      case 9: {
        const kv::GroupTarget five = target();
        kv::FormGroup form{map.NextGroup() + in->Below(2), node(), five.target};
        if (in->Bool()) form.instead = raft::GroupId(in->Below(6));
        change = form;
        break;
      }
      case 10:
        change = kv::DrainGroup{raft::GroupId(in->Below(6)), in->Below(4) == 0};
        break;
      case 11:
        change = kv::CloseGroup{raft::GroupId(in->Below(6))};
        break;
      case 12: {
        const uint64_t what = in->Below(6);
        const std::string name(1, static_cast<char>('a' + what));
        if (what < 3) {
          change = kv::SetBalancing{static_cast<kv::Balancing>(what)};
        } else if (what < 5) {
          const char hash = in->Bool() ? 'x' : 'y';
          change = kv::SetToken{{name,
                                 std::string(kTokenHashBytes, hash),
                                 {{static_cast<Role>(in->Below(4)), ""}},
                                 0}};
        } else if (in->Bool()) {
          change = kv::AddSiblings{};
        } else {
          change = kv::RemoveToken{"d"};
        }
        break;
      }
      case 13:
        change = kv::SetZone{node(), std::string(in->Below(3), 'z')};
        break;
      case 14:
        change = kv::SetLeaderZone{std::string(in->Byte(), 'z')};
        if (std::get<kv::SetLeaderZone>(change).zone.size() == 255) {
          change = kv::SpreadOverHosts{};
        } else if (std::get<kv::SetLeaderZone>(change).zone.size() > 200) {
          change = kv::SetGroupSize{static_cast<uint32_t>(in->Below(7))};
        } else if (std::get<kv::SetLeaderZone>(change).zone.size() > 190) {
          change = kv::SetRespPort{node(), in->Byte()};
        } else if (std::get<kv::SetLeaderZone>(change).zone.size() > 180) {
          change = kv::SetKeptSpares{in->Byte() * 8u};
        } else if (std::get<kv::SetLeaderZone>(change).zone.size() > 160) {
          change = kv::AddRevocations{
              {std::string(15 + in->Below(2), static_cast<char>(in->Byte()))}};
        } else if (std::get<kv::SetLeaderZone>(change).zone.size() > 150) {
          change =
              kv::SetRedisPrefix{static_cast<kv::RedisPrefix>(in->Below(2))};
        }
        break;
      case 15:
        change = kv::ExchangeNodes{node(), node(), map.epoch};
        break;
      case 16:
        change =
            kv::SetAddress{.node = node(),
                           .address = {"other", in->Byte()},
                           .from = map.nodes.size() > 1 ? map.nodes[0].address
                                                        : kv::Address()};
        break;
      case 17:
        change = AnyNamespaceChange(in);
        break;
      default: {
        const kv::GroupTarget settled = target();
        change = kv::GroupSettled{settled.group, raft::Index(in->Number()),
                                  settled.target};
      }
    }
    std::string bytes = kv::EncodeDirectoryChange(change);
    Damage(in, &bytes);
    const auto decoded = kv::DecodeDirectoryChange(bytes);
    if (!decoded.ok()) continue;
    const auto after = kv::ApplyDirectoryChange(&map, *decoded);
    if (!after.ok()) continue;
    const absl::Status status = kv::CheckClusterMap(*after);
    KV739_FUZZ_CHECK(status.ok(), status.ToString());
    KV739_FUZZ_CHECK(after->epoch == map.epoch ||
                         (after->epoch == map.epoch + 1 && !(*after == map)),
                     "an epoch that does not say what happened");
    const auto again = kv::DecodeClusterMap(kv::EncodeClusterMap(*after));
    KV739_FUZZ_CHECK(again.ok() && *again == *after, "a map is lost");
    map = *after;
  }
}

}  // namespace

KV739_FUZZ_TARGET(directory, 150) {
  Input in(bytes);
  Change(&in);
}

}  // namespace kv739::fuzz

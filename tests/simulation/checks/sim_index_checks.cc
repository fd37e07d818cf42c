#include "tests/simulation/checks/sim_index_checks.h"

#include <algorithm>
#include <map>
#include <memory>
#include <optional>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "kv/base/page_key.h"
#include "kv/format/stored_value.h"
#include "kv/index/key_index.h"
#include "server/replica/replica.h"
#include "tests/simulation/machine/sim_server.h"
#include "tests/simulation/workloads/world_applications.h"
#include "tests/simulation/world.h"

namespace kv739::world {
namespace {

struct SizeAndExpiry {
  size_t size = 0;
  kv::Millis expiry = 0;
};

std::map<std::string, SizeAndExpiry> ValuesOf(const kv::View& view,
                                              raft::GroupId group) {
  std::map<std::string, SizeAndExpiry> sizes;
  view.Scan(kv::SlotBegin(group, 0), kv::SlotBegin(group, kv::kSlotCount),
            [&](absl::string_view whole, absl::string_view record) {
              uint32_t slot = 0;
              absl::string_view key;
              kv::StoredValue value;
              if (kv::ParseDataKey(whole, &slot, &key) &&
                  kv::DecodeValueRecord(whole, record, &value)) {
                sizes[std::string(key)] = {value.bytes.size(), value.expiry};
              }
              return true;
            })
      .IgnoreError();
  return sizes;
}

// As its leader wants it.
bool IndexesAllKeys(World* world, const kv::ClusterMap& map,
                    raft::GroupId group) {
  const SimServer* const leader = world->LeaderOf(group);
  return map.feature_level >= 15 && leader != nullptr &&
         world->profile().IndexesAllKeys(leader->index());
}

std::string WrongIndexOf(const kv::View& view, raft::GroupId group,
                         const kv::Namespaces& namespaces, bool all_keys) {
  const kv::IndexState state = kv::ReadIndexState(view, group).value();
  if (state.sweep_from) return "is not swept";
  std::vector<std::string> wanted_prefixes;
  for (const kv::Namespace& one : namespaces) {
    if (one.sorted) wanted_prefixes.push_back(one.prefix);
  }
  if (all_keys) wanted_prefixes = {""};
  std::vector<std::string> prefixes;
  for (const kv::SortedPrefix& sorted : state.prefixes) {
    if (sorted.fill) return absl::StrCat("is not filled for ", sorted.prefix);
    prefixes.push_back(sorted.prefix);
  }
  if (prefixes != wanted_prefixes) {
    return absl::StrCat("is for the prefixes [", absl::StrJoin(prefixes, " "),
                        "] instead of [", absl::StrJoin(wanted_prefixes, " "),
                        "]");
  }
  std::map<std::string, std::optional<kv::Millis>> indexed;
  view.Scan(kv::IndexKey(group, ""), kv::IndexBound(group, ""),
            [&](absl::string_view whole, absl::string_view record) {
              indexed.emplace(whole.substr(kv::kIndexKeyStart),
                              kv::DecodeIndexRecord(record));
              return true;
            })
      .IgnoreError();
  for (const auto& [key, value] : ValuesOf(view, group)) {
    if (state.Find(key) == nullptr || kv::IsPageKey(key)) continue;
    const auto record = indexed.extract(key);
    if (!record) return absl::StrCat("lacks ", key);
    if (record.mapped() != (all_keys ? value.expiry : 0))
      return absl::StrCat("has a wrong expiry for ", key);
  }
  return indexed.empty() ? "" : absl::StrCat("keeps ", indexed.begin()->first);
}

// By the name of the namespace.
std::map<std::string, kv::Usage> ModelUsage(const Model& model,
                                            const kv::ClusterMap& map) {
  std::map<std::string, kv::Usage> usage;
  for (const kv::GroupInfo& group : map.groups) {
    const kv::StateMachine* const state = model.StateOf(group.id);
    if (state == nullptr) continue;
    for (const auto& [key, value] : ValuesOf(*state->NewView(), group.id)) {
      const kv::Namespace* const one =
          kv::FindByPrefix(map.namespaces, kv::OwnerOfKey(key));
      if (one == nullptr || kv::IsTransientKey(key) ||
          map.OwnerOf(kv::SlotOf(map.slot_function, key)) != group.id) {
        continue;
      }
      // A collection's pages add their bytes, but no keys.
      usage[one->name] =
          usage[one->name] + (kv::IsPageKey(key)
                                  ? kv::Usage{0, value.size}
                                  : kv::Usage{1, key.size() + value.size});
    }
  }
  return usage;
}

std::string DescribeUsage(const kv::Usage& usage, bool indexed, bool full) {
  return absl::StrCat(usage.keys, " keys and ", usage.bytes, " bytes",
                      indexed ? ", indexed" : "", full ? ", full" : "");
}

}  // namespace

std::string WrongIndex(World* world, const kv::ClusterMap& map) {
  for (const kv::GroupInfo& group : map.groups) {
    for (const raft::NodeId member : group.members) {
      const SimServer* const server = world->FindServer(member);
      if (server == nullptr || server->Seen(group.id) == nullptr) continue;
      const std::string wrong =
          WrongIndexOf(*server->store().NewView(), group.id, map.namespaces,
                       IndexesAllKeys(world, map, group.id));
      if (wrong.empty()) continue;
      return absl::StrCat("the index of group ", group.id.value(),
                          " on server ", server->index(), " ", wrong);
    }
  }
  return "";
}

std::string WrongUsage(World* world, const kv::ClusterMap& map) {
  SimServer* const leader = world->LeaderOf(kv::kDirectoryGroup);
  if (leader == nullptr) return "group 0 has no leader";
  std::vector<server::NamespaceStats> reported;
  leader->host()->ForEachReplica([&](const server::Replica& replica) {
    if (replica.group() == kv::kDirectoryGroup)
      reported = replica.Stats().namespaces;
  });
  if (reported.size() != map.namespaces.size()) {
    return "group 0 does not report all namespaces";
  }
  std::map<std::string, kv::Usage> usage =
      ModelUsage(world->applications()->model(), map);
  const bool all_keys =
      std::ranges::all_of(map.groups, [&](const kv::GroupInfo& group) {
        return IndexesAllKeys(world, map, group.id);
      });
  for (size_t n = 0; n < reported.size(); ++n) {
    const kv::Namespace& one = map.namespaces[n];
    if (!reported[n].counted) {
      return absl::StrCat("namespace ", one.prefix, " is not counted");
    }
    const kv::Usage& held = usage[one.name];
    const std::string expected =
        DescribeUsage(held, one.sorted || all_keys, one.IsFull(held));
    const std::string got = DescribeUsage(
        reported[n].usage, reported[n].indexed, one.full.has_value());
    if (got == expected) continue;
    return absl::StrCat("namespace ", one.prefix, " is reported with ", got,
                        " instead of ", expected);
  }
  return "";
}

}  // namespace kv739::world

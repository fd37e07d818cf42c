#include "server/membership/zone_spread.h"

#include <map>
#include <set>
#include <utility>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/container/flat_hash_map.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "kv/base/plural.h"
#include "kv/cluster/zone_layout.h"

namespace kv739::server {
namespace {

bool IsAtRest(const kv::GroupInfo& group,
              absl::FunctionRef<bool(raft::NodeId)> is_there) {
  return group.state == kv::GroupState::kServing && !group.changing() &&
         group.planned.empty() && absl::c_all_of(group.target, is_there);
}

bool AllVotersHaveZones(const kv::ClusterMap& map) {
  const auto lacks_zone = [](const kv::NodeInfo& node) {
    return node.state == kv::NodeState::kActive && node.zone.empty();
  };
  if (absl::c_none_of(map.nodes, lacks_zone)) return true;
  const auto places = map.Places();
  return absl::c_none_of(map.nodes, [&](const kv::NodeInfo& node) {
    return lacks_zone(node) && places.contains(node.id);
  });
}

class ExchangeSearch {
 public:
  ExchangeSearch(const kv::ClusterMap& map,
                 absl::FunctionRef<bool(raft::NodeId)> is_there,
                 absl::FunctionRef<bool(const kv::ExchangeNodes&)> fits);

  std::optional<kv::ExchangeNodes> Run();

 private:
  // Each check of disk space copies the map.
  static constexpr int kMostChecks = 16;

  // Sibling groups have the same voters, and count once.
  struct VoterSet {
    int most = 0;               // per zone
    std::vector<int> per_zone;  // voters, by the number of the zone
  };
  struct Server {
    raft::NodeId id;
    size_t zone = 0;
    std::vector<const VoterSet*> sets;  // none: a spare
    bool available = false;
  };

  // How the excess changes if `in` takes the places of `out`.
  static int Replacing(const Server& out, const Server& in);
  static int Exchanging(const Server& a, const Server& b) {
    return Replacing(a, b) + Replacing(b, a);
  }
  static bool IsInExcess(const Server& server);
  std::optional<kv::ExchangeNodes> Try(const Server& a, const Server& b);
  std::optional<kv::ExchangeNodes> Relieve(const Server& crowded);
  std::optional<kv::ExchangeNodes> FreeReplacementFor(const Server& crowded);

  const uint64_t epoch_;
  const absl::FunctionRef<bool(const kv::ExchangeNodes&)> fits_;
  std::map<std::vector<raft::NodeId>, VoterSet> sets_;
  std::vector<Server> spares_;  // that are available, like members_
  std::vector<Server> members_;
  int checks_ = 0;
};

ExchangeSearch::ExchangeSearch(
    const kv::ClusterMap& map, absl::FunctionRef<bool(raft::NodeId)> is_there,
    absl::FunctionRef<bool(const kv::ExchangeNodes&)> fits)
    : epoch_(map.epoch), fits_(fits) {
  absl::flat_hash_map<absl::string_view, size_t> zones;
  absl::flat_hash_map<raft::NodeId, Server> servers;
  const bool by_host = SpreadsOverHosts(map);
  for (const kv::NodeInfo& node : map.nodes) {
    const std::string& zone = by_host ? node.Host() : node.zone;
    Server& server = servers[node.id];
    server.id = node.id;
    server.zone = zones.try_emplace(zone, zones.size()).first->second;
    server.available = node.state == kv::NodeState::kActive && !zone.empty() &&
                       is_there(node.id);
  }
  for (const kv::GroupInfo& group : map.groups) {
    if (!IsAtRest(group, is_there)) {
      for (const auto* list :
           {&group.members, &group.target, &group.withdrawn, &group.planned}) {
        for (raft::NodeId id : *list) servers[id].available = false;
      }
    }
    const auto [it, added] = sets_.try_emplace(group.target);
    if (!added) continue;
    VoterSet& set = it->second;
    set.most = static_cast<int>(kv::MostVotersPerZone(group.target.size()));
    set.per_zone.resize(zones.size());
    for (raft::NodeId id : group.target) {
      ++set.per_zone[servers[id].zone];
      servers[id].sets.push_back(&set);
    }
  }
  for (const kv::NodeInfo& node : map.nodes) {
    Server& server = servers[node.id];
    if (!server.available) continue;
    (server.sets.empty() ? spares_ : members_).push_back(std::move(server));
  }
}

int ExchangeSearch::Replacing(const Server& out, const Server& in) {
  if (out.zone == in.zone) return 0;
  int change = 0;
  for (const VoterSet* set : out.sets) {
    if (absl::c_linear_search(in.sets, set)) continue;
    if (set->per_zone[out.zone] > set->most) --change;
    if (set->per_zone[in.zone] >= set->most) ++change;
  }
  return change;
}

bool ExchangeSearch::IsInExcess(const Server& server) {
  return absl::c_any_of(server.sets, [&server](const VoterSet* set) {
    return set->per_zone[server.zone] > set->most;
  });
}

std::optional<kv::ExchangeNodes> ExchangeSearch::Try(const Server& a,
                                                     const Server& b) {
  const kv::ExchangeNodes exchange{a.id, b.id, epoch_};
  if (++checks_ > kMostChecks || !fits_(exchange)) return std::nullopt;
  return exchange;
}

// A spare comes first, because it needs one copy of data instead of two.
std::optional<kv::ExchangeNodes> ExchangeSearch::Relieve(
    const Server& crowded) {
  for (const std::vector<Server>* others : {&spares_, &members_}) {
    for (const Server& other : *others) {
      if (Exchanging(crowded, other) >= 0) continue;
      if (auto exchange = Try(crowded, other)) return exchange;
    }
  }
  return std::nullopt;
}

std::optional<kv::ExchangeNodes> ExchangeSearch::FreeReplacementFor(
    const Server& crowded) {
  for (const Server& member : members_) {
    const bool shares_a_group = absl::c_any_of(member.sets, [&](const auto* s) {
      return absl::c_linear_search(crowded.sets, s);
    });
    if (shares_a_group || Replacing(crowded, member) >= 0) continue;
    for (const Server& spare : spares_) {
      if (Replacing(member, spare) > 0) continue;
      if (auto exchange = Try(member, spare)) return exchange;
    }
  }
  return std::nullopt;
}

std::optional<kv::ExchangeNodes> ExchangeSearch::Run() {
  for (const auto step :
       {&ExchangeSearch::Relieve, &ExchangeSearch::FreeReplacementFor}) {
    for (const Server& member : members_) {
      if (!IsInExcess(member)) continue;
      if (auto exchange = (this->*step)(member)) return exchange;
    }
    // Otherwise a freed server that lacks disk space would cause more detours.
    if (checks_ > 0) break;
  }
  return std::nullopt;
}

}  // namespace

bool SurvivesAnyZone(const kv::ClusterMap& map,
                     const std::vector<raft::NodeId>& voters) {
  std::vector<absl::string_view> zones(voters.size());
  absl::c_transform(voters, zones.begin(), [&map](raft::NodeId id) {
    return kv::ZoneOf(map.nodes, id);
  });
  return !absl::c_linear_search(zones, "") && kv::ExcessVoters(zones) == 0;
}

std::vector<raft::NodeId> ChooseNewGroup(
    const kv::ClusterMap& map, std::vector<raft::NodeId> spares,
    std::vector<raft::NodeId> chosen,
    const std::function<bool(raft::NodeId)>& fits) {
  absl::flat_hash_map<absl::string_view, size_t> in_zone;
  absl::flat_hash_map<absl::string_view, size_t> on_host;
  const auto rank = [&](raft::NodeId id) {
    const kv::NodeInfo& node = *map.FindNode(id);
    return std::make_pair(in_zone[node.zone], on_host[node.Host()]);
  };
  const auto count = [&](raft::NodeId id) {
    const kv::NodeInfo& node = *map.FindNode(id);
    ++in_zone[node.zone];
    ++on_host[node.Host()];
    std::erase(spares, id);
  };
  absl::c_for_each(chosen, count);
  while (chosen.size() < map.group_size && !spares.empty()) {
    const auto best = absl::c_min_element(
        spares,
        [&](raft::NodeId a, raft::NodeId b) { return rank(a) < rank(b); });
    if (fits && !fits(*best)) {
      spares.erase(best);
    } else {
      count(chosen.emplace_back(*best));
    }
  }
  absl::c_sort(chosen);
  return chosen;
}

bool SpreadsOverHosts(const kv::ClusterMap& map) {
  return map.opened() && kv::HostsWithoutZones(map) >= 3;
}

std::string HostRiskNotice(const kv::ClusterMap& map, const std::string& host) {
  const size_t groups = kv::GroupsAtHostRisk(map, host).value_or(0);
  if (groups == 0) return "";
  return absl::StrCat(kv::Counted(groups, "group"),
                      " would not survive the loss of host ", host,
                      kv::HostsWithoutZones(map) < 3
                          ? "; surviving that takes three hosts"
                          : "; if this stays, add servers on other hosts");
}

std::optional<kv::ExchangeNodes> PlanExchange(
    const kv::ClusterMap& map, absl::FunctionRef<bool(raft::NodeId)> is_there,
    absl::FunctionRef<bool(const kv::ExchangeNodes&)> fits) {
  if (!SpreadsOverHosts(map) && !AllVotersHaveZones(map)) return std::nullopt;
  return ExchangeSearch(map, is_there, fits).Run();
}

std::optional<kv::SetTarget> PlanOddSize(
    const kv::ClusterMap& map, absl::FunctionRef<bool(raft::NodeId)> is_there) {
  for (const kv::GroupInfo& group : map.groups) {
    if (group.target.size() != 4 || !IsAtRest(group, is_there) ||
        SurvivesAnyZone(map, group.target)) {
      continue;
    }
    if (!AllVotersHaveZones(map)) break;
    for (const kv::Candidate& spare : map.Candidates()) {
      if (map.group_size <= group.target.size()) break;
      if (group.Concerns(spare.id) || !is_there(spare.id)) continue;
      std::vector<raft::NodeId> five = group.target;
      five.insert(absl::c_lower_bound(five, spare.id), spare.id);
      if (!SurvivesAnyZone(map, five)) continue;
      return kv::SetTarget{{group.id, group.target, std::move(five)}};
    }
    // The newest server first.
    for (auto node = map.nodes.rbegin(); node != map.nodes.rend(); ++node) {
      std::vector<raft::NodeId> three = group.target;
      if (std::erase(three, node->id) == 0 || !SurvivesAnyZone(map, three))
        continue;
      return kv::SetTarget{{group.id, group.target, std::move(three)}};
    }
  }
  return std::nullopt;
}

absl::StatusOr<kv::DirectoryChange> PlanLeaderZone(const kv::ClusterMap& map,
                                                   const std::string& zone) {
  const kv::SetLeaderZone change{zone};
  const auto after = kv::ApplyDirectoryChange(&map, change);
  if (!after.ok()) return after.status();
  std::set<absl::string_view> zones;
  for (const kv::NodeInfo& node : map.nodes) {
    if (node.state == kv::NodeState::kActive) zones.insert(node.zone);
  }
  zones.erase("");
  if (zone.empty() || zones.contains(zone)) return change;
  return absl::NotFoundError(absl::StrCat(
      "no server is in zone ", zone, "; ",
      zones.empty() ? "set zone= in the cluster file and restart the servers"
                    : "the zones are " + absl::StrJoin(zones, ", ")));
}

}  // namespace kv739::server

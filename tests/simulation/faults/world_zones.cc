#include "tests/simulation/faults/world_zones.h"

#include <algorithm>
#include <map>
#include <set>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "tests/simulation/machine/sim_net.h"
#include "tests/simulation/machine/sim_server.h"
#include "tests/simulation/workloads/world_requests.h"
#include "tests/simulation/world.h"

namespace kv739::world {

void Zones::Act() {
  const std::vector<std::string>& zones = world_->profile().zones;
  if (random_.Chance(1, 3)) {
    ProposeChange(world_,
                  kv::SetLeaderZone{zones[random_.Below(zones.size())]});
  }
  const auto map = world_->NewestMap();
  if (map == nullptr || world_->now() < lost_until_) return;
  const std::string zone = zones[random_.Below(zones.size())];
  const uint64_t nanos = random_.Between(4'000, 10'000) * kMillisecond;
  const bool power = random_.Chance(1, 2);
  // Its servers need some time to start again.
  lost_until_ = world_->now() + nanos + 2 * kSecond;
  world_->journal().Note(power ? "zone loses power" : "zone is cut off",
                         zone[0] - 'a');
  ++world_->result().zone_losses;
  if (!power) CutOff(zone, true);
  for (const auto& server : world_->servers()) {
    if (power && zones[server->index()] == zone) server->Crash(true, nanos);
  }
  world_->queue().Add(world_->now() + nanos - kMillisecond,
                      [this, map, zone, power] {
                        if (world_->calm()) return;
                        CheckLeaders(*map, zone);
                        if (!power) CutOff(zone, false);
                      });
}

void Zones::CutOff(const std::string& zone, bool cut) {
  const std::vector<std::string>& zones = world_->profile().zones;
  const auto servers = static_cast<int>(zones.size());
  for (int inside = 0; inside < servers; ++inside) {
    if (zones[inside] != zone) continue;
    // Clients follow the servers, and are outside.
    for (int other = 0; other < servers + world_->profile().clients; ++other) {
      if (other < servers && zones[other] == zone) continue;
      world_->net().Block(inside, other, cut);
      world_->net().Block(other, inside, cut);
    }
  }
}

void Zones::CheckLeaders(const kv::ClusterMap& before,
                         const std::string& lost) {
  if (!world_->profile().is_timed(Fault::kZones)) return;
  const auto now = world_->NewestMap();
  for (const kv::GroupInfo& group : before.groups) {
    if (group.changing() || *now->FindGroup(group.id) != group ||
        2 * VotersIn(group, lost) >= group.members.size()) {
      continue;
    }
    ++world_->result().zone_losses_checked;
    const SimServer* leader = world_->LeaderOf(group.id);
    if (leader != nullptr && TrueZone(leader->id()) != lost) continue;
    world_->checks().Fail(absl::StrCat("P9 group ", group.id.value(),
                                       " has no leader without zone ", lost));
  }
}

// By address, because a server that lost its disk has a new id.
const SimServer& Zones::ServerOf(raft::NodeId node) const {
  return *world_->FindServer(world_->NewestMap()->FindNode(node)->address);
}

const std::string& Zones::TrueZone(raft::NodeId node) const {
  return world_->profile().zones[ServerOf(node).index()];
}

size_t Zones::VotersIn(const kv::GroupInfo& group,
                       const std::string& zone) const {
  return absl::c_count_if(
      group.members, [&](raft::NodeId node) { return TrueZone(node) == zone; });
}

// Each zone can give a minority of the voters to each set of servers.
bool Zones::CanBeSpread(const kv::ClusterMap& map) const {
  std::set<std::vector<raft::NodeId>> sets;
  std::set<raft::NodeId> voters;
  for (const kv::GroupInfo& group : map.groups) {
    if (group.members.size() != map.group_size) return false;
    sets.insert(group.members);
    voters.insert(group.members.begin(), group.members.end());
  }
  // Replacements can leave sibling groups on different servers.
  if (voters.size() != map.group_size * sets.size()) return false;
  std::map<std::string, size_t> servers;
  for (const kv::NodeInfo& node : map.nodes) {
    if (node.state == kv::NodeState::kLeft) continue;
    if (!ServerOf(node.id).gone()) {
      ++servers[TrueZone(node.id)];
    } else if (voters.contains(node.id)) {
      return false;  // its group waits for it
    }
  }
  size_t usable = 0;
  for (const auto& [zone, count] : servers) {
    usable += std::min(count, map.group_size / 2 * sets.size());
  }
  return usable >= voters.size();
}

std::string Zones::MisplacedLeader(const kv::ClusterMap& map) const {
  for (const kv::GroupInfo& group : map.groups) {
    const bool possible = absl::c_any_of(group.members, [&](raft::NodeId node) {
      return TrueZone(node) == map.leader_zone && !ServerOf(node).gone() &&
             !world_->health().HasHandedOver(ServerOf(node).index());
    });
    const SimServer* leader = world_->LeaderOf(group.id);
    if (possible &&
        (leader == nullptr || TrueZone(leader->id()) != map.leader_zone)) {
      return absl::StrCat("the leader of group ", group.id.value(),
                          " is not in zone ", map.leader_zone);
    }
  }
  return "";
}

std::string Zones::Unfinished(const kv::ClusterMap& map) const {
  for (const kv::NodeInfo& node : map.nodes) {
    if (node.state == kv::NodeState::kLeft || node.zone == TrueZone(node.id) ||
        ServerOf(node.id).gone()) {
      continue;
    }
    return absl::StrCat(node.address.ToString(), " has not reported its zone");
  }
  for (const kv::GroupInfo& group : map.groups) {
    for (raft::NodeId node : group.members) {
      if (2 * VotersIn(group, TrueZone(node)) < group.members.size() ||
          !CanBeSpread(map)) {
        continue;
      }
      return absl::StrCat("group ", group.id.value(),
                          " has a majority in zone ", TrueZone(node));
    }
  }
  return MisplacedLeader(map);
}

}  // namespace kv739::world

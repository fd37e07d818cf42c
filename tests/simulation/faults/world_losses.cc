#include "tests/simulation/faults/world_losses.h"

#include <algorithm>
#include <memory>
#include <set>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "kv/format/records.h"
#include "tests/simulation/machine/sim_server.h"
#include "tests/simulation/workloads/world_requests.h"
#include "tests/simulation/world.h"

namespace kv739::world {
namespace {

constexpr char kKey[] = "of value";

std::string StoredKey(const World& world, raft::GroupId group) {
  std::string key;
  kv::SetDataKey(group, world.slot_function(), kKey, &key);
  return key;
}

}  // namespace

std::string WhoLacksTheKey(World* world) {
  const auto map = world->NewestMap();
  if (map == nullptr) return "everybody";
  const raft::GroupId group = map->OwnerOf(map->SlotOf(kKey));
  std::string who;
  for (raft::NodeId member : map->FindGroup(group)->members) {
    SimServer* const server = world->FindServer(member);
    if (server != nullptr && server->HasKey(StoredKey(*world, group))) continue;
    absl::StrAppend(&who, " server ", server == nullptr ? -1 : server->index());
  }
  return who;
}

void Losses::LoseKeyOfMost() {
  const auto map = world_->NewestMap();
  if (map == nullptr || key_ == Stage::kDone) return;
  const raft::GroupId group = map->OwnerOf(map->SlotOf(kKey));
  if (key_ == Stage::kNothing) {
    SimServer* const leader = world_->LeaderOf(group);
    if (leader == nullptr) return;
    key_ = Stage::kPrepared;
    PutDirectly(leader, {kKey}, "kept");
    return;
  }
  if (!WhoLacksTheKey(world_).empty()) {
    key_ = Stage::kNothing;  // the put was lost: once more
    return;
  }
  key_ = Stage::kDone;
  const std::vector<raft::NodeId>& members = map->FindGroup(group)->members;
  const size_t rich = world_->random().Below(members.size());
  world_->checks().StopComparing();
  world_->ExpectTheKey();
  for (size_t i = 0; i < members.size(); ++i) {
    if (i == rich) continue;
    world_->FindServer(members[i])->LoseKey(StoredKey(*world_, group));
  }
}

void Losses::CopyOrPutBack() {
  if (copies_ == Stage::kDone) return;
  const auto& servers = world_->servers();
  if (copies_ == Stage::kNothing) {
    copies_ = Stage::kPrepared;
    uint64_t wait = 0;
    for (const auto& server : servers) {
      world_->queue().Add(world_->now() + wait, [server = server.get()] {
        if (!server->has_identity() || !server->running()) return;
        server->Crash(false, 300 * kMillisecond);
        server->TakeCopy();
      });
      wait += world_->random().Between(100, 400) * kMillisecond;
    }
    return;
  }
  copies_ = Stage::kDone;
  world_->checks().GiveUpOnThePast();
  const size_t newest = world_->random().Below(servers.size());
  for (const auto& server : servers) server->Crash(false, 0);
  for (size_t i = 0; i < servers.size(); ++i) {
    if (!servers[i]->has_identity()) continue;
    if (i != newest) servers[i]->PutCopyBack();
    servers[i]->Start();
  }
}

void Losses::StartMostOnNewDisks() {
  const auto map = world_->NewestMap();
  if (map == nullptr) return;
  size_t smallest = kv::kDefaultGroupSize;
  for (const kv::GroupInfo& group : map->groups) {
    const raft::Configuration* now = world_->checks().configuration(group.id);
    if (now == nullptr || group.changing() || now->joint()) return;
    smallest = std::min(smallest, now->voters.size());
  }
  sim::SimRandom& random = world_->random();
  std::vector<SimServer*> with_data;
  for (const auto& server : world_->servers()) {
    if (server->suspect() || server->gone() || server->has_other_disk() ||
        (!server->later() && !server->has_identity())) {
      return;
    }
    if (server->has_identity()) with_data.push_back(server.get());
  }
  // Too few to elect anybody, and members by the cluster file: a start does not
  // know of other servers, and waits only briefly for spares.
  std::set<SimServer*> keepers;
  for (size_t i = random.Between(1, (smallest - 1) / 2); i > 0; --i) {
    SimServer* const keeper = with_data[random.Below(with_data.size())];
    if (!keeper->later() &&
        !server::IsSpare(world_->first_map(), keeper->address())) {
      keepers.insert(keeper);
    }
  }
  if (keepers.empty()) return;
  // Nor can anybody know of a server that none of these has met.
  for (const SimServer* server : with_data) {
    if (std::none_of(keepers.begin(), keepers.end(), [&](SimServer* keeper) {
          return keeper == server || keeper->directory().HasMet(server->id());
        })) {
      return;
    }
  }
  for (SimServer* server : with_data) server->Crash(random.Chance(1, 2), 0);
  for (SimServer* server : with_data) {
    if (keepers.contains(server)) {
      world_->queue().Add(world_->now() + random.Below(5'000) * kMillisecond,
                          [server] { server->Start(); });
      continue;
    }
    server->TakeDiskOut();
    server->Start();
  }
  world_->queue().Add(
      world_->now() + random.Between(2'000, 12'000) * kMillisecond,
      [this] { PutDisksBack(); });
}

void Losses::PutDisksBack() {
  for (const auto& server : world_->servers()) {
    if (!server->has_other_disk()) continue;
    server->Crash(false, 0);
    server->PutDiskIn();
    server->Start();
  }
}

}  // namespace kv739::world

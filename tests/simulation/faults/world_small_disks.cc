#include "tests/simulation/faults/world_small_disks.h"

#include <algorithm>
#include <map>
#include <utility>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "kv/cluster/ring.h"
#include "kv/format/records.h"
#include "server/replica/replica.h"
#include "tests/simulation/machine/sim_server.h"
#include "tests/simulation/workloads/world_requests.h"
#include "tests/simulation/world.h"

namespace kv739::world {
namespace {

constexpr int kBallastKeys = 256;
// With this much free above the reserve, a group must get more slots.
constexpr uint64_t kAmpleBytes = uint64_t{768} << 20;

server::PlannerStatus PlannerOf(SimServer* leader) {
  server::PlannerStatus status;
  leader->host()->ForEachReplica([&](const server::Replica& replica) {
    if (replica.group() == kv::kDirectoryGroup)
      status = replica.Stats().planner;
  });
  return status;
}

}  // namespace

void SmallDisks::Start() {
  loading_ = true;
  Tick();
}

void SmallDisks::Tick() {
  if (loading_) loading_ = Load();
  CheckReserves();
  const uint64_t wait = loading_ ? kSecond : 100 * kMillisecond;
  world_->queue().Add(world_->now() + wait, [this] { Tick(); });
}

bool SmallDisks::Load() {
  const auto map = world_->NewestMap();
  if (map == nullptr) return true;
  std::map<raft::GroupId, std::vector<std::string>> missing;
  for (int i = 0; i < kBallastKeys; ++i) {
    std::string key = absl::StrCat(kFillerPrefix, kBallastMark, i);
    const raft::GroupId owner = map->OwnerOf(map->SlotOf(key));
    std::string stored;
    kv::SetDataKey(owner, map->slot_function, key, &stored);
    SimServer* const leader = world_->LeaderOf(owner);
    if (leader == nullptr || !leader->HasKey(stored)) {
      missing[owner].push_back(std::move(key));
    }
  }
  for (auto& [group, keys] : missing) {
    SimServer* const leader = world_->LeaderOf(group);
    if (leader != nullptr) PutDirectly(leader, std::move(keys), "x");
  }
  return !missing.empty();
}

void SmallDisks::CheckReserves() {
  for (const auto& [index, above_reserve] : world_->profile().small_disks) {
    const SimStore& store = world_->servers()[index]->store();
    const uint64_t stored = store.BallastBytes();
    if (stored <= above_reserve &&
        store.peak_ballast_bytes() <= above_reserve + kReserveBytes) {
      continue;
    }
    world_->checks().Fail(absl::StrCat(
        "P16 server ", index, " has ", above_reserve >> 20,
        " MiB above its reserve, but stores ", stored >> 20, " MiB, and held ",
        store.peak_ballast_bytes() >> 20, " MiB during a snapshot"));
  }
}

bool SmallDisks::IsTight(raft::NodeId id) const {
  const auto& small = world_->profile().small_disks;
  const SimServer* server = world_->FindServer(id);
  const auto disk = small.find(server == nullptr ? -1 : server->index());
  return disk != small.end() &&
         disk->second < server->store().BallastBytes() + kAmpleBytes;
}

void SmallDisks::EnlargeIf(absl::string_view complaint,
                           const kv::ClusterMap& map) {
  SimServer* const leader = world_->LeaderOf(kv::kDirectoryGroup);
  if (leader == nullptr ||
      !absl::StrContains(PlannerOf(leader).text, complaint)) {
    return;
  }
  for (const kv::GroupInfo& group : map.groups) {
    if (group.state == kv::GroupState::kDraining) continue;
    for (raft::NodeId id : group.members) {
      if (IsTight(id)) world_->EnlargeDisk(world_->FindServer(id)->index());
    }
  }
}

std::string SmallDisks::Unfinished(const kv::ClusterMap& map) {
  SimServer* const leader = world_->LeaderOf(kv::kDirectoryGroup);
  if (leader == nullptr) return "group 0 has no leader";
  if (PlannerOf(leader).state != server::PlannerState::kBalanced) {
    return "balancing does not end";
  }
  uint64_t limited = 0;
  for (const kv::GroupInfo& group : map.groups) {
    const auto slots = static_cast<size_t>(absl::c_count(map.slots, group.id));
    if (slots >= kv::BoundsOf(map.groups.size()).least) continue;
    if (absl::c_none_of(group.members,
                        [this](raft::NodeId id) { return IsTight(id); })) {
      return absl::StrCat("group ", group.id.value(),
                          " has disk space, but not its share of slots");
    }
    ++limited;
  }
  world_->result().limited_groups = limited;
  return "";
}

}  // namespace kv739::world

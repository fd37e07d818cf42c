#include "tests/simulation/faults/world_moves.h"

#include <algorithm>
#include <utility>

#include "tests/simulation/machine/sim_clients.h"
#include "tests/simulation/machine/sim_server.h"
#include "tests/simulation/workloads/world_applications.h"
#include "tests/simulation/workloads/world_requests.h"
#include "tests/simulation/world.h"

namespace kv739::world {

std::vector<kv::Slot> Moves::DrawSlots() {
  if (!last_.empty() && random_.Chance(1, 2)) return last_;
  const Profile& p = world_->profile();
  std::vector<kv::Slot> of_keys;
  of_keys.reserve(p.keys);
  for (int i = 0; i < p.keys; ++i) {
    of_keys.push_back(world_->SlotOf(PutKey(i)));
  }
  for (int i = 0; i < p.append_keys; ++i) {
    of_keys.push_back(world_->SlotOf(AppendKey(i)));
  }
  if (const Applications* applications = world_->applications()) {
    for (const std::string& key : applications->keys()) {
      of_keys.push_back(world_->SlotOf(key));
    }
  }
  std::vector<kv::Slot> slots;
  if (random_.Chance(1, 4)) {
    // A run of neighbours: several moves, if it is long.
    const uint32_t first = of_keys[random_.Below(of_keys.size())];
    const uint64_t count = random_.Between(2, 400);
    for (uint32_t slot = first; slot < kv::kSlotCount && slots.size() < count;
         ++slot) {
      slots.push_back(static_cast<kv::Slot>(slot));
    }
  } else {
    const uint64_t share = random_.Between(1, 4);
    for (kv::Slot slot : of_keys) {
      if (random_.Chance(share, 4)) slots.push_back(slot);
    }
    if (slots.empty()) slots.push_back(of_keys.front());
  }
  std::sort(slots.begin(), slots.end());
  slots.erase(std::unique(slots.begin(), slots.end()), slots.end());
  last_ = slots;
  return slots;
}

void Moves::Ask() {
  const auto map = world_->NewestMap();
  if (map == nullptr) return;
  if (!map->moves.empty() && random_.Chance(1, 5)) {
    return Cancel(map->moves[random_.Below(map->moves.size())].id);
  }
  kv::StartMove start;
  start.slots = DrawSlots();
  start.to = map->groups[random_.Below(map->groups.size())].id;
  world_->journal().Note("operator moves", start.slots.front(),
                         start.slots.size(), start.to.value());
  if (!world_->profile().has(Fault::kSmallDisks)) {
    return ProposeChange(world_, std::move(start));
  }
  RequestChanges(world_,
                 [start](const kv::ClusterMap&, const server::IsThere&) {
                   return std::vector<kv::DirectoryChange>{start};
                 });
}

void Moves::Cancel(uint64_t move) {
  world_->journal().Note("operator cancels", move);
  ++world_->result().moves_cancelled;
  ProposeChange(world_, kv::CancelMove{move});
}

void Moves::OnStep(raft::GroupId group, MoveStep step, uint64_t move) {
  world_->journal().Note("slots", group.value(), static_cast<uint64_t>(step),
                         move);
  if (stopped_) return;
  // Not within the step of a server that this is told by.
  const uint64_t soon = world_->now() + random_.Below(30) * kMillisecond;
  if (random_.Chance(1, 12)) {
    world_->queue().Add(soon, [this, move] {
      if (!stopped_) Cancel(move);
    });
  }
  if (step == MoveStep::kTaken && random_.Chance(1, 4)) {
    world_->queue().Add(soon, [this] {
      if (!stopped_) Ask();
    });
  }
  const Profile& p = world_->profile();
  if (!p.has(Fault::kKill) && !p.has(Fault::kPowerLoss) &&
      !p.has(Fault::kStep)) {
    return;
  }
  if (!random_.Chance(1, 8)) return;
  world_->queue().Add(soon, [this, group, move] {
    if (stopped_) return;
    const auto map = world_->NewestMap();
    const kv::SlotMove* open = map == nullptr ? nullptr : map->FindMove(move);
    const uint64_t who = random_.Below(4);
    if (who == 0) return Fail(kv::kDirectoryGroup);
    if (who == 1 || open == nullptr) return Fail(group);
    Fail(who == 2 ? open->from : open->to);
  });
}

void Moves::Fail(raft::GroupId group) {
  SimServer* const leader = world_->LeaderOf(group);
  if (leader == nullptr) return;
  ++world_->result().faults;
  switch (random_.Below(4)) {
    case 0:
      return leader->DieInWrite(random_.Between(1, 8));
    case 1:
      return leader->Pause(random_.Between(200, 3'000) * kMillisecond);
    default: {
      const uint64_t down = random_.Between(100, 4'000) * kMillisecond;
      return leader->Crash(random_.Chance(1, 2), down);
    }
  }
}

}  // namespace kv739::world

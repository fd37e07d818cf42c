#include "tests/simulation/faults/world_strikes.h"

#include <variant>

#include "kv/format/command.h"
#include "kv/format/control.h"
#include "tests/simulation/machine/sim_net.h"
#include "tests/simulation/machine/sim_server.h"
#include "tests/simulation/workloads/world_applications.h"
#include "tests/simulation/workloads/world_requests.h"
#include "tests/simulation/world.h"

namespace kv739::world {

void Strikes::Arm() {
  armed_ = random_.Chance(1, 2) ? Moment::kDecide
                                : static_cast<Moment>(random_.Between(1, 4));
}

std::optional<raft::GroupId> Strikes::TargetOf(raft::GroupId group,
                                               const raft::Entry& entry) {
  if (entry.kind != raft::EntryKind::kCommand) return std::nullopt;
  const kv::Command command = kv::DecodeCommand(*entry.data).value();
  if (command.op == kv::Op::kDecide && armed_ == Moment::kDecide) return group;
  if (command.op != kv::Op::kControl) return std::nullopt;
  const kv::Control control = kv::DecodeControl(command.value).value();
  if (const auto* prepare = std::get_if<kv::Prepare>(&control);
      prepare != nullptr && armed_ == Moment::kPrepare) {
    return random_.Chance(1, 2) ? group : prepare->id.home;
  }
  const bool awaited = (armed_ == Moment::kFinish &&
                        std::holds_alternative<kv::Finish>(control)) ||
                       (armed_ == Moment::kExpire &&
                        std::holds_alternative<kv::Expire>(control)) ||
                       (armed_ == Moment::kSubscribe &&
                        std::holds_alternative<kv::Subscribe>(control));
  return awaited ? std::optional(group) : std::nullopt;
}

void Strikes::OnWrite(const wal::GroupWrite& write) {
  for (const raft::Entry& entry : write.entries) {
    if (!armed_) return;
    const std::optional<raft::GroupId> target = TargetOf(write.group, entry);
    if (!target) continue;
    armed_.reset();
    // Before, during or just after the commit.
    const uint64_t delay =
        random_.Below(3'000 + 4 * uint64_t{world_->profile().delay_us}) *
        kMicrosecond;
    world_->queue().Add(world_->now() + delay,
                        [this, group = *target] { Strike(group); });
  }
}

void Strikes::Strike(raft::GroupId group) {
  SimServer* const leader = world_->LeaderOf(group);
  if (leader == nullptr || world_->calm()) return;
  const uint64_t nanos = random_.Between(200, 2'500) * kMillisecond;
  const uint64_t lot = random_.Below(7);
  world_->journal().Note("strike", group.value(), leader->index(), lot);
  switch (lot) {
    case 0:
      return leader->Pause(nanos);
    case 1:
      return Isolate(*leader, nanos);
    case 2:
      return leader->StallStore(nanos / 2);
    case 3:
      // The group's majority, including its next leader.
      for (const auto& server : world_->servers()) {
        if (server.get() != leader && server->Seen(group) != nullptr)
          server->StallStore(nanos);
      }
      return leader->Crash(false, nanos);
    case 4:
      return leader->Deliver([leader, group] {
        leader->host()->TransferLeadership(
            group, {}, [](const absl::StatusOr<raft::NodeId>&) {});
      });
    default:
      return leader->Crash(random_.Chance(1, 2), nanos);
  }
}

// Clients still reach it.
void Strikes::Isolate(const SimServer& server, uint64_t nanos) {
  const auto block = [world = world_, one = server.index()](bool on) {
    for (const auto& other : world->servers()) {
      if (other->index() == one) continue;
      world->net().Block(one, other->index(), on);
      world->net().Block(other->index(), one, on);
    }
  };
  block(true);
  world_->queue().Add(world_->now() + nanos, [block] { block(false); });
}

void Strikes::Shuttle() {
  // In bursts, since moves take long to simulate.
  if (world_->now() / (4 * kSecond) % 4 != 1) return;
  const auto map = world_->NewestMap();
  if (map == nullptr) return;
  kv::StartMove start;
  // The first keys are the busiest.
  start.slots = {
      world_->SlotOf(world_->applications()->keys()[random_.Below(2)])};
  start.to = map->groups[random_.Below(map->groups.size())].id;
  if (start.to != map->OwnerOf(start.slots.front()))
    ProposeChange(world_, std::move(start));
}

void Strikes::JumpYears() {
  constexpr int64_t kYearMs = int64_t{365} * 24 * 3'600'000;
  SimClock& clock =
      world_->servers()[random_.Below(world_->servers().size())]->clock();
  clock.SetWallOffset((static_cast<int64_t>(random_.Below(81)) - 40) * kYearMs);
}

}  // namespace kv739::world

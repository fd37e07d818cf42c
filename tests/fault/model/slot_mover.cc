#include "tests/fault/model/slot_mover.h"

#include <utility>

#include "absl/time/clock.h"
#include "tests/fault/model/check.h"

namespace kv739::test {

SlotMover::SlotMover(Cluster& cluster, std::set<uint32_t> pinned)
    : cluster_(cluster),
      pinned_(std::move(pinned)),
      directory_(cluster.groups().at(0)) {
  workers_.Add(
      [this] {
        Step();
        return absl::OkStatus();
      },
      absl::Milliseconds(50));
}

void SlotMover::Step() {
  const int server = directory_[asked_ % directory_.size()];
  const auto deadline = absl::ToChronoTime(absl::Now() + absl::Seconds(2));
  grpc::ClientContext get;
  get.set_deadline(deadline);
  v1::GetMapResponse map;
  if (!cluster_.ClusterStub(server)->GetMap(&get, {}, &map).ok() ||
      map.slots().empty() || map.epoch() < epoch_) {
    ++asked_;
    return;
  }
  SlotOwners owners = OwnersIn(map);
  for (size_t slot = 0; slot < owners_.size(); ++slot) {
    moved_ += owners[slot] != owners_[slot];
  }
  owners_ = std::move(owners);
  epoch_ = map.epoch();
  if (map.moves_size() > 0) return;

  grpc::ClientContext move;
  move.set_deadline(deadline);
  v1::MoveSlotsResponse response;
  // Only the leader accepts it.
  cluster_.AdminStub(server)->MoveSlots(&move, RandomMove(map), &response);
  if (response.moves().empty()) ++asked_;
}

// Slots of all other groups, so that several moves run at once.
v1::MoveSlotsRequest SlotMover::RandomMove(
    const v1::GetMapResponse& map) const {
  v1::MoveSlotsRequest request;
  request.set_group(map.groups(RandomBelow(map.groups_size())).id());
  for (uint32_t slot = 0; slot < owners_.size(); ++slot) {
    if (owners_[slot] != request.group() && !pinned_.contains(slot) &&
        RandomBelow(8) == 0) {
      request.add_slots(slot);
    }
  }
  return request;
}

}  // namespace kv739::test

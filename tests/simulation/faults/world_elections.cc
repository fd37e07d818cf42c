#include "tests/simulation/faults/world_elections.h"

#include "tests/simulation/machine/sim_server.h"
#include "tests/simulation/world.h"

namespace kv739::world {

void Elections::Start() {
  const uint64_t wait = random_.Between(kMostMillis * 3 / 4, kMostMillis);
  world_->queue().Add(world_->now() + wait * kMillisecond, [this] {
    if (stopped_) return;
    Depose();
    Start();
  });
}

void Elections::Depose() {
  SimServer* const leader = world_->LeaderOf(kv::kDirectoryGroup);
  if (leader == nullptr) return;
  ++world_->result().deposed;
  // A leader that crashes cannot pass on what it knows.
  if (random_.Chance(1, 2)) {
    return leader->Crash(false, random_.Between(100, 500) * kMillisecond);
  }
  world_->journal().Note("transfer", leader->index(),
                         kv::kDirectoryGroup.value());
  leader->Deliver([leader] {
    leader->host()->TransferLeadership(
        kv::kDirectoryGroup, raft::NodeId(),
        [](const absl::StatusOr<raft::NodeId>&) {});
  });
}

}  // namespace kv739::world

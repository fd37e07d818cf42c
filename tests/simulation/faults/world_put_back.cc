#include "tests/simulation/faults/world_put_back.h"

#include <algorithm>

#include "tests/simulation/workloads/world_backups.h"
#include "tests/simulation/workloads/world_new_cluster.h"

namespace kv739::world {

void PutCopiesBack(World* lost, const Options& options, Result* result) {
  World world(options);
  sim::SimRandom random(world.SeedOf("older copies"));
  const uint64_t copied_at = random.Between(
      3 * kSecond,
      std::max(uint64_t{options.seconds} / 2, uint64_t{3}) * kSecond);
  const auto later_ms =
      static_cast<int64_t>((lost->now() - copied_at) / kMillisecond) + 5'000;
  const Result later = world.Run([&] {
    world.RunUntil(copied_at);
    world.journal().Note("older copies are put back");
    for (const auto& server : world.servers()) {
      server->Crash(false, random.Between(100, 3'000) * kMillisecond);
      server->clock().StepWall(later_ms);
    }
    world.backups()->ContinueFrom(lost->backups(), later_ms);
  });
  AddLaterWorld(later, "after older copies were put back", result);
  ++result->copies_put_back;
  FollowInNewCluster(&world, options, result);
}

}  // namespace kv739::world

#include "tests/simulation/world_new_cluster.h"

#include <algorithm>

#include "tests/simulation/sim_clients.h"
#include "tests/simulation/world_backups.h"

namespace kv739::world {
namespace {

bool HasOtherShape(const Profile& a, const Profile& b) {
  const auto groups = [](const Profile& p) {
    return std::max(p.servers / static_cast<int>(p.first_group_size()), 1) *
           p.groups_per_five;
  };
  return groups(a) != groups(b) || a.hash_tags != b.hash_tags;
}

}  // namespace

void RestoreIntoNewCluster(World* earlier, Options options, Result* result) {
  if (earlier->backups()->checks().points().empty()) return;
  options.earlier = earlier;
  options.seconds = std::min(options.seconds, 20u);
  options.with.set(static_cast<size_t>(Fault::kBackups));
  sim::SimRandom random(~options.seed);
  Profile profile;
  do {
    options.seed = random.Next();
    profile = DrawProfile(options);
  } while (!profile.has(Fault::kBackups) ||
           !HasOtherShape(profile, earlier->profile()));

  World world(options);
  world.journal().Note("new cluster");
  // The first client is a new process, and runs the restore.
  for (size_t n = 1;
       n < std::min(world.clients().size(), earlier->clients().size() + 1);
       ++n) {
    world.clients()[n]->TakeOver(earlier->clients()[n - 1].get());
  }
  AddLaterWorld(world.Run(), "in the new cluster", result);
  ++result->new_clusters;
}

}  // namespace kv739::world

#include "tests/simulation/workloads/world_new_cluster.h"

#include <algorithm>

#include "tests/simulation/machine/sim_clients.h"
#include "tests/simulation/workloads/world_backups.h"

namespace kv739::world {
namespace {

bool HasOtherShape(const Profile& a, const Profile& b) {
  const auto groups = [](const Profile& p) {
    return std::max(p.servers / static_cast<int>(p.first_group_size()), 1) *
           p.groups_per_five;
  };
  return groups(a) != groups(b) || a.hash_tags != b.hash_tags;
}

Options OfOtherShape(World* earlier, Options options) {
  options.earlier = earlier;
  using enum Fault;
  // These write keys that a restore would replace without their knowledge, or
  // they need the cluster to be the first one.
  const Kinds excluded =
      KindsOf({kRedis, kLocks, kRangeDeletes, kQueues, kViews, kBatches,
               kRanges, kLimits, kTightDisks, kCatchUp, kOverload, kOutages,
               kAddresses, kStandby, kDemotions});
  options.with = (options.with & ~excluded) | KindsOf({kBackups});
  options.without |= excluded;
  sim::SimRandom random = DeriveRandom(options.seed, "later world");
  Profile profile;
  do {
    options.seed = random.Next();
    profile = DrawProfile(options);
  } while (!HasOtherShape(profile, earlier->profile()));
  return options;
}

}  // namespace

void FollowInNewCluster(World* earlier, Options options, Result* result) {
  if (!result->failure.empty() || !earlier->profile().has(Fault::kStandby) ||
      earlier->backups()->checks().all_points().empty()) {
    return;
  }
  options.is_standby = true;
  options.seconds = 32;
  ++options.seed;
  World world(OfOtherShape(earlier, options));
  world.journal().Note("standby cluster");
  AddLaterWorld(world.Run(), "in the standby", result);
}

void RestoreIntoNewCluster(World* earlier, Options options, Result* result) {
  if (earlier->backups()->checks().points().empty()) return;
  options.seconds = std::min(options.seconds, 20u);
  World world(OfOtherShape(earlier, options));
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

// Makes things go wrong, and lets people do what people do, at times that the
// seed decides.
#ifndef KV739_TESTS_SIMULATION_FAULTS_WORLD_FAULTS_H_
#define KV739_TESTS_SIMULATION_FAULTS_WORLD_FAULTS_H_

#include <string>
#include <utility>
#include <vector>

#include "tests/simulation/faults/world_elections.h"
#include "tests/simulation/faults/world_group_sizes.h"
#include "tests/simulation/faults/world_growth.h"
#include "tests/simulation/faults/world_health.h"
#include "tests/simulation/faults/world_losses.h"
#include "tests/simulation/faults/world_lost_servers.h"
#include "tests/simulation/faults/world_moves.h"
#include "tests/simulation/faults/world_removals.h"
#include "tests/simulation/faults/world_small_disks.h"
#include "tests/simulation/faults/world_zones.h"
#include "tests/simulation/machine/sim_server.h"
#include "tests/simulation/workloads/world_heavy_writer.h"
#include "tests/simulation/world_profile.h"
#include "tests/support/raft/sim_random.h"

namespace kv739::world {

class World;

class FaultMaker {
 public:
  explicit FaultMaker(World* world);

  void Start();
  // No new faults from now on, except for elections and heavy writes.
  void Stop();
  void OnStep(raft::GroupId group, MoveStep step, uint64_t move) {
    moves_.OnStep(group, step, move);
    lost_.OnStep(step, move);
  }
  // After the faults: a result of them that has not been reached yet; empty if
  // there is none.
  std::string Unfinished(const kv::ClusterMap& map);
  const LostServers& lost() const { return lost_; }
  Elections& elections() { return elections_; }
  Health& health() { return health_; }
  GroupSizes& sizes() { return sizes_; }

 private:
  void Later(Fault fault);
  void Make(Fault fault);
  SimServer* AnyServer();
  SimServer* AnyRunning();
  uint64_t Between(uint64_t low_ms, uint64_t high_ms) {
    return random_.Between(low_ms, high_ms) * kMillisecond;
  }
  uint64_t DownTime();

  // Blocks these directions for a while.
  void Cut(std::vector<std::pair<int, int>> directions);
  void Partition();
  void OneWay();
  void Shape();
  void SlowLink();
  void Break();
  void KillAll();
  void Wipe();
  void ChangeMembers();
  void Transfer();
  void Check();
  void FlushStores();

  World* const world_;
  sim::SimRandom random_;
  Losses losses_;
  Moves moves_;
  Growth growth_;
  LostServers lost_;
  SmallDisks small_disks_;
  Elections elections_;
  HeavyWriter heavy_writer_;
  Removals removals_;
  Zones zones_;
  Health health_;
  GroupSizes sizes_;
  bool stopped_ = false;
};

}  // namespace kv739::world

#endif  // KV739_TESTS_SIMULATION_FAULTS_WORLD_FAULTS_H_

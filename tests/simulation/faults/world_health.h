// Servers that are not who they seem, and servers that answer heartbeats but do
// not do their work.
//
//   P41 no request is sent to a stranger (sim_clients.cc); a clone that is
//       admitted acknowledges what no disk has, which breaks P6
//   P42 a member that its leader counts on has what was committed a second ago
//   P43 entries cross a connection again only after a rejection or a loss
//   P44 a leader hands over if and only if it is the obstacle
//
// P43 and P44 apply only in the mixes of TimedKinds().
#ifndef KV739_TESTS_SIMULATION_FAULTS_WORLD_HEALTH_H_
#define KV739_TESTS_SIMULATION_FAULTS_WORLD_HEALTH_H_

#include <cstdint>
#include <map>
#include <set>

#include "raft/core.h"
#include "tests/simulation/faults/world_sickness.h"
#include "tests/simulation/world_profile.h"
#include "tests/support/raft/sim_random.h"

namespace kv739::world {

class SimServer;

class Health {
 public:
  // Where the groups that one process leads were committed, at the last check.
  using Commits = std::map<raft::GroupId, raft::LogPosition>;
  static constexpr uint64_t kTicksPerCheck = 60;

  explicit Health(World* world);

  void Start();
  void Make(Fault fault);
  // Within a step of the server.
  void CheckCounting(SimServer* server, Commits* commits);
  void OnObstacle(const SimServer& server);
  // Then balancing leaves the server out for longer than a run lasts.
  bool HasHandedOver(int index) const { return handed_over_.contains(index); }

 private:
  // Whether the times of these faults are checked in this mix.
  bool IsTimed() const;
  // Keeps the leader of group 0 busy, whatever the clients do.
  void Write();
  void ReuseAddress(SimServer* server);
  void Obstruct(Fault fault, SimServer* server, bool on);
  void CheckHandedOver(const SimServer& server);

  World* const world_;
  sim::SimRandom random_;
  Sickness sickness_;
  std::set<int> obstacles_;  // all that there have been
  std::set<int> handed_over_;
  bool obstructing_ = false;
};

}  // namespace kv739::world

#endif  // KV739_TESTS_SIMULATION_FAULTS_WORLD_HEALTH_H_

// Whole zones lose power or are cut off, one at a time, and an operator chooses
// the zone of the leaders.
//
// Where nothing else fails, every group with a majority outside the lost zone
// must have a leader there. In the end the voters must be spread if the zones
// allow it, and the leaders must be in their zone.
#ifndef KV739_TESTS_SIMULATION_FAULTS_WORLD_ZONES_H_
#define KV739_TESTS_SIMULATION_FAULTS_WORLD_ZONES_H_

#include <cstdint>
#include <string>

#include "kv/cluster/cluster_map.h"
#include "tests/support/raft/sim_random.h"

namespace kv739::world {

class SimServer;
class World;

class Zones {
 public:
  Zones(World* world, uint64_t seed) : world_(world), random_(seed) {}
  void Act();
  // What has not been reached after the faults; empty if everything has.
  std::string Unfinished(const kv::ClusterMap& map) const;

 private:
  void CutOff(const std::string& zone, bool cut);
  void CheckLeaders(const kv::ClusterMap& before, const std::string& lost);
  bool CanBeSpread(const kv::ClusterMap& map) const;
  std::string MisplacedLeader(const kv::ClusterMap& map) const;
  const SimServer& ServerOf(raft::NodeId node) const;
  // From the profile, not from what servers have reported.
  const std::string& TrueZone(raft::NodeId node) const;
  size_t VotersIn(const kv::GroupInfo& group, const std::string& zone) const;

  World* const world_;
  sim::SimRandom random_;
  uint64_t lost_until_ = 0;
};

}  // namespace kv739::world

#endif  // KV739_TESTS_SIMULATION_FAULTS_WORLD_ZONES_H_

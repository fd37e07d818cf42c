// One server, a leader or a follower, is sick until the calm. P46 applies in
// the mixes of TimedKinds().
//
//   P46 from 15 s after the sickness has begun, every group commits writes at a
//       leader that the healthy servers can connect to, and these are ready. No
//       healthy server blames itself (P44). A disk or a link that suffices for
//       a follower shows as slow only when its server first leads, so those
//       get their 15 s from then. A narrow link may suffice until a burst
//       fills it, so a server has 15 s from its first unready moment.
#ifndef KV739_TESTS_SIMULATION_FAULTS_WORLD_SICKNESS_H_
#define KV739_TESTS_SIMULATION_FAULTS_WORLD_SICKNESS_H_

#include <cstdint>
#include <map>
#include <string>

#include "raft/types.h"
#include "tests/support/raft/sim_random.h"

namespace kv739::world {

class SimServer;
class World;

class Sickness {
 public:
  Sickness(World* world, uint64_t seed) : world_(world), random_(seed) {}

  void Start();
  // Both ends of a broken link may hand over.
  bool MayHandOver(int server) const {
    return server == sick_ || server == peer_ || kind_ == Kind::kNarrowLinks;
  }

 private:
  enum class Kind : uint8_t {
    kAcceptsNone,
    kOpensNone,
    kNoNewConnections,
    kSlowDisk,
    kDelayedLinks,
    kNarrowLink,
    kNarrowLinks,
    kCutFromOne,
    kCount,
  };

  void Begin();
  // In small steps, because a sudden delay looks like a death.
  void Delay(uint64_t nanos, uint64_t last);
  void Check();
  void CheckService();
  bool Leads(raft::GroupId group) const;  // the sick server
  void TryWrite(raft::GroupId group);
  void TryReadiness(SimServer* server);
  // Fails unless `what` has been met recently.
  void Require(const std::string& what, uint64_t extra_gap);

  World* const world_;
  sim::SimRandom random_;
  Kind kind_ = Kind::kCount;
  int sick_ = -1;
  int peer_ = -1;  // at the other end of its only bad link
  uint64_t recovered_by_ = 0;
  uint64_t longest_gap_ = 0;
  uint64_t sync_nanos_ = 0;         // of a slow disk
  uint64_t known_by_ = UINT64_MAX;  // 15 s after the sick server first leads
  uint64_t ready_by_ = 0;  // 0: none has been unready for longer than the gap
  std::map<std::string, uint64_t> met_at_;
  std::map<std::string, std::string> why_not_;
};

}  // namespace kv739::world

#endif  // KV739_TESTS_SIMULATION_FAULTS_WORLD_SICKNESS_H_

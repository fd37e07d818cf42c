// Faults that aim at transactions, expiry and watches: a leader fails just when
// one of their entries is written, slots of their keys go back and forth, and
// dates jump by years.
#ifndef KV739_TESTS_SIMULATION_FAULTS_WORLD_STRIKES_H_
#define KV739_TESTS_SIMULATION_FAULTS_WORLD_STRIKES_H_

#include <cstdint>
#include <optional>

#include "kv/slots/slots.h"
#include "server/wal/wal.h"
#include "tests/support/raft/sim_random.h"

namespace kv739::world {

class SimServer;
class World;

class Strikes {
 public:
  Strikes(World* world, uint64_t seed) : world_(world), random_(seed) {}

  // The next entry of some kind is followed by a failure.
  void Arm();
  void OnWrite(const wal::GroupWrite& write);
  void Shuttle();
  void JumpYears();

 private:
  enum class Moment : uint8_t {
    kDecide,
    kPrepare,
    kFinish,
    kExpire,
    kSubscribe
  };

  // The group to strike, if the entry is the awaited one.
  std::optional<raft::GroupId> TargetOf(raft::GroupId group,
                                        const raft::Entry& entry);
  void Strike(raft::GroupId group);
  void Isolate(const SimServer& server, uint64_t nanos);

  World* const world_;
  sim::SimRandom random_;
  std::optional<Moment> armed_;
};

}  // namespace kv739::world

#endif  // KV739_TESTS_SIMULATION_FAULTS_WORLD_STRIKES_H_

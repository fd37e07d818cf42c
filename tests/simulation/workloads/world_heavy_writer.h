// Moves one slot while overwriting its keys faster than a move copies them.
// After the faults it does so once more, and that move must succeed while the
// writes continue.
#ifndef KV739_TESTS_SIMULATION_WORKLOADS_WORLD_HEAVY_WRITER_H_
#define KV739_TESTS_SIMULATION_WORKLOADS_WORLD_HEAVY_WRITER_H_

#include <cstdint>
#include <map>
#include <optional>
#include <string>

#include "kv/cluster/cluster_map.h"

namespace kv739::world {

class World;

class HeavyWriter {
 public:
  explicit HeavyWriter(World* world) : world_(world) {}
  // Starts a move during the faults, once.
  void Act();
  // Starts the move that must succeed.
  void BeginCalm();
  // Why that move has not finished; empty if it has.
  std::string Unfinished() const;

 private:
  void Begin();
  void Tick();
  void Write(raft::GroupId owner);

  World* const world_;
  // A key of a client is in it too, so its history is checked.
  kv::Slot slot_ = 0;
  // When each key may be written next: at once after a response.
  std::map<std::string, uint64_t> keys_;
  // The group that the slot is leaving; none while the writer is idle.
  std::optional<raft::GroupId> from_;
  bool ticking_ = false;
  uint64_t began_at_ = 0;
  uint64_t requested_at_ = 0;
};

}  // namespace kv739::world

#endif  // KV739_TESTS_SIMULATION_WORKLOADS_WORLD_HEAVY_WRITER_H_

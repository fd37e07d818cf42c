// Keeps slots moving between random groups.
#ifndef KV739_TESTS_FAULT_MODEL_SLOT_MOVER_H_
#define KV739_TESTS_FAULT_MODEL_SLOT_MOVER_H_

#include <atomic>
#include <cstdint>
#include <set>
#include <vector>

#include "tests/fault/model/harness.h"
#include "tests/fault/model/placement.h"
#include "tests/support/process/cluster.h"

namespace kv739::test {

class SlotMover {
 public:
  // The slots in `pinned` stay where they are.
  SlotMover(Cluster& cluster, std::set<uint32_t> pinned);

  void Stop() { workers_.Stop(); }
  int moved() const { return moved_; }  // slots that have changed their group

 private:
  void Step();
  v1::MoveSlotsRequest RandomMove(const v1::GetMapResponse& map) const;

  Cluster& cluster_;
  const std::set<uint32_t> pinned_;
  const std::vector<int> directory_;  // the members of group 0
  size_t asked_ = 0;                  // of these
  uint64_t epoch_ = 0;
  SlotOwners owners_;
  std::atomic<int> moved_ = 0;
  Workers workers_;
};

}  // namespace kv739::test

#endif  // KV739_TESTS_FAULT_MODEL_SLOT_MOVER_H_

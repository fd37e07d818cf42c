// The space of one simulated disk, and the production ledger of the process
// that uses it. A disk with a capacity holds the WAL's files, the ballast,
// snapshots in transit, every flushed byte until a compaction frees it, and the
// files of another program.
#ifndef KV739_TESTS_SIMULATION_MACHINE_SIM_SPACE_H_
#define KV739_TESTS_SIMULATION_MACHINE_SIM_SPACE_H_

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <vector>

#include "kv/store/engine.h"
#include "server/os/reclaim_policy.h"
#include "tests/simulation/world_queue.h"
#include "tests/support/raft/sim_random.h"
#include "tests/support/storage/fake_file_system.h"

namespace kv739::world {

class SimSpace {
 public:
  // Without a capacity, `probe` tells the free space, and nothing is counted.
  SimSpace(wal::FakeFileSystem* files, uint64_t reserve,
           std::optional<uint64_t> capacity, kv::SpaceLedger::Probe probe);

  kv::SpaceLedger* ledger() const { return ledgers_.back().get(); }
  // For the next process. What the last one left can no longer use the disk.
  void Reopen();
  // `engine`, whose flushes and ingestions take space.
  std::unique_ptr<kv::Engine> Meter(std::unique_ptr<kv::Engine> engine);
  // As server::SpaceReclaimer, once a second. `after` delays a task within the
  // process. Returns whether the WAL should be trimmed.
  bool Reclaim(kv::Engine* store, uint64_t now_nanos,
               const std::function<void(uint64_t, Task)>& after);

  bool limited() const { return capacity_.has_value(); }
  uint64_t Free() const;
  bool has_ballast() const { return ballast_ > 0; }
  // Allocations that failed, or needed the ballast.
  uint64_t failures() const { return failures_; }
  void NoteFailure() { ++failures_; }

  void EnlargeTo(uint64_t capacity);
  // The other program takes all but `left`, or gives back what it can.
  void LeaveFree(uint64_t left);
  // From now on, this share of all writes fails with `error`, ENOSPC or EDQUOT,
  // whatever the disk reports as free.
  void Deny(int error, uint64_t percent, uint64_t seed);
  // Draws the fate of one call. A failed write or sync may have any part of its
  // effect.
  wal::DiskFault Denial(wal::DiskOp op);
  // It denies writes, or has lost its ballast to them.
  bool denies() const { return percent_ > 0 || (denied_ && !has_ballast()); }
  // Tells the WAL's file system what it may use.
  void LimitFiles();

 private:
  class MeteredEngine;
  class MeteredIngestion;

  bool Take(uint64_t bytes, uint64_t* account);
  void Return(uint64_t bytes, uint64_t* account);
  int64_t ResizeBallast(int64_t by_bytes);

  wal::FakeFileSystem* const files_;
  const uint64_t reserve_;
  std::optional<uint64_t> capacity_;
  const kv::SpaceLedger::Probe probe_;
  std::vector<std::unique_ptr<kv::SpaceLedger>> ledgers_;
  std::optional<server::ReclaimPolicy> policy_;
  bool compacting_ = false;
  uint64_t written_ = 0;  // by this process, without the write buffer
  uint64_t tables_ = 0;
  uint64_t temporary_ = 0;  // of snapshots and compactions
  uint64_t ballast_ = 0;
  uint64_t other_ = 0;
  uint64_t failures_ = 0;
  int error_ = 0;
  uint64_t percent_ = 0;
  bool denied_ = false;  // ever
  sim::SimRandom random_{0};
};

}  // namespace kv739::world

#endif  // KV739_TESTS_SIMULATION_MACHINE_SIM_SPACE_H_

// Decides when a server looks for garbage in its store, and how much garbage is
// worth a compaction. A compaction rewrites all live data, so the threshold
// rises with the write load; RocksDB compacts a busy store on its own.
//
// It only computes. Not thread-safe.
#ifndef KV739_SERVER_BASE_RECLAIM_POLICY_H_
#define KV739_SERVER_BASE_RECLAIM_POLICY_H_

#include <cstdint>

#include "absl/time/time.h"
#include "kv/store/engine.h"

namespace kv739::server {

class ReclaimPolicy {
 public:
  struct State {
    absl::Time now;  // monotonic
    uint64_t written_bytes = 0;
    uint64_t file_bytes = 0;
    bool disk_full = false;
    int64_t credit_bytes = INT64_MAX;  // kv::SpaceLedger::Credit()
  };

  explicit ReclaimPolicy(const State& state)
      : state_(state), estimated_(state), written_at_(state.now) {}

  // Call this regularly, and before each of the other methods.
  void Observe(const State& state);

  bool EstimateIsDue() const;
  // Returns whether to compact now.
  bool OnEstimate(const kv::Garbage& garbage);
  // The compaction that OnEstimate() requested has ended.
  void OnCompacted(bool complete);

  // Whether the WAL should give up the segments that it keeps for speed.
  bool ShouldTrimWal() const;

 private:
  bool WrittenWithin(absl::Duration time) const {
    return state_.now - written_at_ < time;
  }

  State state_;
  State estimated_;  // at the last estimate
  absl::Time written_at_;
  bool changed_ = true;  // a new estimate may lead to another decision
  double expected_bytes_ = 0;
  uint64_t written_when_compacted_ = state_.written_bytes;
  // Consecutive compactions that freed much less than expected.
  int failures_ = 0;
  absl::Time compacted_at_ = absl::InfinitePast();
  absl::Duration compaction_took_;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_BASE_RECLAIM_POLICY_H_

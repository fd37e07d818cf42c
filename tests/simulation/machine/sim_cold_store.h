// The latency of reads that miss the caches. A key that contains kColdMark is
// only on the disk until it is read, and again after DropCaches(). The server
// is paused for as long as its loops have waited.
#ifndef KV739_TESTS_SIMULATION_MACHINE_SIM_COLD_STORE_H_
#define KV739_TESTS_SIMULATION_MACHINE_SIM_COLD_STORE_H_

#include <cstdint>
#include <string>
#include <utility>

#include "absl/container/flat_hash_set.h"
#include "absl/strings/match.h"
#include "tests/simulation/faults/sim_damaged_store.h"
#include "tests/simulation/world_queue.h"

namespace kv739::world {

inline constexpr absl::string_view kColdMark = "/uncached/";

class ColdStore : public DamagedStore {
 public:
  using DamagedStore::DamagedStore;

  absl::StatusOr<bool> Get(absl::string_view key,
                           std::string* value) const override {
    if (Load(key)) Wait();
    return DamagedStore::Get(key, value);
  }
  // The disk works on all of them at once.
  void ReadTogether(absl::Span<kv::KeyRead> reads) const override {
    bool missed = false;
    for (const kv::KeyRead& read : reads) missed |= Load(read.key.bytes);
    if (missed) Wait();
  }
  void ReadCached(absl::Span<kv::KeyRead> reads) const override {
    for (kv::KeyRead& read : reads) {
      if (!IsCold(read.key.bytes)) DamagedStore::ReadCached({&read, 1});
    }
  }
  // A loop asks this at the start of each turn, which ends a job's own reads.
  bool reads_go_to_files() const override {
    in_job_ = false;
    return DamagedStore::reads_go_to_files();
  }

  // `mark` replaces kColdMark, and must outlive the store. Every key has "".
  void DropCaches(absl::string_view mark) {
    mark_ = mark;
    cached_.clear();
  }
  // Returns how long the job has waited for the disk, outside of any loop.
  template <typename Job>
  uint64_t RunJob(Job& job) {
    in_job_ = true;
    job();
    in_job_ = false;
    return std::exchange(job_nanos_, 0);
  }
  uint64_t TakeLoopNanos() { return std::exchange(loop_nanos_, 0); }

 private:
  bool IsCold(absl::string_view key) const {
    return absl::StrContains(key, mark_) && !cached_.contains(key);
  }
  bool Load(absl::string_view key) const {
    return IsCold(key) && cached_.emplace(key).second;
  }
  void Wait() const { (in_job_ ? job_nanos_ : loop_nanos_) += kMillisecond; }

  absl::string_view mark_ = kColdMark;
  mutable absl::flat_hash_set<std::string> cached_;
  mutable bool in_job_ = false;
  mutable uint64_t job_nanos_ = 0;
  mutable uint64_t loop_nanos_ = 0;
};

}  // namespace kv739::world

#endif  // KV739_TESTS_SIMULATION_MACHINE_SIM_COLD_STORE_H_

// The store of a node in the simulator: kv::NewMemoryEngine below the state
// machine's seam, with what may go wrong in a real one.
//
// It stands in the place of RocksDB, which has threads of its own, so that a
// run on it would not be repeatable. What the code above relies on is kept:
// what is applied is seen at once and durable only after a flush, which RocksDB
// may also do by itself at any time; a group's content is replaced in one
// durable step; a full write buffer refuses for a while; the process may die
// before or after any durable step.
#ifndef KV739_TESTS_SIMULATION_MACHINE_SIM_STORE_H_
#define KV739_TESTS_SIMULATION_MACHINE_SIM_STORE_H_

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <utility>

#include "kv/store/engine.h"
#include "tests/support/storage/memory_engine.h"

namespace kv739::world {

// A key that contains the mark is *ballast*: it counts as a large value in size
// estimates and on the disk, so real limits apply to a few hundred keys.
inline constexpr absl::string_view kBallastMark = "ballast";
inline constexpr uint64_t kBallastBytes = 2 << 20;

class SimStore : public kv::Engine {
 public:
  // Called when a step is the one to die at; nothing is durable from then on.
  using Die = std::function<void()>;

  explicit SimStore(std::unique_ptr<kv::MemoryEngine> engine)
      : engine_(std::move(engine)) {}

  std::unique_ptr<kv::Batch> NewBatch() override { return engine_->NewBatch(); }
  absl::Status Apply(kv::Batch* batch) override {
    if (stalled_) return absl::ResourceExhaustedError("the buffers are full");
    return engine_->Apply(batch);
  }
  absl::StatusOr<bool> Get(absl::string_view key,
                           std::string* value) const override {
    return engine_->Get(key, value);
  }
  std::unique_ptr<kv::View> NewView() const override;
  absl::Status Flush() override {
    return Step([this] { return engine_->Flush(); });
  }
  absl::StatusOr<bool> GetDurable(absl::string_view key,
                                  std::string* value) const override {
    return engine_->GetDurable(key, value);
  }
  absl::StatusOr<std::unique_ptr<kv::Ingestion>> NewIngestion(
      absl::string_view begin, absl::string_view end,
      const std::string& dir) override;
  absl::Status background_error() const override { return absl::OkStatus(); }

  // Of the ballast in the store, in snapshots that are being received, and the
  // largest sum of both at any installation.
  uint64_t BallastBytes() const;
  uint64_t incoming_ballast_bytes() const { return incoming_bytes_; }
  uint64_t peak_ballast_bytes() const { return peak_bytes_; }

  // ---- faults ----
  void Stall(bool stalled) { stalled_ = stalled; }
  // Dies at the `steps`-th durable step from now, before or after it took
  // effect.
  void DieAt(uint64_t steps, bool after, Die die) {
    die_in_ = steps;
    die_after_ = after;
    die_ = std::move(die);
    die_after_ingestion_ = false;
  }
  void DieAfterIngestion(Die die) {
    DieAt(0, true, std::move(die));
    die_after_ingestion_ = true;
  }
  // The process is gone, and with it what was not flushed.
  void Crash() {
    engine_->Crash();
    dead_ = stalled_ = false;
    DieAt(0, false, nullptr);
  }
  // The rest of a process that dies: nothing becomes durable any more.
  void Kill() { dead_ = true; }

 private:
  class SimIngestion;

  template <typename F>
  absl::Status Step(F&& step) {
    if (dead_) return absl::AbortedError("the process is dead");
    const bool last = die_in_ > 0 && --die_in_ == 0;
    if (last && !die_after_) {
      die_();
      return absl::AbortedError("the process is dead");
    }
    absl::Status status = step();
    if (last) die_();
    return status;
  }

  const std::unique_ptr<kv::MemoryEngine> engine_;
  uint64_t incoming_bytes_ = 0;
  uint64_t peak_bytes_ = 0;
  bool stalled_ = false;
  bool dead_ = false;
  uint64_t die_in_ = 0;
  bool die_after_ = false;
  bool die_after_ingestion_ = false;
  Die die_;
};

}  // namespace kv739::world

#endif  // KV739_TESTS_SIMULATION_MACHINE_SIM_STORE_H_

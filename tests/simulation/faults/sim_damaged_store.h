// What the code above sees of a node's store: all of it, until a part of it is
// damaged. Damage lasts until the state of the group is replaced, which is how
// a real store loses the file that has it.
//
//   loud    what is read of the part fails its checksum, alone or on a walk
//   silent  walks that go over a whole group end before it, as if that were
//           all, and everything else works. RocksDB 7.8.3 did that for files
//           whose first block cannot be read
//
// A view keeps what it was made with. Checks look with Inspect(), past all.
#ifndef KV739_TESTS_SIMULATION_FAULTS_SIM_DAMAGED_STORE_H_
#define KV739_TESTS_SIMULATION_FAULTS_SIM_DAMAGED_STORE_H_

#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "kv/store/engine.h"
#include "tests/support/raft/sim_random.h"

namespace kv739::world {

class DamagedStore : public kv::Engine {
 public:
  explicit DamagedStore(kv::Engine* store) : store_(store) {}

  struct Hole {
    std::string begin;
    std::string end;
    bool silent = false;
    bool Has(absl::string_view key) const { return key >= begin && key < end; }
  };

  // Of some values, chosen at random; false when there are none.
  bool Damage(sim::SimRandom* random, bool silent);
  // See sim_hiding_view.h; empty: no keys.
  void Hide(std::string prefix) { hidden_ = std::move(prefix); }
  bool marked() const { return hole_.has_value() || !hidden_.empty(); }
  // The same, but where all that it was about is gone.
  bool damaged() const;
  template <typename F>
  void Inspect(F&& look) {
    inspected_ = true;
    look();
    inspected_ = false;
  }

  std::unique_ptr<kv::Batch> NewBatch() override { return store_->NewBatch(); }
  absl::Status Apply(kv::Batch* batch) override { return store_->Apply(batch); }
  absl::StatusOr<bool> Get(absl::string_view key,
                           std::string* value) const override;
  absl::StatusOr<bool> Read(const kv::HashedKey& key,
                            kv::PinnableValue* value) const override;
  // Of large values that Read() had lent when it was asked for one more.
  size_t most_lent_bytes() const { return most_lent_bytes_; }
  // Every third key is left to the reader threads.
  void ReadCached(absl::Span<kv::KeyRead> reads) const override {
    for (kv::KeyRead& read : reads) {
      if (++reads_ % 3 == 0) continue;
      const absl::StatusOr<bool> found = Engine::Read(read.key, read.value);
      read.done = found.ok();
      read.found = found.value_or(false);
    }
  }
  // By turns, so that leaders begin and cease to read for all.
  bool reads_go_to_files() const override { return ++asked_ % 64 < 48; }
  std::unique_ptr<kv::View> NewView() const override;
  absl::Status Flush() override { return store_->Flush(); }
  absl::StatusOr<bool> GetDurable(absl::string_view key,
                                  std::string* value) const override {
    return store_->GetDurable(key, value);
  }
  absl::StatusOr<std::unique_ptr<kv::Ingestion>> NewIngestion(
      absl::string_view begin, absl::string_view end,
      const std::string& dir) override;
  absl::Status background_error() const override {
    return store_->background_error();
  }

 private:
  class Ingestion;
  kv::Engine* const store_;
  mutable uint64_t reads_ = 0;
  mutable size_t lent_bytes_ = 0;
  mutable size_t most_lent_bytes_ = 0;
  std::optional<Hole> hole_;
  std::string hidden_;
  mutable uint64_t asked_ = 0;
  bool inspected_ = false;
};

}  // namespace kv739::world

#endif  // KV739_TESTS_SIMULATION_FAULTS_SIM_DAMAGED_STORE_H_

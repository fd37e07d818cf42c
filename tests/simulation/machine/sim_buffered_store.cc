#include "tests/simulation/machine/sim_buffered_store.h"

#include <functional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "kv/store/buffered_engine.h"
#include "kv/store/deleted_ranges.h"
#include "tests/simulation/machine/sim_space.h"
#include "tests/simulation/world.h"

namespace kv739::world {
namespace {

constexpr absl::string_view kAfterAllKeys = "\xff";

struct TwinBatch : kv::Batch {
  void Put(absl::string_view key, absl::string_view value) override {
    buffered->Put(key, value);
    plain->Put(key, value);
  }
  void PutParts(const kv::HashedKey& key, absl::string_view head,
                absl::string_view tail) override {
    buffered->PutParts(key, head, tail);
    plain->PutParts(key, head, tail);
  }
  void Delete(absl::string_view key) override {
    buffered->Delete(key);
    plain->Delete(key);
  }
  void DeleteRange(absl::string_view begin, absl::string_view end) override {
    buffered->DeleteRange(begin, end);
    plain->DeleteRange(begin, end);
    ranges.push_back({std::string(begin), std::string(end)});
  }
  void Clear() override {
    buffered->Clear();
    plain->Clear();
    ranges.clear();
  }
  uint64_t bytes() const override { return buffered->bytes(); }

  std::unique_ptr<kv::Batch> buffered;
  std::unique_ptr<kv::Batch> plain;
  std::vector<kv::DeletedRange> ranges;
};

struct TwinIngestion : kv::Ingestion {
  absl::Status Put(absl::string_view key, absl::string_view value) override {
    const absl::Status status = buffered->Put(key, value);
    return status.ok() ? plain->Put(key, value) : status;
  }
  absl::Status Commit() override {
    const absl::Status status = buffered->Commit();
    return status.ok() ? plain->Commit() : status;
  }

  std::unique_ptr<kv::Ingestion> buffered;
  std::unique_ptr<kv::Ingestion> plain;
};

std::unique_ptr<kv::MemoryEngine> DurableCopyOf(const kv::View& view) {
  auto copy = kv::NewMemoryEngine();
  const auto batch = copy->NewBatch();
  view.Scan("", kAfterAllKeys,
            [&](absl::string_view key, absl::string_view value) {
              batch->Put(key, value);
              return true;
            })
      .IgnoreError();
  copy->Apply(batch.get()).IgnoreError();
  copy->Flush().IgnoreError();
  return copy;
}

class BufferedStore : public kv::MemoryEngine {
 public:
  BufferedStore(World* world, uint64_t seed, SimSpace* space)
      : world_(world), space_(space), random_(seed) {
    Open(*kv::NewMemoryEngine()->NewView());
  }

  std::unique_ptr<kv::Batch> NewBatch() override {
    auto batch = std::make_unique<TwinBatch>();
    batch->buffered = buffer_->NewBatch();
    batch->plain = plain_->NewBatch();
    return batch;
  }

  absl::Status Apply(kv::Batch* batch) override {
    const auto& twins = *static_cast<TwinBatch*>(batch);
    twins.buffered->needs_room = batch->needs_room;
    absl::Status status = buffer_->Apply(twins.buffered.get());
    if (!status.ok()) return status;
    for (const kv::DeletedRange& range : twins.ranges) {
      plain_->NewView()
          ->Scan(range.begin, range.end,
                 [this](absl::string_view key, absl::string_view) {
                   deleted_.emplace_back(key);
                   return false;
                 })
          .IgnoreError();
    }
    return plain_->Apply(twins.plain.get());
  }

  // By any of the ways to read a key.
  absl::StatusOr<bool> Get(absl::string_view key,
                           std::string* value) const override {
    kv::PinnableValue lent;
    kv::KeyRead read{{key, kv::HashKey(key)}, &lent};
    const uint64_t way = random_.Below(4);
    if (way == 0) buffer_->ReadTogether({&read, 1});
    if (way == 1) buffer_->ReadCached({&read, 1});
    if (!read.done) {
      read.found = (way == 2 ? buffer_->Get(key, lent.copy())
                             : buffer_->Read(read.key, &lent))
                       .value();
    }
    const bool found = plain_->Get(key, value).value();
    if (found != read.found || (found && *value != lent.bytes())) {
      Differs("a read", key);
    }
    return found;
  }

  std::unique_ptr<kv::View> NewView() const override {
    return buffer_->NewView();
  }

  absl::Status Flush() override {
    absl::Status status = buffer_->Flush();
    if (status.ok()) CompareViews("the flushed store", *below_);
    return status;
  }

  absl::StatusOr<bool> GetDurable(absl::string_view key,
                                  std::string* value) const override {
    return buffer_->GetDurable(key, value);
  }

  absl::StatusOr<std::unique_ptr<kv::Ingestion>> NewIngestion(
      absl::string_view begin, absl::string_view end,
      const std::string& dir) override {
    auto buffered = buffer_->NewIngestion(begin, end, dir);
    if (!buffered.ok()) return buffered.status();
    auto ingestion = std::make_unique<TwinIngestion>();
    ingestion->buffered = *std::move(buffered);
    ingestion->plain = plain_->NewIngestion(begin, end, dir).value();
    return ingestion;
  }

  absl::Status background_error() const override {
    return buffer_->background_error();
  }

  // RocksDB may have flushed on its own what was written out.
  void Crash() override {
    if (random_.Chance(1, 2) || space_->limited()) below_->Crash();
    Open(*below_->NewView());
  }

 private:
  // On copies, because the old buffer flushes when it is destroyed.
  void Open(const kv::View& content) {
    plain_ = DurableCopyOf(content);
    auto below = DurableCopyOf(content);
    below_ = below.get();
    kv::BufferOptions options;
    options.write_out_bytes = uint64_t{1024} << random_.Below(7);
    options.max_dirty_bytes = options.write_out_bytes + (32 << 10);
    options.cache_bytes = uint64_t{256} << random_.Below(10);
    options.value_cache_bytes = uint64_t{16384} << random_.Below(6);
    options.space = space_->ledger();
    buffer_ = kv::NewBufferedEngine(
        space_->Meter(std::move(below)), options,
        [this](std::function<void()> task) { WriteOutLater(std::move(task)); });
  }

  void WriteOutLater(std::function<void()> write_out) {
    const uint64_t most_ms = random_.Chance(1, 10) ? 200 : 10;
    world_->queue().Add(world_->now() + random_.Below(most_ms * kMillisecond),
                        [this, buffer = std::weak_ptr(buffer_),
                         write_out = std::move(write_out)] {
                          if (buffer.expired()) return;
                          if (!deleted_.empty() || random_.Chance(1, 16)) {
                            CompareViews("a view", *buffer_);
                          }
                          ReadDeletedKeys();
                          write_out();
                          ReadDeletedKeys();
                          deleted_.clear();
                          ++world_->result().write_outs;
                        });
  }

  // A server seldom does.
  void ReadDeletedKeys() const {
    std::string value;
    for (const std::string& key : deleted_) Get(key, &value).IgnoreError();
  }

  void CompareViews(const char* what, const kv::Engine& engine) const {
    const bool reverse = random_.Chance(1, 2);
    const auto open = [reverse](const kv::View& view) {
      auto cursor =
          reverse
              ? view.NewReverseCursor("", kAfterAllKeys, kv::CacheUse::kLeave)
              : view.NewCursor("", kAfterAllKeys, kv::CacheUse::kLeave);
      cursor->Seek(reverse ? kAfterAllKeys : "");
      return cursor;
    };
    const auto view = engine.NewView();
    const auto plain = plain_->NewView();
    const auto got = open(*view);
    for (const auto due = open(*plain); due->Valid();
         due->Next(), got->Next()) {
      if (!got->Valid() || got->key() != due->key() ||
          got->value() != due->value()) {
        return Differs(what, due->key());
      }
    }
    if (got->Valid()) Differs(what, got->key());
  }

  void Differs(const char* what, absl::string_view key) const {
    world_->checks().Fail(absl::StrCat("P34 with the write buffer, ", what,
                                       " differs at ", absl::CHexEscape(key)));
  }

  World* const world_;
  SimSpace* const space_;
  mutable sim::SimRandom random_;
  std::shared_ptr<kv::Engine> buffer_;
  kv::MemoryEngine* below_ = nullptr;  // owned by the buffer
  std::unique_ptr<kv::MemoryEngine> plain_;
  // The first key of each range that was deleted since the last write-out.
  std::vector<std::string> deleted_;
};

}  // namespace

std::unique_ptr<kv::MemoryEngine> NewBufferedStore(World* world, uint64_t seed,
                                                   SimSpace* space) {
  return std::make_unique<BufferedStore>(world, seed, space);
}

}  // namespace kv739::world

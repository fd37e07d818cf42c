// A write buffer in front of an engine, which keeps the promises of engine.h.
//
// - A change goes into a hash table (buffer_table.h) that knows the newest
//   record of every key that was written lately. Reads ask it first, then
//   the cache of what the engine below has (value_cache.h).
// - The table is cut into generations, which are written to the engine
//   below in their order, several in one step and in key order: as a
//   batch, or by ApplySorted() when that is large. So what the engine below
//   holds, and what it leaves after a crash, is the state as of the end of some
//   generation: never a part of a batch.
// - Generations are cut when one is large, when all must become durable, and
//   for a view, which then needs no copy: frozen generations never change.
//   Views cut small ones; these are merged with their neighbours, and what is
//   left of them is bounded by its number too.
//
// Threads: one of its own writes out what became too much; Flush() and
// Ingestion::Commit() do it where they are called. write_out_mutex_ makes it
// one at a time and is held while the engine below is written to; whoever
// reads or applies never takes it.
#include "kv/store/buffered_engine.h"

#include <algorithm>
#include <array>
#include <atomic>
#include <condition_variable>
#include <memory>
#include <mutex>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/strings/str_cat.h"
#include "kv/request/transaction.h"
#include "kv/store/buffer_table.h"
#include "kv/store/buffered_view.h"
#include "kv/store/engine.h"
#include "kv/store/value_cache.h"
#include "raft/planted.h"
#include "raft/probe.h"

namespace kv739::kv {
namespace {

// Generations that views may cut before they are written out.
constexpr size_t kMaxFrozen = 8;
// Generations of one write-out: each key is looked for in all of them.
constexpr ptrdiff_t kMaxTogether = 2 * kMaxFrozen;
constexpr size_t kMostPrefetched = 320;  // bytes of a record
// After a Flush() the engine below has room; it is asked so many times.
constexpr int kWriteOutTries = 10;
// Files grow by write_out_bytes whenever the store has grown by so many of
// them.
constexpr uint64_t kRunsPerFactor = 16;
// So many reads say where reads go.
constexpr uint64_t kJudgedReads = 1024;
// With one miss in so many reads, misses are most of what reading costs.
constexpr uint64_t kReadsOfAMiss = 4;

class BufferBatch : public Batch {
 public:
  explicit BufferBatch(const BufferOptions* options) : options_(*options) {}

  void Put(absl::string_view key, absl::string_view value) override {
    Add({key, HashKey(key)}, value, "", false);
  }
  void PutParts(const HashedKey& key, absl::string_view head,
                absl::string_view tail) override {
    Add(key, head, tail, false);
  }
  void Delete(absl::string_view key) override {
    Add({key, HashKey(key)}, "", "", true);
  }
  void DeleteRange(absl::string_view begin, absl::string_view end) override {
    bytes_ += begin.size() + end.size();
    changes_.push_back({RecordRef(), {std::string(begin), std::string(end)}});
  }
  void Clear() override {
    changes_.clear();
    bytes_ = spilled_bytes_ = lent_bytes_ = 0;
    is_whole_ = true;
  }
  uint64_t bytes() const override { return bytes_; }
  RecordRef Spill(absl::string_view value, size_t held) override {
    if (held <= options_.spill_bytes) return {};
    RecordRef record = RecordRef::Make(0, "", value, false);
    if (TrySpill(&record, 0)) lent_bytes_ += std::ssize(value);
    return record;
  }

  // Whether the write buffer may take the batch now.
  bool TakeRoom() {
    if (is_whole_ && (!needs_room || Fits(std::max(bytes_, wanted_bytes_)))) {
      wanted_bytes_ = 0;
      return true;
    }
    wanted_bytes_ = std::max(bytes_, wanted_bytes_);
    return false;
  }

  absl::Span<const BufferTable::Change> changes() const { return changes_; }

 private:
  void Add(const HashedKey& key, absl::string_view head, absl::string_view tail,
           bool deleted) {
    bytes_ += key.bytes.size() + head.size() + tail.size();
    const bool spills = bytes_ > options_.spill_bytes &&
                        head.size() + tail.size() >= kLargeValueBytes;
    // A batch that must wait for room anyway only counts its large values.
    if (spills && needs_room && !Fits(bytes_)) [[unlikely]] {
      is_whole_ = false;
      return;
    }
    changes_.push_back(
        {RecordRef::Make(key.hash, key.bytes, head, deleted, tail), {}});
    // These files stay until the batch is flushed, so they leave space for the
    // table file of the largest batch. Lent copies are gone by then.
    if (spills) [[unlikely]] {
      TrySpill(&changes_.back().record,
               int64_t{2} * kMaxTransactionDataBytes - lent_bytes_);
    }
  }
  bool TrySpill(RecordRef* record, int64_t space_to_leave) {
    const auto cost = static_cast<int64_t>((*record)->cost());
    options_.space->Measure();
    if (options_.space->Writable(SpaceLedger::Line::kLast) <
        space_to_leave + cost) {
      return false;
    }
    *record = RecordRef::Spill(options_.spill_directory, std::move(*record),
                               options_.encrypts_spills);
    spilled_bytes_ += cost;
    options_.space->Measure();
    return true;
  }
  // The batch's own temporary files do not count against it.
  bool Fits(uint64_t bytes) const {
    return options_.space->Fits(static_cast<int64_t>(bytes) - spilled_bytes_);
  }

  const BufferOptions& options_;
  std::vector<BufferTable::Change> changes_;
  uint64_t bytes_ = 0;
  uint64_t wanted_bytes_ = 0;  // when it was last rejected
  int64_t spilled_bytes_ = 0;
  int64_t lent_bytes_ = 0;  // the part of those that Spill() has returned
  bool is_whole_ = true;    // no value was left out
};

// Generations that follow each other, oldest first.
using Generations = std::vector<BufferTable::Frozen>;

// The deleted ranges, then the newest record of each key that they have left,
// in order.
void WriteTo(const Generations& generations, Batch* batch) {
  std::vector<absl::Span<const BufferRecord* const>> rests;
  DeletedRanges deleted;
  for (const BufferTable::Frozen& generation : generations) {
    deleted.Add(generation->ranges);
    rests.emplace_back(generation->Sorted());
  }
  // A key at the start of each range lets a compaction cut the file there.
  std::vector<absl::string_view> markers;
  deleted.ForEach([&](absl::string_view begin, absl::string_view end) {
    if (KV739_PLANTED(U2_deleted_range_not_written_out)) return;
    batch->DeleteRange(begin, end);
    markers.push_back(begin);
  });
  auto marker = markers.begin();
  while (true) {
    const BufferRecord* next = nullptr;
    for (const auto& rest : rests) {
      if (!rest.empty() && (next == nullptr || rest[0]->key() <= next->key())) {
        next = rest[0];
      }
    }
    for (; marker != markers.end(); ++marker) {
      if (next != nullptr && *marker > next->key()) break;
      if (next == nullptr || *marker < next->key()) batch->Delete(*marker);
    }
    if (next == nullptr) return;
    for (auto& rest : rests) {
      if (rest.empty() || rest[0]->hash() != next->hash() ||
          rest[0]->key() != next->key()) {
        continue;
      }
      rest.remove_prefix(1);
      if (rest.size() > BufferRecord::kPrefetchAhead) {
        // Most likely it is about as large.
        rest[BufferRecord::kPrefetchAhead]->Prefetch(std::min(
            next->key().size() + next->value().size(), kMostPrefetched));
      }
    }
    if (deleted.Covers(next->key(), next->stamp())) continue;
    if (next->plain()) {
      batch->Put(next->key(), next->value());
    } else if (next->deleted()) {
      batch->Delete(next->key());
    } else {
      batch->Put(next->key(), RecordRef::Unsealed(*next)->value());
    }
  }
}

// For a record that is not plain. False if it is a deletion.
[[gnu::noinline]] bool UnsealRecord(RecordRef& record) {
  if (record->sealed()) record = RecordRef::Unsealed(*record.get());
  return record->plain();
}

class BufferedEngine : public Engine {
 public:
  BufferedEngine(std::unique_ptr<Engine> below, const BufferOptions& options,
                 ScheduleWriteOut schedule)
      : options_(options),
        below_(std::move(below)),
        table_(options.cache_bytes),
        cache_(below_.get(), options.value_cache_bytes, options.is_cached) {
    if (schedule) {
      notify_ = [this, schedule = std::move(schedule)] {
        schedule([this] { AwaitAndWriteOut(); });
      };
    } else {
      writer_ = std::thread([this] {
        while (AwaitAndWriteOut()) {
        }
      });
    }
  }

  ~BufferedEngine() override {
    {
      const std::lock_guard lock(wake_mutex_);
      stopping_ = true;
    }
    wake_.notify_one();
    if (writer_.joinable()) writer_.join();
    // What cannot be written is applied again from the log.
    Flush().IgnoreError();
  }

  std::unique_ptr<Batch> NewBatch() override {
    return std::make_unique<BufferBatch>(&options_);
  }

  absl::Status Apply(Batch* batch) override {
    absl::Status error = below_->background_error();
    if (!error.ok()) return error;
    if (!static_cast<BufferBatch*>(batch)->TakeRoom()) {
      return absl::ResourceExhaustedError(
          "not enough disk space; free some, or delete keys");
    }
    // While a flush waits for space, no write is admitted. Reads still need
    // those that were.
    const uint64_t slack = options_.space->has_waiters() ? 2 : 1;
    if (table_.dirty_cost() >= slack * run_factor_ * options_.max_dirty_bytes) {
      KV739_PROBE(kv_write_buffer_is_full);
      Wake();
      return absl::ResourceExhaustedError(
          "the write buffers are full and must be flushed first");
    }
    table_.Apply(static_cast<BufferBatch*>(batch)->changes());
    CountDebts();
    if (table_.run_cost() >= run_factor_ * options_.write_out_bytes) {
      table_.Freeze();
      Wake();
    }
    return absl::OkStatus();
  }

  absl::StatusOr<bool> Get(absl::string_view key,
                           std::string* value) const override {
    RecordRef record;
    const HashedKey hashed{key, HashKey(key)};
    CountReads(1);
    const BufferTable::Where where = table_.Find(hashed, &record);
    if (where == BufferTable::Where::kBelow) return cache_.Get(hashed, value);
    if (!record || !(record->plain() || UnsealRecord(record))) return false;
    value->assign(record->value().data(), record->value().size());
    return true;
  }

  absl::StatusOr<bool> Read(const HashedKey& key,
                            PinnableValue* value) const override {
    RecordRef record;
    CountReads(1);
    const BufferTable::Where where = table_.Find(key, &record);
    if (where == BufferTable::Where::kBelow) {
      return cache_.Get(key, value->copy());
    }
    if (!record || !(record->plain() || UnsealRecord(record))) return false;
    value->Pin(std::move(record));
    return true;
  }

  void ReadTogether(absl::Span<KeyRead> reads) const override {
    CountReads(reads.size());
    ReadMany(reads, ValueCache::Disk::kWait);
  }

  void ReadCached(absl::Span<KeyRead> reads) const override {
    ReadMany(reads, ValueCache::Disk::kSkip);
    // The others are counted when they are read again.
    CountReads(std::ranges::count_if(reads, &KeyRead::done));
  }

  bool reads_go_to_files() const override { return reads_go_to_files_; }

  std::unique_ptr<View> NewView() const override {
    std::unique_ptr<View> below;
    auto frozen = table_.FreezeForView([&] { below = below_->NewView(); });
    if (frozen.size() > kMaxFrozen) Wake();
    return std::make_unique<BufferedView>(std::move(frozen), std::move(below));
  }

  absl::Status Flush() override {
    {
      const std::lock_guard lock(write_out_mutex_);
      absl::Status status = WriteOut();
      if (!status.ok()) return status;
    }
    const uint64_t flushed = applied_below_;
    absl::Status status = below_->Flush();
    options_.space->Measure();
    if (status.ok()) flushed_below_ = flushed;
    CountDebts();
    return status;
  }

  absl::StatusOr<bool> GetDurable(absl::string_view key,
                                  std::string* value) const override {
    return below_->GetDurable(key, value);
  }

  absl::StatusOr<std::unique_ptr<Ingestion>> NewIngestion(
      absl::string_view begin, absl::string_view end,
      const std::string& dir) override;

  absl::Status background_error() const override {
    return below_->background_error();
  }

  uint64_t run_factor() const override { return run_factor_; }

  Backlog backlog() const override { return below_->backlog(); }
  uint64_t file_bytes() const override { return below_->file_bytes(); }
  uint64_t LargestFileBytes() const override {
    return below_->LargestFileBytes();
  }
  uint64_t written_bytes() const override { return table_.total_cost(); }
  uint64_t buffered_bytes() const override { return table_.dirty_cost(); }
  absl::StatusOr<Garbage> EstimateGarbage(const View& live) const override {
    return below_->EstimateGarbage(live);
  }
  absl::Status Compact() override { return below_->Compact(); }
  void StopCompacting() override { below_->StopCompacting(); }
  bool HasPendingTables() const override { return below_->HasPendingTables(); }
  void DeleteObsoleteFiles() override { below_->DeleteObsoleteFiles(); }

  // Of an ingestion below. The range is there alone by then.
  absl::Status Commit(const DeletedRange& range, Ingestion* ingestion) {
    {
      const std::lock_guard lock(write_out_mutex_);
      absl::Status status = WriteOut();
      if (!status.ok()) return status;
      if (!KV739_PLANTED(U2_buffer_survives_a_snapshot)) {
        table_.Forget(range.begin, range.end);
      }
    }
    return cache_.Replace(range, [ingestion] { return ingestion->Commit(); });
  }

 private:
  void CountDebts() {
    if (KV739_PLANTED(D7_ledger_ignores_the_write_buffer)) return;
    const uint64_t flushed = flushed_below_;
    options_.space->SetUnflushed(table_.dirty_cost() + applied_below_ -
                                 flushed);
  }

  void ReadMany(absl::Span<KeyRead> reads, ValueCache::Disk disk) const {
    std::array<uint64_t, kMaxReadTogether> hashes;
    size_t count = 0;
    for (const KeyRead& read : reads) hashes[count++] = read.key.hash;
    if (count > 1) table_.Prefetch(absl::MakeConstSpan(hashes.data(), count));
    std::array<KeyRead*, kMaxReadTogether> below;
    count = 0;
    for (KeyRead& read : reads) {
      RecordRef record;
      if (table_.Find(read.key, &record) == BufferTable::Where::kBelow) {
        below[count++] = &read;
        continue;
      }
      read.done = true;
      read.found = record && (record->plain() || UnsealRecord(record));
      if (read.found) read.value->Pin(std::move(record));
    }
    if (count > 0) cache_.ReadTogether({below.data(), count}, disk);
  }

  // A hint: threads may lose each other's counts.
  void CountReads(uint64_t count) const {
    uint64_t reads = reads_.load(std::memory_order_relaxed) + count;
    if (reads >= kJudgedReads) {
      reads_go_to_files_ = cache_.TakeMisses() * kReadsOfAMiss >= reads;
      reads = 0;
    }
    reads_.store(reads, std::memory_order_relaxed);
  }

  // False: the engine is stopping.
  bool AwaitAndWriteOut() {
    {
      std::unique_lock lock(wake_mutex_);
      wake_.wait(lock, [this] { return wanted_ || stopping_; });
      if (stopping_) return false;
      wanted_ = false;
    }
    const std::lock_guard lock(write_out_mutex_);
    // After an error it is tried again when more has come, and Apply() says
    // what is wrong or that there is no room.
    WriteOutFrozen().IgnoreError();
    return true;
  }
  void Wake() const {
    {
      const std::lock_guard lock(wake_mutex_);
      if (wanted_) return;
      wanted_ = true;
    }
    notify_();
  }

  // write_out_mutex_ is held, for these four.
  absl::Status WriteOut() {
    if (!KV739_PLANTED(U1_flush_leaves_the_newest_changes)) table_.Freeze();
    return WriteOutFrozen();
  }
  absl::Status WriteOutFrozen() {
    Generations rest = table_.BeginWriteOut();
    const bool large =
        !rest.empty() &&
        rest.back()->cost > rest.back()->size() * kLargeValueBytes;
    while (!rest.empty()) {
      const auto end = rest.begin() + std::min(std::ssize(rest), kMaxTogether);
      const Generations run(rest.begin(), end);
      rest.erase(rest.begin(), end);
      absl::Status status = WriteOutRun(run);
      if (!status.ok()) return status;
      for (const BufferTable::Frozen& generation : run) {
        if (!KV739_PLANTED(U1_cache_keeps_an_old_value)) {
          cache_.WrittenOut(*generation);
        }
        table_.WrittenOut();
      }
      options_.space->Measure();
      CountDebts();
    }
    ChooseRunFactor(large);
    return absl::OkStatus();
  }
  // New files are merged with all that the store has, when there are so many of
  // them. Larger ones make that happen less often. Each file also has the
  // large old values that sessions keep at that moment. A disk that may soon be
  // full gets small files, which a compaction step can rewrite.
  void ChooseRunFactor(bool large_values) {
    if (options_.max_run_factor == 1) return;
    const uint64_t keys = below_->NewView()->Estimate("", "\xff").keys;
    const uint64_t size_factor = std::max(
        keys / options_.keys_per_run_factor,
        below_->file_bytes() / (kRunsPerFactor * options_.write_out_bytes));
    run_factor_ =
        std::min(options_.space->ample() ? options_.max_run_factor : 1,
                 (large_values ? 2 : 1) + size_factor);
  }
  absl::Status WriteOutRun(const Generations& run) {
    const auto fill = [&](Batch* batch) { WriteTo(run, batch); };
    uint64_t cost = 0;
    for (const BufferTable::Frozen& generation : run) cost += generation->cost;
    if (cost >= options_.direct_bytes) {
      absl::Status direct = below_->ApplySorted(fill);
      // A batch would make two more copies.
      if (absl::IsUnavailable(direct) && cost > options_.spill_bytes / 2 &&
          below_->Flush().ok()) {
        direct = below_->ApplySorted(fill);
      }
      if (direct.ok() || absl::IsResourceExhausted(direct)) return direct;
    }
    const std::unique_ptr<Batch> batch = below_->NewBatch();
    fill(batch.get());
    absl::Status status = below_->Apply(batch.get());
    for (int n = 1; n < kWriteOutTries && absl::IsResourceExhausted(status);
         ++n) {
      status = below_->Flush();
      if (status.ok()) status = below_->Apply(batch.get());
    }
    if (status.ok()) applied_below_ += cost;
    return status;
  }

  const BufferOptions options_;
  const std::unique_ptr<Engine> below_;
  mutable BufferTable table_;  // a view closes a generation
  mutable ValueCache cache_;
  std::atomic<uint64_t> run_factor_{1};
  // The cost of all batches below, and of those that are surely flushed.
  std::atomic<uint64_t> applied_below_{0};
  std::atomic<uint64_t> flushed_below_{0};
  mutable std::atomic<uint64_t> reads_{0};
  mutable std::atomic<bool> reads_go_to_files_{false};
  std::mutex write_out_mutex_;

  mutable std::mutex wake_mutex_;  // guards these
  mutable std::condition_variable wake_;
  mutable bool wanted_ = false;
  bool stopping_ = false;
  std::function<void()> notify_ = [this] { wake_.notify_one(); };
  std::thread writer_;  // last: it uses all of the above
};

class BufferedIngestion : public Ingestion {
 public:
  BufferedIngestion(BufferedEngine* engine, std::string begin, std::string end,
                    std::unique_ptr<Ingestion> below)
      : engine_(engine),
        begin_(std::move(begin)),
        end_(std::move(end)),
        below_(std::move(below)) {}

  absl::Status Put(absl::string_view key, absl::string_view value) override {
    return below_->Put(key, value);
  }
  absl::Status Commit() override {
    return engine_->Commit({begin_, end_}, below_.get());
  }

 private:
  BufferedEngine* const engine_;
  const std::string begin_;
  const std::string end_;
  const std::unique_ptr<Ingestion> below_;
};

absl::StatusOr<std::unique_ptr<Ingestion>> BufferedEngine::NewIngestion(
    absl::string_view begin, absl::string_view end, const std::string& dir) {
  auto below = below_->NewIngestion(begin, end, dir);
  if (!below.ok()) return below.status();
  return std::make_unique<BufferedIngestion>(
      this, std::string(begin), std::string(end), *std::move(below));
}

}  // namespace

std::unique_ptr<Engine> NewBufferedEngine(std::unique_ptr<Engine> engine,
                                          const BufferOptions& options) {
  return NewBufferedEngine(std::move(engine), options, nullptr);
}

std::unique_ptr<Engine> NewBufferedEngine(std::unique_ptr<Engine> engine,
                                          const BufferOptions& options,
                                          ScheduleWriteOut schedule) {
  return std::make_unique<BufferedEngine>(std::move(engine), options,
                                          std::move(schedule));
}

}  // namespace kv739::kv

#include "kv/store/rocks_view.h"

#include <rocksdb/db.h>

#include "kv/store/rocks_read_watch.h"
#include "kv/store/rocks_support.h"
#include "raft/planted.h"

namespace kv739::kv {
namespace {

// Debian's RocksDB is not built for the thread sanitizer, which takes reading
// what its iterators show for a race. It is copied then, here, where that is
// known (tests/support/tsan_suppressions.txt): races of whoever reads on are
// still seen.
#if defined(ABSL_HAVE_THREAD_SANITIZER)
using Shown = std::string;
#else
using Shown = absl::string_view;
#endif

// RocksDB's iterator, and what it forgets: see kv/store/rocks_read_watch.h.
// What cannot be read is tried once more, so that only what lasts is an error.
class RocksCursor : public Cursor {
 public:
  RocksCursor(rocksdb::DB* db, const rocksdb::Snapshot* snapshot,
              absl::string_view begin, absl::string_view end, CacheUse cache,
              bool reverse)
      : db_(db),
        reverse_(reverse),
        begin_(begin),
        end_(end),
        lower_(begin_),
        upper_(end_) {
    options_.snapshot = snapshot;
    options_.iterate_lower_bound = &lower_;
    options_.iterate_upper_bound = &upper_;
    options_.fill_cache = cache == CacheUse::kFill;
    options_.readahead_size = 0;  // most clients want a few blocks
    it_.reset(db->NewIterator(options_));
  }
  RocksCursor(const RocksCursor&) = delete;
  RocksCursor& operator=(const RocksCursor&) = delete;

  void Seek(absl::string_view key) override {
    // Walks seek once for each slot, and would pass the same deleted values.
    if (!reverse_ && !from_.empty() && status_.ok() && key > from_ &&
        (!valid_ || key <= key_))
      return;
    from_.assign(key.data(), key.size());
    if (!status_.ok() || PinsReplacedFiles()) Renew();
    GoThere();
    if (status_.ok()) return;
    Renew();
    GoThere();
  }
  void Next() override {
    from_.assign(key_.data(), key_.size());
    if (!PinsReplacedFiles()) {
      ReadWatch::Begin();
      reverse_ ? it_->Prev() : it_->Next();
      Show();
      if (status_.ok()) return;
    }
    if (!reverse_) from_.push_back('\0');  // the first key that may follow
    Renew();
    GoThere();
  }
  bool Valid() const override { return valid_; }
  absl::string_view key() const override { return key_; }
  absl::string_view value() const override { return value_; }
  absl::Status status() const override { return status_; }

 private:
  // An iterator that has met an error does not read that block again.
  void Renew() { it_.reset(db_->NewIterator(options_)); }
  // An iterator keeps all files of its time on the disk. Beside a compaction, a
  // long scan would need as much space again as the store.
  bool PinsReplacedFiles() {
    constexpr size_t kBytesPerCheck = 256 << 10;
    if (unchecked_bytes_ < kBytesPerCheck ||
        KV739_PLANTED(D7_long_scan_keeps_replaced_files)) {
      return false;
    }
    unchecked_bytes_ = 0;
    uint64_t current = 0;
    std::string own;
    return db_->GetIntProperty(
               rocksdb::DB::Properties::kCurrentSuperVersionNumber, &current) &&
           it_->GetProperty("rocksdb.iterator.super-version-number", &own)
               .ok() &&
           own != std::to_string(current);
  }
  void GoThere() {
    ReadWatch::Begin();
    if (reverse_) {
      it_->SeekForPrev(from_);
      if (it_->Valid() && it_->key() == from_) it_->Prev();
    } else {
      it_->Seek(from_);
    }
    Show();
  }
  void Show() {
    const bool all_read = ReadWatch::AllRead();
    valid_ = it_->Valid() && all_read;
    if (valid_) {
      status_ = absl::OkStatus();
      key_ = Shown(ToView(it_->key()));
      value_ = Shown(ToView(it_->value()));
      unchecked_bytes_ += key_.size() + value_.size();
      return;
    }
    status_ = ToReadStatus(it_->status());
    if (status_.ok() && !all_read) status_ = ReadWatch::Error();
  }

  rocksdb::DB* const db_;
  const bool reverse_;
  const std::string begin_;
  const std::string end_;
  const rocksdb::Slice lower_;
  const rocksdb::Slice upper_;
  rocksdb::ReadOptions options_;
  std::unique_ptr<rocksdb::Iterator> it_;
  std::string from_;  // where it was sent, or stood, last
  size_t unchecked_bytes_ = 0;
  bool valid_ = false;
  absl::Status status_;
  Shown key_;
  Shown value_;
};

class RocksView : public View {
 public:
  RocksView(rocksdb::DB* db, CompactionRoom* room)
      : db_(db), room_(room), snapshot_(db->GetSnapshot()) {}
  ~RocksView() override {
    db_->ReleaseSnapshot(snapshot_);
    room_->CloseView(opened_);
  }
  RocksView(const RocksView&) = delete;
  RocksView& operator=(const RocksView&) = delete;

  absl::StatusOr<bool> Get(absl::string_view key,
                           std::string* value) const override {
    rocksdb::ReadOptions options;
    options.snapshot = snapshot_;
    return RocksGet(db_, options, key, value);
  }

  std::unique_ptr<Cursor> NewCursor(absl::string_view begin,
                                    absl::string_view end,
                                    CacheUse cache) const override {
    return std::make_unique<RocksCursor>(db_, snapshot_, begin, end, cache,
                                         /*reverse=*/false);
  }
  std::unique_ptr<Cursor> NewReverseCursor(absl::string_view begin,
                                           absl::string_view end,
                                           CacheUse cache) const override {
    return std::make_unique<RocksCursor>(db_, snapshot_, begin, end, cache,
                                         /*reverse=*/true);
  }

  RangeEstimate Estimate(absl::string_view begin,
                         absl::string_view end) const override;

 private:
  rocksdb::DB* const db_;
  CompactionRoom* const room_;
  const CompactionRoom::Clock::time_point opened_ = room_->OpenView();
  const rocksdb::Snapshot* const snapshot_;
};

// From the sizes of memtables and of parts of files, and from what the files
// say of their average records.
RangeEstimate RocksView::Estimate(absl::string_view begin,
                                  absl::string_view end) const {
  RangeEstimate estimate;
  const rocksdb::Range range(ToSlice(begin), ToSlice(end));
  db_->GetApproximateMemTableStats(range, &estimate.keys, &estimate.bytes);
  uint64_t file_bytes = 0;
  rocksdb::TablePropertiesCollection files;
  if (!db_->GetApproximateSizes(&range, 1, &file_bytes).ok() ||
      !db_->GetPropertiesOfTablesInRange(db_->DefaultColumnFamily(), &range, 1,
                                         &files)
           .ok()) {
    return estimate;  // of the memtables alone; it is no more than a hint
  }
  double stored = 0;
  double raw = 0;
  double keys = 0;
  for (const auto& [name, file] : files) {
    stored += static_cast<double>(file->data_size);
    raw += static_cast<double>(file->raw_key_size + file->raw_value_size);
    keys += static_cast<double>(file->num_entries);
  }
  if (stored > 0) {
    const double part = static_cast<double>(file_bytes) / stored;
    estimate.keys += static_cast<uint64_t>(keys * part);
    estimate.bytes += static_cast<uint64_t>(raw * part);
    if (raw > stored) {
      estimate.saved = static_cast<uint64_t>((raw - stored) * part);
    }
  }
  return estimate;
}

}  // namespace

std::unique_ptr<View> NewRocksView(rocksdb::DB* db, CompactionRoom* room) {
  return std::make_unique<RocksView>(db, room);
}

absl::StatusOr<bool> RocksGet(rocksdb::DB* db,
                              const rocksdb::ReadOptions& options,
                              absl::string_view key, std::string* value) {
  rocksdb::Status status;
  for (int tries = 0; tries < 2; ++tries) {
    status = db->Get(options, db->DefaultColumnFamily(), ToSlice(key), value);
    if (status.ok()) return true;
    if (status.IsNotFound()) return false;
  }
  return ToReadStatus(status);
}

}  // namespace kv739::kv

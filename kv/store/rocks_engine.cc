// Engine on RocksDB. Facts of RocksDB that this file relies on:
// - With its log off, a WriteBatch of one column family is in one memtable,
//   memtables are flushed in order, and a flush is installed atomically: what
//   a crash leaves is the state after some earlier batch, never a part of one.
// - kPersistedTier reads then skip the memtables: what they find is durable.
// - no_slowdown turns every wait for the disk into Status::Incomplete.
#include <rocksdb/cache.h>
#include <rocksdb/db.h>
#include <rocksdb/filter_policy.h>
#include <rocksdb/sst_file_manager.h>
#include <rocksdb/table.h>

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <filesystem>
#include <memory>
#include <mutex>
#include <set>
#include <string>
#include <system_error>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "kv/store/compaction_room.h"
#include "kv/store/engine.h"
#include "kv/store/range_set.h"
#include "kv/store/rocks_block_policy.h"
#include "kv/store/rocks_compaction.h"
#include "kv/store/rocks_direct_write.h"
#include "kv/store/rocks_encryption.h"
#include "kv/store/rocks_errors.h"
#include "kv/store/rocks_file_system.h"
#include "kv/store/rocks_garbage.h"
#include "kv/store/rocks_ingestion.h"
#include "kv/store/rocks_log.h"
#include "kv/store/rocks_manifest.h"
#include "kv/store/rocks_multi_get.h"
#include "kv/store/rocks_support.h"
#include "kv/store/rocks_version.h"
#include "kv/store/rocks_view.h"
#include "raft/planted.h"

namespace kv739::kv {
namespace {

namespace fs = std::filesystem;

constexpr int kMaxWriteBuffers = 4;
// Every flush makes a file, and there is one every few seconds under load. When
// so many are there they are merged with all of the level below, so that more
// of them mean less work for each write; a read asks the filter of each.
constexpr int kMaxNewFiles = 20;
constexpr int kMaxNewFilesWithLowMemory = 8;
constexpr uint64_t kBacklogBytes = 256 << 20;
// While compactions find no room on the disk; every read asks all of them.
constexpr int kMaxFilesWithoutRoom = 400;
constexpr char kFirstManifest[] = "MANIFEST-000001";
constexpr char kNewFilesProperty[] = "rocksdb.num-files-at-level0";
constexpr double kBloomBitsPerKey = 10;  // 1 % false positives
// A write reads what it replaces, and all of the block that has it.
constexpr size_t kBlockBytes = 4 << 10;
// A store that is smaller has one level below the newest files: these are
// merged with all of it, which with so many of them rewrites less than one
// more level in between would. Merging takes up to as much free space.
constexpr uint64_t kLevelBaseBytes = uint64_t{4} << 30;
constexpr size_t kBatchReserveBytes = 64 << 10;
constexpr size_t kBytesPerSync = 1 << 20;
// A merge leaves gigabytes to delete. A disk that is told of them all at once
// (mounted with "discard") serves nobody for seconds.
constexpr int64_t kDeletedPerSecond = 128 << 20;
constexpr uint64_t kDeletedAtOnce = 8 << 20;
// Of all files. What is more goes without waiting.
constexpr double kMaxTrashShare = 0.6;
constexpr size_t kInfoLogBytes = 16 << 20;
constexpr size_t kInfoLogFiles = 4;

absl::Status CreateDirectories(const std::string& dir) {
  std::error_code error;
  fs::create_directories(dir, error);
  if (!error) return absl::OkStatus();
  const std::string what = absl::StrCat(dir, ": ", error.message());
  return error.value() == ENOSPC || error.value() == EDQUOT
             ? absl::ResourceExhaustedError(what)
             : absl::InternalError(what);
}

class RocksBatch : public Batch {
 public:
  void Put(absl::string_view key, absl::string_view value) override {
    Note(batch_.Put(ToSlice(key), ToSlice(value)));
  }
  void Delete(absl::string_view key) override {
    Note(batch_.Delete(ToSlice(key)));
  }
  void DeleteRange(absl::string_view begin, absl::string_view end) override {
    Note(batch_.DeleteRange(ToSlice(begin), ToSlice(end)));
  }
  void Clear() override {
    batch_.Clear();
    error_ = absl::OkStatus();
  }
  uint64_t bytes() const override { return batch_.GetDataSize(); }

  rocksdb::WriteBatch* batch() { return &batch_; }
  // Of the first change that could not be taken up (a key over 4 GiB).
  const absl::Status& error() const { return error_; }

 private:
  void Note(const rocksdb::Status& status) { error_.Update(ToStatus(status)); }

  rocksdb::WriteBatch batch_{kBatchReserveBytes};
  absl::Status error_;
};

class RocksEngine : public Engine {
 public:
  RocksEngine(std::unique_ptr<rocksdb::Env> env,
              std::unique_ptr<rocksdb::DB> db,
              std::shared_ptr<CompactionRoom> room,
              std::shared_ptr<RocksErrors> errors)
      : env_(std::move(env)),
        room_(std::move(room)),
        errors_(std::move(errors)),
        db_(std::move(db)) {
    write_options_.disableWAL = true;
    write_options_.no_slowdown = true;
  }

  // What cannot be flushed is applied again from the log, so an error here is
  // no loss.
  ~RocksEngine() override {
    db_->Flush(rocksdb::FlushOptions()).PermitUncheckedError();
    db_->Close().PermitUncheckedError();
    room_->AwaitJobs();
  }

  std::unique_ptr<Batch> NewBatch() override {
    return std::make_unique<RocksBatch>();
  }

  absl::Status Apply(Batch* batch) override {
    absl::Status error = errors_->error();
    if (!error.ok()) return error;
    auto* rocks = static_cast<RocksBatch*>(batch);
    if (!rocks->error().ok()) return rocks->error();
    if (HasFiles(max_files_for_writes_)) {
      return absl::ResourceExhaustedError(
          "too many files are waiting for compaction");
    }
    return ToStatus(db_->Write(write_options_, rocks->batch()));
  }

  absl::Status ApplySorted(
      absl::FunctionRef<void(Batch* batch)> fill) override {
    absl::Status error = errors_->error();
    if (!error.ok()) return error;
    if (HasFiles(max_direct_files_)) {
      return absl::UnavailableError(
          "too many files are waiting for compaction");
    }
    return WriteDirectly(
        db_.get(), [this] { return errors_->error(); }, fill);
  }

  absl::StatusOr<bool> Get(absl::string_view key,
                           std::string* value) const override {
    return RocksGet(db_.get(), rocksdb::ReadOptions(), key, value);
  }

  void ReadTogether(absl::Span<KeyRead> reads) const override {
    multi_get_.Read(db_.get(), reads);
  }

  void ReadCached(absl::Span<KeyRead> reads) const override {
    RocksMultiGet::ReadCached(db_.get(), reads);
  }

  std::unique_ptr<View> NewView() const override {
    return NewRocksView(db_.get(), room_.get());
  }

  // Apply() can still lack room afterwards, because the flush adds a file.
  absl::Status Flush() override {
    errors_->WaitForCompactions([this] {
      return HasFiles(max_files_for_writes_) && !room_->lacking();
    });
    absl::Status status = ToStatus(db_->Flush(rocksdb::FlushOptions()));
    return status.ok() ? errors_->error() : status;
  }

  Backlog backlog() const override {
    if (room_->lacking() &&
        (low_memory_ || NewFiles() >= kMaxFilesWithoutRoom / 4)) {
      return Backlog::kNoSpace;
    }
    if (!low_memory_) return Backlog::kNone;
    uint64_t bytes = 0;
    db_->GetIntProperty(
        rocksdb::DB::Properties::kEstimatePendingCompactionBytes, &bytes);
    return bytes > kBacklogBytes || HasFiles(kMaxNewFilesWithLowMemory + 2)
               ? Backlog::kBehind
               : Backlog::kNone;
  }

  uint64_t file_bytes() const override {
    uint64_t bytes = 0;
    db_->GetIntProperty(rocksdb::DB::Properties::kLiveSstFilesSize, &bytes);
    return bytes;
  }

  uint64_t LargestFileBytes() const override {
    std::vector<rocksdb::LiveFileMetaData> files;
    db_->GetLiveFilesMetaData(&files);
    uint64_t bytes = 0;
    for (const auto& file : files) bytes = std::max(bytes, file.size);
    return bytes;
  }

  absl::StatusOr<Garbage> EstimateGarbage(const View& live) const override {
    return EstimateRocksGarbage(db_.get(), live);
  }

  absl::Status Compact() override {
    absl::Status error = errors_->error();
    if (!error.ok()) return error;
    const absl::StatusOr<Garbage> garbage = EstimateGarbage(*NewView());
    // The compaction itself would stop the store at that block.
    if (absl::IsDataLoss(garbage.status())) errors_->Set(garbage.status());
    if (!garbage.ok()) return garbage.status();
    const auto live_bytes = static_cast<uint64_t>(
        (1 - garbage->share) * static_cast<double>(file_bytes()));
    return CompactInSteps(db_.get(), room_.get(), live_bytes, [this] {
      errors_->CountCompaction();
      return errors_->error();
    });
  }

  void StopCompacting() override { room_->Stop(); }

  bool HasPendingTables() const override {
    std::vector<rocksdb::LiveFileMetaData> files;
    db_->GetLiveFilesMetaData(&files);
    return std::ranges::any_of(
        files, [&](const auto& file) { return room_->IsPending(file.name); });
  }

  // If a point read is the last user of a file, RocksDB deletes it only after
  // the next flush or compaction, and an idle or full store has neither.
  void DeleteObsoleteFiles() override {
    if (KV739_PLANTED(D7_point_read_keeps_replaced_files)) return;
    // After an error, RocksDB 7.8 itself disables and enables deletions.
    if (!errors_->error().ok()) return;
    const uint64_t compactions = errors_->compactions();
    uint64_t total = 0;
    db_->GetIntProperty(rocksdb::DB::Properties::kTotalSstFilesSize, &total);
    const std::pair state(compactions, total - std::min(total, file_bytes()));
    if (std::exchange(state_at_deletion_, state) == state) return;
    // Enabling deletions makes RocksDB look for obsolete files.
    if (db_->DisableFileDeletions().ok()) {
      EnableFileDeletions(db_.get()).PermitUncheckedError();
    }
  }

  absl::StatusOr<bool> GetDurable(absl::string_view key,
                                  std::string* value) const override {
    rocksdb::ReadOptions options;
    options.read_tier = rocksdb::kPersistedTier;
    return RocksGet(db_.get(), options, key, value);
  }

  absl::StatusOr<std::unique_ptr<Ingestion>> NewIngestion(
      absl::string_view begin, absl::string_view end,
      const std::string& dir) override {
    absl::StatusOr<RangeSet::Claim> claim = ingested_ranges_.Take(begin, end);
    if (!claim.ok()) return claim.status();
    if (absl::Status s = CreateDirectories(dir); !s.ok()) return s;
    {
      const std::lock_guard lock(cleaned_mutex_);
      if (!cleaned_.contains(dir)) {
        absl::Status status = RemoveIngestionFiles(dir);
        if (!status.ok()) return status;
        cleaned_.insert(dir);
      }
    }
    return NewRocksIngestion(
        db_.get(), [errors = errors_] { return errors->error(); },
        *std::move(claim), dir, ++ingestions_);
  }

  absl::Status background_error() const override { return errors_->error(); }

 private:
  int NewFiles() const {
    std::string files;
    int count = 0;
    db_->GetProperty(kNewFilesProperty, &files);
    return absl::SimpleAtoi(files, &count) ? count : 0;
  }

  // So many new files that compactions are behind. Where they find no room on
  // the disk, more are allowed.
  bool HasFiles(int limit) const {
    return NewFiles() >= (room_->lacking() ? kMaxFilesWithoutRoom : limit);
  }

  const std::unique_ptr<rocksdb::Env> env_;
  const std::shared_ptr<CompactionRoom> room_;
  const std::shared_ptr<RocksErrors> errors_;
  const std::unique_ptr<rocksdb::DB> db_;
  // With this many new files RocksDB's compaction is behind. Table files are
  // taken over whatever their number; memtables are not flushed then, so that
  // writers wait.
  const int max_direct_files_ =
      2 * db_->GetOptions().level0_file_num_compaction_trigger;
  const bool low_memory_ = max_direct_files_ < 2 * kMaxNewFiles;
  // Batches wait as well then; with low memory, at once.
  const int max_files_for_writes_ = max_direct_files_ + (low_memory_ ? 0 : 4);
  rocksdb::WriteOptions write_options_;
  mutable RocksMultiGet multi_get_;
  // The number of compactions, and the bytes of replaced files still in use.
  std::pair<uint64_t, uint64_t> state_at_deletion_;
  RangeSet ingested_ranges_;
  std::atomic<uint64_t> ingestions_{0};
  std::mutex cleaned_mutex_;
  std::set<std::string> cleaned_;  // directories; under cleaned_mutex_
};

rocksdb::BlockBasedTableOptions TableOptions(const EngineOptions& options) {
  rocksdb::BlockBasedTableOptions table;
  table.block_cache = Watched(rocksdb::NewLRUCache(options.block_cache_bytes));
  table.block_size = kBlockBytes;
  // Every accepted version reads these. The default of RocksDB 9 is format 6.
  table.format_version = 5;
  table.checksum = rocksdb::kXXH3;
  table.filter_policy.reset(rocksdb::NewBloomFilterPolicy(kBloomBitsPerKey));
  // All files are open at all times, and every read needs their indexes and
  // filters, some three bytes for each key: they stay, counted as a part of the
  // cache, and are not looked for in it.
  table.cache_index_and_filter_blocks = true;
  table.metadata_cache_options.top_level_index_pinning =
      rocksdb::PinningTier::kAll;
  table.metadata_cache_options.unpartitioned_pinning =
      rocksdb::PinningTier::kAll;
  table.data_block_index_type =
      rocksdb::BlockBasedTableOptions::kDataBlockBinaryAndHash;
  table.flush_block_policy_factory = NewBlockPolicy();
  if (options.low_memory) {  // a seek then reads only the blocks that it needs
    table.index_type =
        rocksdb::BlockBasedTableOptions::kBinarySearchWithFirstKey;
  }
  return table;
}

rocksdb::Options MakeOptions(const std::string& dir, rocksdb::Env* env,
                             const EngineOptions& options) {
  rocksdb::Options o;
  o.create_if_missing = true;
  o.env = env;
  // With files of its own it keeps its log there too.
  if (options.env == nullptr) {
    o.info_log = std::make_shared<RocksLog>(dir, kInfoLogBytes);
  }
  o.table_factory.reset(
      rocksdb::NewBlockBasedTableFactory(TableOptions(options)));
  o.write_buffer_size = options.write_buffer_bytes;
  o.max_write_buffer_number = kMaxWriteBuffers;
  // Universal compaction was no faster, and files of their own for large
  // values cost more than they saved.
  o.level_compaction_dynamic_level_bytes = true;
  o.max_bytes_for_level_base = kLevelBaseBytes;
  o.level0_file_num_compaction_trigger = kMaxNewFiles;
  if (options.low_memory) {
    o.level0_file_num_compaction_trigger = kMaxNewFilesWithLowMemory;
    o.max_write_buffer_number = 2;
    o.target_file_size_base = options.write_buffer_bytes;
    o.max_bytes_for_level_base = 8 * options.write_buffer_bytes;
  }
  // Before that RocksEngine lets writers wait, which knows why.
  o.level0_slowdown_writes_trigger = kMaxFilesWithoutRoom;
  o.level0_stop_writes_trigger = kMaxFilesWithoutRoom;
  // Level 0, then the levels that are in use. A file of level 0 lives for
  // seconds. The last level is written anew with every compaction of a store
  // that is small: zstd there was a third of the work of all compactions.
  o.compression_per_level = {rocksdb::kNoCompression, rocksdb::kLZ4Compression};
  // Many range tombstones are slow to read without this; also no open() on
  // the path of a read.
  o.max_open_files = -1;
  // One flush and one compaction at a time. Several of a kind meet bugs of
  // RocksDB 7.8 (docs/internals/dependencies.md).
  o.max_background_jobs = 2;
  o.sst_partitioner_factory = NewStepPartitioner();
  // A sync of the WAL waits for all that is queued at the disk.
  o.bytes_per_sync = kBytesPerSync;
  o.strict_bytes_per_sync = true;
  o.sst_file_manager.reset(rocksdb::NewSstFileManager(
      env, /*info_log=*/nullptr, /*trash_dir=*/"", kDeletedPerSecond,
      /*delete_existing_trash=*/true, /*status=*/nullptr, kMaxTrashShare,
      kDeletedAtOnce));
  // Nothing reads that file, and its error does not tell a full disk.
  o.fail_if_options_file_error = false;
  // The log is off. These are RocksDB's defaults, written down because
  // nothing here is right with other values.
  o.two_write_queues = false;
  o.unordered_write = false;
  o.enable_pipelined_write = false;
  o.recycle_log_file_num = 0;
  o.wal_bytes_per_sync = 0;
  o.avoid_flush_during_shutdown = false;
  o.paranoid_checks = true;
  o.max_log_file_size = kInfoLogBytes;
  o.keep_log_file_num = kInfoLogFiles;
  o.stats_persist_period_sec = 0;
  return o;
}

// What RocksDB made of the options that correctness rests on.
absl::Status CheckOptions(const rocksdb::DB& db) {
  const rocksdb::Options o = db.GetOptions();
  const bool good = !o.two_write_queues && !o.unordered_write &&
                    !o.enable_pipelined_write && o.recycle_log_file_num == 0 &&
                    o.wal_bytes_per_sync == 0 && o.paranoid_checks &&
                    o.max_open_files == -1 && !o.inplace_update_support &&
                    o.max_background_jobs == 2 && o.max_subcompactions == 1;
  return good ? absl::OkStatus()
              : absl::InternalError(
                    "RocksDB changed an option that correctness depends on");
}

// RocksDB makes a new store where CURRENT is missing; over the files of an
// old one that would be a loss without a word. Where the first manifest is
// alone, the store was never finished: each opening begins a new manifest
// before the store holds anything.
absl::Status CheckDirectory(const std::string& dir) {
  if (absl::Status s = CreateDirectories(dir); !s.ok()) return s;
  std::error_code error;
  if (fs::exists(fs::path(dir) / "CURRENT", error)) return absl::OkStatus();
  for (fs::directory_iterator it(dir, error), end; !error && it != end;
       it.increment(error)) {
    const std::string name = it->path().filename();
    if (absl::EndsWith(name, ".sst") ||
        (absl::StartsWith(name, "MANIFEST-") && name != kFirstManifest)) {
      return absl::DataLossError(
          absl::StrCat(dir, ": found ", name, " but no CURRENT file"));
    }
  }
  return error ? absl::InternalError(absl::StrCat(dir, ": ", error.message()))
               : absl::OkStatus();
}

// Of a store that was never written to, a view has the number 0, and so have
// the entries of a file that is ingested there. A compaction of RocksDB 7.8
// drops them while there is such a view.
absl::Status BeginSequence(rocksdb::DB* db) {
  if (db->GetLatestSequenceNumber() > 0) return absl::OkStatus();
  rocksdb::WriteOptions options;
  options.disableWAL = true;
  return ToStatus(db->Delete(options, ""));
}

// RocksDB tells a lock that is held by its text alone.
bool IsLocked(const rocksdb::Status& status) {
  const std::string what = status.ToString();
  return status.IsIOError() &&
         (absl::StrContains(what, "lock hold by current process") ||
          (absl::StrContains(what, "While lock file") &&
           absl::StrContains(what, "temporarily unavailable")));
}

absl::Status OpenError(const std::string& dir, const rocksdb::Status& status) {
  const std::string what = dir + ": " + WithoutKeys(status.ToString());
  if (IsLocked(status)) return absl::FailedPreconditionError(what);
  // A file that CURRENT or the manifest names is not there.
  if (status.IsCorruption() || status.IsPathNotFound()) {
    return absl::DataLossError(what);
  }
  return absl::Status(ToStatus(status).code(), what);
}

}  // namespace

absl::StatusOr<std::unique_ptr<Engine>> OpenRocksEngine(
    const std::string& dir, const EngineOptions& options) {
  absl::Status status = CheckDirectory(dir);
  if (!status.ok()) return status;
  auto room = std::make_shared<CompactionRoom>(options.space);
  auto errors = std::make_shared<RocksErrors>(room);
  const auto files = std::make_shared<RocksFileSystem>(
      (options.env != nullptr ? options.env : rocksdb::Env::Default())
          ->GetFileSystem(),
      dir, room);
  std::unique_ptr<rocksdb::Env> env = NewSteppingEnv(
      rocksdb::NewCompositeEnv(WithEncryption(files, options.keys, room.get())),
      room);
  rocksdb::Options rocks = MakeOptions(dir, env.get(), options);
  rocks.listeners.push_back(errors);
  rocksdb::DB* raw = nullptr;
  rocksdb::Status opened = rocksdb::DB::Open(rocks, dir, &raw);
  if (opened.IsCorruption()) {
    const absl::StatusOr<bool> replaced = ReplaceNewerKeyTypes(env.get(), dir);
    if (!replaced.ok()) return replaced.status();
    if (*replaced) opened = rocksdb::DB::Open(rocks, dir, &raw);
  }
  if (!opened.ok()) return OpenError(dir, opened);
  std::unique_ptr<rocksdb::DB> db(raw);
  status = CheckOptions(*db);
  if (status.ok()) status = RemoveDirectWrite(db.get());
  if (status.ok()) status = BeginSequence(db.get());
  if (!status.ok()) return status;
  return std::make_unique<RocksEngine>(std::move(env), std::move(db),
                                       std::move(room), std::move(errors));
}

}  // namespace kv739::kv

// What forms of RocksDB's files cost, for a store that outgrows its caches:
//
//   table_bench DIR [KEYS [VALUE_BYTES]]
//
// For each form: CPU to merge a fifth of new values into the store, room on the
// disk, and CPU to read a key that only the page cache has.
#include <rocksdb/cache.h>
#include <rocksdb/db.h>
#include <rocksdb/env.h>
#include <rocksdb/filter_policy.h>
#include <rocksdb/sst_file_writer.h>
#include <rocksdb/table.h>

#include <array>
#include <cstdint>
#include <cstdlib>
#include <ctime>
#include <filesystem>
#include <fstream>
#include <limits>
#include <memory>
#include <random>
#include <string>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "kv/base/coding.h"
#include "kv/format/records.h"
#include "kv/format/stored_value.h"
#include "kv/store/engine.h"

namespace kv739::kv {
namespace {

struct Form {
  const char* name = "";
  rocksdb::CompressionType compression = rocksdb::kLZ4Compression;
  size_t block_bytes = 4 << 10;
  bool values_apart = false;
  bool filters = true;
  bool fill_cache = true;
  bool mapped = false;
};

constexpr std::array kForms = {
    Form{.name = "LZ4"},
    Form{.name = "not compressed", .compression = rocksdb::kNoCompression},
    Form{.name = "zstd", .compression = rocksdb::kZSTD},
    Form{.name = "blocks of 1 KiB", .block_bytes = 1 << 10},
    Form{.name = "values apart", .values_apart = true},
    Form{.name = "no filters", .filters = false},
    Form{.name = "blocks not cached", .fill_cache = false},
    Form{.name = "mapped", .mapped = true},
};
// New files above the merged ones, each with every so manyth key.
constexpr uint64_t kNewFiles = 10;
constexpr uint64_t kStride = 5 * kNewFiles;
constexpr int kRounds = 20;
constexpr int kBatchesOfRound = 200;

void Check(const rocksdb::Status& status) {
  if (status.ok()) return;
  absl::FPrintF(stderr, "table_bench: %s\n", status.ToString());
  std::_Exit(1);
}

double CpuMicros() {
  return 1e6 * static_cast<double>(std::clock()) / CLOCKS_PER_SEC;
}

class Store {
 public:
  Store(const Form& form, const std::string& dir, uint64_t keys,
        uint64_t value_bytes)
      : form_(form),
        dir_(absl::StrCat(dir, "/", form.name)),
        keys_(keys),
        value_bytes_(value_bytes) {
    rocksdb::BlockBasedTableOptions table;
    table.block_cache = rocksdb::NewLRUCache(keys * value_bytes / 16);
    table.block_size = form.block_bytes;
    table.data_block_index_type =
        rocksdb::BlockBasedTableOptions::kDataBlockBinaryAndHash;
    if (form.filters)
      table.filter_policy.reset(rocksdb::NewBloomFilterPolicy(10));
    options_.table_factory.reset(rocksdb::NewBlockBasedTableFactory(table));
    options_.create_if_missing = options_.error_if_exists = true;
    options_.disable_auto_compactions = true;
    options_.num_levels = 2;
    options_.compression = form.compression;
    options_.enable_blob_files = form.values_apart;
    options_.enable_blob_garbage_collection = form.values_apart;
    options_.allow_mmap_reads = form.mapped;
    rocksdb::DB* db = nullptr;
    Check(rocksdb::DB::Open(options_, dir_, &db));
    db_.reset(db);
    options_.compression = rocksdb::kNoCompression;  // of new files
    Ingest(0, 1);
    Merge();  // gives the files their form
    merge_micros_ = Merge();
    for (const auto& file : std::filesystem::directory_iterator(dir_)) {
      bytes_ += file.file_size();
    }
    AddNewFiles();
  }
  ~Store() {
    db_.reset();
    Check(rocksdb::DestroyDB(dir_, options_));
  }
  Store(const Store&) = delete;
  Store& operator=(const Store&) = delete;

  // The system may have dropped them while the other stores were made.
  void BringFilesIntoMemory() const {
    for (const auto& file : std::filesystem::directory_iterator(dir_)) {
      std::ifstream(file.path())
          .ignore(std::numeric_limits<std::streamsize>::max());
    }
  }

  void ReadBatch() {
    std::array<std::string, kMaxReadTogether> names;
    std::array<rocksdb::Slice, kMaxReadTogether> keys;
    std::array<rocksdb::PinnableSlice, kMaxReadTogether> values;
    std::array<rocksdb::Status, kMaxReadTogether> statuses;
    for (size_t n = 0; n < keys.size(); ++n)
      keys[n] = names[n] = Key(random_() % keys_);
    rocksdb::ReadOptions options;
    options.fill_cache = form_.fill_cache;
    const double start = CpuMicros();
    db_->MultiGet(options, db_->DefaultColumnFamily(), keys.size(), keys.data(),
                  values.data(), statuses.data());
    read_micros_ += CpuMicros() - start;
    reads_ += keys.size();
    for (const rocksdb::Status& status : statuses) Check(status);
  }

  void Print() const {
    absl::PrintF("| %s | %.2f | %d | %.1f |\n", form_.name,
                 merge_micros_ / static_cast<double>(keys_), bytes_ / keys_,
                 read_micros_ / static_cast<double>(reads_));
  }

 private:
  // As long as those of `kv739 bench` in the store, and as far apart.
  static std::string Key(uint64_t number) {
    return absl::StrFormat("%027d", number * 4093);
  }

  void Ingest(uint64_t first, uint64_t stride) {
    const std::string path = dir_ + "/new.tmp";
    rocksdb::SstFileWriter writer(rocksdb::EnvOptions(), options_, nullptr,
                                  /*invalidate_page_cache=*/false);
    Check(writer.Open(path));
    std::string value;
    std::string record;
    for (uint64_t number = first; number < keys_; number += stride) {
      value.clear();
      while (value.size() < value_bytes_) AppendFixed64(&value, random_());
      const std::string key = Key(number);
      EncodeValueRecord(key, {number << 16, value}, &record);
      Check(writer.Put(key, record));
    }
    Check(writer.Finish());
    rocksdb::IngestExternalFileOptions options;
    options.move_files = true;
    Check(db_->IngestExternalFile({path}, options));
  }
  void AddNewFiles() {
    for (uint64_t file = 0; file < kNewFiles; ++file) Ingest(file, kStride);
  }
  double Merge() {
    AddNewFiles();
    const double start = CpuMicros();
    Check(db_->CompactRange({}, nullptr, nullptr));
    return CpuMicros() - start;
  }

  const Form form_;
  const std::string dir_;
  const uint64_t keys_;
  const uint64_t value_bytes_;
  std::mt19937_64 random_{keys_};
  rocksdb::Options options_;
  std::unique_ptr<rocksdb::DB> db_;
  double merge_micros_ = 0;
  double read_micros_ = 0;
  uint64_t reads_ = 0;
  uint64_t bytes_ = 0;
};

void Compare(const std::string& dir, uint64_t keys, uint64_t value_bytes) {
  Check(rocksdb::Env::Default()->CreateDirIfMissing(dir));
  std::vector<std::unique_ptr<Store>> stores;
  stores.reserve(kForms.size());
  for (const Form& form : kForms)
    stores.push_back(std::make_unique<Store>(form, dir, keys, value_bytes));
  for (const auto& store : stores) store->BringFilesIntoMemory();
  // In turn, so that a neighbour on the machine slows all alike.
  for (int round = 0; round < kRounds; ++round) {
    for (const auto& store : stores) {
      for (int n = 0; n < kBatchesOfRound; ++n) store->ReadBatch();
    }
  }
  absl::PrintF(
      "| form | merge, µs a key | bytes a key | read, µs "
      "|\n|---|---|---|---|\n");
  for (const auto& store : stores) store->Print();
}

}  // namespace
}  // namespace kv739::kv

int main(int argc, char** argv) {
  uint64_t keys = 3'000'000;
  uint64_t value_bytes = 32;
  if (argc < 2 || argc > 4 || (argc > 2 && !absl::SimpleAtoi(argv[2], &keys)) ||
      (argc > 3 && !absl::SimpleAtoi(argv[3], &value_bytes))) {
    absl::FPrintF(stderr, "usage: table_bench DIR [KEYS [VALUE_BYTES]]\n");
    return 2;
  }
  kv739::kv::Compare(argv[1], keys, value_bytes);
  return 0;
}

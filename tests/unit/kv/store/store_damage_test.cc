// Whatever a disk does to the files of a store, who goes over its keys gets all
// of them or an error, and never fewer. RocksDB's own iterators do not promise
// that: see kv/store/rocks_read_watch.h.
//
// A short run by default. KV739_DAMAGE_TRIALS and KV739_DAMAGE_SEED make it a
// long one, or another.
#include <gtest/gtest.h>
#include <rocksdb/db.h>
#include <rocksdb/env.h>
#include <rocksdb/sst_file_writer.h>
#include <rocksdb/table.h>

#include <algorithm>
#include <atomic>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <iostream>
#include <iterator>
#include <map>
#include <memory>
#include <random>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "absl/strings/str_format.h"
#include "kv/store/engine.h"
#include "kv/store/rocks_encryption.h"
#include "tests/support/security/test_keys.h"
#include "tests/unit/kv/apply/state_support.h"
#include "tests/unit/kv/store/faulty_files.h"

namespace kv739::kv {
namespace {

namespace fs = std::filesystem;
using Map = std::map<std::string, std::string>;
using Random = std::mt19937_64;

constexpr uint64_t kKeys = 4000;
constexpr uint64_t kBlockBytes = 1 << 10;
constexpr char kEnd[] = "l";

uint64_t FromEnvironment(const char* name, uint64_t otherwise) {
  const char* text = std::getenv(name);
  return text == nullptr ? otherwise : std::strtoull(text, nullptr, 10);
}

std::string Key(uint64_t number) { return absl::StrFormat("k%04d", number); }

// As hard as can be for an iterator: files of a few blocks on level 0 and
// several others, deleted ranges over parts of them, files that begin with one
// as those of snapshots do, and old versions that outlived compactions because
// somebody looked at them.
class StoreMaker {
 public:
  StoreMaker(std::string dir, uint64_t seed)
      : dir_(std::move(dir)), random_(seed) {
    options_.create_if_missing = true;
    options_.env = env_.get();
    options_.write_buffer_size = 1 << 20;
    options_.target_file_size_base = 24 << 10;
    options_.max_bytes_for_level_base = 96 << 10;
    options_.max_bytes_for_level_multiplier = 4;
    options_.level0_file_num_compaction_trigger = 5;
    options_.compression = rocksdb::kNoCompression;
    rocksdb::BlockBasedTableOptions table;
    table.block_size = kBlockBytes;
    options_.table_factory.reset(rocksdb::NewBlockBasedTableFactory(table));
    write_.disableWAL = true;
    rocksdb::DB* db = nullptr;
    Check(rocksdb::DB::Open(options_, dir_, &db));
    db_.reset(db);
  }

  Map Make() {
    std::vector<const rocksdb::Snapshot*> views;
    for (int round = 0; round < 80; ++round) {
      if (round % 8 == 3) views.push_back(db_->GetSnapshot());
      switch (random_() % 6) {
        case 0:
          DeleteRange();
          break;
        case 1:
          Ingest();
          break;
        default:
          Write();
      }
      if (random_() % 2 == 0) Check(db_->Flush(rocksdb::FlushOptions()));
      WaitForCompactions();
    }
    Check(db_->Flush(rocksdb::FlushOptions()));
    for (const rocksdb::Snapshot* view : views) db_->ReleaseSnapshot(view);
    rocksdb::ColumnFamilyMetaData files;
    db_->GetColumnFamilyMetaData(&files);
    for (const auto& level : files.levels) {
      std::cout << level.files.size() << " ";
    }
    std::cout << "files on the levels\n";
    Check(db_->Close());
    return std::move(now_);
  }

 private:
  static void Check(const rocksdb::Status& status) {
    if (!status.ok()) {
      std::cerr << status.ToString() << "\n";
      std::abort();
    }
  }
  uint64_t Property(const std::string& name) const {
    uint64_t value = 0;
    db_->GetIntProperty(name, &value);
    return value;
  }
  // So that one seed gives one store.
  void WaitForCompactions() const {
    using P = rocksdb::DB::Properties;
    while (Property(P::kNumRunningCompactions) > 0 ||
           Property(P::kCompactionPending) > 0 ||
           Property(P::kNumRunningCompactions) > 0) {
      std::this_thread::yield();
    }
  }
  std::string Value() {
    return std::string(20 + random_() % 200, 'a' + random_() % 26) +
           std::to_string(random_());
  }
  std::pair<uint64_t, uint64_t> Range() {
    const uint64_t begin = random_() % kKeys;
    return {begin, std::min(kKeys, begin + 1 + random_() % 400)};
  }
  void Forget(uint64_t begin, uint64_t end) {
    now_.erase(now_.lower_bound(Key(begin)), now_.lower_bound(Key(end)));
  }

  void Write() {
    rocksdb::WriteBatch batch;
    for (int i = 0; i < 200; ++i) {
      const std::string key = Key(random_() % kKeys);
      if (random_() % 8 == 0) {
        Check(batch.Delete(key));
        now_.erase(key);
      } else {
        Check(batch.Put(key, now_[key] = Value()));
      }
    }
    Check(db_->Write(write_, &batch));
  }
  void DeleteRange() {
    const auto [begin, end] = Range();
    Check(db_->DeleteRange(write_, db_->DefaultColumnFamily(), Key(begin),
                           Key(end)));
    Forget(begin, end);
  }
  void Ingest() {
    const auto [begin, end] = Range();
    const std::string path = dir_ + "/new";
    // As a server with low memory writes them.
    rocksdb::BlockBasedTableOptions table;
    table.block_size = kBlockBytes;
    table.index_type =
        rocksdb::BlockBasedTableOptions::kBinarySearchWithFirstKey;
    rocksdb::Options file_options = options_;
    file_options.table_factory.reset(rocksdb::NewBlockBasedTableFactory(table));
    rocksdb::SstFileWriter writer(rocksdb::EnvOptions(), file_options);
    Check(writer.Open(path));
    Forget(begin, end);
    Check(writer.DeleteRange(Key(begin), Key(end)));
    for (uint64_t i = begin; i < end; i += 1 + random_() % 4) {
      Check(writer.Put(Key(i), now_[Key(i)] = Value()));
    }
    Check(writer.Finish());
    rocksdb::IngestExternalFileOptions options;
    options.move_files = true;
    Check(db_->IngestExternalFile({path}, options));
  }

  const std::string dir_;
  Random random_;
  CompactionRoom room_{SpaceLedger::Unlimited()};
  const std::unique_ptr<rocksdb::Env> env_ = rocksdb::NewCompositeEnv(
      WithEncryption(rocksdb::FileSystem::Default(), test::TestKeys(), &room_));
  rocksdb::Options options_;
  rocksdb::WriteOptions write_;
  std::unique_ptr<rocksdb::DB> db_;
  Map now_;
};

// Goes over a store in all ways. Every step gives the right key, the right end
// or an error, which has `code`.
class Walker {
 public:
  Walker(const Engine& engine, const Map& expected, absl::StatusCode code,
         uint64_t seed)
      : engine_(engine), expected_(expected), code_(code), random_(seed) {}

  int errors() const { return errors_; }

  void GoOverAll() {
    auto at = expected_.begin();
    const absl::Status status = engine_.NewView()->Scan(
        "", kEnd, [&](absl::string_view key, absl::string_view value) {
          return Is(key, value, &at);
        });
    IsEnd(status, at);
  }

  // Each with a cursor of its own, as clients get them.
  void GoOverPages() {
    const std::unique_ptr<View> view = engine_.NewView();
    auto at = expected_.begin();
    std::string from;
    while (true) {
      const auto cursor = view->NewCursor(from, kEnd, CacheUse::kFill);
      uint64_t left = 1 + random_() % 100;
      for (cursor->Seek(from); cursor->Valid() && left > 0;
           cursor->Next(), --left) {
        if (!Is(cursor->key(), cursor->value(), &at)) return;
        from = std::string(cursor->key()) + '\0';
      }
      if (!cursor->Valid()) return IsEnd(cursor->status(), at);
    }
  }

  void Jump() {
    const std::unique_ptr<View> view = engine_.NewView();
    const auto cursor = view->NewCursor("", kEnd, CacheUse::kLeave);
    for (int i = 0; i < 40; ++i) {
      const std::string key = Key(random_() % kKeys);
      auto at = expected_.lower_bound(key);
      uint64_t left = random_() % 60;
      for (cursor->Seek(key); cursor->Valid() && left > 0;
           cursor->Next(), --left) {
        if (!Is(cursor->key(), cursor->value(), &at)) return;
      }
      if (!cursor->Valid()) IsEnd(cursor->status(), at);
    }
  }

  void Get() {
    for (int i = 0; i < 10; ++i) {
      std::vector<std::string> keys;
      for (size_t n = 0; n < kMaxReadTogether; ++n) {
        keys.push_back(Key(random_() % (kKeys / 40) * 40 + n));
      }
      std::sort(keys.begin(), keys.end());
      keys.erase(std::unique(keys.begin(), keys.end()), keys.end());
      std::vector<PinnableValue> values(keys.size());
      std::vector<KeyRead> reads;
      reads.reserve(keys.size());
      for (const std::string& key : keys) {
        reads.push_back({{key, HashKey(key)}, &values[reads.size()]});
      }
      engine_.ReadTogether(absl::MakeSpan(reads));
      for (const KeyRead& read : reads) {
        std::string value;
        auto found = engine_.Get(read.key.bytes, &value);
        const auto at = expected_.find(std::string(read.key.bytes));
        if (found.ok()) {
          EXPECT_EQ(*found, at != expected_.end()) << read.key.bytes;
          if (*found) {
            EXPECT_EQ(value, at->second);
          }
        } else {
          IsError(found.status());
        }
        if (!read.done) continue;
        EXPECT_EQ(read.found, at != expected_.end()) << read.key.bytes;
        if (read.found) {
          EXPECT_EQ(read.value->bytes(), absl::string_view(at->second));
        }
      }
    }
  }

  void All() {
    GoOverAll();
    GoOverPages();
    Jump();
    Get();
  }

 private:
  bool Is(absl::string_view key, absl::string_view value,
          Map::const_iterator* at) {
    const bool right =
        *at != expected_.end() && (*at)->first == key && (*at)->second == value;
    EXPECT_TRUE(right) << "at " << key << " instead of "
                       << (*at == expected_.end() ? "the end" : (*at)->first);
    if (right) ++*at;
    return right;
  }
  void IsEnd(const absl::Status& status, Map::const_iterator at) {
    if (!status.ok()) return IsError(status);
    EXPECT_TRUE(at == expected_.end())
        << std::distance(at, expected_.end()) << " keys are missing from "
        << at->first << " on";
  }
  void IsError(const absl::Status& status) {
    ++errors_;
    EXPECT_EQ(status.code(), code_) << status;
  }

  const Engine& engine_;
  const Map& expected_;
  const absl::StatusCode code_;
  Random random_;
  int errors_ = 0;
};

class StoreDamageTest : public ::testing::Test {
 protected:
  static void SetUpTestSuite() {
    store_ = new TempDir;
    expected_ = new Map(
        StoreMaker(store_->path(), FromEnvironment("KV739_DAMAGE_SEED", 739))
            .Make());
  }
  static void TearDownTestSuite() {
    delete store_;
    delete expected_;
  }
  static void CopyStore(const std::string& to) {
    fs::copy(store_->path(), to, fs::copy_options::recursive);
  }

  // One bit, anywhere in any table file or in the first block of one; says
  // which.
  static std::string Damage(const std::string& dir, Random* random) {
    std::vector<std::string> files;
    for (const auto& entry : fs::directory_iterator(dir)) {
      if (entry.path().extension() == ".sst") files.push_back(entry.path());
    }
    std::sort(files.begin(), files.end());
    const std::string& path = files[(*random)() % files.size()];
    // Nothing reads the zeros in the header of an encrypted file.
    const uint64_t first = test::TestsEncrypt() ? kFrameBytes : 0;
    const uint64_t size = fs::file_size(path) - first;
    const uint64_t offset =
        first + (*random)() % ((*random)() % 4 == 0 ? kBlockBytes : size);
    std::fstream file(path, std::ios::in | std::ios::out | std::ios::binary);
    file.seekg(offset);
    const char byte = static_cast<char>(file.get() ^ (1 << (*random)() % 8));
    file.seekp(offset);
    file.put(byte);
    return absl::StrFormat("byte %d of %s", offset,
                           fs::path(path).filename().string());
  }
  // A damaged copy.
  struct Trial {
    explicit Trial(uint64_t seed) : random(seed) { CopyStore(dir.path()); }
    absl::StatusOr<std::unique_ptr<Engine>> Open() const {
      EngineOptions options = SmallEngine();
      options.env = env.get();
      return OpenRocksEngine(dir.path(), options);
    }

    Random random;
    const TempDir dir;
    const std::shared_ptr<FaultyFiles> files = std::make_shared<FaultyFiles>();
    const std::unique_ptr<rocksdb::Env> env = rocksdb::NewCompositeEnv(files);
  };

  static TempDir* store_;
  static Map* expected_;
  const uint64_t seed_ = FromEnvironment("KV739_DAMAGE_SEED", 739);
  const uint64_t trials_ = FromEnvironment("KV739_DAMAGE_TRIALS", 40);
};
TempDir* StoreDamageTest::store_ = nullptr;
Map* StoreDamageTest::expected_ = nullptr;

TEST_F(StoreDamageTest, AWholeStoreHasAllKeys) {
  const Trial trial(seed_);
  const auto engine = trial.Open();
  ASSERT_TRUE(engine.ok()) << engine.status();
  Walker walker(**engine, *expected_, absl::StatusCode::kOk, seed_);
  for (int i = 0; i < 5; ++i) walker.All();
  EXPECT_EQ(walker.errors(), 0);
}

TEST_F(StoreDamageTest, ADamagedByteHidesNoKey) {
  std::atomic<int> refused{0};
  std::atomic<int> told{0};
  ForEachAtOnce(trials_, [&](int64_t number) {
    Trial trial(seed_ + number);
    SCOPED_TRACE(Damage(trial.dir.path(), &trial.random));
    const auto engine = trial.Open();
    if (!engine.ok()) {
      ++refused;
      EXPECT_EQ(engine.status().code(), absl::StatusCode::kDataLoss)
          << engine.status();
      return;
    }
    Walker walker(**engine, *expected_, absl::StatusCode::kDataLoss,
                  trial.random());
    walker.All();
    if (walker.errors() > 0) ++told;
  });
  std::cout << trials_ << " trials: " << refused << " refused to open, " << told
            << " told of it while read\n";
  EXPECT_GT(told, 0);
}

// RocksDB's own reading, without what the engine puts around it.
TEST_F(StoreDamageTest, ACompactionOfADamagedFileLosesNoKey) {
  std::atomic<int> failed{0};
  ForEachAtOnce(trials_, [&](int64_t number) {
    Trial trial(seed_ + number);
    SCOPED_TRACE(Damage(trial.dir.path(), &trial.random));
    CompactionRoom room(SpaceLedger::Unlimited());
    const auto env = rocksdb::NewCompositeEnv(
        WithEncryption(trial.files, test::TestKeys(), &room));
    rocksdb::Options options;
    options.env = env.get();
    options.disable_auto_compactions = true;
    options.target_file_size_base = 24 << 10;
    rocksdb::DB* raw = nullptr;
    if (!rocksdb::DB::Open(options, trial.dir.path(), &raw).ok()) return;
    std::unique_ptr<rocksdb::DB> db(raw);
    // A part, or the damage is found each time.
    const std::string begin = Key(trial.random() % kKeys);
    const std::string end = Key(trial.random() % kKeys);
    const rocksdb::Slice from(begin < end ? begin : end);
    const rocksdb::Slice to(begin < end ? end : begin);
    const bool compacted =
        db->CompactRange(rocksdb::CompactRangeOptions(), &from, &to).ok();
    db.reset();
    if (!compacted) ++failed;
    const auto engine = trial.Open();
    ASSERT_TRUE(engine.ok()) << engine.status();
    Walker walker(**engine, *expected_, absl::StatusCode::kDataLoss,
                  trial.random());
    walker.GoOverAll();
  });
  std::cout << trials_ << " trials: " << failed << " compactions failed\n";
  EXPECT_GT(failed, 0);
}

TEST_F(StoreDamageTest, NobodySeesThatAReadHasFailedOnce) {
  std::atomic<int> failed{0};
  ForEachAtOnce(trials_, [&](int64_t number) {
    SCOPED_TRACE(number);
    Trial trial(seed_ + number);
    const auto engine = trial.Open();
    ASSERT_TRUE(engine.ok()) << engine.status();
    trial.files->FailRead(static_cast<int64_t>(trial.random() % 600));
    Walker walker(**engine, *expected_, absl::StatusCode::kOk, trial.random());
    walker.All();
    EXPECT_EQ(walker.errors(), 0);
    if (trial.files->read_failed()) ++failed;
  });
  EXPECT_GT(failed, 0);
}

TEST_F(StoreDamageTest, ADiskThatCannotBeReadHidesNoKey) {
  std::atomic<int> told{0};
  ForEachAtOnce(trials_, [&](int64_t number) {
    SCOPED_TRACE(number);
    Trial trial(seed_ + number);
    const auto engine = trial.Open();
    ASSERT_TRUE(engine.ok()) << engine.status();
    trial.files->FailRead(static_cast<int64_t>(trial.random() % 600), true);
    Walker walker(**engine, *expected_, absl::StatusCode::kDataLoss,
                  trial.random());
    walker.All();
    if (walker.errors() > 0) ++told;
  });
  EXPECT_GT(told, 0);
}

}  // namespace
}  // namespace kv739::kv

// How the store spares its disk: blocks are read together, and large files go
// at a pace.
#include <gtest/gtest.h>
#include <rocksdb/env.h>
#include <rocksdb/file_system.h>

#include <array>
#include <filesystem>
#include <fstream>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <thread>
#include <utility>

#include "absl/strings/str_cat.h"
#include "kv/store/engine.h"
#include "kv/store/rocks_file_system.h"
#include "tests/unit/kv/apply/state_support.h"

namespace kv739::kv {
namespace {

using rocksdb::IODebugContext;
using rocksdb::IOOptions;
using rocksdb::IOStatus;

// Counts how often a MultiGet has to wait: once for all that was ordered.
class WatchedDisk : public rocksdb::FileSystemWrapper {
 public:
  WatchedDisk() : FileSystemWrapper(rocksdb::FileSystem::Default()) {}
  const char* Name() const override { return "watched"; }

  IOStatus NewRandomAccessFile(
      const std::string& path, const rocksdb::FileOptions& options,
      std::unique_ptr<rocksdb::FSRandomAccessFile>* file,
      IODebugContext* debug) override {
    IOStatus status = target()->NewRandomAccessFile(path, options, file, debug);
    if (status.ok()) *file = std::make_unique<File>(std::move(*file), this);
    return status;
  }
  IOStatus GetFreeSpace(const std::string& /*path*/,
                        const IOOptions& /*options*/, uint64_t* bytes,
                        IODebugContext* /*debug*/) override {
    *bytes = free_bytes;
    return IOStatus::OK();
  }

  bool counting = false;  // while one thread reads; many open the files
  int waits = 0;
  std::function<void()> during_next_read;
  uint64_t free_bytes = uint64_t{1} << 40;

 private:
  class File : public rocksdb::FSRandomAccessFileOwnerWrapper {
   public:
    File(std::unique_ptr<rocksdb::FSRandomAccessFile> file, WatchedDisk* disk)
        : FSRandomAccessFileOwnerWrapper(std::move(file)), disk_(disk) {}
    IOStatus Prefetch(uint64_t offset, size_t /*size*/,
                      const IOOptions& /*options*/,
                      IODebugContext* /*debug*/) override {
      if (disk_->counting) disk_->ordered_.emplace(this, offset);
      return IOStatus::OK();
    }
    IOStatus Read(uint64_t offset, size_t size, const IOOptions& options,
                  rocksdb::Slice* result, char* scratch,
                  IODebugContext* debug) const override {
      if (disk_->during_next_read) {
        std::thread(std::exchange(disk_->during_next_read, nullptr)).join();
      }
      return target()->Read(offset, size, options, result, scratch, debug);
    }
    IOStatus MultiRead(rocksdb::FSReadRequest* blocks, size_t count,
                       const IOOptions& options,
                       IODebugContext* debug) override {
      for (const auto& block : absl::MakeSpan(blocks, count)) {
        if (!disk_->arrived_.emplace(this, block.offset).second) continue;
        ++disk_->waits;
        disk_->arrived_.merge(disk_->ordered_);
      }
      return target()->MultiRead(blocks, count, options, debug);
    }

   private:
    WatchedDisk* const disk_;
  };

  std::set<std::pair<const File*, uint64_t>> ordered_;
  std::set<std::pair<const File*, uint64_t>> arrived_;
};

class RocksDiskTest : public ::testing::Test {
 protected:
  static constexpr size_t kKeys = 4000;
  static std::string Key(size_t n) { return absl::StrCat(10'000 + n % kKeys); }

  // With nothing in its cache.
  void Open() {
    engine_.reset();
    disk_ = std::make_shared<WatchedDisk>();
    env_ = rocksdb::NewCompositeEnv(disk_);
    EngineOptions options = SmallEngine();
    options.env = env_.get();
    engine_ = OpenRocksEngine(dir_.path(), options).value();
  }
  // Files of which the newer ones replace or delete keys of the older ones.
  void Fill() {
    Open();
    for (const size_t step : {1U, 2U, 3U, 5U, 7U, 11U, 13U}) {
      const absl::Status status = engine_->ApplySorted([&](Batch* batch) {
        for (size_t n = 0; n < kKeys; n += step) {
          if (step == 7) {
            batch->Delete(Key(n));
            model_.erase(Key(n));
          } else {
            model_[Key(n)] = absl::StrCat(n, std::string(200 + step, 'v'));
            batch->Put(Key(n), model_[Key(n)]);
          }
        }
      });
      ASSERT_TRUE(status.ok()) << status;
    }
  }
  void ReadCold(size_t first, size_t step) {
    Open();
    disk_->counting = true;
    std::array<std::string, kMaxReadTogether> keys;
    std::array<PinnableValue, kMaxReadTogether> values;
    std::array<KeyRead, kMaxReadTogether> reads;
    for (size_t n = 0; n < keys.size(); ++n) {
      keys[n] = Key(first + n * step);
      reads[n] = {{keys[n], HashKey(keys[n])}, &values[n]};
    }
    engine_->ReadTogether(absl::MakeSpan(reads));
    for (size_t n = 0; n < keys.size(); ++n) {
      ASSERT_TRUE(reads[n].done) << keys[n];
      ASSERT_EQ(reads[n].found, model_.contains(keys[n])) << keys[n];
      if (!reads[n].found) continue;
      EXPECT_EQ(values[n].bytes(), model_.at(keys[n]));
    }
  }
  uint64_t TableBytesOnDisk() const {
    uint64_t bytes = 0;
    for (const auto& file : std::filesystem::directory_iterator(dir_.path())) {
      if (file.path().extension() == ".sst") bytes += file.file_size();
    }
    return bytes;
  }

  TempDir dir_;
  std::shared_ptr<WatchedDisk> disk_ = std::make_shared<WatchedDisk>();
  std::unique_ptr<rocksdb::Env> env_;
  std::unique_ptr<Engine> engine_;
  std::map<std::string, std::string> model_;
};

TEST_F(RocksDiskTest, KeysThatAreReadTogetherWaitForTheDiskTogether) {
  Fill();
  ReadCold(0, 113);
  EXPECT_GE(disk_->waits, 1);
  EXPECT_LE(disk_->waits, 4);
}

// Keys that come twice, share a block, or have neighbouring ones.
TEST_F(RocksDiskTest, ABlockThatIsOnlyOrderedLetsNoOlderValueThrough) {
  Fill();
  for (const size_t step : {0U, 1U, 2U, 17U, 113U, 1000U}) {
    for (size_t first = 0; first < kKeys; first += 643) ReadCold(first, step);
  }
}

TEST_F(RocksDiskTest, DeletesFilesThatWereReplacedDuringARead) {
  for (const bool also_during_read : {false, true}) {
    Fill();
    Open();
    disk_->during_next_read = [&] {
      EXPECT_TRUE(engine_->Compact().ok());
      if (also_during_read) engine_->DeleteObsoleteFiles();
      EXPECT_GT(TableBytesOnDisk(), engine_->file_bytes());
    };
    std::string value;
    ASSERT_TRUE(engine_->Get(Key(1), &value).value());
    ASSERT_FALSE(disk_->during_next_read);
    EXPECT_EQ(value, model_.at(Key(1)));
    engine_->DeleteObsoleteFiles();
    EXPECT_EQ(TableBytesOnDisk(), engine_->file_bytes());
  }
}

TEST(CompactionRoomTest, ACompactionWaitsForAViewOnlyUntilThatIsLong) {
  CompactionRoom room(SpaceLedger::Unlimited());
  const CompactionRoom::Clock::time_point opened = room.OpenView();
  room.AwaitShortViews();
  EXPECT_GE(CompactionRoom::Clock::now() - opened, std::chrono::seconds(1));
  room.CloseView(opened);
}

TEST_F(RocksDiskTest, OnlyLargeFilesOnARoomyDiskWaitAsTrash) {
  SpaceLedger space([this] { return disk_->free_bytes; }, 256 << 20);
  RocksFileSystem files(disk_, dir_.path(),
                        std::make_shared<CompactionRoom>(&space));
  const std::string table = dir_.path() + "/000007.sst";
  const auto becomes_trash = [&](uint64_t bytes) {
    space.Measure();
    std::ofstream(table).close();
    std::filesystem::resize_file(table, bytes);
    return files.RenameFile(table, table + ".trash", {}, nullptr).ok();
  };
  EXPECT_TRUE(becomes_trash(64 << 20));
  EXPECT_FALSE(becomes_trash(1 << 20));
  const uint64_t roomy = std::exchange(disk_->free_bytes, 1 << 30);
  EXPECT_FALSE(becomes_trash(64 << 20));
  disk_->free_bytes = roomy;

  // Nor one that the manifest may still name.
  EXPECT_FALSE(
      files.RenameFile("", dir_.path() + "/CURRENT", {}, nullptr).ok());
  EXPECT_FALSE(becomes_trash(64 << 20));
}

}  // namespace
}  // namespace kv739::kv

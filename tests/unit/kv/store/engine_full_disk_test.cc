// The RocksDB engine on a full disk: waiting, and compaction.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <atomic>
#include <filesystem>
#include <fstream>
#include <future>
#include <random>
#include <string>
#include <thread>

#include "absl/time/clock.h"
#include "kv/store/engine.h"
#include "tests/support/process/private_world.h"

namespace kv739::kv {
namespace {

absl::Status PutAndFlush(Engine* engine, int first, int count) {
  auto batch = engine->NewBatch();
  for (int i = first; i < first + count; ++i) {
    batch->Put("a" + std::to_string(i), std::string(1000, 'v'));
  }
  absl::Status status = engine->Apply(batch.get());
  return status.ok() ? engine->Flush() : status;
}

absl::Status WriteSorted(Engine* engine, int count) {
  return engine->ApplySorted([&](Batch* batch) {
    for (int i = 0; i < count; ++i) {
      batch->Put("s" + std::to_string(10'000 + i), std::string(1000, 'v'));
    }
  });
}

// Once only: RocksDB's threads would not see the mounts of a later one.
absl::Status EnterWorldOnce() {
  static const auto* const world =
      new absl::Status(test::EnterPrivateWorld(false));
  return *world;
}

TEST(EngineFullDisk, WritesWaitForSpaceAndGoOn) {
  const absl::Status world = EnterWorldOnce();
  if (!world.ok()) GTEST_SKIP() << world.message();
  const auto disk = test::SmallDisk::Mount(256 << 20).value();
  const std::string dir = disk->path() + "/db";
  const auto space = SpaceLedger::Open(dir, dir, 32 << 20);
  const auto engine = OpenRocksEngine(dir, {.space = space.get()}).value();
  space->SetWaiting(true);
  for (int round = 0; round < 10; ++round) {
    ASSERT_TRUE(disk->FillUpTo(uint64_t{4096} * round * round).ok());
    auto written = std::async(std::launch::async, [&] {
      return round % 2 == 0 ? PutAndFlush(engine.get(), 0, 1000)
                            : WriteSorted(engine.get(), 1000);
    });
    while (!space->has_waiters()) std::this_thread::yield();
    disk->MakeRoom();
    EXPECT_TRUE(written.get().ok());
    EXPECT_TRUE(engine->background_error().ok());
  }
  ASSERT_TRUE(disk->FillUpTo(0).ok());
  auto written = std::async(std::launch::async,
                            [&] { return PutAndFlush(engine.get(), 0, 10); });
  while (!space->has_waiters()) std::this_thread::yield();
  space->SetWaiting(false);
  EXPECT_TRUE(absl::IsResourceExhausted(written.get()));
}

TEST(EngineFullDisk, OpensOnItsBallastAgainAndAgain) {
  const absl::Status world = EnterWorldOnce();
  if (!world.ok()) GTEST_SKIP() << world.message();
  const auto disk = test::SmallDisk::Mount(64 << 20).value();
  const std::string dir = disk->path() + "/db";
  for (int start = 0; start < 10; ++start) {
    const auto space = SpaceLedger::Open(dir, dir, 32 << 20);
    const auto engine = OpenRocksEngine(dir, {.space = space.get()});
    ASSERT_TRUE(engine.ok()) << engine.status();
    space->Check();
    ASSERT_TRUE(start > 0 || PutAndFlush(engine->get(), 0, 10).ok());
    std::string value;
    EXPECT_TRUE((*engine)->Get("a9", &value).value());
    ASSERT_TRUE(disk->FillUpTo(0).ok());
  }
}

TEST(EngineFullDisk, ALimitCountsEachFileOfTheDataDirectoryOnce) {
  namespace fs = std::filesystem;
  const absl::Status world = EnterWorldOnce();
  if (!world.ok()) GTEST_SKIP() << world.message();
  const auto disk = test::SmallDisk::Mount(64 << 20).value();
  const std::string data = disk->path() + "/data";
  fs::create_directories(data + "/db");
  fs::create_directory(disk->path() + "/elsewhere");
  fs::create_directory_symlink("../elsewhere", data + "/wal");
  fs::create_directory_symlink("..", data + "/db/loop");
  for (const char* name : {"/db/table", "/wal/segment", "/../foreign"}) {
    std::ofstream(data + name) << std::string(4 << 20, 'x');
  }
  fs::create_hard_link(data + "/db/table", data + "/db/link");
  const auto free_mib = [&](uint64_t max_mib) {
    const auto space =
        SpaceLedger::Open(data + "/db", data + "/wal", 0, max_mib << 20);
    return (space->Measure() + (1 << 19)) >> 20;
  };
  EXPECT_EQ(free_mib(20), 12);
  EXPECT_EQ(free_mib(5), 0);
  EXPECT_EQ(free_mib(1000), 52);
  EXPECT_EQ(free_mib(0), 52);
}

// A buffered store whose 32 MiB of incompressible values are in 64 slots.
class EngineCompaction : public ::testing::Test {
 protected:
  static constexpr int kSlots = 64;
  static constexpr int kKeysPerSlot = 128;
  static constexpr int kKeys = kSlots * kKeysPerSlot;
  static constexpr uint64_t kMiB = 1 << 20;

  void SetUp() override {
    const absl::Status world = EnterWorldOnce();
    if (!world.ok()) GTEST_SKIP() << world.message();
    disk_ = test::SmallDisk::Mount(128 * kMiB).value();
    Reopen();
    for (int file = 0; file < 8; ++file) {
      Write([&](Batch* batch) {
        for (int n = file; n < kKeys; n += 8) batch->Put(Key(n), Noise());
      });
    }
  }
  void Reopen(uint64_t reserve = 0) {
    engine_.reset();
    space_.emplace([this] { return FreeBytes(); }, reserve);
    engine_ = NewBufferedEngine(
        OpenRocksEngine(disk_->path() + "/db", {.space = &*space_}).value(),
        {.space = &*space_});
  }
  static std::string Slot(int slot) { return std::to_string(100 + slot); }
  static std::string Key(int n) {
    return Slot(n % kKeys / kKeysPerSlot) + "/" + std::to_string(n);
  }
  std::string Noise() {
    std::vector<uint64_t> words(512);
    for (uint64_t& word : words) word = random_();
    return {reinterpret_cast<const char*>(words.data()), 8 * words.size()};
  }
  void Write(absl::FunctionRef<void(Batch*)> fill, bool flush = true) {
    const auto batch = engine_->NewBatch();
    fill(batch.get());
    EXPECT_TRUE(engine_->Apply(batch.get()).ok());
    EXPECT_TRUE(!flush || engine_->Flush().ok());
  }
  uint64_t FreeBytes() const {
    return std::filesystem::space(disk_->path()).available;
  }
  double GarbageShare() {
    return engine_->EstimateGarbage(*engine_->NewView()).value().share;
  }
  static int CountKeys(const View& view) {
    int keys = 0;
    const auto count = [&](absl::string_view, absl::string_view) {
      return ++keys > 0;
    };
    EXPECT_TRUE(view.Scan("", "z", count).ok());
    return keys;
  }
  void ExpectCompactedTo(int keys) {
    const absl::Status status = engine_->Compact();
    EXPECT_TRUE(status.ok()) << status;
    const double bytes = keys * 4096.0;
    EXPECT_NEAR(static_cast<double>(engine_->file_bytes()), bytes, kMiB);
    const RangeEstimate estimate = engine_->NewView()->Estimate("", "z");
    EXPECT_NEAR(static_cast<double>(estimate.bytes), bytes, kMiB);
    EXPECT_LT(GarbageShare(), 0.05);
    Reopen();
    EXPECT_EQ(CountKeys(*engine_->NewView()), keys);
  }

  std::mt19937_64 random_{1};
  std::unique_ptr<test::SmallDisk> disk_;
  std::optional<SpaceLedger> space_;
  std::unique_ptr<Engine> engine_;
};

TEST_F(EngineCompaction, NeedsAlmostNoSpaceWhenAllKeysAreDeleted) {
  EXPECT_LT(GarbageShare(), 0.05);
  Write(
      [](Batch* batch) {
        for (int n = 0; n < kKeys; ++n) batch->Delete(Key(n));
      },
      /*flush=*/false);
  EXPECT_GT(GarbageShare(), 0.95);
  Reopen();
  ASSERT_TRUE(disk_->FillUpTo(kMiB).ok());
  ExpectCompactedTo(0);
}

TEST_F(EngineCompaction, NeedsLessSpaceThanTheLiveData) {
  Write([&](Batch* batch) {
    for (int n = 0; n < kKeys; n += 7) batch->Put(Key(n), Noise());
  });
  Write([](Batch* batch) {
    for (int n = 0; n < kKeys; n += 4) batch->Delete(Key(n));
  });
  EXPECT_NEAR(GarbageShare(), 0.34, 0.08);
  ASSERT_TRUE(disk_->FillUpTo(2 * kMiB).ok());
  EXPECT_TRUE(absl::IsResourceExhausted(engine_->Compact()));
  EXPECT_TRUE(engine_->background_error().ok());
  disk_->MakeRoom();
  ASSERT_TRUE(disk_->FillUpTo(10 * kMiB).ok());
  ExpectCompactedTo(kKeys / 4 * 3);

  // Now the data is in the last level, and every other slot moves away.
  Write([](Batch* batch) {
    for (int slot = 0; slot < kSlots; slot += 2) {
      batch->DeleteRange(Slot(slot), Slot(slot + 1));
    }
  });
  EXPECT_NEAR(GarbageShare(), 0.5, 0.15);
  ASSERT_TRUE(disk_->FillUpTo(6 * kMiB).ok());
  ExpectCompactedTo(kKeys / 8 * 3);
}

TEST_F(EngineCompaction, LeavesWhatIsOwedToOtherWriters) {
  space_->Owe(20 * kMiB);
  ASSERT_TRUE(disk_->FillUpTo(44 * kMiB).ok());
  std::atomic<bool> done = false;
  uint64_t least_free = UINT64_MAX;
  std::thread observer([&] {
    while (!done) least_free = std::min(least_free, FreeBytes());
  });
  ExpectCompactedTo(kKeys);
  done = true;
  observer.join();
  EXPECT_GE(least_free, 18 * kMiB);
}

TEST_F(EngineCompaction, ALongScanReleasesTheFilesThatWereReplaced) {
  for (const bool reverse : {false, true}) {
    const auto view = engine_->NewView();
    const auto cursor = reverse
                            ? view->NewReverseCursor("", "z", CacheUse::kLeave)
                            : view->NewCursor("", "z", CacheUse::kLeave);
    cursor->Seek(reverse ? "z" : "");
    const uint64_t free_before = FreeBytes();
    ASSERT_TRUE(engine_->Compact().ok());
    EXPECT_LT(FreeBytes(), free_before - 30 * kMiB);
    int keys = 0;
    for (; cursor->Valid(); cursor->Next()) ++keys;
    EXPECT_EQ(keys, kKeys);
    EXPECT_GT(FreeBytes(), free_before - 2 * kMiB);
  }
}

TEST_F(EngineCompaction, StepsDoNotFillTheDiskWhileACursorKeepsTheirInput) {
  Reopen(80 * kMiB);
  ASSERT_TRUE(disk_->FillUpTo(20 * kMiB).ok());
  const auto view = engine_->NewView();
  const auto cursor = view->NewCursor("", "z", CacheUse::kLeave);
  for (int attempt = 0; attempt < 3; ++attempt) {
    EXPECT_TRUE(absl::IsResourceExhausted(engine_->Compact()));
  }
  EXPECT_GT(FreeBytes(), 4 * kMiB);
}

TEST_F(EngineCompaction, DeletesNoFileThatAViewNeeds) {
  ASSERT_TRUE(disk_->FillUpTo(16 * kMiB).ok());
  ExpectCompactedTo(kKeys);
  std::unique_ptr<View> view = engine_->NewView();
  // The second range follows all keys, like the change records of a slot move.
  Write([](Batch* batch) {
    batch->DeleteRange(Slot(0), Slot(kSlots / 2));
    batch->DeleteRange("x", "y");
  });
  ASSERT_TRUE(disk_->FillUpTo(6 * kMiB).ok());
  EXPECT_TRUE(absl::IsResourceExhausted(engine_->Compact()));
  EXPECT_EQ(CountKeys(*view), kKeys);
  view.reset();
  ExpectCompactedTo(kKeys / 2);
}

TEST_F(EngineCompaction, DeletesFilesWhenAStepCannotBeCut) {
  ASSERT_TRUE(disk_->FillUpTo(16 * kMiB).ok());
  ExpectCompactedTo(kKeys);
  Write([](Batch* batch) {
    batch->DeleteRange(Slot(1), Slot(kSlots / 2 + 1));
    batch->DeleteRange("x", "y");
  });
  ASSERT_TRUE(disk_->FillUpTo(10 * kMiB).ok());
  ExpectCompactedTo(kKeys / 2);
}

TEST_F(EngineCompaction, DeletesFilesWhenNoStepHasSpace) {
  ASSERT_TRUE(disk_->FillUpTo(16 * kMiB).ok());
  ExpectCompactedTo(kKeys);
  Write([](Batch* batch) { batch->DeleteRange(Slot(0), Slot(kSlots / 2)); });
  const uint64_t free_before = FreeBytes();
  space_->Owe(1024 * kMiB);
  EXPECT_TRUE(absl::IsResourceExhausted(engine_->Compact()));
  EXPECT_GT(FreeBytes(), free_before + 10 * kMiB);
  EXPECT_EQ(CountKeys(*engine_->NewView()), kKeys / 2);
}

TEST_F(EngineCompaction, KeepsARemovedGroupOnlyWhileAViewNeedsIt) {
  std::unique_ptr<View> view = engine_->NewView();
  ASSERT_TRUE(engine_->NewIngestion(Slot(16), "z", disk_->path() + "/in")
                  .value()
                  ->Commit()
                  .ok());
  ASSERT_TRUE(engine_->Compact().ok());
  EXPECT_EQ(CountKeys(*view), kKeys);
  view.reset();
  ExpectCompactedTo(kKeys / 4);
  engine_->StopCompacting();
  EXPECT_TRUE(absl::IsCancelled(engine_->Compact()));
}

}  // namespace
}  // namespace kv739::kv

// Whichever operation on its files fails or is the last one, a store opens
// again with all that was acknowledged, and with all or nothing of the rest.
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <rocksdb/env.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <cerrno>
#include <chrono>
#include <cstring>
#include <filesystem>
#include <functional>
#include <map>
#include <memory>
#include <random>
#include <string>
#include <thread>
#include <utility>

#include "absl/strings/str_cat.h"
#include "kv/store/engine.h"
#include "tests/unit/kv/apply/state_support.h"
#include "tests/unit/kv/store/faulty_files.h"

namespace kv739::kv {
namespace {

// A store in a directory of its own, on files that fail.
class Store {
 public:
  absl::Status Open(
      std::shared_ptr<FaultyFiles> files = std::make_shared<FaultyFiles>(),
      EngineOptions options = SmallEngine()) {
    engine_.reset();
    files_ = std::move(files);
    env_ = rocksdb::NewCompositeEnv(files_);
    options.env = env_.get();
    auto engine = OpenRocksEngine(dir_.path() + "/db", options);
    if (!engine.ok()) return engine.status();
    engine_ = *std::move(engine);
    return absl::OkStatus();
  }
  // Nothing reaches the disk any more.
  void Die() {
    files_->Die();
    engine_.reset();
  }

  const std::string& path() const { return dir_.path(); }
  FaultyFiles* files() { return files_.get(); }
  Engine* operator->() { return engine_.get(); }
  Engine* get() { return engine_.get(); }

 private:
  const TempDir dir_;
  std::shared_ptr<FaultyFiles> files_;
  std::unique_ptr<rocksdb::Env> env_;
  std::unique_ptr<Engine> engine_;
};

TEST(StoreFaults, AFirstOpeningMayEndAnywhere) {
  Store whole;
  ASSERT_TRUE(whole.Open().ok());
  const int64_t changes = whole.files()->changes();
  EXPECT_GT(changes, 20);
  // The process dies, or the disk is full from there on.
  for (const auto& error :
       {rocksdb::IOStatus::IOError("planted", "died"),
        rocksdb::IOStatus::NoSpace("planted", "No space left on device")}) {
    ForEachAtOnce(changes, [&](int64_t change) {
      SCOPED_TRACE(change);
      Store store;
      const auto files = std::make_shared<FaultyFiles>();
      files->FailChange(change, true, error);
      store.Open(files).IgnoreError();
      store.Die();
      const absl::Status again = store.Open();
      ASSERT_TRUE(again.ok()) << again;
      ASSERT_TRUE(
          store->ApplySorted([](Batch* batch) { batch->Put("a", "1"); }).ok());
      store.Die();
      ASSERT_TRUE(store.Open().ok());
      std::string value;
      EXPECT_TRUE(*store->Get("a", &value));
    });
  }
}

// What was written, and what may be there besides. Values belong to pairs of
// keys that are written together.
class Writes {
 public:
  explicit Writes(Engine* engine, std::string dir)
      : engine_(engine), dir_(std::move(dir)) {}

  void Run() {
    for (int i = 0; i < 3; ++i) {
      Note(0, Batched());
      Note(1, Sorted());
      Note(2, Ingested());
    }
  }
  int refused() const { return refused_; }
  // Also against the store when it was opened again.
  void Check(const Engine& engine) const {
    for (const auto& [pair, last] : done_) {
      std::string first = "none";
      std::string second = "none";
      const auto found = engine.Get(absl::StrCat("k", pair, "a"), &first);
      ASSERT_TRUE(found.ok()) << found.status();
      ASSERT_TRUE(engine.Get(absl::StrCat("k", pair, "b"), &second).ok());
      EXPECT_EQ(first, second);
      const int value = first == "none" ? 0 : std::stoi(first);
      EXPECT_GE(value, last) << "of pair " << pair;
    }
  }

 private:
  void Note(int pair, const absl::Status& status) {
    if (status.ok()) {
      done_[pair] = number_;
    } else {
      ++refused_;
      done_.try_emplace(pair, 0);
    }
  }
  void Put(int pair, Batch* batch) {
    batch->Put(absl::StrCat("k", pair, "a"), absl::StrCat(number_));
    batch->Put(absl::StrCat("k", pair, "b"), absl::StrCat(number_));
  }
  absl::Status Batched() {
    ++number_;
    const auto batch = engine_->NewBatch();
    Put(0, batch.get());
    absl::Status status = engine_->Apply(batch.get());
    return status.ok() ? engine_->Flush() : status;
  }
  absl::Status Sorted() {
    ++number_;
    return engine_->ApplySorted([&](Batch* batch) { Put(1, batch); });
  }
  absl::Status Ingested() {
    ++number_;
    auto ingestion = engine_->NewIngestion("k2", "k3", dir_);
    if (!ingestion.ok()) return ingestion.status();
    for (const char* key : {"k2a", "k2b"}) {
      absl::Status status = (*ingestion)->Put(key, absl::StrCat(number_));
      if (!status.ok()) return status;
    }
    return (*ingestion)->Commit();
  }

  Engine* const engine_;
  const std::string dir_;
  int number_ = 0;
  int refused_ = 0;
  std::map<int, int> done_;  // pair -> the last value that was acknowledged
};

TEST(StoreFaults, AChangeThatFailsOnceLosesNothing) {
  int64_t opening = 0;
  int64_t changes = 0;
  {
    Store whole;
    ASSERT_TRUE(whole.Open().ok());
    opening = whole.files()->changes();
    Writes(whole.get(), whole.path() + "/in").Run();
    changes = whole.files()->changes() - opening;
  }
  EXPECT_GT(changes, 50);
  std::atomic<int> stopped{0};
  ForEachAtOnce(changes, [&](int64_t change) {
    SCOPED_TRACE(change);
    Store store;
    ASSERT_TRUE(store.Open().ok());
    store.files()->FailChange(change, false);
    Writes writes(store.get(), store.path() + "/in");
    writes.Run();
    if (!store->background_error().ok()) ++stopped;
    store.Die();
    const absl::Status again = store.Open();
    ASSERT_TRUE(again.ok()) << again;
    writes.Check(*store.get());
  });
  EXPECT_GT(stopped, 5);
}

// RocksDB reads the first and the last key of a file that it takes over.
TEST(StoreFaults, AFileThatCannotBeReadIsNotTakenOver) {
  int64_t reads = 0;
  {
    Store whole;
    ASSERT_TRUE(whole.Open().ok());
    reads = -whole.files()->reads();
    Writes(whole.get(), whole.path() + "/in").Run();
    reads += whole.files()->reads();
  }
  EXPECT_GT(reads, 20);
  std::atomic<int> refused{0};
  ForEachAtOnce(reads, [&](int64_t read) {
    SCOPED_TRACE(read);
    Store store;
    ASSERT_TRUE(store.Open().ok());
    store.files()->FailRead(read);
    Writes writes(store.get(), store.path() + "/in");
    writes.Run();
    refused += writes.refused();
    writes.Check(*store.get());
    store.Die();
    ASSERT_TRUE(store.Open().ok());
    writes.Check(*store.get());
  });
  EXPECT_GT(refused, 0);
}

TEST(StoreReads, AScanReadsManyBlocksAtOnce) {
  Store store;
  ASSERT_TRUE(store.Open().ok());
  constexpr int kBlocks = 1000;
  const auto fill = [](Batch* batch) {
    for (int n = 0; n < 4 * kBlocks; ++n) {
      batch->Put(absl::StrCat(10'000 + n), std::string(1000, 'v'));
    }
  };
  ASSERT_TRUE(store.get()->ApplySorted(fill).ok());
  const int64_t before = store.files()->reads();
  int keys = 0;
  const auto count = [&keys](absl::string_view, absl::string_view) {
    return ++keys > 0;
  };
  EXPECT_TRUE(store.get()->NewView()->Scan("1", "2", count).ok());
  EXPECT_EQ(keys, 4 * kBlocks);
  EXPECT_LT(store.files()->reads() - before, kBlocks / 10);
}

// Ingests a full file of values of which `random_bytes` of 1000 are random, and
// then 4 MB of zeros. Returns the size of the second file.
uint64_t SizeOfSecondFile(size_t random_bytes) {
  Store store;
  EXPECT_TRUE(store.Open().ok());
  const std::string dir = store.path() + "/in";
  const auto ingestion = store.get()->NewIngestion("1", "2", dir).value();
  std::mt19937_64 random(1);
  int key = 10'000'000;
  while (!std::filesystem::exists(dir + "/ingestion-1-1.sst")) {
    for (int n = 0; n < 100; ++n) {
      std::array<uint64_t, 125> words = {};
      std::generate_n(words.begin(), random_bytes / 8, std::ref(random));
      const absl::string_view value(reinterpret_cast<char*>(words.data()),
                                    sizeof words);
      if (!ingestion->Put(absl::StrCat(++key), value).ok()) return 0;
    }
  }
  for (int n = 0; n < 4000; ++n) {
    EXPECT_TRUE(
        ingestion->Put(absl::StrCat(++key), std::string(1000, '\0')).ok());
  }
  EXPECT_TRUE(ingestion->Commit().ok());
  return store.get()->file_bytes() - store.get()->LargestFileBytes();
}

TEST(StoreIngestion, StopsCompressingAfterAFileThatDidNotShrink) {
  EXPECT_GT(SizeOfSecondFile(1000), 4'000'000U);
  EXPECT_LT(SizeOfSecondFile(800), 1'000'000U);
}

absl::Status PutAndFlush(Engine* engine, int number) {
  const auto batch = engine->NewBatch();
  batch->Put(absl::StrCat("k", number % 10), absl::StrCat(number));
  batch->Delete(absl::StrCat("k", (number + 1) % 10));
  // Apply() rejects a batch while compactions are behind; Flush() awaits them.
  absl::Status status = engine->Flush();
  if (status.ok()) status = engine->Apply(batch.get());
  return status.ok() ? engine->Flush() : status;
}

int64_t TableFiles(const std::string& dir) {
  int64_t count = 0;
  for (const auto& entry : std::filesystem::directory_iterator(dir)) {
    count += entry.path().extension() == ".sst" ? 1 : 0;
  }
  return count;
}

TEST(StoreFaults, ACompactionWithoutRoomStopsNothing) {
  std::atomic<uint64_t> free = 1 << 20;
  SpaceLedger space([&free] { return free.load(); }, 256 << 20);
  EngineOptions options = SmallEngine();
  options.space = &space;
  Store store;
  ASSERT_TRUE(store.Open(std::make_shared<FaultyFiles>(), options).ok());
  constexpr int kWrites = 100;
  for (int i = 0; i < kWrites; ++i) {
    const absl::Status status = PutAndFlush(store.get(), i);
    ASSERT_TRUE(status.ok()) << status << " at " << i;
    std::string value;
    ASSERT_TRUE(*store->Get(absl::StrCat("k", i % 10), &value));
    EXPECT_EQ(value, absl::StrCat(i));
    EXPECT_FALSE(*store->Get(absl::StrCat("k", (i + 1) % 10), &value));
  }
  EXPECT_TRUE(store->background_error().ok());
  const std::string db = store.path() + "/db";
  EXPECT_GE(TableFiles(db), kWrites);
  EXPECT_EQ(store->backlog(), Backlog::kNoSpace);
  free = uint64_t{1} << 40;
  while (TableFiles(db) >= kWrites) {
    std::this_thread::sleep_for(std::chrono::milliseconds(1));
  }
}

TEST(StoreFaults, AnAppendThatExceedsAQuotaWaitsAndIsCompleted) {
  constexpr int kWrites = 3;
  for (int64_t append = 0;; ++append) {
    SCOPED_TRACE(append);
    SpaceLedger space([] { return uint64_t{1} << 40; }, 0);
    EngineOptions options = SmallEngine();
    options.space = &space;
    Store store;
    ASSERT_TRUE(store.Open(std::make_shared<FaultyFiles>(), options).ok());
    space.SetWaiting(true);
    store.files()->CutAppend(append);
    for (int i = 1; i <= kWrites; ++i) {
      ASSERT_TRUE(PutAndFlush(store.get(), 2 * i).ok());
    }
    if (!store.files()->append_was_cut()) {
      EXPECT_GE(append, 2 * kWrites);  // a table and the manifest
      break;
    }
    EXPECT_TRUE(space.over_quota());
    store.Die();
    ASSERT_TRUE(store.Open().ok());
    for (int i = 1; i <= kWrites; ++i) {
      std::string value;
      EXPECT_TRUE(store->Get(absl::StrCat("k", 2 * i), &value).value());
    }
  }
}

TEST(StoreFaults, AQuotaThatIsUsedUpIsAFullDisk) {
  Store store;
  ASSERT_TRUE(store.Open().ok());
  ASSERT_TRUE(PutAndFlush(store.get(), 1).ok());
  store.files()->FailChange(
      0, true, rocksdb::IOStatus::IOError("planted", std::strerror(EDQUOT)));
  EXPECT_FALSE(PutAndFlush(store.get(), 2).ok());
  EXPECT_TRUE(absl::IsResourceExhausted(store->background_error()));
  ASSERT_TRUE(store.Open().ok());
  std::string value;
  EXPECT_TRUE(*store->Get("k1", &value));
  EXPECT_TRUE(PutAndFlush(store.get(), 3).ok());
}

}  // namespace
}  // namespace kv739::kv

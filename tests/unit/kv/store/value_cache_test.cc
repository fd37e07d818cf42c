// The cache may forget any value, and never has another than the store.
#include "kv/store/value_cache.h"

#include <gtest/gtest.h>

#include <functional>
#include <map>
#include <random>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "tests/support/storage/memory_engine.h"

namespace kv739::kv {
namespace {

HashedKey WithHash(absl::string_view key) { return {key, HashKey(key)}; }

TEST(ValueRingTest, HasTheNewestValueOrNone) {
  for (const uint32_t bytes : {0, 100, 3000, 1 << 20}) {
    std::mt19937 random(bytes);
    ValueRing ring(bytes);
    std::map<std::string, std::string> model;
    DeletedRanges deleted;
    const auto some_key = [&] { return absl::StrCat(random() % 100); };
    for (int step = 0; step < 10'000; ++step) {
      const std::string key = some_key();
      const auto what = random() % 100;
      if (what == 0) {
        const std::string end = some_key();
        deleted.Add(key, end, step + 1);
        ring.Erase(std::make_shared<DeletedRanges>(deleted), step + 1);
        std::erase_if(model, [&](const auto& e) {
          return e.first >= key && e.first < end;
        });
      } else if (what < 10) {
        ring.Erase(HashKey(key));
        model.erase(key);
      } else if (what < 50) {
        model[key] = absl::StrCat(step, std::string(random() % 120, 'x'));
        ring.Put(WithHash(key), model[key]);
        if (bytes > 100) {
          ASSERT_EQ(ring.Find(WithHash(key)), model[key]);
        }
      } else if (const auto found = ring.Find(WithHash(key))) {
        ASSERT_TRUE(model.contains(key)) << step;
        ASSERT_EQ(*found, model[key]);
      } else if (bytes == 1 << 20) {
        ASSERT_FALSE(model.contains(key)) << "there was room for it";
      }
    }
  }
}

TEST(ValueRingTest, ABusyKeyPushesNoOtherOut) {
  ValueRing ring(100);
  ring.Put(WithHash("calm"), "v");
  for (int i = 1000; i < 2000; ++i) ring.Put(WithHash("busy"), absl::StrCat(i));
  EXPECT_EQ(ring.Find(WithHash("calm")), "v");
}

TEST(ValueRingTest, NeitherEqualHashesNorLargeValuesLeaveAWrongOne) {
  ValueRing ring(1 << 20);
  ring.Put({"a", 7}, "1");
  EXPECT_EQ(ring.Find({"b", 7}), std::nullopt);
  ring.Put({"b", 7}, "2");
  EXPECT_EQ(ring.Find({"a", 7}), std::nullopt);
  EXPECT_EQ(ring.Find({"b", 7}), "2");
  ring.Put({"b", 7}, std::string(ValueRing::kMaxEntryBytes, 'x'));
  EXPECT_EQ(ring.Find({"b", 7}), std::nullopt);
}

// All keys have one value. Something may happen between a read and its return.
class OneValueEngine : public Engine {
 public:
  absl::StatusOr<bool> Get(absl::string_view, std::string* out) const override {
    ++reads;
    *out = value;
    if (meanwhile) std::exchange(meanwhile, nullptr)();
    return !out->empty();
  }
  void ReadTogether(absl::Span<KeyRead> all) const override {
    for (KeyRead& read : all) {
      read.found = *Get(read.key.bytes, read.value->copy());
      read.done = true;
    }
  }
  std::unique_ptr<Batch> NewBatch() override { return nullptr; }
  absl::Status Apply(Batch*) override { return {}; }
  std::unique_ptr<View> NewView() const override { return nullptr; }
  absl::Status Flush() override { return {}; }
  absl::StatusOr<bool> GetDurable(absl::string_view,
                                  std::string*) const override {
    return false;
  }
  absl::StatusOr<std::unique_ptr<Ingestion>> NewIngestion(
      absl::string_view, absl::string_view, const std::string&) override {
    return nullptr;
  }
  absl::Status background_error() const override { return {}; }

  std::string value = "old";  // "": none
  mutable int reads = 0;
  mutable std::function<void()> meanwhile;
};

// The parameter: keys are read together.
class ValueCacheTest : public ::testing::TestWithParam<bool> {
 protected:
  std::string Get() {
    PinnableValue value;
    KeyRead read{WithHash("k"), &value};
    if (GetParam()) {
      cache_.ReadTogether({&read});
    } else {
      read.found = *cache_.Get(read.key, value.copy());
    }
    return read.found ? std::string(value.bytes()) : "";
  }
  void WriteOut(const std::string& value) {
    below_.value = value;
    BufferGeneration generation;
    generation.records.push_back(
        RecordRef::Make(HashKey("k"), "k", value, value.empty()));
    cache_.WrittenOut(generation);
  }
  void Replace(const std::function<void()>& change) {
    EXPECT_TRUE(cache_
                    .Replace({"a", "z"},
                             [&] {
                               change();
                               return absl::OkStatus();
                             })
                    .ok());
  }

  OneValueEngine below_;
  ValueCache cache_{&below_, 1 << 20};
};

INSTANTIATE_TEST_SUITE_P(All, ValueCacheTest, ::testing::Bool());

TEST_P(ValueCacheTest, KeepsWhatIsReadOrWrittenOut) {
  EXPECT_EQ(Get(), "old");
  EXPECT_EQ(Get(), "old");
  WriteOut("new");
  EXPECT_EQ(Get(), "new");
  EXPECT_EQ(below_.reads, 1);
  WriteOut("");
  EXPECT_EQ(Get(), "");
}

TEST_P(ValueCacheTest, ForgetsADeletedRange) {
  WriteOut("new");
  below_.value = "";
  BufferGeneration generation;
  generation.records.push_back(RecordRef::Make(HashKey("k"), "k", "v", false));
  generation.ranges.Add("a", "l", 1);
  generation.ranges.Add("b", "c", 2);
  cache_.WrittenOut(generation);
  EXPECT_EQ(Get(), "");
}

TEST_P(ValueCacheTest, AReadThatAWriteOvertakesIsNotKept) {
  below_.meanwhile = [this] { WriteOut("new"); };
  EXPECT_EQ(Get(), "old");
  EXPECT_EQ(Get(), "new");
}

TEST_P(ValueCacheTest, AReadThatASnapshotOvertakesIsNotKept) {
  below_.meanwhile = [this] { Replace([this] { below_.value = "new"; }); };
  EXPECT_EQ(Get(), "old");
  EXPECT_EQ(Get(), "new");
}

TEST_P(ValueCacheTest, ASnapshotCountsFromTheMomentThatItIsBelow) {
  EXPECT_EQ(Get(), "old");
  Replace([this] {
    EXPECT_EQ(Get(), "old");
    below_.value = "new";
    EXPECT_EQ(Get(), "new");
  });
}

// Writes out 100 keys, and returns how many of them must then be read below.
int MissesAfterWriting(int stride, bool merge) {
  OneValueEngine below;
  ValueCache cache(&below, 1 << 20);
  std::string value;
  EXPECT_TRUE(cache.Get(WithHash("100"), &value).ok());  // caches "old"
  below.value = "new";
  below.reads = 0;
  BufferGeneration generation;
  for (int n = 0; n < 100; ++n) {
    const std::string key = absl::StrCat(100 + n * stride % 100);
    generation.records.push_back(
        RecordRef::Make(HashKey(key), key, "new", false));
  }
  const auto merged = BufferGeneration::Merge({}, generation);
  cache.WrittenOut(merge ? *merged : generation);
  for (const RecordRef& record : generation.records) {
    EXPECT_TRUE(cache.Get(WithHash(record->key()), &value).ok());
    EXPECT_EQ(value, "new");
  }
  return below.reads;
}

TEST(BulkWrites, KeysInTheOrderOfTheStoreAreNotCached) {
  EXPECT_GT(MissesAfterWriting(/*stride=*/1, /*merge=*/false), 90);
  EXPECT_EQ(MissesAfterWriting(/*stride=*/37, /*merge=*/false), 0);
  EXPECT_EQ(MissesAfterWriting(/*stride=*/37, /*merge=*/true), 0);
}

TEST(WhereReadsGo, TheBufferKnowsOfTheLatest) {
  const auto engine = NewBufferedEngine(NewMemoryEngine(), {});
  const auto batch = engine->NewBatch();
  batch->Put("here", "v");
  ASSERT_TRUE(engine->Apply(batch.get()).ok());
  for (const int one_miss_in : {10, 2, 10}) {
    std::string value;
    for (int n = 0; n < 3000; ++n) {
      ASSERT_TRUE(
          engine->Get(n % one_miss_in == 0 ? "other" : "here", &value).ok());
    }
    EXPECT_EQ(engine->reads_go_to_files(), one_miss_in == 2);
  }
}

TEST(BufferEstimate, OfManyRecordsIsClose) {
  const auto engine = NewBufferedEngine(NewMemoryEngine(), {});
  const auto batch = engine->NewBatch();
  for (int n = 10'000; n < 50'000; ++n)
    batch->Put(std::to_string(n), std::string(n % 101, 'v'));
  ASSERT_TRUE(engine->Apply(batch.get()).ok());
  const RangeEstimate estimate = engine->NewView()->Estimate("2", "4");
  EXPECT_EQ(estimate.keys, 20'000U);
  EXPECT_NEAR(static_cast<double>(estimate.bytes), 20'000 * 55, 20'000);
}

TEST(BufferEstimate, LeavesOutDeletedRanges) {
  const auto engine = NewBufferedEngine(NewMemoryEngine(), {});
  const auto batch = engine->NewBatch();
  for (const char* key : {"a1", "b1", "c1"}) batch->Put(key, "written out");
  ASSERT_TRUE(engine->Apply(batch.get()).ok());
  ASSERT_TRUE(engine->Flush().ok());
  batch->Clear();
  for (const char* key : {"a2", "b2", "c2"}) batch->Put(key, "buffered");
  batch->DeleteRange("b", "c");
  ASSERT_TRUE(engine->Apply(batch.get()).ok());
  EXPECT_EQ(engine->NewView()->Estimate("a", "d").keys, 4U);
  EXPECT_EQ(engine->NewView()->Estimate("b", "c").bytes, 0U);
}

}  // namespace
}  // namespace kv739::kv

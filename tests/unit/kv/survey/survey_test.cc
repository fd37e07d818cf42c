// Reading a whole group in steps.
#include <gtest/gtest.h>

#include <filesystem>
#include <memory>
#include <random>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/algorithm/container.h"
#include "kv/base/page_key.h"
#include "kv/survey/key_count.h"
#include "kv/survey/key_cursor.h"
#include "tests/unit/kv/apply/state_support.h"

namespace kv739::kv {
namespace {

void StoreInSlot(Engine* engine, uint32_t slot, const std::string& key,
                 const std::string& value) {
  const std::string whole = SlotBegin(kGroup, slot) + key;
  std::string record;
  EncodeValueRecord(whole, {.version = 1, .bytes = value}, &record);
  const auto batch = engine->NewBatch();
  batch->Put(whole, record);
  ASSERT_TRUE(engine->Apply(batch.get()).ok());
}

std::shared_ptr<const SlotTable> TableOfAllSlots() {
  auto table = std::make_shared<SlotTable>();
  table->served.assign(kSlotCount, true);
  return table;
}

template <typename Sum>
Sum FinishSum(SteppedSum<Sum> step, StepBudget budget) {
  std::optional<Sum> sum;
  while (!sum) sum = step(budget).value();
  return *sum;
}

std::set<std::string> TableFilesIn(const TempDir& dir) {
  std::set<std::string> files;
  for (const auto& file : std::filesystem::directory_iterator(dir.path())) {
    if (file.path().extension() == ".sst") files.insert(file.path());
  }
  return files;
}

TEST(KeyCountTest, ACompactionFreesTheFilesThatItReplacesDuringACount) {
  const TempDir dir;
  const auto engine = OpenRocksEngine(dir.path(), SmallEngine()).value();
  StateChecksum expected;
  const std::string value(1024, 'v');
  for (const char* key : {"a", "b"}) {
    for (uint32_t slot = 0; slot < 2000; ++slot) {
      StoreInSlot(engine.get(), slot, key, value);
      expected.Add(key, StoredValue{1, value}.ItemAt(0));
    }
    ASSERT_TRUE(engine->Flush().ok());
  }
  const std::set<std::string> replaced = TableFilesIn(dir);
  ASSERT_FALSE(replaced.empty());
  constexpr StepBudget kStep{.bytes = 1 << 20};
  auto count = SumChecksum(engine->NewView(), kGroup, TableOfAllSlots(), {});
  ASSERT_FALSE(count(kStep).value());

  ASSERT_TRUE(engine->Compact().ok());
  engine->DeleteObsoleteFiles();
  for (const std::string& file : TableFilesIn(dir)) {
    EXPECT_FALSE(replaced.contains(file)) << file;
  }
  EXPECT_EQ(FinishSum(std::move(count), kStep), expected);
}

TEST(KeyCountTest, APageCountsUnderThePrefixOfItsOwner) {
  const auto engine = NewMemoryEngine();
  const std::string prefix("a\0", 2);  // the id of a page of "a" completes it
  const std::string page = PageKey(prefix + "x", kFirstCollectionId, 1);
  StateChecksum expected;
  for (const std::string& key : {prefix + "x", page}) {
    StoreInSlot(engine.get(), 3, key, "12345");
    expected.Add(key, StoredValue{1, "12345"}.ItemAt(0));
  }
  StoreInSlot(engine.get(), 3, "a", "other");
  StoreInSlot(engine.get(), 3, PageKey("a", kFirstCollectionId, 1), "other");
  StoreInSlot(engine.get(), 3, PageKey(prefix, kMessagesId, 1), "transient");

  const auto table = TableOfAllSlots();
  EXPECT_EQ(FinishSum(SumChecksum(engine->NewView(), kGroup, table, {{prefix}}),
                      {.keys = 1}),
            expected);
  const auto usage = FinishSum(
      SumUsage(engine->NewView(), kGroup, *table, {prefix}), {.keys = 1});
  EXPECT_EQ(usage.at(0).usage.keys, 1u);
  EXPECT_EQ(usage.at(0).usage.bytes, 3u + 5 + 5);
}

TEST(KeyCursorTest, VisitsEachKeyOfItsRangeOnceWhereverTheStepsEnd) {
  using Visit = std::pair<uint32_t, std::string>;
  const std::vector<std::vector<std::string>> prefix_sets = {
      {""}, {"a"}, {"ab", "b"}, {"a", "\xff"}, {"b\xff", "c"}};
  std::mt19937 random(1);
  for (int round = 0; round < 200; ++round) {
    const auto engine = NewMemoryEngine();
    KeyRange range{kGroup, std::vector(round % 2 == 0 ? kSlotCount : 3, false),
                   prefix_sets[round % prefix_sets.size()]};
    std::vector<Visit> expected;
    for (const uint32_t slot : {0u, 1u, 2u, 3u, 255u, 256u, kSlotCount - 1}) {
      const bool wanted = slot < range.slots.size() && random() % 3 != 0;
      if (wanted) range.slots[slot] = true;
      for (const char* key :
           {"", "a", "ab", "abc", "b", "b\xff", "c", "\xff\xff"}) {
        if (random() % 3 == 0) continue;
        StoreInSlot(engine.get(), slot, key, key);
        const auto begins = [&](const std::string& prefix) {
          return absl::StartsWith(key, prefix);
        };
        if (wanted && absl::c_any_of(range.prefixes, begins)) {
          expected.emplace_back(slot, key);
        }
      }
    }
    const auto view = engine->NewView();
    std::vector<Visit> visited;
    for (bool done = false; !done;) {
      const uint64_t keys = 1 + random() % 4;
      const size_t before = visited.size();
      KeyCursor at(*view, &range, {keys, 1 + random() % 60});
      while (at.Next() && random() % 4 != 0) {
        visited.emplace_back(at.slot(), at.value().bytes);
      }
      done = at.Finish().value();
      ASSERT_LE(visited.size() - before, keys);
    }
    ASSERT_EQ(visited, expected) << "round " << round;
  }
}

TEST(KeyCursorTest, FindsADamagedValueOnlyIfItDecodesIt) {
  const auto engine = NewMemoryEngine();
  const auto batch = engine->NewBatch();
  batch->Put(SlotBegin(kGroup, 0) + "key", "no record");
  ASSERT_TRUE(engine->Apply(batch.get()).ok());
  const auto view = engine->NewView();
  KeyRange range{kGroup, {true}};
  EXPECT_TRUE(KeyCursor(*view, &range).NextKey());
  KeyCursor at(*view, &range);
  EXPECT_FALSE(at.Next());
  EXPECT_TRUE(absl::IsDataLoss(at.Finish().status()));
}

}  // namespace
}  // namespace kv739::kv

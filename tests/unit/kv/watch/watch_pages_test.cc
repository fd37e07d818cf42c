// The events that watches have fetched: their memory, and their order.
#include <gtest/gtest.h>

#include <algorithm>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "kv/watch/page_pool.h"
#include "kv/watch/watcher.h"

namespace kv739::kv {
namespace {

// Each group has an event for every serial, and sends two at a time. The key of
// an event is its group.
class WatchPagesTest : public ::testing::Test {
 protected:
  static constexpr size_t kValueBytes = 2000;

  std::unique_ptr<Watcher> Resume(std::string cursor) {
    auto watcher =
        Watcher::Create({.cursor = std::move(cursor), .pages = pool_}).value();
    Serve(watcher.get());
    Serve(watcher.get());
    return watcher;
  }
  std::string CursorAt(Version serial) const {
    WatchPosition position{.generation = 1};
    for (const auto& group : topology_.groups)
      position.serials[group.id] = serial;
    return EncodeCursor(position, "", false);
  }
  void Serve(Watcher* watcher) const {
    for (const Watcher::Call& call : watcher->TakeCalls()) {
      const Version after = call.request.As<FeedRequest>()->after;
      Result result;
      AppendFeedAnswer({.group = raft::GroupId(0),
                        .map_epoch = 1,
                        .topology = topology_,
                        .serial = after + 2},
                       &result.value);
      for (const Version serial : {after + 1, after + 2}) {
        std::string record;
        AppendFeedEvent({{std::string(kValueBytes, 'x'), serial},
                         FeedEvent::Kind::kPut,
                         /*continues=*/false,
                         absl::StrCat(call.request.group.value())},
                        &record);
        AppendAnsweredEvent(serial, record, &result.value);
      }
      watcher->OnResult(call.id, std::move(result));
      watcher->HasEvent();
    }
  }

  Topology topology_{
      1, SlotFunction::kHash, raft::GroupId(1), {{raft::GroupId(0)}}};
  std::shared_ptr<PagePool> pool_ = std::make_shared<PagePool>(3 * kValueBytes);
};

TEST_F(WatchPagesTest, EqualPagesAreStoredOnceAndFreedByTheLastWatch) {
  std::vector<std::unique_ptr<Watcher>> watchers(10);
  for (auto& watcher : watchers) watcher = Resume(CursorAt(10));
  for (const auto& watcher : watchers) {
    EXPECT_EQ(pool_->bytes() / kValueBytes, 2U);
    EXPECT_EQ(watcher->Next().value().version, 11U);
    EXPECT_EQ(watcher->Next().value().version, 12U);
    EXPECT_FALSE(watcher->Next());
  }
  EXPECT_EQ(pool_->bytes(), 0U);
}

TEST_F(WatchPagesTest, AnEvictedPageIsFetchedAgainWhenItsClientReadsOn) {
  const auto slow = Resume(CursorAt(10));
  EXPECT_EQ(slow->Next().value().version, 11U);
  ASSERT_TRUE(slow->HasEvent());
  const auto other = Resume(CursorAt(20));
  EXPECT_EQ(pool_->bytes() / kValueBytes, 2U);
  EXPECT_TRUE(slow->TakeCalls().empty());
  ASSERT_FALSE(slow->Next());
  Serve(slow.get());
  EXPECT_EQ(slow->Next().value().version, 12U);
}

TEST_F(WatchPagesTest, AnEvictedListingContinuesAtItsFirstUnreadKey) {
  topology_.function = SlotFunction::kTag;
  const auto slow =
      Watcher::Create({.prefix = "{t}", .list = true, .pages = pool_}).value();
  const auto list = [&](Version serial) {
    const Watcher::Call call = slow->TakeCalls().at(0);
    Result result;
    result.page = std::make_shared<ScanPage>(
        ScanPage{.group = raft::GroupId(0), .serial = serial});
    for (const char* key : {"{t}a", "{t}b"}) {
      if (key < call.request.scan->from) continue;
      result.page->entries.push_back(
          {{std::string(kValueBytes, 'x'), serial}, key});
    }
    slow->OnResult(call.id, std::move(result));
  };
  Serve(slow.get());
  list(1);
  EXPECT_EQ(slow->Next().value().key, "{t}a");
  const auto other = Resume(CursorAt(20));
  EXPECT_EQ(pool_->bytes() / kValueBytes, 2U);
  ASSERT_FALSE(slow->Next());
  list(2);
  const WatchEvent event = slow->Next().value();
  EXPECT_EQ(event.key, "{t}b");
  EXPECT_EQ(event.version, 2U);
  EXPECT_EQ(slow->Next().value().kind, WatchEvent::Kind::kSynced);
}

TEST_F(WatchPagesTest, AListedCollectionHasNoValue) {
  const auto watcher =
      Watcher::Create({.prefix = "k", .exact = true, .list = true}).value();
  Serve(watcher.get());
  Result result;
  result.page = std::make_shared<ScanPage>();
  result.page->entries.push_back({{"root", 1}, "k"});
  result.page->entries.back().type = ValueType::kList;
  watcher->OnResult(watcher->TakeCalls().at(0).id, std::move(result));
  const WatchEvent event = watcher->Next().value();
  EXPECT_EQ(event.type, ValueType::kList);
  EXPECT_EQ(event.value, "");
}

// 20 groups take turns with three slots each. The parameter is the pool's
// limit.
class LargeListingTest : public ::testing::TestWithParam<size_t> {
 protected:
  static constexpr uint32_t kGroups = 20;
  static constexpr uint32_t kRun = 3;
  static constexpr uint32_t kPages = kSlotCount / kRun;

  static raft::GroupId OwnerOf(uint32_t slot) {
    return raft::GroupId(slot / kRun % kGroups);
  }
  Result Scan(const ScanRequest& scan) const {
    const uint32_t end = std::min((scan.slot / kRun + 1) * kRun, kSlotCount);
    Result result;
    result.page =
        std::make_shared<ScanPage>(ScanPage{.group = OwnerOf(scan.slot),
                                            .serial = 1,
                                            .more = end < kSlotCount,
                                            .next_slot = end});
    for (auto key = keys_.lower_bound({scan.slot, scan.from});
         key != keys_.end() && key->first < end; ++key) {
      result.page->entries.push_back(
          {{std::string(2000, 'x'), 1}, key->second});
    }
    return result;
  }
  static Result Subscribe(raft::GroupId group) {
    FeedAnswer answer{
        .group = group,
        .map_epoch = 1,
        .topology = Topology{.next_group = raft::GroupId(kGroups)},
        .serial = 1,
        .served = std::string(kSlotCount / 8, 0)};
    for (uint32_t n = 0; n < kGroups; ++n) {
      answer.topology->groups.push_back({raft::GroupId(n)});
    }
    for (uint32_t slot = 0; slot < kSlotCount; ++slot) {
      char& byte = answer.served[slot / 8];
      if (OwnerOf(slot) == group)
        byte = static_cast<char>(byte | 1 << slot % 8);
    }
    Result result;
    AppendFeedAnswer(answer, &result.value);
    return result;
  }

  std::set<std::pair<uint32_t, std::string>> keys_;  // with their slots
};

TEST_P(LargeListingTest, ListsEachKeyOnceInFewRoundTrips) {
  std::multiset<std::string> expected;
  for (int n = 0; n < 10'000; ++n) {
    const std::string key = absl::StrCat("k", n);
    keys_.emplace(HashSlotOf(key), key);
    expected.insert(key);
  }
  const auto watcher =
      Watcher::Create(
          {.list = true, .pages = std::make_shared<PagePool>(GetParam())})
          .value();
  std::multiset<std::string> listed;
  bool synced = false;
  uint32_t rounds = 0;
  for (; !synced && rounds < 2 * kPages; ++rounds) {
    for (const Watcher::Call& call : watcher->TakeCalls()) {
      const Request& request = call.request;
      watcher->OnResult(
          call.id,
          request.scan != nullptr
              ? Scan(*request.scan)
              : Subscribe(request.to_group ? request.group : raft::GroupId(0)));
    }
    while (const auto event = watcher->Next()) {
      synced = event->kind == WatchEvent::Kind::kSynced;
      if (!synced) listed.insert(event->key);
    }
  }
  EXPECT_TRUE(synced);
  EXPECT_EQ(listed, expected);
  if (GetParam() >= kMaxScanBytes) {
    EXPECT_LT(rounds, kPages / 8);
  }
}

INSTANTIATE_TEST_SUITE_P(Pools, LargeListingTest,
                         ::testing::Values(1, 50'000, kMaxScanBytes));

TEST_F(WatchPagesTest, ResumingForEachEventStarvesNoGroup) {
  pool_ = nullptr;
  topology_.groups.push_back({topology_.next_group});
  topology_.next_group = raft::GroupId(2);
  std::map<std::string, int> events;
  std::string cursor = CursorAt(10);
  for (int n = 0; n < 100; ++n) {
    const auto watcher = Resume(cursor);
    ++events[watcher->Next().value().key];
    cursor = watcher->Cursor();
  }
  EXPECT_GT(events["0"], 30);
  EXPECT_GT(events["1"], 30);
}

}  // namespace
}  // namespace kv739::kv

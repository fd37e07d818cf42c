// Ranges, the key index, quotas and session reads on real hosts.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "client/engine/range_merge.h"
#include "kv/index/key_index.h"
#include "kv/request/key_walk.h"
#include "tests/unit/server/host/data_model_fixture.h"

namespace kv739::server {
namespace {

class NamespaceHostTest : public DataModelHostTest {
 protected:
  using Keys = std::vector<std::string>;

  void SetUp() override { Start(); }

  void Add(kv::NamespaceSettings settings) {
    settings.name = settings.prefix.substr(0, 1);
    ASSERT_TRUE(cluster_->Change(kv::AddNamespace{std::move(settings)}).ok());
    cluster_->Tick(30);
  }
  void PutMany(absl::string_view prefix, int count) {
    std::vector<kv::Step> steps;
    steps.reserve(count);
    for (int n = 0; n < count; ++n) {
      steps.push_back(Write(Action::kPut, absl::StrCat(prefix, n), "v"));
      keys_.insert(steps.back().key);
    }
    ASSERT_TRUE(Do(Steps(steps)).ok());
  }

  kv::Result Page(const kv::Request& request) {
    client::RangeMerge merge(request);
    do {
      for (kv::Request& part : merge.BeginRound(*cluster_->newest_map())) {
        kv::Result result = Do(std::move(part));
        if (!result.ok()) return result;
        merge.Add(*result.page);
      }
    } while (merge.EndRound() != client::RangeMerge::Outcome::kComplete);
    kv::Result result;
    result.page = std::make_shared<kv::ScanPage>(merge.TakePage());
    return result;
  }
  // Reads all pages in both directions, and compares them with `keys_`.
  void ExpectRange(const std::string& from, const std::string& to,
                   kv::RangeMethod method, uint32_t limit = 7) {
    Keys expected(keys_.lower_bound(from),
                  to.empty() ? keys_.end() : keys_.lower_bound(to));
    for (const bool reverse : {false, true}) {
      kv::ScanRequest range{
          .from = from, .max_keys = limit, .to = to, .reverse = reverse};
      Keys found;
      for (bool more = true; more;) {
        const kv::Result result = Page(kv::RangeRequest(range));
        ASSERT_TRUE(result.ok()) << result.message;
        const kv::ScanPage& page = *result.page;
        EXPECT_TRUE(!found.empty() || page.method == method);
        EXPECT_TRUE(!page.more || page.entries.size() == limit);
        for (const auto& entry : page.entries) found.push_back(entry.key);
        more = page.more;
        range.ContinueAt(page.next_from);
      }
      if (reverse) std::ranges::reverse(expected);
      EXPECT_EQ(found, expected) << from << " to " << to;
    }
  }
  size_t IndexedKeys(int node) {
    size_t count = 0;
    for (uint64_t group = 0; group < 3; ++group) {
      const absl::Status status = cluster_->engine(node)->NewView()->Scan(
          kv::IndexKey(Group(group), ""), kv::IndexBound(Group(group), ""),
          [&count](absl::string_view, absl::string_view) {
            return ++count > 0;
          });
      EXPECT_TRUE(status.ok());
    }
    return count;
  }
  NamespaceStats Totals() {
    cluster_->Tick(130);
    return cluster_->Stats(cluster_->ElectLeader(Group(0)))
        .replicas.at(0)
        .namespaces.at(0);
  }
  int FollowerOf(uint64_t group) {
    return (cluster_->ElectLeader(Group(group)) + 1) % 5;
  }
  kv::Result SessionGet(int node, const std::string& key,
                        kv::Version at_least) {
    Operation get = testing::Get(key);
    get.stale = true;
    get.at_least = at_least;
    get.tag = ++tag_;
    cluster_->Submit(node, std::move(get));
    return Await(tag_);
  }

  std::set<std::string> keys_;
};

TEST_F(NamespaceHostTest, RangesAreTheSameWithAndWithoutTheIndex) {
  PutMany("a/", 30);
  PutMany("b/", 40);
  PutMany("\xff\xff", 3);
  ExpectRange("", "", kv::RangeMethod::kAllSlots, 30);
  ExpectRange("b/", "b0", kv::RangeMethod::kAllSlots);
  Add({.prefix = "b/", .sorted = true});
  PutMany("b/new", 5);
  ASSERT_TRUE(Do({Write(Action::kDelete, "b/7")}).found);
  keys_.erase("b/7");
  ASSERT_TRUE(Put("b/short", "v", 10).ok());
  cluster_->Tick(5);
  ExpectRange("b/", "b0", kv::RangeMethod::kIndex);
  ExpectRange("b/12", "b/3", kv::RangeMethod::kIndex, 1);
  ExpectRange("b/5", "b/5", kv::RangeMethod::kIndex);
  ExpectRange("a/2", "b/2", kv::RangeMethod::kAllSlots);
  EXPECT_EQ(IndexedKeys(0), 44u);
  ASSERT_TRUE(
      cluster_->Change(kv::ChangeNamespace{.name = "b", .sorted = false}).ok());
  cluster_->Tick(30);
  ExpectRange("b/", "b0", kv::RangeMethod::kAllSlots);
  EXPECT_EQ(IndexedKeys(0), 0u);
}

class KeyIndexHostTest : public NamespaceHostTest {
 protected:
  void SetUp() override { Begin(/*key_index=*/true); }

  void Begin(bool key_index) {
    HostOptions options;
    options.key_index = key_index;
    cluster_.reset();
    cluster_ = std::make_unique<testing::HostCluster>(
        5, options, 3, testing::HostCluster::kNotOpened);
    for (uint64_t group = 0; group < 3; ++group)
      cluster_->ElectLeader(Group(group));
    cluster_->Tick(30);
    ASSERT_TRUE(cluster_->Change(kv::RaiseLevel{kv::kOldestLevel, 0, 77}).ok());
    cluster_->Tick(30);
  }
  void RestartWithKeyIndex() {
    cluster_->options().key_index = true;
    for (int node = 0; node < 5; ++node) cluster_->Crash(node);
    for (int node = 0; node < 5; ++node) cluster_->Restart(node);
    for (uint64_t group = 0; group < 3; ++group)
      cluster_->ElectLeader(Group(group));
    cluster_->Tick(30);
  }
  void StallBackground(bool stalled) {
    for (int node = 0; node < 5; ++node)
      cluster_->StallBackground(node, stalled);
  }
  // None if a page was not counted by the groups.
  std::optional<uint64_t> Count(kv::ScanRequest range = {}) {
    range.counts = true;
    for (uint64_t keys = 0;;) {
      const kv::Result result = Page(kv::RangeRequest(range));
      if (!result.ok() || !result.page->count) return std::nullopt;
      keys += *result.page->count;
      if (!result.page->more) return keys;
      range.ContinueAt(result.page->next_from);
    }
  }
  // Of the key as a prefix, from the start of its group's run of slots.
  kv::ScanPage ScanRunOf(const std::string& key) {
    const std::vector<Group>& owners = cluster_->newest_map()->slots;
    uint32_t slot = kv::HashSlotOf(key);
    while (slot > 0 && owners[slot - 1] == owners[slot]) --slot;
    return *Do(kv::ScanPageRequest({.slot = slot, .prefix = key})).page;
  }
};

TEST_F(KeyIndexHostTest, AllKeysAreListedWhileTheIndexIsBuilt) {
  Begin(/*key_index=*/false);
  Add({.prefix = "s/", .sorted = true});
  PutMany("a/", 30);
  PutMany("s/", 20);
  ExpectRange("a/", "a0", kv::RangeMethod::kAllSlots);
  StallBackground(true);
  RestartWithKeyIndex();
  PutMany("b/", 10);
  ExpectRange("", "", kv::RangeMethod::kIndexIncomplete, 30);
  ExpectRange("s/", "s0", kv::RangeMethod::kIndex);
  for (int n = 10; n < 30; ++n)
    EXPECT_EQ(ScanRunOf(absl::StrCat("a/", n)).entries.size(), 1u) << n;
  EXPECT_EQ(Count(), std::nullopt);
  EXPECT_EQ(Count({.from = "s/", .to = "s0"}), 20u);
  StallBackground(false);
  cluster_->Tick(30);
  ExpectRange("", "", kv::RangeMethod::kIndex);
  EXPECT_EQ(Count(), 60u);
  EXPECT_EQ(IndexedKeys(0), 60u);
  for (int n = 10; n < 30; ++n) {
    const kv::ScanPage page = ScanRunOf(absl::StrCat("a/", n));
    EXPECT_EQ(page.entries.size(), 1u);
    EXPECT_LE(page.seeks, 1u);
  }
}

TEST_F(KeyIndexHostTest, ACountFollowsTimesToLive) {
  PutMany("a/", 5);
  ASSERT_TRUE(Put("renewed", "v", 200).ok());
  ASSERT_TRUE(Put("renewed", "v", 600'000).ok());
  ASSERT_TRUE(Put("short", "v", 200).ok());
  EXPECT_EQ(Count(), 7u);
  cluster_->Tick(100);
  EXPECT_EQ(Count(), 6u);
}

TEST_F(KeyIndexHostTest, ALargeCountEndsWhereItsSlowestGroupIs) {
  for (const char* prefix : {"a", "b", "c", "d", "e", "f"})
    PutMany(prefix, 900);
  // Each group's page has 256 keys.
  const kv::Result first =
      Page(kv::RangeRequest({.max_keys = 1, .counts = true}));
  ASSERT_TRUE(first.page->more);
  EXPECT_EQ(first.page->count,
            std::distance(keys_.begin(), keys_.find(first.page->next_from)));
  EXPECT_EQ(Count({.max_keys = 1}), 5400u);
}

TEST_F(KeyIndexHostTest, ACountOmitsAKeyThatIsStillToBeSwept) {
  PutMany("a/", 5);
  // The key was deleted in another group, and its slot has returned since.
  auto& engine = *cluster_->engine(cluster_->ElectLeader(Group(1)));
  const auto batch = engine.NewBatch();
  kv::KeyIndex index(Group(1), batch.get());
  index.Restore(*kv::ReadIndexState(*engine.NewView(), Group(1)));
  index.Set(KeyIn(1), {.version = 1});
  index.NoteDeletedSlots();
  index.WriteTo();
  ASSERT_TRUE(engine.Apply(batch.get()).ok());
  EXPECT_EQ(Count(), 5u);
}

TEST_F(NamespaceHostTest, TheNextLeaderCompletesTheIndex) {
  PutMany("s/", 40);
  const int leader = cluster_->ElectLeader(Group(1));
  cluster_->StallBackground(leader, true);
  Add({.prefix = "s/", .sorted = true});
  ExpectRange("s/", "s0", kv::RangeMethod::kIndexIncomplete);
  EXPECT_FALSE(Totals().indexed);
  cluster_->Crash(leader);
  cluster_->StallBackground(leader, false);
  cluster_->Restart(leader);
  for (uint64_t group = 0; group < 3; ++group)
    cluster_->ElectLeader(Group(group));
  EXPECT_TRUE(Totals().indexed);
  ExpectRange("s/", "s0", kv::RangeMethod::kIndex);
  EXPECT_EQ(cluster_->Hash(0, Group(1)).hash, cluster_->Hash(1, Group(1)).hash);
}

TEST_F(NamespaceHostTest, AMoveTakesItsKeysOutOfOneIndexAndIntoTheOther) {
  Add({.prefix = "s/", .sorted = true});
  PutMany("s/", 20);
  const kv::Usage usage = Totals().usage;
  EXPECT_EQ(usage, (kv::Usage{20, 90}));
  Move(KeyIn(1, "s/"), 2);
  AwaitMoves();
  ExpectRange("s/", "s0", kv::RangeMethod::kIndex);
  EXPECT_EQ(Totals().usage, usage);
  EXPECT_EQ(IndexedKeys(3), 20u);
}

TEST_F(NamespaceHostTest, ARangeWaitsForAKeyThatATransactionCreates) {
  Add({.prefix = "s/", .sorted = true});
  const std::string key = KeyIn(1, "s/");
  for (const bool reverse : {false, true}) {
    Do({Write(Action::kDelete, key)});
    Lose<kv::Finish>();
    ASSERT_TRUE(Do(Steps({Write(Action::kPut, KeyIn(0), "v"),
                          Write(Action::kPut, key, "v")}))
                    .ok());
    kv::Request part =
        kv::RangeRequest({.from = "s/", .to = "s0", .reverse = reverse});
    part.to_group = true;
    part.group = Group(1);
    const uint64_t tag = Send(part);
    EXPECT_FALSE(Answered(tag));
    LoseNothing();
    const kv::Result result = Await(tag);
    ASSERT_TRUE(result.ok()) << result.message;
    EXPECT_EQ(result.page->entries.size(), 1u);
  }
}

TEST_F(NamespaceHostTest, AJobCountsAndDeletesARange) {
  PutMany("a", 900);
  PutMany("aa", 200);
  PutMany("b", 5);
  const auto run = [this](kv::KeyWalk::Kind kind, const std::string& to) {
    kv::KeyWalk job(kind, kv::RangeRequest({.from = "a", .to = to}));
    while (!job.done()) {
      const kv::Request next = job.Next();
      if (!job.Add(next.IsRange() ? Page(next) : Do(next))) return uint64_t{0};
    }
    return job.keys();
  };
  EXPECT_EQ(run(kv::KeyWalk::Kind::kCount, ""), 1105u);
  EXPECT_EQ(run(kv::KeyWalk::Kind::kDelete, "b"), 1100u);
  EXPECT_EQ(run(kv::KeyWalk::Kind::kCount, ""), 5u);
}

TEST_F(NamespaceHostTest, AFullNamespaceRejectsOnlyItsOwnGrowth) {
  PutMany("q/", 10);
  Add({.prefix = "q/", .max_keys = 20});
  int written = 10;
  while (written < 100 && Put(absl::StrCat("q/", written), "v").ok()) ++written;
  EXPECT_EQ(written, 20);
  const kv::Result full = Put("q/x", "v");
  EXPECT_EQ(full.code, kv::Code::kOverQuota);
  EXPECT_THAT(full.message,
              ::testing::HasSubstr("holds 20 keys and its quota is 20 keys"));
  EXPECT_EQ(Do(Steps({}, {}, {Write(Action::kAppend, "q/1", "v")})).code,
            kv::Code::kOverQuota);
  EXPECT_TRUE(Put("other", "v").ok());
  EXPECT_TRUE(Get("q/1").found);
  EXPECT_TRUE(Do({Write(Action::kTouch, "q/1", "", 600'000)}).ok());

  EXPECT_TRUE(Totals().counted);
  EXPECT_TRUE(cluster_->newest_map()->namespaces[0].full);
  for (uint64_t group = 0; group < 3; ++group) {
    ReplaceLeader(group);
    EXPECT_EQ(Put(KeyIn(group, "q/x"), "v").code, kv::Code::kOverQuota);
  }
  EXPECT_TRUE(Do({Write(Action::kDelete, "q/2")}).found);
  EXPECT_EQ(Totals().usage.keys, 19u);
  EXPECT_FALSE(cluster_->newest_map()->namespaces[0].full);
  EXPECT_TRUE(Put("q/x", "v").ok());
}

TEST_F(NamespaceHostTest, UsageFollowsWritesThatReadNoOldValue) {
  Add({.prefix = "q/"});
  kv::Request set{Write(Action::kPut, "q/a", "12345")};
  set.options.Set(kv::Option::kBlind);
  ASSERT_TRUE(Do(set).ok());
  set.value = "12";
  ASSERT_TRUE(Do(set).ok());
  ASSERT_TRUE(Do({Write(Action::kAppend, "q/b", "123")}).ok());
  ASSERT_TRUE(Put("q/expires", "v", 10).ok());
  EXPECT_EQ(Totals().usage, (kv::Usage{2, 11}));
}

TEST_F(NamespaceHostTest, WritesInFlightCannotOvershootTheQuota) {
  constexpr uint64_t kQuota = 100'000;
  Add({.prefix = "q/", .max_bytes = kQuota});
  const std::string value(500, 'v');
  for (int round = 0, key = 0; round < 20; ++round) {
    for (int node = 0; node < 5; ++node) cluster_->StallLog(node, true);
    for (int n = 0; n < 60; ++n, key += 3) {
      const auto put = [&](int more) {
        return Write(Action::kPut, absl::StrCat("q/", key + more), value);
      };
      Send(round % 2 == 0 ? Steps({put(0), put(1), put(2)})
                          : kv::Request{put(0)});
    }
    for (int node = 0; node < 5; ++node) cluster_->StallLog(node, false);
    cluster_->Settle();
  }
  EXPECT_THAT(Totals().usage.bytes,
              ::testing::AllOf(::testing::Ge(kQuota * 9 / 10),
                               ::testing::Le(kQuota * 11 / 10)));
}

TEST_F(NamespaceHostTest, AFullNamespaceStaysFullWhileItsSlotsMove) {
  PutMany("q/", 20);
  Add({.prefix = "q/", .max_keys = 20});
  ASSERT_TRUE(Totals().counted);
  // The new owner cannot count its new key.
  const int leader = cluster_->ElectLeader(Group(2));
  Move(KeyIn(1, "q/"), 2);
  for (int tick = 0; tick < 100; ++tick) {
    cluster_->StallBackground(leader, cluster_->newest_map()->moves.empty());
    cluster_->Tick();
    for (uint64_t group = 0; group < 3; ++group) {
      ASSERT_EQ(Put(KeyIn(group, "q/new"), "v").code, kv::Code::kOverQuota)
          << tick;
    }
  }
  cluster_->StallBackground(leader, false);
}

TEST_F(NamespaceHostTest, FollowersOfAnIdleGroupReachTheLeadersFloor) {
  const std::string key = KeyIn(1);
  ASSERT_TRUE(Put(key, "v", 600'000).ok());
  cluster_->Tick(20);
  const kv::Version floor =
      SessionGet(cluster_->ElectLeader(Group(1)), key, kv::kLeaderVersion)
          .read_floor;
  EXPECT_TRUE(SessionGet(FollowerOf(1), key, floor).found);
}

TEST_F(NamespaceHostTest, TimesToLive) {
  Add({.prefix = "t/", .ttl_ms = 60'000, .max_ttl_ms = 120'000});
  ASSERT_TRUE(Put("t/default", "v").ok());
  EXPECT_EQ(Get("t/default").ttl_ms, 60'000u);
  ASSERT_TRUE(Do(Steps({Write(Action::kIncrement, "t/n"),
                        Write(Action::kPut, "u", "v")}))
                  .ok());
  EXPECT_GT(Get("t/n").ttl_ms, 59'000u);
  EXPECT_EQ(Get("u").ttl_ms, 0u);
  ASSERT_TRUE(Put("t/own", "v", 120'000).ok());
  EXPECT_EQ(Get("t/own").ttl_ms, 120'000u);
  EXPECT_THAT(Put("t/long", "v", 120'001).message,
              ::testing::HasSubstr("must expire within 2m"));
  kv::Request persist{Write(Action::kTouch, "t/own")};
  persist.options.Set(kv::Option::kPersist);
  EXPECT_EQ(Do(persist).code, kv::Code::kInvalidArgument);
}

TEST_F(NamespaceHostTest, AFollowerAnswersASessionOnlyWhenItHasCaughtUp) {
  const std::string key = KeyIn(1);
  const kv::Version first = Put(key, "first").version;
  cluster_->Tick(5);
  const int leader = cluster_->ElectLeader(Group(1));
  const int behind = FollowerOf(1);
  cluster_->Isolate(behind, true);
  ASSERT_TRUE(Do({Write(Action::kDelete, key)}).found);
  EXPECT_EQ(SessionGet(behind, key, first).value, "first");
  const kv::Result missing = SessionGet(leader, key, first);
  EXPECT_FALSE(missing.found);
  EXPECT_EQ(SessionGet(behind, key, missing.read_floor).code,
            kv::Code::kNotLeader);
  EXPECT_TRUE(SessionGet(leader, key, kv::kLeaderVersion).ok());
  cluster_->Isolate(behind, false);
  cluster_->Tick(20);
  const kv::Result caught_up = SessionGet(behind, key, missing.read_floor);
  EXPECT_TRUE(caught_up.ok() && !caught_up.found);
}

TEST_F(NamespaceHostTest, OnlyTheLeaderTellsASessionThatAKeyHasExpired) {
  const std::string key = KeyIn(1);
  const kv::Version version = Put(key, "v", 200).version;
  cluster_->Tick(5);
  const int leader = cluster_->ElectLeader(Group(1));
  const int follower = FollowerOf(1);
  EXPECT_TRUE(SessionGet(follower, key, version).found);
  cluster_->clock().Advance(250'000'000);
  EXPECT_EQ(SessionGet(follower, key, version).code, kv::Code::kNotLeader);
  const kv::Result expired = SessionGet(leader, key, version);
  EXPECT_TRUE(expired.ok() && !expired.found);
  EXPECT_GT(expired.read_floor, version);
}

}  // namespace
}  // namespace kv739::server

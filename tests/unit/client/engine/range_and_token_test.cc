// The merge of a range's pages, and the token of session reads.
#include <gtest/gtest.h>

#include <algorithm>
#include <string>
#include <vector>

#include "client/engine/range_merge.h"
#include "client/engine/read_token.h"
#include "kv/request/range.h"

namespace kv739::client {
namespace {

using MergeOutcome = RangeMerge::Outcome;

// `slots` is repeated for every eight slots.
kv::ScanPage PartOf(char slots, const std::vector<std::string>& keys,
                    const std::string& next = "") {
  kv::ScanPage page;
  page.method = kv::RangeMethod::kIndex;
  page.served_slots.assign(kv::kSlotCount / 8, slots);
  page.entries.reserve(keys.size());
  for (const std::string& key : keys) page.entries.push_back({.key = key});
  page.more = !next.empty();
  page.next_from = next;
  return page;
}

TEST(KeyPrefix, OfARange) {
  EXPECT_EQ(kv::PrefixOfRange("app/", "app0"), "app/");
  EXPECT_EQ(kv::PrefixOfRange("app/x", "app0"), "app/");
  EXPECT_EQ(kv::PrefixOfRange("app/", "app00"), "app");
  EXPECT_EQ(kv::PrefixOfRange("app", "app/z"), "app");
  EXPECT_EQ(kv::PrefixOfRange("app/", ""), "");
  EXPECT_EQ(kv::PrefixOfRange("a\xff", "b"), "a\xff");
  EXPECT_EQ(kv::PrefixOfRange("\xff\xffk", ""), "\xff\xff");
}

TEST(KeyPrefix, OnlyAWholeTagNamesASlot) {
  constexpr auto kTag = kv::SlotFunction::kTag;
  EXPECT_EQ(kv::SlotOfPrefix(kTag, "a{u1}/"), kv::TagSlotOf("{u1}"));
  EXPECT_FALSE(kv::SlotOfPrefix(kTag, "a{u1"));
  EXPECT_FALSE(kv::SlotOfPrefix(kTag, "a}"));
  EXPECT_FALSE(kv::SlotOfPrefix(kTag, "{}{u1}"));
  EXPECT_FALSE(kv::SlotOfPrefix(kv::SlotFunction::kHash, "{u1}"));
}

TEST(RangeMerge, EachSlotMustBeInExactlyOnePage) {
  for (const char second : {'\x70', '\xf8'}) {
    RangeMerge merge(kv::RangeRequest({}));
    merge.Add(PartOf('\x0f', {"a"}));
    merge.Add(PartOf(second, {"b"}));
    EXPECT_EQ(merge.EndRound(), MergeOutcome::kNotCovered);
    EXPECT_TRUE(merge.TakePage().entries.empty());
  }
}

TEST(RangeMerge, AScanOfFewKeysIsOnePageInTheOrderOfSlots) {
  const kv::Request scan = kv::ScanPageRequest({.prefix = "k"});
  RangeMerge few(scan);
  few.Add(PartOf('\x0f', {"k1", "k2", "k5"}));
  few.Add(PartOf('\xf0', {"k3", "k4"}));
  ASSERT_EQ(few.EndRound(), MergeOutcome::kComplete);
  const kv::ScanPage page = few.TakePage();
  EXPECT_EQ(page.entries.size(), 5u);
  EXPECT_EQ(page.next_slot, kv::kSlotCount);
  EXPECT_TRUE(std::ranges::is_sorted(page.entries, {}, [](const auto& entry) {
    return kv::HashSlotOf(entry.key);
  }));
  RangeMerge many(scan);
  many.Add(PartOf('\xff', {"k1"}, "k2"));
  EXPECT_EQ(many.EndRound(), MergeOutcome::kScan);
  RangeMerge unanswered(scan);
  unanswered.Add(PartOf('\x0f', {"k1"}));
  EXPECT_EQ(unanswered.EndRound(), MergeOutcome::kScan);
}

TEST(RangeMerge, ACountBeginsAgainIfAGroupsSlotsHaveChanged) {
  kv::ClusterMap map;
  map.slots.assign(kv::kSlotCount, raft::GroupId(0));
  map.slots.back() = raft::GroupId(1);
  const auto sum = [](uint64_t group, char slots, const std::string& next) {
    kv::ScanPage page = PartOf(slots, {}, next);
    page.group = raft::GroupId(group);
    page.count = 1;
    return page;
  };
  RangeMerge merge(kv::RangeRequest({.counts = true}));
  EXPECT_EQ(merge.BeginRound(map).size(), 2u);
  merge.Add(sum(0, '\x0f', "b"));
  merge.Add(sum(1, '\xf0', "c"));
  EXPECT_EQ(merge.EndRound(), MergeOutcome::kPartial);
  EXPECT_EQ(merge.BeginRound(map).at(1).scan->from, "c");
  merge.Add(sum(0, '\x1f', ""));
  merge.Add(sum(1, '\xe0', ""));
  EXPECT_EQ(merge.EndRound(), MergeOutcome::kNotCovered);
  EXPECT_EQ(merge.BeginRound(map).at(1).scan->from, "");
}

TEST(RangeMerge, EndsWhereTheFirstGroupHasEnded) {
  RangeMerge merge(kv::RangeRequest({}));
  merge.Add(PartOf('\x0f', {"a", "e"}, "f"));
  merge.Add(PartOf('\xf0', {"b"}, "c"));
  EXPECT_EQ(merge.EndRound(), MergeOutcome::kPartial);
  const kv::ScanPage page = merge.TakePage();
  ASSERT_EQ(page.entries.size(), 2u);
  EXPECT_EQ(page.entries[1].key, "b");
  EXPECT_EQ(page.next_from, "c");
}

class ReadTokenTest : public ::testing::Test {
 protected:
  static constexpr auto kHash = kv::SlotFunction::kHash;
  static constexpr kv::Slot kSlot = 7;

  void See(kv::Action action, kv::Version version) {
    token_.Observe({{action, "k"}}, {{.version = version}}, kHash, kSlot, 0);
  }
  void SeeSessionRead(ReadToken::Floor floor, kv::Version read_floor) {
    kv::Request get{{kv::Action::kGet, "k"}};
    get.stale = true;
    get.at_least = floor.at_least;
    token_.Observe(get, {.read_floor = read_floor}, kHash, kSlot, floor.mark);
  }
  ReadToken::Floor Floor() const { return token_.FloorOf(kHash, kSlot); }

  ReadToken token_;
};

TEST_F(ReadTokenTest, RisesForItsSlotAlone) {
  See(kv::Action::kPut, 20);
  See(kv::Action::kGet, 10);
  EXPECT_EQ(Floor().at_least, 20u);
  SeeSessionRead(Floor(), 30);
  EXPECT_EQ(Floor().at_least, 30u);
  EXPECT_EQ(token_.FloorOf(kHash, kSlot + 1).at_least, 0u);
  EXPECT_EQ(token_.FloorOf(kv::SlotFunction::kTag, 0).at_least,
            kv::kLeaderVersion);
}

TEST_F(ReadTokenTest, AResultWithoutANewVersionSendsTheNextReadToTheLeader) {
  See(kv::Action::kGet, 0);
  const ReadToken::Floor before_touch = Floor();
  EXPECT_EQ(before_touch.at_least, kv::kLeaderVersion);
  See(kv::Action::kTouch, 5);
  SeeSessionRead(before_touch, 40);
  EXPECT_EQ(Floor().at_least, kv::kLeaderVersion);
  SeeSessionRead(Floor(), 50);
  EXPECT_EQ(Floor().at_least, 50u);
}

TEST_F(ReadTokenTest, IsHandedOnOnlyUnchanged) {
  See(kv::Action::kPut, 20);
  const std::string text = token_.Export();
  ReadToken other;
  for (size_t size = 0; size < text.size(); ++size) {
    EXPECT_FALSE(other.Import(text.substr(0, size)).ok()) << size;
  }
  EXPECT_EQ(other.FloorOf(kHash, kSlot).at_least, 0u);
  ASSERT_TRUE(other.Import(text + "\n").ok());
  EXPECT_EQ(other.FloorOf(kHash, kSlot).at_least, 20u);
  See(kv::Action::kTouch, 20);
  ASSERT_TRUE(other.Import(token_.Export()).ok());
  EXPECT_EQ(other.FloorOf(kHash, kSlot).at_least, kv::kLeaderVersion);
}

}  // namespace
}  // namespace kv739::client

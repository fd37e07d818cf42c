#include "kv/request/key_walk.h"

#include <gtest/gtest.h>

#include <memory>
#include <string>
#include <utility>

namespace kv739::kv {
namespace {

// Has the keys "1000", "1001" and so on. An empty `next_from` is the end.
Result PageOfKeys(int keys, std::string next_from = "",
                  uint32_t next_slot = 0) {
  Result result;
  result.page = std::make_shared<ScanPage>();
  for (int n = 0; n < keys; ++n) {
    result.page->entries.emplace_back().key = std::to_string(1000 + n);
  }
  result.page->more = !next_from.empty();
  result.page->next_slot = result.page->more ? next_slot : kSlotCount;
  result.page->next_from = std::move(next_from);
  return result;
}

Result DeletionResult(size_t found, size_t missing = 0) {
  BranchOutcome outcome;
  outcome.results.resize(found + missing);
  for (size_t n = 0; n < found; ++n) outcome.results[n].found = true;
  return ResultOfTransaction(kThen, outcome);
}

TEST(KeyWalk, AScanContinuesAfterEachPageUpToItsLimit) {
  KeyWalk walk(KeyWalk::Kind::kList,
               ScanPageRequest({.prefix = "p"}, /*stale=*/true), 1005);
  EXPECT_EQ(walk.Next().scan->key_limit(), kMaxScanKeys);
  ASSERT_TRUE(walk.Add(PageOfKeys(1000, "next", 7)));
  EXPECT_FALSE(walk.Add(Failure(Code::kTimeout, "")));
  const Request second = walk.Next();
  EXPECT_TRUE(second.IsScan() && second.stale && !second.scan->keys_only);
  EXPECT_EQ(second.scan->prefix, "p");
  EXPECT_EQ(second.scan->slot, 7U);
  EXPECT_EQ(second.scan->from, "next");
  EXPECT_EQ(second.scan->max_keys, 5U);
  ASSERT_TRUE(walk.Add(PageOfKeys(5, "later", 8)));
  EXPECT_TRUE(walk.done() && walk.more());
  EXPECT_EQ(walk.keys(), 1005U);
  EXPECT_EQ(walk.position().from, "later");
}

TEST(KeyWalk, AReverseRangeLowersItsUpperBound) {
  KeyWalk walk(KeyWalk::Kind::kCount,
               RangeRequest({.from = "a", .to = "z", .reverse = true}));
  const Result slow = PageOfKeys(2, "m");
  slow.page->method = RangeMethod::kAllSlots;
  ASSERT_TRUE(walk.Add(slow));
  const Request second = walk.Next();
  EXPECT_TRUE(second.IsRange() && second.scan->keys_only);
  EXPECT_EQ(second.scan->from, "a");
  EXPECT_EQ(second.scan->to, "m");
  ASSERT_TRUE(walk.Add(PageOfKeys(1)));
  EXPECT_TRUE(walk.done() && !walk.more());
  EXPECT_EQ(walk.keys(), 3U);
  EXPECT_EQ(walk.method(), RangeMethod::kAllSlots);
}

TEST(KeyWalk, SkipsTheSlotsThatAreNotSelected) {
  const Slot wanted = HashSlotOf("1001");
  KeyWalk walk(KeyWalk::Kind::kList, ScanPageRequest({.from = "x"}));
  walk.SelectSlots(SlotFunction::kHash,
                   [wanted](Slot slot) { return slot == wanted; });
  EXPECT_EQ(walk.Next().scan->slot, wanted);
  EXPECT_EQ(walk.Next().scan->from, "");
  ASSERT_TRUE(walk.Add(PageOfKeys(3, "next", wanted + 1U)));
  EXPECT_TRUE(walk.done() && !walk.more());
  EXPECT_EQ(walk.keys(), 1U);
  EXPECT_TRUE(walk.Includes("1001") && !walk.Includes("1002"));
}

TEST(KeyWalk, DeletesEachPageBeforeItMovesOn) {
  KeyWalk walk(KeyWalk::Kind::kDelete,
               RangeRequest({.from = "1"}, /*stale=*/true));
  EXPECT_TRUE(walk.Next().scan->keys_only && !walk.Next().stale);
  ASSERT_TRUE(walk.Add(PageOfKeys(3, "2")));
  EXPECT_EQ(walk.Next().action, Action::kTransaction);
  EXPECT_EQ(walk.position().from, "1");
  ASSERT_TRUE(walk.Add(DeletionResult(2, 1)));
  EXPECT_EQ(walk.Next().scan->from, "2");
  ASSERT_TRUE(walk.Add(PageOfKeys(4)));
  EXPECT_FALSE(walk.Add(Failure(Code::kUnknown, "")));
  EXPECT_FALSE(walk.done());
  EXPECT_EQ(walk.keys(), 2U);
  EXPECT_EQ(walk.unknown(), 4U);
}

TEST(KeyWalk, DeletesLargeValuesInSmallerTransactions) {
  const Result too_large = Failure(Code::kValueTooLarge, "");
  KeyWalk walk(KeyWalk::Kind::kDelete, RangeRequest({.from = "1"}));
  ASSERT_TRUE(walk.Add(PageOfKeys(40)));
  ASSERT_TRUE(walk.Add(too_large));
  EXPECT_EQ(walk.position().from, "1");
  ASSERT_TRUE(walk.Add(DeletionResult(32)));
  EXPECT_EQ(walk.position().from, "1032");
  EXPECT_FALSE(walk.Add(too_large));
  ASSERT_TRUE(walk.Add(DeletionResult(8)));
  EXPECT_TRUE(walk.done());
  EXPECT_EQ(walk.keys(), 40U);
}

}  // namespace
}  // namespace kv739::kv

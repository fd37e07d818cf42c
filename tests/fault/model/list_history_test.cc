#include "tests/fault/model/list_history.h"

#include <string>
#include <vector>

#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace kv739::test {
namespace {

using ::testing::HasSubstr;

std::string FindingIn(const std::vector<ListTransaction>& history) {
  return std::string(CheckListHistory(history).message());
}

TEST(ListHistoryTest, AcceptsConcurrentTransactionsInEitherOrder) {
  EXPECT_EQ(FindingIn({{1, 0, 10, {{"a", {2}}}, {"a", "b"}},
                       {2, 5, 15, {{"a", {}}}, {"a"}},
                       {3, 9, 20, {{"b", {}}}},
                       {4, 30, 40, {{"a", {2, 1}}, {"b", {1}}}}}),
            "");
}

TEST(ListHistoryTest, FindsAStaleReadOnlyByRealTime) {
  std::vector<ListTransaction> history = {{1, 0, 10, {}, {"a"}},
                                          {2, 1, 11, {{"b", {}}}},
                                          {3, 12, 20, {{"a", {}}}},
                                          {4, 30, 40, {{"a", {1}}}}};
  EXPECT_EQ(FindingIn(history),
            "a cycle of transactions: 1 is not seen by 3 begins after the "
            "first");
  history[2].begin = 10;
  EXPECT_EQ(FindingIn(history), "");
}

TEST(ListHistoryTest, FindsAReadOfHalfATransaction) {
  EXPECT_THAT(FindingIn({{1, 0, 10, {}, {"a", "b"}},
                         {2, 0, 10, {{"a", {1}}, {"b", {}}}},
                         {3, 20, 30, {{"a", {1}}, {"b", {1}}}}}),
              HasSubstr("1 is not seen by 2 reads from the first"));
}

TEST(ListHistoryTest, FindsWriteSkew) {
  EXPECT_THAT(FindingIn({{1, 0, 10, {{"a", {}}}, {"b"}},
                         {2, 0, 10, {{"b", {}}}, {"a"}},
                         {3, 20, 30, {{"a", {2}}, {"b", {1}}}}}),
              HasSubstr("cycle"));
}

TEST(ListHistoryTest, FindsWritesInOppositeOrders) {
  EXPECT_THAT(FindingIn({{1, 0, 10, {}, {"a", "b"}},
                         {2, 0, 10, {}, {"a", "b"}},
                         {3, 20, 30, {{"a", {1, 2}}, {"b", {2, 1}}}}}),
              HasSubstr("1 appends after 2 appends after the first"));
}

TEST(ListHistoryTest, FindsLostRepeatedAndInventedAppends) {
  for (const std::vector<uint64_t>& list :
       std::vector<std::vector<uint64_t>>{{}, {1, 1}, {1, 7}}) {
    EXPECT_THAT(FindingIn({{1, 0, 10, {}, {"a"}}, {2, 20, 30, {{"a", list}}}}),
                HasSubstr("the appends were {1}"));
  }
}

TEST(ListHistoryTest, FindsReadsThatDisagree) {
  EXPECT_THAT(FindingIn({{1, 0, 10, {}, {"a"}},
                         {2, 0, 10, {}, {"a"}},
                         {3, 0, 10, {{"a", {2}}}},
                         {4, 20, 30, {{"a", {1, 2}}}}}),
              HasSubstr("not a prefix"));
}

}  // namespace
}  // namespace kv739::test

#include "kv/request/key_order.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <array>
#include <vector>

namespace kv739::kv {
namespace {

std::vector<size_t> StartAll(KeyOrder* order) {
  std::vector<size_t> started;
  while (const auto next = order->Next()) started.push_back(*next);
  return started;
}

TEST(KeyOrder, KeepsTheOrderOnEachKey) {
  using ::testing::UnorderedElementsAre;
  const std::vector<KeyOrder::Use> uses = {
      {"a", KeyOrder::kWrites}, {"a", KeyOrder::kReads},
      {"a", KeyOrder::kReads},  {"a", KeyOrder::kBlindWrites},
      {"a", KeyOrder::kWrites}, {"b", KeyOrder::kReads}};
  KeyOrder order(uses.size(), [&](size_t i) { return uses[i]; }, {9, 9, 9});
  EXPECT_EQ(order.KeyOf(0), order.KeyOf(4));
  EXPECT_NE(order.KeyOf(0), order.KeyOf(5));
  EXPECT_THAT(StartAll(&order), UnorderedElementsAre(0, 5));
  const auto end = [&](size_t i) {
    order.End(i);
    return StartAll(&order);
  };
  EXPECT_THAT(end(5), ::testing::IsEmpty());
  EXPECT_THAT(end(0), UnorderedElementsAre(1, 2));
  EXPECT_THAT(end(2), ::testing::IsEmpty());
  EXPECT_THAT(end(1), UnorderedElementsAre(3));
  EXPECT_THAT(end(3), UnorderedElementsAre(4));
  EXPECT_FALSE(order.done());
  order.End(4);
  EXPECT_TRUE(order.done());
}

TEST(KeyOrder, BoundsEachLane) {
  const std::array<size_t, 3> bounds = {2, 3, 5};
  for (const auto lane :
       {KeyOrder::kReads, KeyOrder::kWrites, KeyOrder::kBlindWrites}) {
    KeyOrder order(
        10,
        [&](size_t) {
          return KeyOrder::Use{"", lane};
        },
        bounds);
    EXPECT_THAT(StartAll(&order), ::testing::SizeIs(bounds[lane]));
    order.End(0);
    EXPECT_THAT(StartAll(&order), ::testing::ElementsAre(bounds[lane]));
  }
}

}  // namespace
}  // namespace kv739::kv

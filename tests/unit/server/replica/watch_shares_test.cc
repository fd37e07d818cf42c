#include "server/replica/feed/watch_shares.h"

#include <gtest/gtest.h>

namespace kv739::server {
namespace {

size_t TakeAllWatches(WatchShares* shares, kv::SessionOwner caller) {
  size_t taken = 0;
  while (shares->Add(caller)) ++taken;
  return taken;
}

TEST(WatchShares, OneCallerKeepsAllOnlyWhileNoOtherNeedsThem) {
  WatchShares shares(90);
  EXPECT_EQ(TakeAllWatches(&shares, 1), 90U);
  EXPECT_EQ(TakeAllWatches(&shares, 2), 45U);
  for (int n = 0; n < 90; ++n) shares.Remove(1);
  EXPECT_EQ(TakeAllWatches(&shares, 1), 45U);
  EXPECT_EQ(shares.open(), 90U);
}

TEST(WatchShares, ManyCallersStayBelowTwiceTheLimit) {
  WatchShares shares(90);
  for (kv::SessionOwner caller = 1; caller < 10; ++caller) {
    TakeAllWatches(&shares, caller);
  }
  EXPECT_EQ(shares.open(), 180U);
}

}  // namespace
}  // namespace kv739::server

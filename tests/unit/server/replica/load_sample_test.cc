#include "server/replica/load_sample.h"

#include <gtest/gtest.h>

#include "absl/strings/str_cat.h"

namespace kv739::server {
namespace {

constexpr uint64_t kSecond = 1'000'000'000;
const raft::GroupId kGroup(3);

// `per_second` operations in each of `seconds`: every second one is a write of
// "hot", the others are reads of many keys.
uint64_t Operate(uint64_t per_second, int seconds, uint64_t now,
                 LoadSample* sample) {
  for (uint64_t n = 0; n < per_second * seconds; ++n) {
    now += kSecond / per_second;
    if (sample->Due()) {
      const bool hot = n % 2 == 0;
      sample->Add({kGroup, static_cast<kv::Slot>(hot ? 7 : n % 4096), hot, 1,
                   now, hot ? "hot" : absl::StrCat(n)});
    }
    sample->Adapt(now);
  }
  return now;
}

TEST(LoadSample, RatesAreRightUnderAnyLoad) {
  LoadSample sample;
  uint64_t now = 50 * kSecond;
  for (const uint64_t rate : {20u, 999u, 100'001u, 333u, 7u}) {
    now = Operate(rate, 15, now, &sample);
    const GroupLoad load = LoadOf(sample.operations(), kGroup, now);
    EXPECT_NEAR(load.rates.all(), rate, 0.2 * rate) << rate;
    EXPECT_EQ(load.slots.front().slot, 7);
    EXPECT_LE(load.slots.size(), kMostLoaded);
    ASSERT_EQ(load.keys.size(), 1u) << rate;
    EXPECT_EQ(load.keys.front().key, "hot");
    EXPECT_NEAR(load.keys.front().rates.writes, rate / 2.0, 0.2 * rate);
    EXPECT_LE(sample.operations().size(), LoadSample::kKept);
  }
  EXPECT_EQ(LoadOf(sample.operations(), raft::GroupId(4), now).rates.all(), 0);
  EXPECT_EQ(LoadOf(sample.operations(), kGroup, now + 11 * kSecond).rates.all(),
            0);
}

}  // namespace
}  // namespace kv739::server

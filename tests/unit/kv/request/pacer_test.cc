// How the pacer learns the latency of its path.
#include "kv/request/pacer.h"

#include <gtest/gtest.h>

namespace kv739::kv {
namespace {

class PacerTest : public ::testing::Test {
 protected:
  static constexpr Pacer::Micros kMilli = 1000;
  static constexpr Pacer::Share kWrite = {4000, Pacer::kSmall};

  PacerTest() { pacer_.Wait(kWrite, now_); }

  // So many writes begin now, and all their results come after `latency`.
  void RoundTrip(int writes, Pacer::Micros latency) {
    for (int n = 0; n < writes; ++n) pacer_.Start(kWrite, now_);
    const Pacer::Mark mark = pacer_.Begin();
    now_ += latency;
    for (int n = 0; n < writes; ++n) {
      pacer_.End(kWrite);
      pacer_.Drained(kWrite);
      pacer_.Measure(kWrite, mark, now_);
    }
  }
  bool AdmitsMoreThanTheLeastWindow() const {
    Pacer pacer = pacer_;
    pacer.Start({Pacer::kLeastWindow, Pacer::kSmall}, now_);
    return pacer.HasRoom(Pacer::kSmall, now_);
  }

  Pacer pacer_{{.target = 100 * kMilli, .first_window = 256 << 10}};
  Pacer::Micros now_ = 1000 * kMilli;
};

TEST_F(PacerTest, ABurstOnANarrowLinkIsNotTakenForASlowPath) {
  RoundTrip(9, 90 * kMilli);
  EXPECT_FALSE(AdmitsMoreThanTheLeastWindow());
  RoundTrip(1, 10 * kMilli);
  EXPECT_EQ(pacer_.target(), 120 * kMilli);
  EXPECT_TRUE(AdmitsMoreThanTheLeastWindow());
}

TEST_F(PacerTest, ASlowPathIsConfirmedInOneRoundTrip) {
  RoundTrip(9, 90 * kMilli);
  RoundTrip(4, 90 * kMilli);
  EXPECT_EQ(pacer_.target(), 280 * kMilli);
  EXPECT_TRUE(AdmitsMoreThanTheLeastWindow());
}

// The clients' own windows can be narrower than the one of a wrong base.
TEST_F(PacerTest, AHigherBaseIsConfirmedAlthoughNoWriteWaits) {
  pacer_.Leave(kWrite);
  RoundTrip(9, 400 * kMilli);
  EXPECT_FALSE(AdmitsMoreThanTheLeastWindow());
  RoundTrip(1, 40 * kMilli);
  EXPECT_EQ(pacer_.target(), 180 * kMilli);
  now_ += 60'000 * kMilli;
  EXPECT_TRUE(AdmitsMoreThanTheLeastWindow());
}

}  // namespace
}  // namespace kv739::kv

// A wake-up that is lost keeps these tests from ending.
#include "client/runtime/wake_up.h"

#include <gtest/gtest.h>

#include <array>
#include <atomic>
#include <optional>
#include <thread>
#include <vector>

namespace kv739::client {
namespace {

TEST(WakeUp, ThatWasGivenBeforeIsNotWaitedFor) {
  WakeUp wake_up;
  EXPECT_FALSE(wake_up.given());
  wake_up.Give();
  wake_up.Wait();
  EXPECT_TRUE(wake_up.given());
}

TEST(WakeUp, EachThreadGoesOnWithItsOwnAndNoSooner) {
  constexpr int kThreads = 70;  // of three futexes
  constexpr int kRounds = 50;
  std::array<std::atomic<WakeUp*>, kThreads> waiting = {};
  std::array<int, kThreads> given = {};
  std::vector<std::thread> threads;
  threads.reserve(kThreads);
  for (int i = 0; i < kThreads; ++i) {
    threads.emplace_back([&, i] {
      for (int round = 1; round <= kRounds; ++round) {
        WakeUp wake_up;
        waiting[i] = &wake_up;
        wake_up.Wait();
        EXPECT_EQ(given[i], round);
      }
    });
  }
  for (int left = kThreads * kRounds, pass = 0; left > 0; ++pass) {
    std::optional<WakeUp::Together> together;
    if (pass % 2 == 0) together.emplace();
    for (int i = pass % 3; i < kThreads; i += 3) {
      WakeUp* const wake_up = waiting[i].exchange(nullptr);
      if (wake_up == nullptr) continue;
      ++given[i];
      --left;
      wake_up->Give();
    }
  }
  for (std::thread& thread : threads) thread.join();
}

}  // namespace
}  // namespace kv739::client

#include "server/replica/transaction/lock_queue.h"

#include <gtest/gtest.h>

#include <deque>
#include <optional>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"

namespace kv739::server {
namespace {

class LockQueueTest : public ::testing::Test {
 protected:
  // A part that writes the key, or only reads it. A smaller age is older.
  const kv::Prepared* Part(const std::string& key, uint64_t age,
                           bool writes = true) {
    kv::Prepare prepare{.age = {age}};
    prepare.part.branches[kv::kThen] = {
        {writes ? kv::Action::kPut : kv::Action::kGet, key}};
    return &parts_.emplace_back(std::move(prepare));
  }
  void Claim(const std::string& name, const kv::Prepared* part, bool reserves,
             bool holds_intents = false) {
    queue_.Add({.keys = part->keys,
                .age = holds_intents ? std::optional(part->age) : std::nullopt,
                .reserves = reserves ? part : nullptr,
                .since_nanos = ++arrivals_,
                .done = [this, name](LockQueue::Outcome outcome,
                                     const std::string& /*why*/) {
                  absl::StrAppend(
                      &ended_, name,
                      outcome == LockQueue::Outcome::kGranted ? "+" : "-");
                }});
  }
  void Release(const kv::Prepared* part) {
    applied_.Remove(part);
    queue_.OnReleased(part->keys);
  }

  std::deque<kv::Prepared> parts_;
  kv::Intents applied_;
  LockQueue queue_{[this]() -> const kv::Intents& { return applied_; }};
  uint64_t arrivals_ = 0;
  std::string ended_;
};

TEST_F(LockQueueTest, WaitersGoInOrderUpToTheNextReservation) {
  const kv::Prepared* holder = Part("k", 1);
  const kv::Prepared* next = Part("k", 2);
  applied_.Add(holder);
  Claim("a", Part("k", 0), false);
  Claim("b", next, true);
  Claim("c", Part("k", 0, /*writes=*/false), false);
  Claim("d", Part("other", 0), false);
  EXPECT_EQ(ended_, "d+");
  Release(holder);
  EXPECT_EQ(ended_, "d+a+b+");
  queue_.Unreserve(next);
  EXPECT_EQ(ended_, "d+a+b+c+");
  EXPECT_TRUE(queue_.idle());
}

TEST_F(LockQueueTest, ReadersDoNotOvertakeAWaitingWriter) {
  const kv::Prepared* reader = Part("k", 1, /*writes=*/false);
  applied_.Add(reader);
  Claim("w", Part("k", 2), false);
  Claim("r", Part("k", 3, /*writes=*/false), true);
  EXPECT_EQ(ended_, "");
  Release(reader);
  EXPECT_EQ(ended_, "w+r+");
}

TEST_F(LockQueueTest, AHolderOfIntentsWaitsOnlyForYoungerOnesAndThenGoesFirst) {
  const kv::Prepared* holder = Part("k", 5);
  applied_.Add(holder);
  Claim("queued", Part("k", 9), true);
  Claim("younger", Part("k", 6), false, /*holds_intents=*/true);
  Claim("older", Part("k", 4), false, /*holds_intents=*/true);
  EXPECT_EQ(ended_, "younger-");
  Release(holder);
  EXPECT_EQ(ended_, "younger-older+queued+");
}

TEST_F(LockQueueTest, OnlyAStuckHolderGetsWaitersRejected) {
  applied_.Add(Part("k", 1));
  Claim("a", Part("k", 2), false);
  queue_.Sweep(2 * LockQueue::kPatienceNanos,
               [](const kv::Prepared&) { return false; });
  EXPECT_EQ(ended_, "");
  queue_.Sweep(2 * LockQueue::kPatienceNanos,
               [](const kv::Prepared&) { return true; });
  EXPECT_EQ(ended_, "a-");
}

}  // namespace
}  // namespace kv739::server

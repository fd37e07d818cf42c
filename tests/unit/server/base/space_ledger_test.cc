#include "kv/store/space_ledger.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <thread>

#include "server/membership/node_conditions.h"

namespace kv739::server {
namespace {

class SpaceLedgerTest : public ::testing::Test {
 protected:
  using Line = kv::SpaceLedger::Line;
  static constexpr int64_t kMiB = 1 << 20;

  // Returns whether the disk is full then.
  bool SetRoom(int64_t mebibytes) {
    free_ = mebibytes * kMiB - ballast_;
    ledger_.Check();
    return ledger_.full();
  }

  int64_t free_ = 0;
  int64_t ballast_ = 0;
  kv::SpaceLedger ledger_{[this] { return free_; }, 256 * kMiB,
                          [this](int64_t bytes) {
                            bytes = std::clamp(bytes, -ballast_, free_);
                            free_ -= bytes;
                            return ballast_ += bytes;
                          }};
};

TEST_F(SpaceLedgerTest, IsFullFromTheReserveOnUntilAnEighthMoreIsFree) {
  EXPECT_FALSE(SetRoom(257));
  EXPECT_EQ(ballast_, 16 * kMiB);
  EXPECT_TRUE(SetRoom(255));
  EXPECT_EQ(ledger_.Describe(),
            "the disk is full: 239 MiB are free, 256 MiB are kept in reserve; "
            "only reads and deletes are accepted until 34 MiB more are free");
  EXPECT_TRUE(SetRoom(287));
  EXPECT_FALSE(SetRoom(288));
}

TEST_F(SpaceLedgerTest, DebtsMakeItFullButHoldsAndCompactionsDoNot) {
  SetRoom(300);
  kv::SpaceLedger::Hold hold(&ledger_);
  hold.Set(100 * kMiB);
  EXPECT_TRUE(ledger_.Fits(72 * kMiB));
  EXPECT_FALSE(ledger_.Fits(73 * kMiB));
  ledger_.Borrow(200 * kMiB);
  EXPECT_FALSE(SetRoom(100));
  EXPECT_EQ(ledger_.Writable(Line::kLast), 68 * kMiB);
  ledger_.SetUnflushed(30 * kMiB);
  ledger_.Owe(20 * kMiB);
  EXPECT_TRUE(SetRoom(100));
  EXPECT_EQ(ledger_.Writable(Line::kLast), 18 * kMiB);
}

TEST_F(SpaceLedgerTest, ALargeTableRaisesTheLinesWhileItCanBeRewritten) {
  ledger_.SetLargestTable(400 * kMiB);
  EXPECT_TRUE(SetRoom(500));
  EXPECT_EQ(ledger_.Above(Line::kFloor), 52 * kMiB);
  EXPECT_TRUE(SetRoom(300));
  EXPECT_EQ(ledger_.Above(Line::kFloor), 172 * kMiB);
}

TEST_F(SpaceLedgerTest, ADeletedBallastComesBack) {
  SetRoom(300);
  ballast_ = 0;
  SetRoom(300);
  EXPECT_EQ(ballast_, 16 * kMiB);
}

TEST_F(SpaceLedgerTest, DeletesMayUseMostOfALargeReserve) {
  kv::SpaceLedger ledger([] { return 600 * kMiB; }, 100'000 * kMiB);
  ledger.Check();
  EXPECT_EQ(ledger.Above(Line::kFull), -99'400 * kMiB);
  EXPECT_EQ(ledger.Above(Line::kFloor), 88 * kMiB);
}

TEST_F(SpaceLedgerTest, TheBallastGivesWhatAnAllocationNeedsAndComesBack) {
  SetRoom(300);
  SetRoom(16);
  const auto allocate = [this](int64_t bytes) {
    return ledger_.Allocate(bytes, [&] {
      if (free_ < bytes) return absl::ResourceExhaustedError("full");
      free_ -= bytes;
      return absl::OkStatus();
    });
  };
  EXPECT_TRUE(allocate(kMiB).ok());
  EXPECT_GT(ballast_, 14 * kMiB);
  EXPECT_FALSE(allocate(20 * kMiB).ok());
  SetRoom(100);
  EXPECT_EQ(ballast_, 16 * kMiB);
}

TEST(SpaceLedgerQuota, NoSpaceCountsUntilTheBallastIsRestored) {
  constexpr int64_t kMiB = 1 << 20;
  int64_t quota_left = 16 * kMiB;
  int64_t ballast = 0;
  kv::SpaceLedger ledger([] { return 5000 * kMiB; }, 256 * kMiB,
                         [&](int64_t bytes) {
                           bytes = std::clamp(bytes, -ballast, quota_left);
                           quota_left -= bytes;
                           return ballast += bytes;
                         });
  ledger.Check();
  const auto write = [&] {
    if (quota_left < kMiB) {
      return absl::ResourceExhaustedError(std::strerror(EDQUOT));
    }
    quota_left -= kMiB;
    return absl::OkStatus();
  };
  EXPECT_TRUE(ledger.Allocate(kMiB, write).ok());
  ledger.Check();
  EXPECT_LT(ledger.Credit(), 0);
  EXPECT_TRUE(ledger.full());
  EXPECT_TRUE(ledger.Describe().starts_with("the disk is full: a disk quota"));
  quota_left += 2 * kMiB;
  ledger.Check();
  EXPECT_FALSE(ledger.full());
  EXPECT_FALSE(ledger.over_quota());
}

TEST_F(SpaceLedgerTest, AWaitingWriteLeavesNoRoomAndEndsAtAStop) {
  SetRoom(1000);
  ledger_.SetWaiting(true);
  std::thread writer([this] {
    ledger_.RetryWhileFull([] { return absl::ResourceExhaustedError("full"); });
  });
  while (!ledger_.has_waiters()) std::this_thread::yield();
  EXPECT_TRUE(SetRoom(1000));
  ledger_.SetWaiting(false);
  writer.join();
  EXPECT_FALSE(SetRoom(1000));
}

TEST_F(SpaceLedgerTest, FewFreeInodesCountAsLittleSpace) {
  struct statvfs disk = {};
  disk.f_frsize = 4096;
  EXPECT_EQ(kv::SpaceLedger::FreeBytes(disk), std::nullopt) << "as of ramfs";
  disk.f_blocks = disk.f_bavail = 1 << 18;
  EXPECT_EQ(kv::SpaceLedger::FreeBytes(disk), 1u << 30);
  disk.f_files = disk.f_favail = 1000;
  EXPECT_EQ(kv::SpaceLedger::FreeBytes(disk), 1u << 30);
  disk.f_favail = 2;
  EXPECT_EQ(kv::SpaceLedger::FreeBytes(disk), 16u << 20);
}

TEST(NodeConditions, APeerInNeedIsForgottenWhenItDoesNotRepeatIt) {
  NodeConditions conditions;
  const raft::NodeId peer(7);
  EXPECT_FALSE(conditions.IsLow(peer));
  conditions.PeerIsLow(peer);
  for (uint64_t i = 0; i + 1 < NodeConditions::kForgetTicks; ++i) {
    conditions.Tick();
  }
  EXPECT_TRUE(conditions.IsLow(peer));
  conditions.Tick();
  EXPECT_FALSE(conditions.IsLow(peer));
}

}  // namespace
}  // namespace kv739::server

// Small and cached requests do not wait for large values or for the disk.
#include <gtest/gtest.h>

#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "server/host/get_queue.h"
#include "server/host/host.h"
#include "server/replica/large_writes.h"
#include "tests/support/host_cluster.h"

namespace kv739::server {
namespace {

using testing::Get;
using testing::HostCluster;
using testing::kGroup;
using testing::Put;

class LargeAndColdHost : public ::testing::Test {
 protected:
  static constexpr uint32_t kLarge = 100'000;

  static HostOptions Options() {
    HostOptions options;
    options.raft.max_inflight_bytes = uint64_t{8} * kLarge;
    options.raft.max_append_bytes = kLarge;
    options.raft.max_uncommitted_bytes = uint64_t{20} * kLarge;
    return options;
  }

  LargeAndColdHost() {
    cluster_.Call(Put("cold", "c"));
    cluster_.Call(Put("hot", "h"));
    cluster_.Call(Put("huge", std::string(kLarge, 'v')));
    cluster_.engine(leader_)->SetCold(
        [](absl::string_view key) { return absl::EndsWith(key, "cold"); });
  }

  // Returns the tag of the first one; the others follow.
  uint64_t Submit(std::vector<Operation> operations) {
    const uint64_t first = next_tag_;
    for (Operation& operation : operations) {
      operation.tag = next_tag_++;
      operation.sink = cluster_.answers();
    }
    cluster_.host(leader_)->Submit(std::move(operations));
    cluster_.Settle();
    return first;
  }
  static std::vector<Operation> LargePuts(int count) {
    std::vector<Operation> puts;
    puts.reserve(count);
    for (int i = 0; i < count; ++i) {
      puts.push_back(Put(absl::StrCat("large", i), std::string(kLarge, 'x')));
    }
    return puts;
  }
  bool Has(uint64_t tag) { return cluster_.answers()->Has(tag); }
  const kv::Result& Of(uint64_t tag) { return cluster_.answers()->Of(tag); }

  HostCluster cluster_{3, Options()};
  int leader_ = cluster_.ElectLeader(kGroup);
  uint64_t next_tag_ = 9'000'000;
};

TEST_F(LargeAndColdHost, BusyReadersDelayOnlyColdGetsAndManyHugeOnes) {
  cluster_.StallReaders(leader_, true);
  std::vector<Operation> gets(12, Get("huge"));
  gets.front() = Get("cold");
  gets.back() = Get("hot");
  const uint64_t tag = Submit(std::move(gets));
  EXPECT_EQ(Of(tag + 11).value, "h");
  EXPECT_EQ(Of(tag + 1).value, std::string(kLarge, 'v'));
  cluster_.Tick(100);
  EXPECT_EQ(cluster_.Call(Put("hot", "again")).code, kv::Code::kOk);
  EXPECT_FALSE(Has(tag) || Has(tag + 10));

  cluster_.StallReaders(leader_, false);
  cluster_.Settle();
  EXPECT_EQ(Of(tag).value, "c");
  EXPECT_EQ(Of(tag + 10).value, std::string(kLarge, 'v'));
}

TEST_F(LargeAndColdHost, TheQueueOfColdGetsIsBoundedAndEndsWithTheServer) {
  cluster_.StallReaders(leader_, true);
  const uint64_t tag =
      Submit(std::vector<Operation>(GetQueue::kMaxWaiting + 1, Get("cold")));
  const uint64_t last = tag + GetQueue::kMaxWaiting;
  EXPECT_FALSE(Has(last - 1));
  EXPECT_EQ(Of(last).code, kv::Code::kOverloaded);
  cluster_.host(leader_)->Stop();
  EXPECT_EQ(Of(tag).code, kv::Code::kUnavailable);
  EXPECT_EQ(Of(last - 1).code, kv::Code::kUnavailable);
}

TEST_F(LargeAndColdHost, AQueuedGetDoesNotReadAReplacedState) {
  cluster_.StallReaders(leader_, true);
  const uint64_t tag = Submit({Get("cold")});
  cluster_.host(leader_)->RebuildReplica(kGroup, "test");
  cluster_.Tick(500);
  cluster_.StallReaders(leader_, false);
  cluster_.Settle();
  EXPECT_EQ(Of(tag).code, kv::Code::kUnavailable);
  EXPECT_EQ(Of(tag).message, kStateReplaced);
}

TEST_F(LargeAndColdHost, ASmallWriteOvertakesLargeOnesBeyondTheWindow) {
  std::vector<Operation> puts = LargePuts(10);
  puts.push_back(Put("small", "s"));
  const uint64_t tag = Submit(std::move(puts));
  for (uint64_t i = 0; i <= 10; ++i) {
    ASSERT_EQ(Of(tag + i).code, kv::Code::kOk) << i;
  }
  EXPECT_LT(Of(tag + 10).version, Of(tag + 1).version);
  for (uint64_t i = 1; i < 10; ++i) {
    EXPECT_LT(Of(tag + i - 1).version, Of(tag + i).version);
  }
}

TEST(LargeWrites, SmallWritesOfAnyGroupShrinkTheWindowOfTheWholeServer) {
  constexpr uint64_t kInFlight = 16 << 20;
  ServerWrites server;
  LargeWrites group(&server);
  EXPECT_EQ(group.Window(kInFlight, 1), 4 << 20);
  {
    LargeWrites other(&server);
    other.CountWrite(Put("small", "s"), 1);
    EXPECT_EQ(group.Window(kInFlight, 2), 256 << 10);
    other.Started(100 << 10);
    EXPECT_EQ(group.Window(kInFlight, 2), 156 << 10);
    other.Started(1 << 20);
    EXPECT_EQ(group.Window(kInFlight, 2), 1);
  }
  EXPECT_EQ(group.Window(kInFlight, 2), 256 << 10);
  EXPECT_EQ(group.Window(kInFlight, 3'000'000'000), 4 << 20);
}

TEST(LargeWrites, OpeningASessionLeavesTheWindowWide) {
  ServerWrites server;
  LargeWrites group(&server);
  Operation open;
  open.action = kv::Action::kOpenSession;
  group.CountWrite(open, 1);
  EXPECT_EQ(group.Window(16 << 20, 2), 4 << 20);
}

TEST(LargeWrites, DistantFollowersWidenTheWindow) {
  ServerWrites server;
  server.NoteSmall(1);
  LargeWrites group(&server);
  for (int n = 0; n < 3; ++n) group.Replicated(50'000);
  EXPECT_EQ(group.Window(16 << 20, 2), 1 << 20);
}

TEST_F(LargeAndColdHost, AFullQueueOfLargeWritesRejectsNoSmallOne) {
  std::vector<Operation> puts = LargePuts(21);
  puts.push_back(Put("small", "s"));
  const uint64_t tag = Submit(std::move(puts));
  EXPECT_EQ(Of(tag + 19).code, kv::Code::kOk);
  EXPECT_EQ(Of(tag + 20).code, kv::Code::kOverloaded);
  EXPECT_EQ(Of(tag + 21).code, kv::Code::kOk);
}

TEST_F(LargeAndColdHost, WaitingLargeWritesEndWithTheLeadership) {
  cluster_.Isolate(leader_, true);
  const uint64_t tag = Submit(LargePuts(5));
  cluster_.Tick(200);
  EXPECT_EQ(Of(tag).code, kv::Code::kUnknown);
  EXPECT_EQ(Of(tag + 4).code, kv::Code::kNotLeader);
}

}  // namespace
}  // namespace kv739::server

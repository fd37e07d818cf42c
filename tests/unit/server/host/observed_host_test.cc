// What a host reports of itself: the sizes of its replicas, and slow requests.
#include <gtest/gtest.h>

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "kv/format/records.h"
#include "kv/format/stored_value.h"
#include "kv/store/space_ledger.h"
#include "kv/survey/data_size.h"
#include "server/log/slow_log.h"
#include "server/membership/room_reports.h"
#include "tests/support/host_cluster.h"
#include "tests/support/requests.h"
#include "tests/support/storage/memory_engine.h"

namespace kv739::server {
namespace {

class ObservedHost : public ::testing::Test {
 protected:
  static constexpr int kNodes = 3;
  static constexpr int kStallTicks = 10;  // too few for an election
  static constexpr uint32_t kStallMicros = kStallTicks * 20'000;
  static constexpr int kTicksPerSecond = 50;

  ObservedHost() : cluster_(kNodes, Options()) {
    for (int node = 0; node < kNodes; ++node) {
      cluster_.Observe(node, &slow_);
      cluster_.Crash(node);
      cluster_.Restart(node);
    }
    leader_ = cluster_.ElectLeader(testing::kGroup);
    cluster_.Tick(kTicksPerSecond);
  }

  static HostOptions Options() {
    HostOptions options;
    options.raft.election_timeout_ticks = 25;
    options.raft.quiesce_after_ticks = 20;
    return options;
  }

  void Submit(Operation operation) {
    operation.tag = next_tag_++;
    cluster_.Submit(leader_, std::move(operation));
  }
  void StallFollowers(bool stalled) {
    for (int node = 0; node < kNodes; ++node) {
      if (node != leader_) cluster_.StallLog(node, stalled);
    }
  }
  static uint32_t MicrosIn(const SlowRequest& slow, Phase phase) {
    return slow.phases[static_cast<size_t>(phase)];
  }
  SizeStats Size(int node) {
    return cluster_.Stats(node).replicas.at(0).size.value_or(
        SizeStats{.keys = UINT64_MAX});
  }

  testing::ManualClock log_clock_;
  SlowLog slow_{100, &log_clock_};
  testing::HostCluster cluster_;
  int leader_ = -1;
  uint64_t next_tag_ = 1;
};

TEST_F(ObservedHost, EveryReplicaCountsItsKeysWithinASecond) {
  for (const char* key : {"a", "b", "c", "c"}) Submit(testing::Put(key, "12"));
  cluster_.Tick(kTicksPerSecond);
  for (int node = 0; node < kNodes; ++node) {
    EXPECT_EQ(Size(node).keys, 3u);
    EXPECT_EQ(Size(node).bytes, 9u);
    EXPECT_TRUE(Size(node).exact);
  }
  for (const char* key : {"a", "b", "c"}) {
    Submit(testing::Make(label::kDelete, key));
  }
  cluster_.Tick(kTicksPerSecond);
  EXPECT_EQ(Size(leader_).keys, 0u);
  EXPECT_TRUE(slow_.Recent().empty());
}

TEST_F(ObservedHost, AnUnchangedReplicaRestsAndIsNotCountedAgain) {
  Submit(testing::Put("a", "1"));
  cluster_.Tick(5 * kTicksPerSecond);
  EXPECT_EQ(Size(leader_).keys, 1u);
  EXPECT_GE(Size(leader_).age_ms, 4000u);
  EXPECT_TRUE(cluster_.Stats(leader_).replicas.at(0).resting);
}

TEST_F(ObservedHost, AnOutdatedCountIsNotCalledExact) {
  cluster_.StallBackground(leader_, true);
  Submit(testing::Put("a", "1"));
  cluster_.Tick(4 * kTicksPerSecond);
  EXPECT_EQ(Size(leader_).keys, 0u);
  EXPECT_FALSE(Size(leader_).exact);
  cluster_.StallBackground(leader_, false);
  cluster_.Tick(kTicksPerSecond);
  EXPECT_EQ(Size(leader_).keys, 1u);
  EXPECT_TRUE(Size(leader_).exact);
}

TEST_F(ObservedHost, StalledFollowersShowAsReplication) {
  StallFollowers(true);
  Submit(testing::Put("key", "value"));
  cluster_.Tick(kStallTicks);
  StallFollowers(false);
  cluster_.Settle();
  const std::vector<SlowRequest> slow = slow_.Recent();
  ASSERT_EQ(slow.size(), 1u);
  EXPECT_EQ(slow[0].key, "key");
  EXPECT_EQ(slow[0].value_bytes, 5u);
  EXPECT_EQ(slow[0].group, testing::kGroup);
  EXPECT_EQ(slow[0].code, kv::Code::kOk);
  EXPECT_EQ(slow[0].micros, kStallMicros);
  EXPECT_EQ(MicrosIn(slow[0], Phase::kReplication), kStallMicros);
}

TEST_F(ObservedHost, AStalledDiskShowsAsDiskAlsoForTheWritesBehindIt) {
  cluster_.StallLog(leader_, true);
  StallFollowers(true);
  Submit(testing::Put("first", "1"));
  Submit(testing::Put("second", "2"));
  cluster_.Tick(kStallTicks);
  cluster_.StallLog(leader_, false);
  cluster_.Tick(2);
  StallFollowers(false);
  cluster_.Settle();
  ASSERT_EQ(slow_.Recent().size(), 2u);
  for (const SlowRequest& slow : slow_.Recent()) {
    EXPECT_GE(MicrosIn(slow, Phase::kDisk), kStallMicros) << slow.key;
    EXPECT_GT(MicrosIn(slow, Phase::kReplication), 0u) << slow.key;
  }
  EXPECT_EQ(slow_.counts()[static_cast<size_t>(Phase::kDisk)], 2u);
}

TEST_F(ObservedHost, AReadWithoutAMajorityShowsAsLeadership) {
  Submit(testing::Put("key", "value"));
  cluster_.Isolate(leader_, true);
  Submit(testing::Get("key"));
  cluster_.Tick(kStallTicks);
  cluster_.Isolate(leader_, false);
  cluster_.Tick(kStallTicks);
  const std::vector<SlowRequest> slow = slow_.Recent();
  ASSERT_EQ(slow.size(), 1u);
  EXPECT_EQ(slow[0].label, label::kGet);
  EXPECT_GE(MicrosIn(slow[0], Phase::kConfirmation), kStallMicros);
}

TEST(SlowLogTest, KeepsTheNewestAndIgnoresLongPolls) {
  constexpr uint64_t kSecond = 1'000'000'000;
  testing::ManualClock clock;
  SlowLog log(100, &clock);
  SlowLog disabled(0, &clock);
  kv::Result result;
  for (size_t i = 0; i <= SlowLog::kCapacity; ++i) {
    clock.SetWall(1000 * i);
    log.Observe(testing::Get(absl::StrCat(i)), result, kSecond);
    disabled.Observe(testing::Get("k"), result, kSecond);
  }
  result.label.action = kv::Action::kWatch;
  log.Observe(testing::Get("watch"), result, kSecond);
  ASSERT_EQ(log.Recent().size(), SlowLog::kCapacity);
  EXPECT_EQ(log.Recent().front().key, "1");
  EXPECT_TRUE(disabled.Recent().empty());

  result.label.action = kv::Action::kGet;
  for (int i = 0; i < 1000; ++i) {
    log.Observe(testing::Get("burst"), result, kSecond);
  }
  EXPECT_NE(log.Recent().front().key, "burst");
  EXPECT_EQ(log.counts()[0], SlowLog::kCapacity + 1001);
}

class DataSizeTest : public ::testing::Test {
 protected:
  static constexpr uint64_t kWork = 1000;

  DataSizeTest() { table_.served.assign(kv::kSlotCount, true); }

  void Fill(const std::string& prefix, int keys, size_t value_bytes) {
    const std::unique_ptr<kv::Batch> batch = engine_->NewBatch();
    const std::string value(value_bytes, 'v');
    std::string whole;
    std::string record;
    for (int i = 0; i < keys; ++i) {
      kv::SetDataKey(testing::kGroup, table_.function, absl::StrCat(prefix, i),
                     &whole);
      kv::EncodeValueRecord(whole, {.version = 1, .bytes = value}, &record);
      batch->Put(whole, record);
    }
    ASSERT_TRUE(engine_->Apply(batch.get()).ok());
  }
  kv::DataSize Measure(uint64_t work) {
    return kv::MeasureDataSize(*engine_->NewView(), testing::kGroup, &table_,
                               work)
        .value_or(kv::DataSize());
  }
  void ExpectGoodEstimate(uint64_t keys) {
    const kv::DataSize exact = Measure(UINT64_MAX);
    EXPECT_TRUE(exact.exact);
    EXPECT_EQ(exact.keys, keys);
    const kv::DataSize estimate = Measure(kWork);
    EXPECT_FALSE(estimate.exact);
    const auto ratio = [](uint64_t a, uint64_t b) {
      return static_cast<double>(a) / static_cast<double>(b);
    };
    EXPECT_NEAR(ratio(estimate.keys, exact.keys), 1, 0.1);
    EXPECT_NEAR(ratio(estimate.bytes, exact.bytes), 1, 0.1);
  }

  const std::unique_ptr<kv::Engine> engine_ = kv::NewMemoryEngine();
  kv::SlotTable table_;
};

TEST_F(DataSizeTest, ManyKeysAreEstimated) {
  Fill("key", 20'000, 20);
  ExpectGoodEstimate(20'000);
}

TEST_F(DataSizeTest, ASmallSampleOfALargeGroupIsWithinAFewPercent) {
  constexpr int kKeys = 70'000;
  Fill("key", kKeys, 20);
  const uint64_t work = kv::SizeWorkWhileWritten(Measure(kv::kSizeWork));
  EXPECT_LT(work, kv::kSizeWork / 8);
  EXPECT_NEAR(static_cast<double>(Measure(work).keys), kKeys, 0.05 * kKeys);
}

TEST(SizeWork, IsNotLoweredNearTheExactLimitOrForLargeValues) {
  EXPECT_EQ(kv::SizeWorkWhileWritten({}), kv::kSizeWork);
  EXPECT_EQ(kv::SizeWorkWhileWritten({.keys = 55'000, .exact = false}),
            kv::kSizeWork);
  EXPECT_EQ(kv::SizeWorkWhileWritten(
                {.keys = 10'000, .bytes = 1'000'000'000, .exact = false}),
            kv::kSizeWork);
}

TEST_F(DataSizeTest, OneLargeHashTagIsNeitherMissedNorMultiplied) {
  table_.function = kv::SlotFunction::kTag;
  Fill("key", 5000, 100);
  Fill("{tenant}", 15'000, 100);
  ExpectGoodEstimate(20'000);
}

TEST_F(DataSizeTest, SlotsThatAreStillMovingInDoNotCount) {
  table_.function = kv::SlotFunction::kTag;
  Fill("{here}", 5000, 100);
  Fill("{coming}", 5000, 100);
  const kv::Slot coming = kv::TagSlotOf("{coming}");
  table_.served[coming] = false;
  table_.imports.emplace_back().slots = {coming};
  ExpectGoodEstimate(5000);
}

TEST(DiskReports, ARestartedPeerGetsOneWhenItConnects) {
  constexpr int64_t kFreeBytes = 300 << 20;
  kv::SpaceLedger disk([] { return kFreeBytes; }, 0);
  testing::HostCluster cluster(3);
  cluster.WatchDisk(0, &disk);
  cluster.Crash(0);
  cluster.Restart(0);
  const auto reported = [&cluster] {
    const raft::NodeId sender = cluster.map().nodes[0].id;
    return cluster.host(1)->rooms().ServerOf(sender).disk.free;
  };
  cluster.Tick(100);
  ASSERT_EQ(reported(), kFreeBytes);

  cluster.Crash(1);
  cluster.Restart(1);
  cluster.host(0)->OnPeerLevel(cluster.map().nodes[1].id, kv::kFeatureLevel);
  cluster.Tick();
  EXPECT_EQ(reported(), kFreeBytes);
}

}  // namespace
}  // namespace kv739::server

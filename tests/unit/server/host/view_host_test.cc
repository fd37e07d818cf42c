// Views on real hosts, one situation at a time.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "kv/directory/directory.h"
#include "kv/request/range.h"
#include "kv/request/view.h"
#include "server/replica/backup/cut_message.h"
#include "server/replica/view/view_memory.h"
#include "tests/support/host_cluster.h"

namespace kv739::server {
namespace {

class ViewHostTest : public ::testing::Test {
 protected:
  using Round = kv::CutRound::Round;
  static constexpr int kTicksPerSecond = 50;

  void Start(uint32_t groups, const HostOptions& options = {}) {
    hosts_.emplace(5, options, groups);
    for (uint64_t group = 0; group < groups; ++group) Leader(group);
    hosts_->Tick(20);
  }
  int Leader(uint64_t group = 0) {
    return hosts_->ElectLeader(raft::GroupId(group));
  }
  raft::GroupId OwnerOf(const std::string& key) const {
    return hosts_->newest_map()->OwnerOf(kv::HashSlotOf(key));
  }

  Operation Tagged(kv::Request request, kv::SessionOwner caller = 0) {
    Operation operation{std::move(request)};
    operation.tag = ++tag_;
    operation.sink = hosts_->answers();
    operation.session_caller.id = caller;
    return operation;
  }
  kv::Result Await(uint64_t tag) {
    for (int n = 0; n < 1000 && !hosts_->answers()->Has(tag); ++n)
      hosts_->Tick();
    return hosts_->answers()->Of(tag);
  }
  kv::Result Do(int node, kv::Request request, kv::SessionOwner caller = 0) {
    hosts_->Submit(node, Tagged(std::move(request), caller));
    return Await(tag_);
  }
  void Write(const std::string& key, std::string value, kv::Millis ttl = 0) {
    kv::Request put{{kv::Action::kPut, key, std::move(value)}};
    if (ttl != 0) put.options.Set(kv::Option::kTtl, ttl);
    ASSERT_TRUE(Do(Leader(OwnerOf(key).value()), std::move(put)).ok());
  }
  kv::Result Hold(uint64_t token, kv::Millis ttl, kv::SessionOwner caller = 0) {
    return Do(Leader(), kv::ViewRequest({token, ttl}), caller);
  }
  uint64_t Open(kv::Millis ttl = 30'000, kv::SessionOwner caller = 0) {
    const kv::Result opened = Hold(0, ttl, caller);
    EXPECT_TRUE(opened.ok()) << opened.message;
    return opened.version;
  }
  kv::Result Read(int node, uint64_t token, raft::GroupId group,
                  kv::Request read) {
    read.options.Set(kv::Option::kView, token);
    read.group = group;
    return Do(node, std::move(read));
  }
  kv::Result Read(int node, uint64_t token, const std::string& key) {
    return Read(node, token, OwnerOf(key), {{kv::Action::kGet, key}});
  }
  ViewStats StatsOf(int node) { return hosts_->Stats(node).replicas[0].views; }
  static std::optional<Round> RoundOf(const NodeMessage& message) {
    const std::optional<CutMessage> cut = DecodeCutMessage(message.payload);
    if (message.kind != NodeMessage::Kind::kBackup || !cut ||
        !std::holds_alternative<CutCall>(*cut)) {
      return std::nullopt;
    }
    return std::get<CutCall>(*cut).cut.round;
  }
  // So that the rounds of a cut cross the network.
  void SeparateLeaders() {
    if (Leader(1) != Leader()) return;
    hosts_->host(Leader(1))->TransferLeadership(
        raft::GroupId(1), raft::NodeId(), [](const auto& /*any*/) {});
    hosts_->Tick(20);
    ASSERT_NE(Leader(1), Leader());
  }

  uint64_t free_bytes_ = uint64_t{1} << 40;
  kv::SpaceLedger disk_{[this] { return free_bytes_; }, 64 << 20};
  std::optional<testing::HostCluster> hosts_;
  uint64_t tag_ = 0;
};

TEST_F(ViewHostTest, EveryReplicaShowsTheInstantAfterWritesAndMoves) {
  Start(3);
  Write("a", "old");
  const raft::GroupId group = OwnerOf("a");
  const uint64_t view = Open();
  Write("a", "new");
  Write("b", "new");
  const raft::GroupId other((group.value() + 1) % 3);
  ASSERT_TRUE(hosts_->Change(kv::StartMove{{kv::HashSlotOf("a")}, other}).ok());
  hosts_->Tick(200);
  ASSERT_EQ(OwnerOf("a"), other);

  for (int node = 0; node < 5; ++node) {
    EXPECT_EQ(Read(node, view, group, {{kv::Action::kGet, "a"}}).value, "old");
    const kv::Result added = Read(node, view, "b");
    EXPECT_TRUE(added.ok() && !added.found) << added.message;
    kv::Request range = kv::RangeRequest({});
    range.to_group = true;
    for (const kv::Request& list :
         {range, kv::ScanPageRequest({.slot = kv::HashSlotOf("a")})}) {
      const kv::Result result = Read(node, view, group, list);
      ASSERT_TRUE(result.ok()) << result.message;
      ASSERT_EQ(result.page->entries.size(), 1u);
      EXPECT_EQ(result.page->entries[0].value, "old");
    }
    const auto slots = kv::DecodeFields<kv::ViewSlots>(
        Read(node, view, raft::GroupId(0), kv::ViewRequest({})).value);
    ASSERT_TRUE(slots);
    EXPECT_EQ(slots->owners.at(kv::HashSlotOf("a")), group);
  }
}

TEST_F(ViewHostTest, ASortedRangeIgnoresALaterTouch) {
  Start(1);
  ASSERT_TRUE(hosts_->Change(kv::AddNamespace{{"s", "s/", true}}).ok());
  hosts_->Tick(30);
  Write("s/a", "v", 60'000);
  const uint64_t view = Open();
  kv::Request persist{{kv::Action::kTouch, "s/a"}};  // keeps the version
  persist.options.Set(kv::Option::kPersist);
  ASSERT_TRUE(Do(Leader(), persist).ok());
  kv::Request range = kv::RangeRequest({.from = "s/", .to = "s0"});
  range.to_group = true;
  const kv::Result result = Read(Leader(), view, raft::GroupId(0), range);
  ASSERT_TRUE(result.ok()) << result.message;
  ASSERT_EQ(result.page->method, kv::RangeMethod::kIndex);
  ASSERT_EQ(result.page->entries.size(), 1u);
  EXPECT_GT(result.page->entries[0].ttl_ms, 50'000u);
}

TEST_F(ViewHostTest, AReplicaThatCatchesUpGetsTheSameInstant) {
  Start(1);
  const int late = (Leader() + 1) % 5;
  Write("a", "old");
  hosts_->Isolate(late, true);
  const uint64_t view = Open();
  Write("a", "new");
  EXPECT_EQ(Read(late, view, "a").code, kv::Code::kGone);
  hosts_->Isolate(late, false);
  hosts_->Tick(kTicksPerSecond);
  EXPECT_EQ(Read(late, view, "a").value, "old");
  EXPECT_EQ(hosts_->Stats(late).replicas[0].backup.pauses, 0u);
}

TEST_F(ViewHostTest, TimesToLiveAreThoseOfTheInstant) {
  Start(1);
  Write("a", "v", 3000);
  hosts_->Tick(kTicksPerSecond / 5);
  const uint64_t view = Open();
  hosts_->Tick(5 * kTicksPerSecond);
  EXPECT_FALSE(Do(Leader(), {{kv::Action::kGet, "a"}}).found);
  const kv::Result read = Read(0, view, "a");
  EXPECT_TRUE(read.found);
  EXPECT_NEAR(read.ttl_ms, 2800, 50);
  const kv::Result age = Read(0, view, raft::GroupId(0), kv::ViewRequest({}));
  EXPECT_NEAR(age.version, 5000, 200);
}

TEST_F(ViewHostTest, WaitingRequestsShareACutButOneNeverJoinsItsPause) {
  Start(3);
  SeparateLeaders();
  const int leader = Leader();
  const auto submit = [&] {
    std::vector<Operation> open;
    open.push_back(Tagged(kv::ViewRequest({0, 30'000})));
    hosts_->host(leader)->Submit(std::move(open));
    return tag_;
  };
  uint64_t late = 0;
  hosts_->SetArrivalHook([&](const NodeMessage& message) {
    if (late == 0 && RoundOf(message) == Round::kResume) late = submit();
    return true;
  });
  const uint64_t first = submit();
  const uint64_t second = submit();
  const uint64_t view = Await(first).version;
  EXPECT_NE(Await(second).version, view);
  EXPECT_EQ(kv::ViewId(Await(second).version), kv::ViewId(view));
  ASSERT_TRUE(Await(late).ok());
  EXPECT_NE(kv::ViewId(Await(late).version), kv::ViewId(view));
}

TEST_F(ViewHostTest, AFailedAttemptLeavesNothingForTheNext) {
  Start(3);
  SeparateLeaders();
  hosts_->SetArrivalHook([](const NodeMessage& message) {
    return RoundOf(message) != Round::kResume;
  });
  const kv::Result failed = Hold(0, 30'000);
  EXPECT_EQ(failed.code, kv::Code::kUnavailable) << failed.message;
  hosts_->SetArrivalHook([](const NodeMessage& /*any*/) { return true; });
  Write("a", "new");
  EXPECT_EQ(Read(0, Open(), "a").value, "new");
  hosts_->Tick(5 * kTicksPerSecond);
  EXPECT_EQ(StatsOf(0).open, 1u);
  EXPECT_EQ(StatsOf(0).dropped[ViewStats::kUnused], 1u);
}

TEST_F(ViewHostTest, AViewLastsUntilItsLastHolderEnds) {
  Start(3);
  const uint64_t view = Open(2000);
  ASSERT_TRUE(Hold(view + 1, 4000).ok());
  ASSERT_TRUE(Hold(view, 0).ok());
  hosts_->Tick(3 * kTicksPerSecond);
  ASSERT_TRUE(Read(Leader(), view, "a").ok());
  hosts_->Crash(Leader());
  hosts_->Tick(2 * kTicksPerSecond);
  EXPECT_EQ(Read(Leader(), view, "a").code, kv::Code::kGone);
  EXPECT_EQ(Hold(view, 2000).code, kv::Code::kGone);

  const uint64_t closed = Open();
  ASSERT_TRUE(Hold(closed, 0).ok());
  EXPECT_EQ(StatsOf(Leader()).open, 0u);
}

TEST_F(ViewHostTest, PausesThatDelayNoWriteFollowEachOtherAtOnce) {
  Start(3);
  SeparateLeaders();
  const int leader = Leader();
  for (int n = 0; n < 100; ++n) {
    hosts_->Submit(leader, Tagged(kv::ViewRequest({0, 30'000})));
    hosts_->Tick(kTicksPerSecond / 10);
    ASSERT_TRUE(hosts_->answers()->Has(tag_)) << n;
    ASSERT_TRUE(Hold(Await(tag_).version, 0).ok());
  }
}

TEST_F(ViewHostTest, FollowersRenewAViewThatTheLeaderLacks) {
  Start(1);
  const int node = (Leader() + 1) % 5;
  hosts_->Crash(node);
  hosts_->WatchDisk(node, &disk_);
  hosts_->Restart(node);
  hosts_->Tick(kTicksPerSecond);
  const uint64_t view = Open();
  const uint64_t free_bytes = std::exchange(free_bytes_, 1 << 20);
  hosts_->Tick(3 * kTicksPerSecond);
  free_bytes_ = free_bytes;
  hosts_->Tick(3 * kTicksPerSecond);
  hosts_->host(Leader())->TransferLeadership(
      raft::GroupId(0), hosts_->newest_map()->nodes[node].id,
      [](const auto& /*any*/) {});
  hosts_->Tick(20);
  ASSERT_EQ(Leader(), node);
  ASSERT_EQ(Read(node, view, "a").code, kv::Code::kGone);
  EXPECT_EQ(Hold(view, 30'000).version, view);
  ASSERT_TRUE(Hold(view, 0).ok());
  EXPECT_EQ(Hold(view, 30'000).code, kv::Code::kGone);
}

TEST_F(ViewHostTest, AReplayedLogRevivesNoExpiredView) {
  HostOptions options;
  options.max_views = 1;
  Start(1, options);
  Write("a", "old");
  const uint64_t expired = Open(1000);
  hosts_->Tick(2 * kTicksPerSecond);
  const uint64_t live = Open();
  const int node = (Leader() + 1) % 5;
  hosts_->Crash(node);
  hosts_->Restart(node);
  hosts_->Tick(kTicksPerSecond / 2);
  EXPECT_EQ(Read(node, expired, "a").code, kv::Code::kGone);
  EXPECT_EQ(Read(node, live, "a").value, "old");
}

TEST_F(ViewHostTest, OneCallerGetsHalfOfTheLimit) {
  HostOptions options;
  options.max_views = 4;
  Start(1, options);
  const uint64_t first = Open(30'000, /*caller=*/1);
  Open(30'000, 1);
  EXPECT_EQ(Hold(0, 30'000, 1).code, kv::Code::kOverloaded);
  const uint64_t other = Open(30'000, 2);
  EXPECT_FALSE(Hold(other, 30'000, 1).ok());
  ASSERT_TRUE(Hold(other, 0, 1).ok());  // which is not its own
  Open(30'000, 3);
  EXPECT_EQ(Hold(0, 30'000, 4).code, kv::Code::kOverloaded);
  ASSERT_TRUE(Hold(first, 0, 1).ok());
  Open(30'000, 4);
}

TEST_F(ViewHostTest, ViewsCanBeTurnedOffAndTimesAreChecked) {
  HostOptions options;
  options.max_views = 0;
  Start(1, options);
  EXPECT_EQ(Hold(0, 30'000).code, kv::Code::kUnsupported);
  for (const kv::Millis ttl : {0, 999, 600'001}) {
    EXPECT_EQ(Hold(0, ttl).code, kv::Code::kInvalidArgument);
  }
}

TEST_F(ViewHostTest, AFullDiskDropsItsViews) {
  Start(1);
  const int node = (Leader() + 1) % 5;
  hosts_->Crash(node);
  hosts_->WatchDisk(node, &disk_);
  hosts_->Restart(node);
  hosts_->Tick(kTicksPerSecond);
  const uint64_t view = Open();
  hosts_->Tick(kTicksPerSecond);
  ASSERT_TRUE(Read(node, view, "a").ok());
  free_bytes_ = 1 << 20;
  hosts_->Tick(3 * kTicksPerSecond);
  EXPECT_EQ(Read(node, view, "a").code, kv::Code::kGone);
  EXPECT_EQ(StatsOf(node).dropped[ViewStats::kDisk], 1u);
  EXPECT_TRUE(Read(Leader(), view, "a").ok());
}

TEST_F(ViewHostTest, ClosedKeysAllowACutButNoView) {
  Start(3);
  kv::ChangeRestore begin;
  begin.restore.id = 1;
  ASSERT_TRUE(hosts_->Change(begin).ok());
  EXPECT_THAT(Hold(0, 30'000).message, ::testing::HasSubstr("closed"));
  const kv::Result cut =
      Do(Leader(), kv::BackupRequestFor(raft::GroupId(0), kv::MakeCut()));
  EXPECT_EQ(kv::DecodeBackupAnswer(cut.value).value().cuts.size(), 3u);
}

TEST_F(ViewHostTest, AnOlderProgramGetsTheNextPause) {
  Start(3);
  const auto ask = [this](const kv::CutRound& round) {
    const kv::Request request = kv::BackupRequestFor(raft::GroupId(0), round);
    return kv::DecodeBackupAnswer(Do(Leader(), request).value).value();
  };
  Open();
  const uint32_t wait_ms = ask({Round::kProbe}).retry_after_ms;
  for (uint32_t ms = 0; ms < wait_ms + 500; ms += 1000 / kTicksPerSecond) {
    hosts_->Submit(Leader(), Tagged(kv::ViewRequest({0, 30'000})));
    hosts_->Tick();
  }
  EXPECT_EQ(ask({Round::kPause, 5, 100}).rejection, "");
  ask({Round::kResume, 5});
  Open();
}

TEST(ViewMemoryTest, CountsOnlyBuffersThatAreWrittenOutAndEachOnce) {
  const auto engine = kv::NewBufferedEngine(kv::NewMemoryEngine(), {});
  const auto write = [&engine](const char* key) {
    const auto batch = engine->NewBatch();
    batch->Put(key, std::string(100'000, 'v'));
    ASSERT_TRUE(engine->Apply(batch.get()).ok());
  };
  ViewMemory memory(engine.get());
  write("a");
  auto first = memory.Add();
  write("b");
  auto second = memory.Add();
  write("c");
  EXPECT_EQ(memory.bytes(), 0u);
  ASSERT_TRUE(engine->Flush().ok());
  EXPECT_NEAR(memory.bytes(), 200'000, 2000);
  second.reset();
  EXPECT_NEAR(memory.bytes(), 100'000, 2000);
  first.reset();
  EXPECT_EQ(memory.bytes(), 0u);
}

}  // namespace
}  // namespace kv739::server

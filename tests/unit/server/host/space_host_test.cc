// What leaders and followers do when disks are short of space. The stores take
// no space here, so each test says what is free.
#include <gmock/gmock.h>

#include <array>
#include <optional>

#include "kv/store/space_ledger.h"
#include "tests/unit/server/host/data_model_fixture.h"

namespace kv739::server {
namespace {

class SpaceHostTest : public DataModelHostTest {
 protected:
  static constexpr uint64_t kMiB = 1 << 20;
  static constexpr uint64_t kReserve = 32 * kMiB;
  static constexpr uint64_t kFloor = kReserve / 2;
  static constexpr uint64_t kAmple = uint64_t{1} << 40;
  static constexpr kv::Millis kDay = 86'400'000;

  void SetUp() override {
    Start();
    free_.fill(kAmple);
    for (int node = 0; node < 5; ++node) {
      cluster_->Crash(node);
      disks_[node].emplace([this, node] { return free_[node]; }, kReserve);
      cluster_->WatchDisk(node, &*disks_[node]);
    }
    for (int node = 0; node < 5; ++node) cluster_->Restart(node);
    cluster_->Tick(1000);
  }
  void TearDown() override { cluster_.reset(); }

  void SetFree(uint64_t bytes) {
    free_.fill(bytes);
    cluster_->Tick(150);
  }
  void SetFreeOfFollowers(int count, uint64_t bytes) {
    const int leader = cluster_->ElectLeader(Group(0));
    for (int n = 1; n <= count; ++n) free_[(leader + n) % 5] = bytes;
    cluster_->Tick(150);
  }
  // Returns the renewals of so many new values.
  std::vector<kv::Step> Store(int keys, size_t bytes, uint64_t group = 0) {
    std::vector<kv::Step> renewals;
    for (int n = 0; n < keys; ++n) {
      const std::string key = KeyIn(group, absl::StrCat(bytes, "/", n, "/"));
      EXPECT_TRUE(Put(key, std::string(bytes, 'v')).ok());
      renewals.push_back(Write(Action::kTouch, key, "", kDay));
    }
    return renewals;
  }
  // Sends the requests at once. Returns how many are answered without a tick.
  int CountAtOnce(const std::vector<kv::Step>& steps) {
    std::vector<uint64_t> tags;
    tags.reserve(steps.size());
    for (const kv::Step& step : steps) tags.push_back(Send({step}));
    const auto count = std::ranges::count_if(
        tags, [this](uint64_t tag) { return Answered(tag); });
    for (const uint64_t tag : tags) EXPECT_TRUE(Await(tag).ok());
    return static_cast<int>(count);
  }
  kv::SessionId OpenSession() {
    kv::Request open{{Action::kOpenSession}};
    open.group = Group(0);
    return Do(open).session;
  }
  kv::Result DoIn(kv::SessionId session, kv::Step step) {
    kv::Request request{std::move(step)};
    request.group = Group(0);
    request.session = session;
    request.sequence = request.floor = 1;
    return Do(request);
  }

  std::array<uint64_t, 5> free_ = {};
  std::array<std::optional<kv::SpaceLedger>, 5> disks_;
};

TEST_F(SpaceHostTest, AFullMajorityRejectsOnlyWhatAddsData) {
  SetFreeOfFollowers(2, kReserve - 1);
  EXPECT_TRUE(Put(KeyIn(0), "v").ok());
  SetFreeOfFollowers(3, kReserve - 1);
  EXPECT_THAT(Put(KeyIn(0), "v").message,
              ::testing::HasSubstr("full on 3 servers"));
  EXPECT_FALSE(Do(Steps({Write(Action::kPut, KeyIn(0))})).ok());
  EXPECT_TRUE(Do({{Action::kDelete, KeyIn(0)}}).found);
}

TEST_F(SpaceHostTest, ARemovalAcrossGroupsNeedsNoRoomAboveTheFullLine) {
  SetFree(kReserve - 1);
  kv::Request pops = Steps({Write(Action::kPut, KeyIn(0), "shorter"),
                            Write(Action::kPut, KeyIn(1), "shorter")});
  const kv::Result rejection = Do(pops);
  EXPECT_THAT(rejection.message, ::testing::HasSubstr(kv::kDiskIsFull));
  EXPECT_EQ(rejection.subcode, kv::Subcode::kDiskFull);
  pops.extension = kv::Extend({.only_removes = true});
  EXPECT_TRUE(Do(pops).ok());
}

TEST_F(SpaceHostTest, BelowTheFloorWritesWaitAndReadsGoOn) {
  ASSERT_TRUE(Put(KeyIn(0), "v", kDay).ok());
  SetFree(0);
  ReplaceLeader(0);
  EXPECT_THAT(Do({{Action::kDelete, KeyIn(0)}}).message,
              ::testing::HasSubstr("waited in vain for disk space"));
  const uint64_t waiting = Send({{Action::kDelete, KeyIn(0)}});
  EXPECT_EQ(Get(KeyIn(0)).value, "v");
  SetFree(kReserve - 1);
  EXPECT_TRUE(Await(waiting).found);
}

TEST_F(SpaceHostTest, StoredSizesReplaceAWorstCaseThatNeverFits) {
  const std::vector<kv::Step> small = Store(100, 100);
  const std::vector<kv::Step> large = Store(9, kv::kMaxValueBytes);
  SetFree(kReserve - 1);
  const uint64_t too_large = Send(Steps(large));
  EXPECT_TRUE(Do(Steps(small)).ok());
  EXPECT_TRUE(Do({large[0]}).found);
  EXPECT_FALSE(Answered(too_large));
  SetFree(2 * kReserve);
  EXPECT_TRUE(Await(too_large).ok());
}

TEST_F(SpaceHostTest, ALeaderSpendsTheCreditOfAMajorityUntilItsNextReports) {
  const std::vector<kv::Step> renewals = Store(20, 500'000);
  SetFreeOfFollowers(2, kFloor + 6 * kMiB);
  EXPECT_EQ(CountAtOnce(renewals), 20);
  SetFreeOfFollowers(3, kFloor + 6 * kMiB);
  EXPECT_LE(CountAtOnce(renewals), 8);
}

TEST_F(SpaceHostTest, APrepareHoldsItsSpaceAgainstAllGroupsUntilItsFinish) {
  std::vector<kv::Step> across = Store(1, 10, 0);
  for (const kv::Step& step : Store(5, kv::kMaxValueBytes, 1)) {
    across.push_back(step);
  }
  const kv::Request other = Steps(Store(5, kv::kMaxValueBytes, 2));
  Lose<kv::Finish>();
  const int participant = cluster_->ElectLeader(Group(1));
  cluster_->host(cluster_->ElectLeader(Group(2)))
      ->TransferLeadership(Group(2), cluster_->Stats(participant).self,
                           [](auto /*leader*/) {});
  cluster_->Tick(5);
  ASSERT_TRUE(Do(Steps(across)).ok());
  free_.fill(kReserve + 1);
  for (auto& disk : disks_) disk->Check();
  ASSERT_EQ(cluster_->ElectLeader(Group(2)), participant);
  const uint64_t waiting = Send(other);
  cluster_->Tick(5);
  EXPECT_FALSE(Answered(waiting));
  LoseNothing();
  EXPECT_TRUE(Await(waiting).ok());
}

TEST_F(SpaceHostTest, IdleSessionsGiveUpTheirAnswersOnlyIfThatHelps) {
  const std::vector<kv::Step> values = Store(2, kv::kMaxValueBytes);
  const kv::SessionId idle = OpenSession();
  const kv::Step first{Action::kDelete, values[0].key};
  ASSERT_TRUE(DoIn(idle, first).found);
  SetFree(0);
  EXPECT_FALSE(Do({values[1]}).ok());
  SetFree(kAmple);
  ASSERT_TRUE(DoIn(idle, first).found);
  SetFree(kFloor + kReserve / 16 + kMiB + kMiB / 2);
  EXPECT_FALSE(Do({values[1]}).ok());
  SetFree(kAmple);
  EXPECT_EQ(DoIn(idle, first).code, kv::Code::kSessionUnknown);
}

// Otherwise they are all proposed at once when the disks have room again.
TEST_F(SpaceHostTest, LargeWritesThatWaitForSpaceTakeUpTheWindow) {
  SetFree(0);
  const int leader = cluster_->ElectLeader(Group(0));
  const auto last_index = [&] {
    return cluster_->Stats(leader).replicas.at(0).core.last_index;
  };
  std::vector<Operation> writes;
  for (int n = 0; n < 16; ++n) {
    kv::Request write =
        Steps({Write(Action::kPut, KeyIn(0, absl::StrCat(n, "/")),
                     std::string(kv::kMaxValueBytes, 'v'))});
    write.extension = kv::Extend({.only_removes = true});
    writes.push_back({std::move(write), ++tag_});
    writes.back().sink = cluster_->answers();
  }
  const raft::Index before = last_index();
  cluster_->host(leader)->Submit(std::move(writes));
  cluster_->Tick(5);
  ASSERT_EQ(last_index(), before);

  free_.fill(kAmple);
  for (int n = 1; n < 5; ++n) cluster_->StallLog((leader + n) % 5, true);
  for (int n = 0; n < 100 && last_index() == before; ++n) cluster_->Tick();
  EXPECT_GT(last_index(), before);
  EXPECT_LE(last_index(), before + 8);
}

TEST_F(SpaceHostTest, ABlindDeleteStoresNoAnswer) {
  kv::Step deletion{Action::kDelete, Store(1, kv::kMaxValueBytes)[0].key};
  deletion.options.Set(kv::Option::kBlind);
  const kv::SessionId session = OpenSession();
  SetFree(kFloor + kReserve / 16 + kMiB / 4);
  for (int attempt = 0; attempt < 2; ++attempt) {
    const kv::Result result = DoIn(session, deletion);
    EXPECT_TRUE(result.found) << result.message;
    EXPECT_EQ(result.value, "");
  }
  EXPECT_FALSE(Get(deletion.key).found);
}

TEST_F(SpaceHostTest, AFollowerThatCannotApplyTakesASnapshot) {
  const int follower = (cluster_->ElectLeader(Group(0)) + 1) % 5;
  SetFreeOfFollowers(1, kFloor + kMiB);
  cluster_->engine(follower)->stalled = true;
  ASSERT_TRUE(Put(KeyIn(0), "v").ok());
  const raft::Index goal = cluster_->Stats(cluster_->ElectLeader(Group(0)))
                               .replicas.at(0)
                               .core.applied;
  cluster_->Tick(300);
  EXPECT_GE(cluster_->Stats(follower).replicas.at(0).core.applied, goal);
}

TEST_F(SpaceHostTest, ANewLeaderLeavesItsBacklogToOneVoterWithRoom) {
  const int leader = cluster_->ElectLeader(Group(0));
  const auto node = [leader](int n) { return (leader + n) % 5; };
  const auto applied = [&] {
    return cluster_->Stats(node(1)).replicas.at(0).core.applied;
  };
  // Of the three servers that remain, only the full one has the write.
  cluster_->engine(node(1))->is_full = true;
  for (const int n : {2, 3}) cluster_->Isolate(node(n), true);
  ASSERT_TRUE(Put(KeyIn(0), "v").ok());
  const raft::Index before = applied();
  for (const int n : {0, 4}) cluster_->Crash(node(n));
  for (const int n : {2, 3}) cluster_->Isolate(node(n), false);
  ASSERT_EQ(cluster_->ElectLeader(Group(0)), node(1));
  cluster_->Tick(300);
  EXPECT_EQ(applied(), before);
  EXPECT_EQ(Get(KeyIn(0)).value, "v");
}

}  // namespace
}  // namespace kv739::server

// What hosts do to stay within their disks, and not to wait without need.
#include <string>

#include "kv/store/space_ledger.h"
#include "server/replica/move/slot_message.h"
#include "tests/unit/server/host/data_model_fixture.h"

namespace kv739::server {
namespace {

class BudgetHostTest : public DataModelHostTest {
 protected:
  static constexpr kv::Millis kDay = 86'400'000;

  size_t IndexRecords() {
    size_t count = 0;
    EXPECT_TRUE(cluster_->engine(0)
                    ->NewView()
                    ->Scan(kv::ExpiryKey(Group(0), 0),
                           kv::ExpiryKey(Group(0), kv::kSlotCount),
                           [&count](auto /*key*/, auto /*value*/) {
                             return ++count > 0;
                           })
                    .ok());
    return count;
  }
  void ExpectLargeWritesSlowed(const std::string& reason) {
    const std::string large(kv::kMaxValueBytes, 'x');
    for (int round = 0; round < 2; ++round) {
      cluster_->Tick(300);
      EXPECT_TRUE(Put(KeyIn(0), large).ok());
      EXPECT_THAT(Put(KeyIn(0), large).message, ::testing::HasSubstr(reason));
      EXPECT_TRUE(Put(KeyIn(0), "small").ok());
    }
  }
  void RestartAll() {
    for (int node = 0; node < 5; ++node) cluster_->Crash(node);
    for (int node = 0; node < 5; ++node) cluster_->Restart(node);
  }
};

TEST_F(BudgetHostTest, DeletesLeaveNothingInTheIndex) {
  Start();
  for (int n = 0; n < 300; ++n) {
    const std::string key = KeyIn(0, absl::StrCat(n, "/"));
    ASSERT_TRUE(Put(key, "v", kDay).ok());
    ASSERT_TRUE(Do(Steps({{Action::kDelete, key}})).ok());
  }
  ASSERT_TRUE(Put(KeyIn(0), "v", kDay).ok());
  cluster_->Tick(20);
  EXPECT_EQ(IndexRecords(), 1u);
  RestartAll();
  ASSERT_TRUE(Do(Steps({{Action::kDelete, KeyIn(0)}})).ok());
  cluster_->Tick(10);
  EXPECT_EQ(IndexRecords(), 0u);
}

TEST_F(BudgetHostTest, TheIndexRecordOfAnUnreadValueIsSweptLater) {
  Start({.expiry_sweep_ms = 2000});
  ASSERT_TRUE(Put(KeyIn(0), "v", kDay).ok());
  cluster_->Tick(10);
  ASSERT_TRUE(Put(KeyIn(0), "w").ok());
  cluster_->Tick(10);
  EXPECT_EQ(IndexRecords(), 1u);
  cluster_->Tick(100);
  EXPECT_EQ(IndexRecords(), 0u);
}

TEST_F(BudgetHostTest, AGracefulStopKeepsTheElapsedTime) {
  Start();
  ASSERT_TRUE(Put(KeyIn(0), "v", kDay).ok());
  cluster_->Tick(5000 / kTickMs);
  cluster_->host(cluster_->ElectLeader(Group(0)))
      ->BeginStop([](int /*still_led*/) {});
  cluster_->Settle();
  RestartAll();
  EXPECT_LE(Get(KeyIn(0)).ttl_ms, kDay - 5000);
}

TEST_F(BudgetHostTest, TheCompactionBacklogOfAFollowerSlowsLargeWrites) {
  static kv::SpaceLedger disk([] { return 1 << 30; }, 1 << 20);
  Start();
  for (int node = 0; node < 5; ++node) cluster_->WatchDisk(node, &disk);
  RestartAll();
  auto& store = *cluster_->engine((cluster_->ElectLeader(Group(0)) + 1) % 5);
  store.reported_backlog = kv::Backlog::kBehind;
  ExpectLargeWritesSlowed("compaction is behind");
  store.reported_backlog = kv::Backlog::kNone;
  cluster_->Tick(100);
  for (int n = 0; n < 2; ++n)
    EXPECT_TRUE(Put(KeyIn(0), std::string(kv::kMaxValueBytes, 'x')).ok());
}

TEST_F(BudgetHostTest, ABusyPrefixDoesNotEndTheCursorOfAQuietOne) {
  Start({.feed = {.keep_bytes = 40'000}});
  const std::string quiet = KeyIn(0, "quiet/"), busy = KeyIn(0, "busy/");
  const auto cursor_of = [this](const std::string& key) {
    return Watch({.prefix = key, .exact = true}).watcher->Cursor();
  };
  const std::string quiet_cursor = cursor_of(quiet);
  const std::string busy_cursor = cursor_of(busy);
  cluster_->Tick(70'000 / kTickMs);
  for (int n = 0; n < 20; ++n) {
    ASSERT_TRUE(Put(busy, std::string(10'000, 'v')).ok());
    cluster_->Tick(2);
  }
  ASSERT_TRUE(Put(quiet, "1").ok());
  Watching behind =
      Watch({.prefix = busy, .exact = true, .cursor = busy_cursor});
  Events(&behind);
  EXPECT_EQ(behind.error.value_or(kv::Result()).code, kv::Code::kGone);
  Watching resumed =
      Watch({.prefix = quiet, .exact = true, .cursor = quiet_cursor});
  EXPECT_THAT(Events(&resumed), ::testing::ElementsAre("put " + quiet + "=1"));
}

TEST_F(BudgetHostTest, AStalledFollowerHoldsFewEntries) {
  HostOptions options;
  options.raft.max_uncommitted_bytes = 4 << 20;
  Start(options);
  const int follower = (cluster_->ElectLeader(Group(0)) + 1) % 5;
  const auto core = [&] {
    return cluster_->Stats(follower).replicas.at(0).core;
  };
  const raft::Index before = core().applied;
  cluster_->engine(follower)->stalled = true;
  for (int n = 0; n < 12; ++n)
    ASSERT_TRUE(Put(KeyIn(0), std::string(kv::kMaxValueBytes, 'x')).ok());
  EXPECT_LE(core().last_index, before + 7);
  cluster_->engine(follower)->stalled = false;
  cluster_->Tick(100);
  EXPECT_GE(core().applied, before + 12);
}

TEST_F(BudgetHostTest, AWriteBehindACutoverSeesTheFirstExpiryOfItsGroup) {
  Start();
  const std::string key = KeyIn(0);
  bool written = false;
  bool cut_over = false;
  // The key is written just before the fence, and the cutover stays in the log.
  cluster_->SetSendHook(
      [&](int /*from*/, int /*to*/, const GroupMessage& sent) {
        const auto* append = std::get_if<raft::AppendEntries>(&sent.message);
        if (append == nullptr || sent.group != Group(1) || !written) return;
        for (const raft::Entry& entry : append->entries) {
          if (cut_over || entry.data->find("short-lived") == std::string::npos)
            continue;
          cut_over = true;
          for (int node = 0; node < 5; ++node) cluster_->StallLog(node, true);
        }
      });
  Lose<kv::Finish>();  // only to separate the leaders
  cluster_->SetArrivalHook([&](const NodeMessage& message) {
    if (written || message.kind != NodeMessage::Kind::kSlots) return true;
    const SlotMessage decoded = DecodeSlotMessage(message.payload).value();
    const auto* pull = std::get_if<SlotPull>(&decoded);
    return pull == nullptr || !pull->ready;
  });
  kv::Request open{{Action::kOpenSession}};
  open.group = Group(1);
  Operation put{{Write(Action::kPut, key, "new")}, ++tag_};
  put.session = Do(open).session;
  put.sequence = put.floor = 1;
  Move(key, 1);
  cluster_->Tick(20);
  written = Put(key, "short-lived", 5000).ok();
  for (int n = 0; n < 200 && !cut_over; ++n) cluster_->Tick();
  ASSERT_TRUE(cut_over);
  cluster_->clock().Advance(6'000'000'000);
  cluster_->Submit(cluster_->ElectLeader(Group(1)), put);
  for (int node = 0; node < 5; ++node) cluster_->StallLog(node, false);
  const kv::Result result = Await(put.tag);
  ASSERT_TRUE(result.ok()) << result.message;
  EXPECT_FALSE(result.found);
}

TEST_F(BudgetHostTest, AWatchIgnoresAGroupUntilSlotsAreSentToIt) {
  cluster_ = std::make_unique<testing::HostCluster>(8);
  cluster_->ElectLeader(Group(0));
  ASSERT_TRUE(cluster_->Change(kv::SetBalancing{kv::Balancing::kPaused}).ok());
  std::vector<raft::NodeId> spares = cluster_->map().Spares();
  std::ranges::sort(spares);
  ASSERT_TRUE(
      cluster_->Change(kv::FormGroup{Group(1), spares.at(0), spares}).ok());
  cluster_->Tick(200);
  const kv::ClusterMap map = *cluster_->newest_map();
  ASSERT_EQ(map.FindGroup(Group(1))->state, kv::GroupState::kServing);
  EXPECT_EQ(kv::DecodeClusterMap(kv::EncodeClusterMap(map)).value(), map);
  for (const raft::NodeId id : spares) cluster_->Crash(cluster_->NodeOf(id));
  Watching watching = Watch({.prefix = "k"});
  ASSERT_TRUE(Put("k", "1").ok());
  EXPECT_THAT(Events(&watching), ::testing::ElementsAre("put k=1"));
  for (const raft::NodeId id : spares) cluster_->Restart(cluster_->NodeOf(id));
  Move("k", 1);
  AwaitMoves();
  ASSERT_TRUE(Put("k", "2").ok());
  EXPECT_THAT(Events(&watching), ::testing::ElementsAre("put k=2"));

  // The same holds after it has given all its slots away.
  Move("k", 0);
  AwaitMoves();
  unreachable_ = Group(1);
  Watching later = Watch({.prefix = "k", .list = true});
  EXPECT_THAT(Events(&later), ::testing::ElementsAre("put k=2", "synced ="));
  const std::string cursor = later.watcher->Cursor();
  unreachable_.reset();
  ASSERT_TRUE(Put("k", "3").ok());
  Move("k", 1);
  AwaitMoves();
  ASSERT_TRUE(Put("k", "4").ok());
  Watching resumed = Watch({.prefix = "k", .cursor = cursor});
  EXPECT_THAT(Events(&resumed), ::testing::ElementsAre("put k=3", "put k=4"));
}

}  // namespace
}  // namespace kv739::server

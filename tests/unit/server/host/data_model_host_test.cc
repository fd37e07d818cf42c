// Expiry, transactions and watch on real hosts with three groups, while leaders
// change and slots move.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "absl/strings/str_cat.h"
#include "kv/base/page_key.h"
#include "kv/directory/directory.h"
#include "kv/request/backup.h"
#include "kv/request/transaction.h"
#include "kv/store/space_ledger.h"
#include "kv/watch/watcher.h"
#include "server/replica/transaction/transaction_message.h"
#include "tests/support/host_cluster.h"
#include "tests/support/requests.h"
#include "tests/unit/server/host/data_model_fixture.h"

namespace kv739::server {
namespace {

TEST_F(DataModelHostTest, AKeyIsThereUntilItsTimeIsUpWhateverTheDate) {
  Start();
  ASSERT_TRUE(Put("k", "v", 1000).ok());
  cluster_->clock().SetWall(4'000'000'000'000);
  cluster_->Tick(1000 / kTickMs - 1);
  EXPECT_EQ(Get("k").ttl_ms, kTickMs);
  // No tick follows, so no Expire entry has removed it.
  cluster_->clock().Advance(30'000'000);
  EXPECT_FALSE(Get("k").found);
  ASSERT_TRUE(Put("k", "v", 5).ok());
  cluster_->clock().Advance(10'000'000);
  EXPECT_FALSE(Put("k", "w").found);
  cluster_->Tick(10);
  EXPECT_EQ(Get("k").value, "w");
}

TEST_F(DataModelHostTest, WhichWritesKeepTheExpiry) {
  Start();
  const kv::Version version = Put("k", "1", 5000).version;
  EXPECT_EQ(Do({Write(Action::kTouch, "k", "", 9000)}).version, version);
  EXPECT_EQ(Do({Write(Action::kIncrement, "k", "", 1)}).value, "2");
  ASSERT_TRUE(Do({Write(Action::kAppend, "k", "0")}).ok());
  EXPECT_GT(Get("k").ttl_ms, 8000u);
  ASSERT_TRUE(Put("k", "1").ok());
  EXPECT_EQ(Get("k").ttl_ms, 0u);
  EXPECT_FALSE(Do({Write(Action::kTouch, "missing", "", 1)}).found);
  EXPECT_FALSE(Get("missing").found);
}

TEST_F(DataModelHostTest, ElectionsAndMovesDoNotRenewAKey) {
  Start();
  const std::string key = KeyIn(0);
  const uint64_t begun = cluster_->clock().MonotonicNanos();
  ASSERT_TRUE(Put(key, "v", 8000).ok());
  const kv::Millis expiry = Get(key).expiry;
  cluster_->Tick(100);
  ReplaceLeader(0);
  Move(key, 1);
  AwaitMoves();
  EXPECT_EQ(Get(key).expiry, expiry);
  while (StatsOf(1).expired_keys == 0) {
    ASSERT_LT(cluster_->clock().MonotonicNanos() - begun, 9'200'000'000u);
    cluster_->Tick();
  }
  EXPECT_GE(cluster_->clock().MonotonicNanos() - begun, 8'000'000'000u);
  EXPECT_FALSE(Get(key).found);
}

TEST_F(DataModelHostTest, AScanOmitsKeysWhoseTimeIsUp) {
  Start();
  ASSERT_TRUE(Put("k", "v", 5).ok());
  cluster_->clock().Advance(10'000'000);
  kv::Request scan{{Action::kScan}};
  scan.scan = std::make_shared<kv::ScanRequest>();
  scan.scan->slot = kv::HashSlotOf("k");
  const kv::Result result = Do(scan);
  ASSERT_TRUE(result.ok()) << result.message;
  EXPECT_TRUE(result.page->entries.empty());
}

TEST_F(DataModelHostTest, AQueuedScanOmitsTheFirstExpiringKeyOfItsGroup) {
  Start();
  const std::string key = KeyIn(0);
  const int leader = cluster_->ElectLeader(Group(0));
  for (int node = 0; node < 5; ++node) cluster_->StallLog(node, true);
  const uint64_t put = Send({Write(Action::kPut, key, "v", 5)});
  cluster_->Settle();
  cluster_->clock().Advance(10'000'000);
  cluster_->StallReaders(leader, true);
  kv::Request scan{{Action::kScan}};
  scan.scan = std::make_shared<kv::ScanRequest>();
  scan.scan->slot = kv::HashSlotOf(key);
  const uint64_t tag = Send(scan);
  cluster_->Settle();
  for (int node = 0; node < 5; ++node) cluster_->StallLog(node, false);
  cluster_->Settle();
  ASSERT_TRUE(Answered(put));
  ASSERT_FALSE(Answered(tag));
  cluster_->StallReaders(leader, false);
  cluster_->Settle();
  const kv::Result result = Await(tag);
  ASSERT_TRUE(result.ok()) << result.message;
  EXPECT_TRUE(result.page->entries.empty());
}

// The leader confirms a read, and steps down while its store is stalled.
TEST_F(DataModelHostTest, AFormerLeaderDoesNotReadAKeyThatWasDue) {
  Start();
  const std::string key = KeyIn(0);
  const int leader = cluster_->ElectLeader(Group(0));
  cluster_->engine(leader)->stalled = true;
  Send({Write(Action::kPut, key, "v", 5)});
  cluster_->Settle();
  cluster_->clock().Advance(10'000'000);
  const uint64_t get = Send({{Action::kGet, key}});
  cluster_->Settle();
  cluster_->Isolate(leader, true);
  cluster_->Tick(100);
  ASSERT_FALSE(Answered(get));
  cluster_->engine(leader)->stalled = false;
  const kv::Result result = Await(get);
  EXPECT_FALSE(result.found);
  EXPECT_EQ(result.code, kv::Code::kNotLeader);
}

TEST_F(DataModelHostTest, ATransactionSpansThreeGroups) {
  Start();
  const std::string a = KeyIn(0), b = KeyIn(1), c = KeyIn(2);
  const kv::Version version = Put(b, "7").version;
  const kv::Request request =
      Steps({Write(Action::kIncrement, b),
             {Action::kGet, b},
             Write(Action::kPut, a, "x"),
             Write(Action::kPut, c, "y", 9000)},
            {{kv::Comparison::Kind::kAbsent, a},
             {kv::Comparison::Kind::kVersion, b, version}},
            {{Action::kGet, c}, {Action::kGet, a}});
  const kv::TransactionResult first = *Do(request).transaction;
  ASSERT_TRUE(first.succeeded);
  EXPECT_EQ(first.results.at(0).value, "8");
  EXPECT_EQ(first.results.at(0).version, Get(b).version);
  EXPECT_EQ(first.results.at(1).value, "7");
  EXPECT_EQ(first.results.at(2).version, Get(a).version);
  const kv::TransactionResult second = *Do(request).transaction;
  ASSERT_FALSE(second.succeeded);
  EXPECT_EQ(second.results.at(0).value, "y");
  EXPECT_GT(second.results.at(0).ttl_ms, 0u);
  EXPECT_EQ(second.results.at(1).value, "x");
  ExpectNothingOpen();
}

TEST_F(DataModelHostTest, AnOutdatedTransactionTakesNoIntentsForItsThenBranch) {
  Start();
  const std::string a = KeyIn(0), b = KeyIn(1), c = KeyIn(2);
  const kv::Version old = Put(b, "1").version;
  ASSERT_TRUE(Put(b, "2").ok());
  cluster_->Tick(5);
  const auto before = cluster_->Hash(0, Group(1)).index;
  const kv::Result result =
      Do(Steps({Write(Action::kPut, a, "x"), Write(Action::kPut, b, "x")},
               {{kv::Comparison::Kind::kAbsent, a},
                {kv::Comparison::Kind::kVersion, b, old}},
               {Write(Action::kIncrement, c)}));
  ASSERT_TRUE(result.ok()) << result.message;
  EXPECT_FALSE(result.swapped);
  EXPECT_EQ(Get(c).value, "1");
  ExpectNothingOpen();
  EXPECT_EQ(cluster_->Hash(0, Group(1)).index, before);
}

TEST_F(DataModelHostTest, ACopyOfAWaitingTransactionJoinsIt) {
  Start();
  const std::string a = KeyIn(0), b = KeyIn(1);
  kv::Request open{{Action::kOpenSession}};
  open.group = Group(0);
  kv::Request request =
      Steps({Write(Action::kIncrement, a), Write(Action::kIncrement, b)});
  request.session = Do(open).session;
  request.floor = request.sequence = 1;
  Lose<kv::Finish>();
  ASSERT_TRUE(Do(request).ok());
  request.sequence = 2;
  const uint64_t first = Send(request);
  const uint64_t copy = Send(request);
  EXPECT_EQ(StatsOf(1).lock_waiters, 1u);
  LoseNothing();
  EXPECT_EQ(*Await(first).transaction, *Await(copy).transaction);
  EXPECT_EQ(Get(b).value, "2");
}

TEST_F(DataModelHostTest, WaitingTransactionsAreBoundedByTheirDecodedSize) {
  Start();
  const std::string a = KeyIn(0), b = KeyIn(1);
  Lose<kv::Finish>();
  ASSERT_TRUE(
      Do(Steps({Write(Action::kIncrement, a), Write(Action::kIncrement, b)}))
          .ok());
  kv::Request many = Steps({Write(Action::kIncrement, b)});
  kv::Transaction transaction = *many.As<kv::Transaction>();
  transaction.comparisons.resize(1000, {.key = b});
  many.SetBody(transaction);
  for (int i = 0; i < 150; ++i) Send(many);
  EXPECT_EQ(Await(Send(many)).code, kv::Code::kOverloaded);
  EXPECT_GT(StatsOf(1).lock_waiters, 100u);
  EXPECT_LT(StatsOf(1).lock_waiters, 150u);
}

TEST_F(DataModelHostTest, OneRejectedStepRejectsAll) {
  Start();
  const std::string a = KeyIn(0), b = KeyIn(1);
  ASSERT_TRUE(Put(b, "text").ok());
  const kv::Result result =
      Do(Steps({Write(Action::kPut, a, "x"), Write(Action::kIncrement, b)}));
  EXPECT_EQ(result.code, kv::Code::kNotANumber);
  EXPECT_THAT(result.message, ::testing::HasSubstr("then[1]"));
  EXPECT_FALSE(Get(a).found);
  ASSERT_TRUE(Put(a, std::string(600'000, 'a')).ok());
  ASSERT_TRUE(Put(b, std::string(600'000, 'b')).ok());
  EXPECT_EQ(Do(Steps({{Action::kGet, a}, {Action::kGet, b}})).code,
            kv::Code::kValueTooLarge);
  ExpectNothingOpen();
}

TEST_F(DataModelHostTest,
       ARetryGetsTheFirstAnswerEvenWhenTheKeysHaveMovedTogether) {
  Start();
  const std::string a = KeyIn(0), b = KeyIn(1);
  kv::Request open{{Action::kOpenSession}};
  open.group = Group(0);
  kv::Request request =
      Steps({Write(Action::kIncrement, a), Write(Action::kIncrement, b)});
  request.session = Do(open).session;
  request.sequence = request.floor = 1;
  const kv::Result first = Do(request);
  ASSERT_TRUE(first.ok()) << first.message;
  EXPECT_EQ(*Do(request).transaction, *first.transaction);
  Move(b, 0);
  AwaitMoves();
  EXPECT_EQ(*Do(request).transaction, *first.transaction);
  EXPECT_EQ(Get(b).value, "1");
  ExpectNothingOpen();
}

TEST_F(DataModelHostTest, ReadingAcrossGroupsNeedsNoEntry) {
  Start();
  const std::string a = KeyIn(0), b = KeyIn(1);
  ASSERT_TRUE(Put(b, "v").ok());
  cluster_->Tick(5);
  const auto before = cluster_->Hash(0, Group(1)).index;
  const kv::Result result = Do(Steps({{Action::kGet, a}, {Action::kGet, b}}));
  EXPECT_EQ(result.transaction->results.at(1).value, "v");
  cluster_->Tick(5);
  EXPECT_EQ(cluster_->Hash(0, Group(1)).index, before);
}

TEST_F(DataModelHostTest, ReadingTwoGroupsTakesOneRequest) {
  for (const auto& [loses_peek, expected] :
       {std::tuple(false, 1), std::tuple(true, 2)}) {
    Start();
    const std::string a = KeyIn(0), b = KeyIn(1);
    ASSERT_TRUE(Put(b, "v").ok());
    Lose<Finished>();
    int requests = 0;
    cluster_->SetArrivalHook(
        [&, loses = loses_peek](const NodeMessage& message) {
          if (message.kind != NodeMessage::Kind::kTransaction) return true;
          const TransactionItem item =
              DecodeTransactionMessage(message.payload)->items.at(0);
          requests += std::holds_alternative<PartRequest>(item);
          const auto* reply = std::get_if<PartReply>(&item);
          return !loses || reply == nullptr ||
                 reply->status != PartReply::Status::kPeeked;
        });
    const kv::Result result = Do(Steps({{Action::kGet, a}, {Action::kGet, b}}));
    EXPECT_EQ(result.transaction->results.at(1).value, "v");
    EXPECT_EQ(requests, expected);
    LoseNothing();
  }
}

TEST_F(DataModelHostTest, EveryReplicaNamesItsLeader) {
  Start();
  ReplaceLeader(1);
  cluster_->Tick(20);
  const int leader = cluster_->ElectLeader(Group(1));
  for (int node = 0; node < cluster_->size(); ++node) {
    EXPECT_EQ(cluster_->NodeOf(cluster_->host(node)->LeaderOf(Group(1))),
              leader);
    EXPECT_FALSE(cluster_->host(node)->LeaderOf(Group(7)));
  }
}

TEST_F(DataModelHostTest, ReadsWritesAndFencesWaitForAnIntent) {
  Start();
  const std::string a = KeyIn(0), b = KeyIn(1);
  Lose<kv::Finish>();
  ASSERT_TRUE(
      Do(Steps({Write(Action::kPut, a, "x"), Write(Action::kPut, b, "x")}))
          .swapped);
  const uint64_t get = Send({{Action::kGet, b}});
  const uint64_t append = Send({Write(Action::kAppend, b, "y")});
  kv::Request scan{{Action::kScan}};
  scan.scan = std::make_shared<kv::ScanRequest>();
  scan.scan->slot = kv::HashSlotOf(b);
  const uint64_t page = Send(scan);
  cluster_->Tick(5);
  EXPECT_FALSE(Answered(get) || Answered(append) || Answered(page));
  LoseNothing();
  EXPECT_EQ(Await(get).value, "x");
  EXPECT_EQ(Await(append).value, "x");
  EXPECT_EQ(Await(page).page->entries.at(0).key, b);

  Lose<kv::Finish>();
  ASSERT_TRUE(
      Do(Steps({Write(Action::kPut, a, "z"), Write(Action::kPut, b, "z")}))
          .swapped);
  Move(b, 2);
  cluster_->Tick(60);
  EXPECT_FALSE(cluster_->newest_map()->moves.empty());
  EXPECT_THAT(Get(b).message, ::testing::HasSubstr("waits for group 0"));
  EXPECT_EQ(StatsOf(1).oldest_intent.value_or(OldestIntent()).key, b);
  LoseNothing();
  AwaitMoves();
  EXPECT_EQ(Get(b).value, "z");
}

TEST_F(DataModelHostTest, AWriteThatWaitedForAnIntentDoesNotPassARestore) {
  Start();
  const std::string a = KeyIn(0), b = KeyIn(1);
  Lose<kv::Finish>();
  ASSERT_TRUE(
      Do(Steps({Write(Action::kPut, a, "x"), Write(Action::kPut, b, "x")}))
          .swapped);
  // A new leader proposes the append, and repeats it when it meets the intent.
  const int home = cluster_->ElectLeader(Group(0));
  const int before = cluster_->ElectLeader(Group(1));
  for (const raft::NodeId id : cluster_->map().groups[1].members) {
    if (cluster_->NodeOf(id) == home || cluster_->NodeOf(id) == before)
      continue;
    cluster_->host(before)->TransferLeadership(Group(1), id,
                                               [](auto /*leader*/) {});
    break;
  }
  cluster_->Settle();
  const uint64_t append = Send({Write(Action::kAppend, b, "y")});
  cluster_->Tick(5);
  ASSERT_TRUE(
      cluster_->Change(kv::ChangeRestore{.restore = {.id = 1, .prefix = "k"}})
          .ok());
  cluster_->Tick(5);
  ASSERT_TRUE(
      Do(kv::BackupRequestFor(Group(1),
                              kv::RaiseFloor{0, cluster_->newest_map()->epoch}))
          .ok());
  ASSERT_FALSE(Answered(append));
  LoseNothing();
  EXPECT_THAT(Await(append).message,
              ::testing::HasSubstr("learned of a restore"));
}

TEST_F(DataModelHostTest, APageWithoutItsRootStaysUntilTheRestoreHasEnded) {
  Start({.expiry_sweep_ms = 2000});
  const std::string page = kv::PageKey("list", kv::kFirstCollectionId, 1);
  kv::ChangeRestore change{.restore = {.id = 1, .prefix = "k"}};
  ASSERT_TRUE(cluster_->Change(change).ok());
  cluster_->Tick(5);
  const auto ask = [&](Action action, const char* value = "") {
    kv::Request request{{action, page, value}};
    request.extension = std::make_shared<kv::Extension>();
    return Do(request);
  };
  const kv::Result put = ask(Action::kPut, "bytes");
  ASSERT_TRUE(put.ok()) << put.message;
  cluster_->Tick(4000 / kTickMs);
  EXPECT_TRUE(ask(Action::kGet).found);
  change.step = kv::ChangeRestore::Step::kAbandon;
  ASSERT_TRUE(cluster_->Change(change).ok());
  cluster_->Tick(4000 / kTickMs);
  EXPECT_FALSE(ask(Action::kGet).found);
}

TEST_F(DataModelHostTest, TheNextLeadersFinishADecidedTransaction) {
  Start();
  const std::string a = KeyIn(0), b = KeyIn(1);
  Lose<kv::Finish>();
  ASSERT_TRUE(
      Do(Steps({Write(Action::kPut, a, "x"), Write(Action::kPut, b, "x")}))
          .swapped);
  ReplaceLeader(0);
  ReplaceLeader(1);
  LoseNothing();
  ExpectNothingOpen();
  EXPECT_EQ(Get(b).value, "x");
}

TEST_F(DataModelHostTest, AnUndecidedTransactionIsDroppedWhenHomesLeaderDies) {
  Start();
  const std::string a = KeyIn(0), b = KeyIn(1);
  Lose<PartReply>();
  Send(Steps({Write(Action::kPut, a, "x"), Write(Action::kPut, b, "x")}));
  cluster_->Tick(3);
  ASSERT_EQ(StatsOf(1).prepared, 1u);
  ReplaceLeader(0);
  LoseNothing();
  ExpectNothingOpen();
  EXPECT_FALSE(Get(a).found || Get(b).found);
}

TEST_F(DataModelHostTest, AWatchFollowsAKeyThatLeavesAndReturns) {
  Start();
  const std::string key = KeyIn(0);
  Watching all = Watch({.prefix = "k"});
  Watching one = Watch({.prefix = key, .exact = true});
  std::vector<std::string> expected;
  for (const uint64_t to : {2, 1, 0}) {
    ASSERT_TRUE(Put(key, absl::StrCat(to)).ok());
    expected.push_back(absl::StrCat("put ", key, "=", to));
    Move(key, to);
    AwaitMoves();
  }
  ASSERT_TRUE(Put("other", "v").ok());
  ASSERT_TRUE(Do({Write(Action::kTouch, key, "", 5)}).found);
  cluster_->Tick(5);
  expected.push_back(absl::StrCat("touched ", key, "=0"));
  expected.push_back(absl::StrCat("expired ", key, "="));
  EXPECT_EQ(Events(&all), expected);
  EXPECT_EQ(Events(&one), expected);
}

TEST_F(DataModelHostTest, AWatchReadsANewGroupWhoseVersionsWereRaised) {
  cluster_ = std::make_unique<testing::HostCluster>(8);
  cluster_->ElectLeader(Group(0));
  // The new group must have no slots when its versions are raised.
  ASSERT_TRUE(cluster_->Change(kv::SetBalancing{kv::Balancing::kPaused}).ok());
  cluster_->Tick(20);
  Watching early = Watch({.prefix = "k"});
  Watching late = Watch({.prefix = "ka"});
  std::vector<raft::NodeId> spares = cluster_->map().Spares();
  std::ranges::sort(spares);
  ASSERT_TRUE(
      cluster_->Change(kv::FormGroup{Group(1), spares.at(0), spares}).ok());
  cluster_->Tick(200);
  ASSERT_TRUE(Do(kv::BackupRequestFor(Group(1), kv::RaiseFloor{1000})).ok());
  EXPECT_THAT(Events(&early), ::testing::IsEmpty());
  Move("ka", 1);
  AwaitMoves();
  ASSERT_TRUE(Put("ka", "1").ok());
  EXPECT_THAT(Events(&early), ::testing::ElementsAre("put ka=1"));
  EXPECT_THAT(Events(&late), ::testing::ElementsAre("put ka=1"));
}

TEST_F(DataModelHostTest, AWatchGetsNothingOfAnEarlierTransaction) {
  Start();
  const std::string a = KeyIn(0), b = KeyIn(1);
  Lose<kv::Finish>();
  ASSERT_TRUE(Do(Steps({Write(Action::kPut, a), Write(Action::kPut, b)})).ok());
  Watching watching = Watch({.prefix = "k"});
  LoseNothing();
  cluster_->Tick(15);
  EXPECT_THAT(Events(&watching), ::testing::IsEmpty());
  EXPECT_TRUE(watching.watcher->started());
}

TEST_F(DataModelHostTest, AQuietWatchDoesNotReadTheEventsOfOthers) {
  HostOptions options;
  options.feed.memory_bytes = 0;
  Start(options);
  const std::string key = KeyIn(0, "quiet");
  Watching quiet = Watch({.prefix = key, .exact = true});
  Watch({.prefix = "busy"});
  for (int n = 0; n < 3; ++n) ASSERT_TRUE(Put(KeyIn(0, "busy"), "v").ok());
  cluster_->StallBackground(cluster_->ElectLeader(Group(0)), true);
  Watching resumed = Watch({.prefix = key,
                            .exact = true,
                            .cursor = quiet.watcher->Cursor(),
                            .wait_ms = 0});
  Exchange(&resumed);
  EXPECT_TRUE(resumed.calls.empty());
}

TEST_F(DataModelHostTest, QuietWatchesShareTheirReadsAfterAnElection) {
  Start();
  Watch({.prefix = ""});
  const std::string early = KeyIn(0, "early");
  const std::string busy = KeyIn(0, "busy");
  const kv::Version cursor = Put(early, "first").version;
  ASSERT_TRUE(Put(busy, "second").ok());
  ReplaceLeader(0);
  const auto ask = [&](std::string key, bool exact, kv::Version after) {
    kv::Request request{{Action::kWatch, std::move(key)}};
    request.SetBody(kv::FeedRequest{.mode = kv::FeedRequest::Mode::kChanges,
                                    .exact = exact,
                                    .map_epoch = cluster_->newest_map()->epoch,
                                    .after = after});
    request.to_group = true;
    request.group = Group(0);
    request.wait_ms = kv::kMaxFeedWaitMs;
    return Send(std::move(request));
  };
  const int leader = cluster_->ElectLeader(Group(0));
  cluster_->StallBackground(leader, true);
  std::vector<uint64_t> quiet(20);
  for (uint64_t& tag : quiet) tag = ask(early, true, cursor);
  const uint64_t further_behind = ask(early, true, cursor - 1);
  const uint64_t of_key = ask(busy, true, cursor);
  const uint64_t of_prefix = ask("bu", false, cursor);
  cluster_->StallBackground(leader, false);

  using ::testing::HasSubstr;
  EXPECT_THAT(Await(further_behind).value, HasSubstr("first"));
  EXPECT_THAT(Await(of_key).value, HasSubstr("second"));
  EXPECT_THAT(Await(of_prefix).value, HasSubstr("second"));
  // A request that has read the store itself is answered without an event. Two
  // read at a time, and the first does not share, because it began alone.
  EXPECT_LE(std::erase_if(quiet, [&](uint64_t tag) { return Answered(tag); }),
            3u);
  ASSERT_TRUE(Put(early, "third").ok());
  for (uint64_t tag : quiet) EXPECT_THAT(Await(tag).value, HasSubstr("third"));
}

TEST_F(DataModelHostTest, AListingIsFollowedByItsChangesAlsoFromACursor) {
  using ::testing::ElementsAre;
  Start();
  ASSERT_TRUE(Put("ka", "1").ok());
  Watching watching = Watch({.prefix = "k", .list = true});
  ASSERT_TRUE(Put("ka", "2").ok());
  EXPECT_THAT(Events(&watching), ElementsAre("put ka=2", "synced ="));
  ASSERT_TRUE(Do({{Action::kDelete, "kb"}}).ok());
  ASSERT_TRUE(Do({{Action::kDelete, "ka"}}).found);
  ReplaceLeader(cluster_->map().OwnerOf(kv::HashSlotOf("ka")).value());
  Watching resumed =
      Watch({.prefix = "k", .cursor = watching.watcher->Cursor()});
  EXPECT_THAT(Events(&resumed), ElementsAre("delete ka="));
}

// The first serials after the copies are put back are those of a move.
TEST_F(DataModelHostTest, AMoveDoesNotHideThatOlderCopiesWerePutBack) {
  const auto start_with_copy = [this] {
    Start();
    Watching watching = Watch({.prefix = "k"});
    cluster_->Tick(2);  // for the group's level
    for (const uint64_t group : {1, 2})
      EXPECT_TRUE(Put(KeyIn(group), "copied").ok());
    Events(&watching);
    return watching;
  };
  Watching watching = start_with_copy();
  const std::string key = KeyIn(1);
  const uint64_t copied_at = cluster_->clock().WallMillis();
  cluster_->clock().SetWall(copied_at + 60'000);
  ASSERT_TRUE(Put(key, "lost").ok());
  ASSERT_EQ(Events(&watching).size(), 1u);

  start_with_copy();
  ReplaceLeader(1);
  Move(KeyIn(2), 1);
  AwaitMoves();
  cluster_->clock().SetWall(copied_at + 120'000);
  ASSERT_TRUE(Put(key, "new").ok());
  Watching resumed =
      Watch({.prefix = "k", .cursor = watching.watcher->Cursor()});
  Events(&resumed);
  EXPECT_THAT(resumed.error.value_or(kv::Result()).message,
              ::testing::HasSubstr("older copies"));
}

TEST_F(DataModelHostTest, ACursorFromALostHistoryIsGone) {
  const auto start_with_copy = [this] {
    Start();
    Watching watching = Watch({.prefix = "k"});
    cluster_->Tick(2);  // for the group's level
    EXPECT_TRUE(Put(KeyIn(1), "copied").ok());
    Events(&watching);
    return watching;
  };
  Watching watching = start_with_copy();
  const std::string shared = watching.watcher->Cursor();
  const uint64_t copied_at = cluster_->clock().WallMillis();
  cluster_->clock().SetWall(copied_at + 1000);
  ASSERT_TRUE(Put(KeyIn(1), "lost").ok());
  ASSERT_EQ(Events(&watching).size(), 1u);
  const std::string lost = watching.watcher->Cursor();

  start_with_copy();
  const auto expect_gone = [&] {
    Watching resumed = Watch({.prefix = "k", .cursor = lost});
    EXPECT_THAT(Events(&resumed), ::testing::IsEmpty());
    EXPECT_THAT(resumed.error.value_or(kv::Result()).message,
                ::testing::HasSubstr("older copies"));
  };
  ReplaceLeader(1);
  expect_gone();  // it is above the last serial
  cluster_->clock().SetWall(copied_at + 2000);
  ASSERT_TRUE(Put(KeyIn(1), "new").ok());
  expect_gone();
  for (int node = 0; node < 5; ++node) cluster_->Crash(node);
  for (int node = 0; node < 5; ++node) cluster_->Restart(node);
  expect_gone();
  Watching resumed = Watch({.prefix = "k", .cursor = shared});
  EXPECT_THAT(Events(&resumed),
              ::testing::ElementsAre(absl::StrCat("put ", KeyIn(1), "=new")));
}

TEST_F(DataModelHostTest, AWatchThatWasAwayTooLongIsToldSoOrListsAgain) {
  HostOptions options;
  options.feed.keep_ms = 300;
  options.feed.memory_bytes = 0;
  Start(options);
  const std::string cursor = Watch({.prefix = "k"}).watcher->Cursor();
  ASSERT_TRUE(Put("k", "1").ok());
  cluster_->Tick(40);
  Watching late = Watch({.prefix = "k", .cursor = cursor});
  EXPECT_THAT(Events(&late), ::testing::IsEmpty());
  EXPECT_EQ(late.error.value_or(kv::Result()).code, kv::Code::kGone);
  Watching again = Watch({.prefix = "k", .relist = true, .cursor = cursor});
  EXPECT_THAT(Events(&again),
              ::testing::ElementsAre("reset =", "put k=1", "synced ="));
  cluster_->clock().Advance(uint64_t{kv::kMaxFeedWaitMs} * 1'000'000);
  cluster_->Tick(20);
  cluster_->clock().Advance(options.feed.lifetime_ms() * 1'000'000);
  cluster_->Tick(60);
  EXPECT_EQ(StatsOf(0).subscriptions + StatsOf(0).feed_bytes, 0u);
}

TEST_F(DataModelHostTest, AFenceThatCannotProceedLetsOtherTransactionsPass) {
  Start();
  const std::string held = KeyIn(1), other = KeyIn(1, "other");
  Lose<kv::Finish>();
  ASSERT_TRUE(
      Do(Steps({Write(Action::kPut, KeyIn(0)), Write(Action::kPut, held)}))
          .ok());
  std::vector<kv::Slot> slots = {kv::HashSlotOf(held), kv::HashSlotOf(other)};
  std::ranges::sort(slots);
  ASSERT_TRUE(cluster_->Change(kv::StartMove{slots, Group(2)}).ok());
  cluster_->Tick(100);
  EXPECT_TRUE(Do(Steps({Write(Action::kPut, KeyIn(0)),
                        Write(Action::kPut, other, "x")}))
                  .ok());
  cluster_->Tick(100);
  EXPECT_EQ(StatsOf(1).oldest_intent.value_or(OldestIntent()).keys, 2u);
  LoseNothing();
  AwaitMoves();
  EXPECT_EQ(Get(other).value, "x");
}

TEST_F(DataModelHostTest, EventsGiveWayOnAFullDiskOfAnyMember) {
  constexpr uint64_t kReserve = 1 << 20;
  static kv::SpaceLedger disk([] { return kReserve / 2; }, kReserve);
  Start();
  const std::string key = KeyIn(0);
  ASSERT_TRUE(Put(key, std::string(2000, 'x')).ok());
  const int follower = (cluster_->ElectLeader(Group(0)) + 1) % 5;
  cluster_->WatchDisk(follower, &disk);
  cluster_->Crash(follower);
  cluster_->Restart(follower);
  cluster_->Tick(100);
  Watching watching = Watch({.prefix = key, .exact = true});
  for (int n = 0; n < 100; ++n) {
    ASSERT_TRUE(Do({Write(Action::kTouch, key, "", 60'000)}).found);
    cluster_->Tick();
    ASSERT_EQ(Events(&watching).size(), 1u);
    ASSERT_LT(StatsOf(0).feed_bytes, kReserve / 16);
  }
}

TEST_F(DataModelHostTest, ManyWatchesDoNotRecordUnrelatedKeys) {
  Start();
  std::vector<Operation> burst(2 * kv::kMaxSubscriptions);
  const uint64_t first = tag_ + 1;
  for (Operation& request : burst) {
    request.tag = ++tag_;
    request.action = Action::kWatch;
    request.key = absl::StrCat("job/", tag_, "/");
    request.SetBody(kv::FeedRequest{kv::FeedRequest::Mode::kSubscribe});
    request.to_group = true;
    request.group = Group(0);
    request.sink = cluster_->answers();
  }
  cluster_->host(cluster_->ElectLeader(Group(0)))->Submit(std::move(burst));
  for (uint64_t tag = first; tag <= tag_; ++tag) ASSERT_TRUE(Await(tag).ok());
  const std::string watched = KeyIn(0, absl::StrCat("job/", tag_, "/"));
  ASSERT_TRUE(Put(KeyIn(0, "files/"), "v").ok());
  EXPECT_EQ(StatsOf(0).feed_bytes, 0u);
  ASSERT_TRUE(Put(watched, "v").ok());
  EXPECT_GT(StatsOf(0).feed_bytes, 0u);
}

TEST_F(DataModelHostTest, ALeaseOutlastsAMoveAndADowntime) {
  Start();
  const std::string lease = KeyIn(0, "lease"), brief = KeyIn(1, "brief"),
                    lasting = KeyIn(1, "lasting");
  kv::Request put{Write(Action::kPut, lease, "v", 60'000)};
  put.options.Set(kv::Option::kLease);
  ASSERT_TRUE(Do(put).ok());
  ASSERT_TRUE(Do({Write(Action::kPut, brief, "v", 60'000)}).ok());
  ASSERT_TRUE(Do({Write(Action::kPut, lasting, "v", 7'200'000)}).ok());
  Move(lease, 1);
  AwaitMoves();
  const int servers = static_cast<int>(cluster_->map().nodes.size());
  for (int n = 0; n < servers; ++n) cluster_->Crash(n);
  cluster_->clock().SetWall(cluster_->clock().WallMillis() + 3'600'000);
  for (int n = 0; n < servers; ++n) cluster_->Restart(n);
  cluster_->ElectLeader(Group(1));
  const kv::Result gone = Get(brief);
  EXPECT_TRUE(gone.ok() && !gone.found);
  EXPECT_NEAR(Get(lease).ttl_ms, 50'000, 10'000);
  EXPECT_NEAR(Get(lasting).ttl_ms, 3'600'000, 30'000);
}

TEST_F(DataModelHostTest, AMovedSlotDoesNotGetTheDowntimeOfTwoGroups) {
  constexpr kv::Millis kHour = 3'600'000;
  Start();
  const std::string key = KeyIn(0);
  ASSERT_TRUE(Put(key, "v", 10 * kHour).ok());
  ASSERT_TRUE(Put(KeyIn(1), "v", 10 * kHour).ok());
  cluster_->Tick(50);
  for (int n = 0; n < 5; ++n) cluster_->Crash(n);
  cluster_->clock().SetWall(cluster_->clock().WallMillis() + kHour);
  // The destination learns of its downtime only when the move could have ended.
  std::string of_destination = {1, 0};  // format and type
  kv::AppendFixed64(&of_destination, 1);
  cluster_->SetArrivalHook([&of_destination](const NodeMessage& message) {
    return message.kind != NodeMessage::Kind::kDate ||
           !message.payload.starts_with(of_destination);
  });
  for (int n = 0; n < 5; ++n) cluster_->Restart(n);
  cluster_->ElectLeader(Group(1));
  cluster_->ElectLeader(Group(0));
  Move(key, 1);
  cluster_->Tick(50);
  LoseNothing();
  AwaitMoves();
  EXPECT_NEAR(Get(KeyIn(1)).ttl_ms, 9 * kHour, 30'000);
  EXPECT_NEAR(Get(key).ttl_ms, 9 * kHour, 30'000);
}

TEST_F(DataModelHostTest, WatchedKeysExpireAheadOfABacklog) {
  constexpr size_t kCacheKeys = 8000, kLocks = 20;
  cluster_ = std::make_unique<testing::HostCluster>(1);
  cluster_->ElectLeader(Group(0));
  cluster_->Tick(20);
  std::vector<kv::Step> steps;
  for (size_t n = 0; n < kCacheKeys; ++n) {
    steps.push_back(Write(Action::kPut,
                          absl::StrCat(n < kLocks ? "lock/" : "cache/", n), "",
                          60'000));
    if (steps.size() < 1000) continue;
    ASSERT_TRUE(Do(Steps(std::exchange(steps, {}))).ok());
  }
  cluster_->Tick(5);
  Watching locks = Watch({.prefix = "lock/"});
  cluster_->clock().Advance(61'000'000'000);
  cluster_->Tick(20);
  ASSERT_EQ(StatsOf(0).expired_keys, kCacheKeys);

  // The clock stands still meanwhile, so each removal takes the next version.
  Exchange(&locks);
  std::vector<kv::Version> removals;
  while (const auto event = locks.watcher->Next())
    removals.push_back(event->version);
  ASSERT_EQ(removals.size(), kLocks);
  EXPECT_LT(removals.back() - removals.front(), kCacheKeys / 2);
}

}  // namespace
}  // namespace kv739::server

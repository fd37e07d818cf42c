// What groups and the cluster map store for backups and restores.
#include <gtest/gtest.h>

#include <string>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "kv/base/fields.h"
#include "kv/cluster/cluster_file.h"
#include "kv/directory/directory.h"
#include "kv/feed/feed_table.h"
#include "kv/slots/slots.h"

namespace kv739::kv {
namespace {

HoldFeed HoldOf(std::string name, uint64_t holder, uint64_t sequence) {
  return {
      .info = {std::move(name), "p", BackupInfo::Mode::kContinuous, "h", 1, 2},
      .holder_id = holder,
      .sequence = sequence,
      .exclusive = true,
      .lease_ms = 10,
      .lifetime_ms = 1000};
}

TEST(NamedSubscription, KeepsUnsavedEventsUntilItsTimeEnds) {
  FeedTable table;
  HoldFeed hold = HoldOf("a", 1, 1);
  ASSERT_TRUE(table.Apply(hold, 1, 5).ok());
  const Trim trim{.keep_ms = 1, .keep_bytes = 1};
  EXPECT_FALSE(table.Apply(trim, 100, {7, 70}));
  EXPECT_FALSE(table.Apply(trim, 200, {9, 90}));
  hold.sequence = 2;
  hold.saved = 8;
  ASSERT_TRUE(table.Apply(hold, 200, 9).ok());
  table.Apply(trim, 300, {9, 90});
  EXPECT_EQ(table.trimmed(), 7u);
  EXPECT_TRUE(table.Covers("p1"));

  table.Apply(trim, 1201, {9, 90});
  EXPECT_EQ(table.trimmed(), 9u);
  EXPECT_FALSE(table.Covers("p1"));
  EXPECT_TRUE(table.FindNamed("a")->info.chain_lost);
}

TEST(NamedSubscription, ItsEndLeavesWatchersTheirSubscription) {
  FeedTable table;
  HoldFeed hold = HoldOf("a", 1, 1);
  ASSERT_TRUE(table.Apply(hold, 1, 5).ok());
  // A watcher must not take the backup's time for its own.
  EXPECT_EQ(table.Covering("p")->until, 0u);
  table.Add({"p", 6, 500});
  hold.sequence = 2;
  hold.lifetime_ms = 0;
  ASSERT_TRUE(table.Apply(hold, 2, 9).ok());
  EXPECT_EQ(table.Covering("p")->since, 5u);
  // A late copy of the first request does not revive it.
  ASSERT_TRUE(table.Apply(HoldOf("a", 1, 1), 3, 9).ok());
  EXPECT_FALSE(table.FindNamed("a")->keeps_events);
}

TEST(NamedSubscription, NamesAndMarksAreBounded) {
  FeedTable table;
  for (size_t n = 0; n < kMaxBackupNames; ++n) {
    ASSERT_TRUE(table.Apply(HoldOf(absl::StrCat(n), 1, 1), 1, 0).ok());
  }
  EXPECT_FALSE(table.Apply(HoldOf("more", 1, 1), 1, 0).ok());
  HoldFeed end = HoldOf("7", 1, 2);
  end.lifetime_ms = 0;
  ASSERT_TRUE(table.Apply(end, 1, 0).ok());
  EXPECT_TRUE(table.Apply(HoldOf("more", 1, 1), 1, 0).ok());
  EXPECT_EQ(table.FindNamed("7"), nullptr);

  for (uint64_t n = 1; n < 5000; ++n) table.Apply(Trim{1, 1}, 2, {n, 100 * n});
  EXPECT_EQ(table.trimmed(), 0u);
  EXPECT_LT(table.Encode().size(), 8192u);
}

TEST(RestoreState, LateCopiesOfItsStepsDoNothing) {
  using Phase = ChangeRestore::Step;
  RestoreState state{.lost_slots = {3, 4}};
  const Restore first{.id = 1, .slots = {4}, .arguments = 9};
  ASSERT_TRUE(ApplyRestoreChange({Phase::kBegin, first}, &state).ok());
  EXPECT_FALSE(
      ApplyRestoreChange({Phase::kBegin, {.id = 1, .arguments = 8}}, &state)
          .ok());
  ASSERT_TRUE(
      ApplyRestoreChange({Phase::kProgress, {.id = 1, .floor = 7}}, &state)
          .ok());
  ASSERT_TRUE(
      ApplyRestoreChange(
          {Phase::kProgress, {.id = 1, .floor = 6, .next_slot = 99}}, &state)
          .ok());
  ASSERT_TRUE(ApplyRestoreChange({Phase::kBegin, first}, &state).ok());
  EXPECT_EQ(state.running->floor, 7u);
  EXPECT_EQ(state.running->next_slot, 0u);
  ASSERT_TRUE(ApplyRestoreChange({Phase::kFinish, first}, &state).ok());
  EXPECT_FALSE(ApplyRestoreChange({Phase::kBegin, first}, &state).ok());
  EXPECT_EQ(state, (RestoreState{.begun = 1, .lost_slots = {3}}));
}

class StandbyStateTest : public ::testing::Test {
 protected:
  using Step = ChangeStandby::Step;

  StandbyStateTest()
      : map_(InitialClusterMap(*ParseClusterFile("a:1\nb:1\nc:1\n", "test"))) {
    map_.feature_level = kFeatureLevel;
  }

  // A change that is accepted can be repeated, and its map can be stored.
  bool Apply(const DirectoryChange& change) {
    const auto after = ApplyDirectoryChange(
        &map_, *DecodeDirectoryChange(EncodeDirectoryChange(change)));
    if (!after.ok()) return false;
    map_ = *after;
    EXPECT_TRUE(ApplyDirectoryChange(&map_, change).value() == map_);
    EXPECT_TRUE(DecodeClusterMap(EncodeClusterMap(map_)).value() == map_);
    return true;
  }
  ChangeStandby Of(Step step, uint64_t id, bool all = false) const {
    return {step,
            standby().term,
            {.id = id,
             .point = id,
             .next_slot = step == Step::kProgress ? kSlotCount : 0},
            absl::StrCat("point ", id),
            all};
  }
  void Reach(uint64_t id, bool all = false) {
    for (const Step step : {Step::kBegin, Step::kProgress, Step::kReach}) {
      ASSERT_TRUE(Apply(Of(step, id, all)));
    }
  }
  const Standby& standby() const { return map_.restore.standby; }

  ClusterMap map_;
};

TEST_F(StandbyStateTest, NamesItsPrimaryOnlyWhileItServesKeys) {
  map_.feature_level = 14;
  ASSERT_TRUE(Apply(Of(Step::kBegin, 1, /*all=*/true).WithPrimary(7)));
  EXPECT_EQ(standby().primary, 0u) << "the logs of 0.6.0 replay as before";
  map_.feature_level = 15;
  ASSERT_TRUE(Apply(Of(Step::kBegin, 2, /*all=*/true).WithPrimary(7)));
  for (const Step step :
       {Step::kProgress, Step::kReach, Step::kPromote, Step::kOpen}) {
    EXPECT_EQ(standby().PromotedFrom(), 0u);
    ASSERT_TRUE(Apply(Of(step, 2)));
  }
  EXPECT_EQ(standby().PromotedFrom(), 7u);
  ASSERT_TRUE(Apply(Of(Step::kDemote, 2)));
  EXPECT_EQ(standby().PromotedFrom(), 0u);
}

TEST_F(StandbyStateTest, TakesTokensOnlyFromItsLastStep) {
  const AccessToken own{"own", std::string(32, 'a'), {{Role::kAdmin}}};
  const AccessToken copied{"copied", std::string(32, 'b'), {{Role::kReader}}};
  ASSERT_TRUE(Apply(SetToken{own}));
  EXPECT_FALSE(Apply(SetStandbyTokens{0, 0, {copied}})) << "no standby";
  Reach(1, /*all=*/true);
  Reach(2);
  EXPECT_FALSE(Apply(SetStandbyTokens{0, 1, {copied}}));
  ASSERT_TRUE(Apply(SetStandbyTokens{0, 2, {copied}}));
  EXPECT_EQ(map_.tokens, std::vector{copied});
  ASSERT_TRUE(Apply(Of(Step::kPromote, 2)));
  ASSERT_TRUE(Apply(Of(Step::kOpen, 2)));
  EXPECT_FALSE(Apply(SetStandbyTokens{0, 2, {}})) << "a late copy";
}

TEST_F(StandbyStateTest, OpensOnlyAtAPointAndAfterItsMark) {
  EXPECT_FALSE(Apply(Of(Step::kBegin, 1))) << "changes need a first point";
  Reach(1, /*all=*/true);
  EXPECT_FALSE(Apply(Of(Step::kOpen, 1)));
  EXPECT_FALSE(Apply(ChangeRestore{ChangeRestore::Step::kAbandon, {.id = 1}}));
  ASSERT_TRUE(Apply(Of(Step::kBegin, 2)));
  EXPECT_FALSE(Apply(Of(Step::kProgress, 1)));
  EXPECT_FALSE(Apply(Of(Step::kReach, 2))) << "not all is written";
  ASSERT_TRUE(Apply(Of(Step::kPromote, 2)));
  EXPECT_FALSE(Apply(Of(Step::kBegin, 3))) << "of a follower";
  EXPECT_FALSE(Apply(Of(Step::kOpen, 2)));
  ASSERT_TRUE(Apply(Of(Step::kOpen, 2, /*all=*/true)));
  EXPECT_FALSE(map_.restore.RejectsClients());
  EXPECT_EQ(standby().number, 1u);
  EXPECT_FALSE(Apply(Of(Step::kBegin, 3, /*all=*/true))) << "until a demotion";
  ASSERT_TRUE(Apply(Of(Step::kDemote, 0)));
  Reach(3, /*all=*/true);
  EXPECT_TRUE(standby().complete() && !standby().promoted);
}

TEST_F(StandbyStateTest, AMismatchNeedsAllKeysAgain) {
  Reach(1, /*all=*/true);
  ChangeStandby report = Of(Step::kReport, 1);
  report.delay = kKeysMismatch;
  ASSERT_TRUE(Apply(report));
  EXPECT_FALSE(Apply(Of(Step::kReach, 1)));
  EXPECT_FALSE(Apply(Of(Step::kBegin, 2)));
  ASSERT_TRUE(Apply(Of(Step::kReport, 1)));
  EXPECT_EQ(standby().delay, kKeysMismatch);
  Reach(2, /*all=*/true);
  EXPECT_EQ(standby().delay, "");
}

TEST_F(StandbyStateTest, ALateDemotionDoesNotCloseTheKeysAgain) {
  const ChangeStandby late = Of(Step::kDemote, 0);
  ASSERT_TRUE(Apply(Of(Step::kUndoDemotion, 0)));
  EXPECT_FALSE(Apply(late));
  ASSERT_TRUE(Apply(Of(Step::kDemote, 0)));
  EXPECT_TRUE(map_.restore.RejectsClients());
  EXPECT_FALSE(map_.restore.ClosesKeys()) << "its cuts are restore points";
}

TEST_F(StandbyStateTest, NeedsItsLevelAndKeepsItsBytes) {
  EXPECT_EQ(absl::BytesToHexString(EncodeDirectoryChange(ChangeStandby{
                Step::kReach, 2, {}, "t", true, false, 4, {}, "d"})),
            "01230302000000000000000000"
            "0174010004000164");
  EXPECT_EQ(absl::BytesToHexString(
                EncodeFields(Standby{1, "t", "r", 2, 3, 4, "d", true, false})),
            "010174017202030401640100");
  ASSERT_TRUE(Apply(Of(Step::kDemote, 0)));
  EXPECT_EQ(EncodeClusterMap(map_)[0], 13);
}

// Servers of one feature level must agree on every byte, and backups store the
// checksum.
TEST(BackupFormats, KeepTheirBytes) {
  const auto hex = [](const std::string& bytes) {
    return absl::BytesToHexString(bytes);
  };
  EXPECT_EQ(hex(EncodeControl(HoldOf("a", 3, 4))),
            "0107016101700201680102000304010ae8070000");
  EXPECT_EQ(hex(EncodeControl(RaiseFloor{5, 6})), "01080506");
  EXPECT_EQ(hex(EncodeControl(Trim{1, 2, 3})), "0106010203");
  EXPECT_EQ(
      hex(EncodeFields(CountKeys{{"p", {7}, true}, 8, {raft::NodeId(9)}})),
      "0170010701080109");
  EXPECT_EQ(hex(EncodeDirectoryChange(
                ChangeRestore{ChangeRestore::Step::kProgress,
                              {1, "p", {2}, "s", 3, 4, true, 5, 6}})),
            "011601010170010201730304010506");
  EXPECT_EQ(hex(EncodeFields(RestoreState{1, std::nullopt, true, {2}})),
            "0100010102");

  FeedTable table;
  ASSERT_TRUE(table.Apply(HoldOf("a", 3, 4), 1, 5).ok());
  EXPECT_EQ(hex(table.Encode()),
            "0201016101700201680102000304"
            "0b0105e907"
            "00000000000000000000"
            "0170050000000000000000");
  EXPECT_EQ(FeedTable::Decode(table.Encode())->named(), table.named());

  std::string bytes;
  AppendHandover({1, {2}, {}, {HoldOf("a", 3, 4)}}, &bytes);
  EXPECT_EQ(hex(bytes),
            "0100000000000000812001"
            "016101700201680102000304010ae8070000"
            "010200");
  Reader in(bytes);
  Handover handover;
  ASSERT_TRUE(ReadHandover(&in, &handover) && in.done());
  EXPECT_EQ(handover.named.at(0).info.name, "a");

  StateChecksum checksum;
  checksum.Add("key", {"value", 1});
  checksum.Add("other", {.version = 2, .expiry = 3});
  EXPECT_EQ(checksum, (StateChecksum{{2, 6934929029620035350u},
                                     {1, 12799176785381101966u}}));
}

}  // namespace
}  // namespace kv739::kv

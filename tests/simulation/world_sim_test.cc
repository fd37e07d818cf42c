// Worlds that always run; `./run simulate` runs as many as one likes. No test
// depends on the course of one seed: it tries seeds from 1 on until what it is
// about has happened.
#include <gtest/gtest.h>

#include <algorithm>
#include <functional>
#include <initializer_list>
#include <string>
#include <utility>
#include <vector>

#include "server/log/logging.h"
#include "tests/simulation/checks/sim_shadow.h"
#include "tests/simulation/machine/sim_net.h"
#include "tests/simulation/machine/sim_server.h"
#include "tests/simulation/world.h"
#include "tests/support/sanitizer.h"

namespace kv739::world {
namespace {

using ::kv739::testing::kThreadSanitizer;

class WorldTest : public ::testing::Test {
 protected:
  using enum Fault;
  using Counts = std::vector<uint64_t Result::*>;

  static void SetUpTestSuite() {
    server::LogOptions options;
    options.level = "error";
    ASSERT_TRUE(server::StartLogging(options).ok());
  }

  static Options Only(std::initializer_list<Fault> kinds, uint32_t seconds) {
    return {.seconds = seconds, .with = KindsOf(kinds), .without = ~Kinds()};
  }

  static Result Run(const Options& options) {
    Result result = Simulate(options);
    EXPECT_EQ(result.failure, "")
        << "seed " << options.seed << ": " << result.profile << "\n"
        << result.last;
    return result;
  }

  static void RunSeedsUntil(Options options,
                            const std::function<bool(const Result&)>& done) {
    constexpr uint64_t kMostSeeds = 40;
    for (options.seed = 1; !done(Run(options)); ++options.seed) {
      if (HasFailure()) return;
      ASSERT_LT(options.seed, kMostSeeds) << "it does not happen in any seed";
    }
  }

  // Each of the counts must be above zero in some seed.
  static void ExpectSome(const Options& options, Counts counts) {
    RunSeedsUntil(options, [&counts](const Result& result) {
      std::erase_if(counts, [&](auto count) { return result.*count > 0; });
      return counts.empty();
    });
  }

  static void ExpectRepeatable(const Options& options) {
    EXPECT_EQ(Run(options).digest, Run(options).digest);
  }
};

TEST(KindsTest, ARequestBringsWhatItNeedsAndExcludesWhatConflicts) {
  using enum Fault;
  EXPECT_EQ(DrawKinds(1, KindsOf({kShuttle, kStandby}), ~Kinds()),
            KindsOf({kShuttle, kMoves, kStandby, kBackups, kApplications}));
  for (uint64_t seed = 1; seed <= 200; ++seed) {
    const Kinds kinds = DrawKinds(seed, KindsOf({kOldCopy}), KindsOf({kLoss}));
    EXPECT_EQ(kinds & KindsOf({kOldCopy, kLoss, kWipe, kMoves, kBackups}),
              KindsOf({kOldCopy}));
  }
}

TEST(KindsTest, EveryKindIsDrawnAndEveryCheckOfTimeApplies) {
  Kinds drawn;
  Kinds timed;
  for (uint64_t seed = 1; seed <= 1000; ++seed) {
    const Kinds kinds = DrawKinds(seed, {}, {});
    drawn |= kinds;
    timed |= TimedKinds(kinds);
  }
  EXPECT_TRUE(drawn.all()) << drawn;
  for (size_t kind = 0; kind < kFaults; ++kind) {
    EXPECT_EQ(timed[kind], TimedKinds(Kinds().set(kind)).any()) << kind;
  }
  EXPECT_TRUE(TimedKinds(KindsOf({Fault::kOverload, Fault::kKill})).none());
}

TEST(MeetingsTest, OnlyFaultsThatAreCloseInTimeMeet) {
  EventQueue queue;
  Meetings meetings(&queue);
  meetings.Note(Meetings::Event::kBackup);
  queue.PassTo(5 * kSecond);
  meetings.Note(Meetings::Strain::kOverload);
  EXPECT_TRUE(meetings.pairs().none());
  queue.PassTo(6 * kSecond);
  meetings.Note(Meetings::Event::kCrash);
  EXPECT_EQ(meetings.pairs(), Meetings::Pairs().set(0));
  EXPECT_EQ(Meetings::NameOfPair(0), "overload met a crash");
}

TEST(ShadowLogTest, OnlyAConflictingSnapshotMayDropLaterEntries) {
  ShadowLog durable;
  durable.terms.assign(3, raft::Term(1));
  ShadowLog found;
  found.start = {raft::Term(1), raft::Index(2)};
  EXPECT_EQ(Missing(durable, found, {}, raft::GroupId(0)), "entry 3 of term 1");
  found.start.term = raft::Term(2);
  EXPECT_EQ(Missing(durable, found, {}, raft::GroupId(0)), "");
}

// Nothing fails, and much is done.
TEST_F(WorldTest, Calm) {
  Options options = Only({}, 12);
  for (options.seed = 1; options.seed <= 4; ++options.seed) {
    const Result result = Run(options);
    EXPECT_GT(result.done, 20u);
    EXPECT_EQ(result.unknown, 0u);
    EXPECT_EQ(result.crashes, 0u);
    EXPECT_GT(result.hashes, 0u);
  }
}

TEST_F(WorldTest, AnythingGoesWrong) {
  const uint64_t seeds = kThreadSanitizer ? 4 : 9;
  Result all;
  for (uint64_t seed = 1; seed <= seeds; ++seed) {
    const Result result = Run({.seed = seed, .seconds = 30});
    all.done += result.done;
    all.crashes += result.crashes;
    all.faults += result.faults;
  }
  EXPECT_GT(all.done, 300 * seeds);
  EXPECT_GT(all.faults, 3 * seeds);
  EXPECT_GT(all.crashes, seeds / 2);
}

TEST_F(WorldTest, SameSeedSameTrace) {
  uint64_t previous = 0;
  for (uint64_t seed = 1; seed <= (kThreadSanitizer ? 2 : 4); ++seed) {
    const Result one = Run({.seed = seed, .seconds = 16});
    const Result two = Run({.seed = seed, .seconds = 16});
    EXPECT_EQ(one.digest, two.digest) << "seed " << seed;
    EXPECT_EQ(one.events, two.events) << "seed " << seed;
    EXPECT_EQ(one.nanos, two.nanos) << "seed " << seed;
    EXPECT_NE(one.digest, std::exchange(previous, one.digest));
  }
}

TEST_F(WorldTest, ServersJoinAndClientsScan) {
  ExpectSome(Only({kMembers}, 24), {&Result::joins, &Result::pages});
}

// Each fault of world_health.h is alone, so that all its checks apply.
TEST_F(WorldTest, StrangersAndObstacles) {
  ExpectSome(Only({kReusedAddress}, 24), {&Result::crashes});
  ExpectSome(Only({kClonedDirectory}, 24), {&Result::copies_rejected});
  ExpectSome(Only({kLimitedLink}, 24), {&Result::backlogs});
  ExpectSome(Only({kRefusedConnections}, 40), {&Result::obstacles_checked});
  ExpectSome(Only({kSlowSyncs}, 40), {&Result::obstacles_checked});
}

TEST_F(WorldTest, ServersChangeTheirAddresses) {
  ExpectSome(Only({kAddresses}, 30),
             {&Result::address_changes, &Result::copies_rejected,
              &Result::copies_moved});
}

TEST_F(WorldTest, TheGroupSizeChangesInBothDirections) {
  ExpectSome(Only({kResizes, kMoves, kKill}, 24), {&Result::shrunk});
  ExpectSome(Only({kResizes, kMoves, kKill, kGroupsOfThree}, 24),
             {&Result::grown});
}

TEST_F(WorldTest, OneSickServerCostsNoMoreThanADeadOne) {
  Options options = Only({kSickServer}, 44);
  uint64_t checks = 0;
  for (; options.seed <= (kThreadSanitizer ? 2 : 9); ++options.seed) {
    checks += Run(options).sick_checks;
  }
  EXPECT_GT(checks, 0u);
}

// Its queued heartbeats would arrive for seconds after it has stepped down.
TEST_F(WorldTest, ALeaderThatLosesItsMajorityOverSlowLinksIsReplaced) {
  const Options options = Only({}, 20);
  Profile profile;
  profile.workers = 0;
  profile.keys = profile.append_keys = 0;
  World world(options, profile);
  const Result result = world.Run([&world] {
    const SimServer* const first = world.LeaderOf(kv::kDirectoryGroup);
    ASSERT_NE(first, nullptr);
    for (uint64_t step = 1; step <= 45; ++step) {
      if (step == 20) {
        ASSERT_EQ(world.LeaderOf(kv::kDirectoryGroup), first);
      }
      for (const auto& other : world.servers()) {
        world.net().Slow(first->index(), other->index(),
                         step * 150 * kMillisecond);
        if (step == 20)
          world.net().Slow(other->index(), first->index(), 5 * kSecond);
      }
      world.RunUntil(world.now() + 100 * kMillisecond);
    }
    EXPECT_NE(world.LeaderOf(kv::kDirectoryGroup), nullptr);
    EXPECT_NE(world.LeaderOf(kv::kDirectoryGroup), first);
  });
  EXPECT_EQ(result.failure, "");
}

TEST_F(WorldTest, RateLimitsChangeDuringFaults) {
  ExpectSome(Only({kLimits, kLocks, kClientLoss}, 16), {&Result::over_limit});
}

TEST_F(WorldTest, AnOverloadedGroupKeepsItsRateAndRecovers) {
  Options options = Only({kOverload}, 44);
  for (; options.seed <= (kThreadSanitizer ? 1 : 3); ++options.seed) {
    EXPECT_EQ(Run(options).overloads, 1u);
  }
}

TEST_F(WorldTest, ColdKeysStopNoOtherClient) {
  ExpectSome(Only({kColdKeys}, 30), {&Result::cold_transactions});
}

TEST_F(WorldTest, AFollowerCatchesUpOrIsReportedAsTooSlow) {
  ExpectSome(Only({kCatchUp}, 60), {&Result::slowed_writers});
}

TEST_F(WorldTest, DisksFillUp) {
  ExpectSome(Only({kTightDisks}, 24), {&Result::writes_on_full_disks});
}

TEST_F(WorldTest, EachStrainMeetsEachEvent) {
  Meetings::Pairs pairs;
  size_t expected = 0;
  for (const Fault strain :
       {kOverload, kSickServer, kCatchUp, kColdKeys, kOutages}) {
    SCOPED_TRACE(FaultName(strain));
    expected += Meetings::kEvents;
    RunSeedsUntil(Only({strain, kKill, kPartition, kMoves, kBackups}, 20),
                  [&](const Result& result) {
                    return (pairs |= result.pairs).count() == expected;
                  });
  }
  EXPECT_TRUE(pairs.all());
}

TEST_F(WorldTest, LimitsAreTiny) {
  ExpectSome(Only({kTinyLimits, kTransactions, kViews, kMoves, kKill}, 16),
             {&Result::decisions, &Result::views_read, &Result::moves_taken});
}

TEST_F(WorldTest, ZonesAreLost) {
  ExpectSome(Only({kZones}, 40), {&Result::zone_losses_checked});
  ExpectSome(Only({kZones, kReplace}, 40), {&Result::zone_losses});
}

TEST_F(WorldTest, SlotsMove) {
  RunSeedsUntil(Only({kMoves, kKill}, 30), [](const Result& result) {
    return result.moves_taken > 4 &&
           result.moves_compared > result.moves_taken / 2;
  });
}

// A move would lose what the giver's store overlooks, if nobody else counted.
TEST_F(WorldTest, SlotsMoveFromStoresThatHideKeys) {
  uint64_t taken = 0;
  RunSeedsUntil(Only({kMoves, kShortWalk}, 30), [&](const Result& result) {
    return (taken += result.moves_taken) > 20;
  });
}

TEST_F(WorldTest, SlotsMoveWhileAServerIsOld) {
  ExpectSome(Only({kMoves, kOldServer}, 20), {&Result::moves});
}

// Transactions, times to live and watches, checked against the model.
class ApplicationTest : public WorldTest {
 protected:
  static Options With(std::initializer_list<Fault> kinds) {
    Options options = Only(kinds, 16);
    options.with |= KindsOf({kTransactions, kExpiry, kWatch});
    options.clients = 2;
    return options;
  }
};

TEST_F(ApplicationTest, Calm) {
  Options options = With({});
  options.seconds = 60;
  const Result result = Run(options);
  EXPECT_GT(result.decisions, 0u);
  EXPECT_GT(result.local_transactions, 0u);
  EXPECT_GT(result.expired, 0u);
  EXPECT_GT(result.watched, 0u);
  EXPECT_GT(result.resumed, 0u);
  // Only before the clients have started.
  EXPECT_LT(result.unanswered, result.answered / 10);
}

TEST_F(ApplicationTest, LeadersFailAtTheirEntries) {
  ExpectSome(With({kStrikes, kLateMail, kYears}), {&Result::crashes});
}

TEST_F(ApplicationTest, SlotsMoveAndReturn) {
  RunSeedsUntil(With({kShuttle}),
                [](const Result& result) { return result.moves_taken > 4; });
}

TEST_F(ApplicationTest, GroupsAreFormed) {
  ExpectSome(With({kGrowth}), {&Result::joins});
}

TEST_F(ApplicationTest, RedisLocksAndRangeDeletesRunTheSameWayTwice) {
  const Options options =
      With({kTtlOptions, kHashes, kRedis, kLocks, kRangeDeletes, kKill});
  ExpectSome(options,
             {&Result::redis_commands, &Result::holds, &Result::range_deleted});
  ExpectRepeatable(options);
}

TEST_F(ApplicationTest, BatchesAndUpdatesSurviveMovesAndCrashes) {
  ExpectSome(With({kBatches, kMoves, kKill}),
             {&Result::batched_writes, &Result::turns});
}

TEST_F(ApplicationTest, QueuesRunTheSameWayTwice) {
  const Options options = With({kQueues, kMoves, kKill});
  ExpectSome(options, {&Result::popped_elements, &Result::messages,
                       &Result::collected_pages});
  ExpectRepeatable(options);
}

TEST_F(ApplicationTest, LargeValuesPassWriteBuffersThatCrash) {
  ExpectSome(With({kLargeValues, kWriteBuffer, kMoves, kKill}),
             {&Result::large_values, &Result::write_outs, &Result::crashes});
}

// Ranges, namespaces and session reads, checked against the model.
class RangeWorldTest : public WorldTest {
 protected:
  static Options With(std::initializer_list<Fault> kinds) {
    Options options = Only(kinds, 16);
    options.with |= KindsOf({kTransactions, kExpiry, kRanges});
    options.clients = 2;
    return options;
  }
};

TEST_F(RangeWorldTest, SlotsMoveWhileAnIndexIsFilled) {
  ExpectSome(With({kShuttle, kNoKeyIndex}),
             {&Result::index_pages, &Result::filling_pages,
              &Result::moving_fills, &Result::swept});
}

TEST_F(RangeWorldTest, TheIndexOfAllKeysIsBuiltAndCounted) {
  ExpectSome(With({kShuttle, kTransfer}),
             {&Result::counted_pages, &Result::over_quota});
}

TEST_F(RangeWorldTest, LeadersFailAndFollowersLag) {
  RunSeedsUntil(With({kKill, kStoreStall, kSnapshots}),
                [](const Result& result) {
                  // Most reads follow a write of their key at once.
                  return result.crashes > 0 && result.handovers > 0 &&
                         result.follower_reads > result.leader_reads / 12;
                });
}

// The real code of backup and restore, checked against the model.
class BackupWorldTest : public WorldTest {
 protected:
  static Options With(std::initializer_list<Fault> kinds) {
    Options options = Only(kinds, 20);
    options.with |= KindsOf({kTransactions, kExpiry, kBackups});
    options.clients = 1;
    return options;
  }
};

TEST_F(BackupWorldTest, SlotsMoveWhileAStoreHidesKeys) {
  ExpectSome(With({kShuttle, kHiddenKeys}),
             {&Result::points, &Result::decisions, &Result::moves_taken});
}

TEST_F(BackupWorldTest, TheProgramAndItsStorageFail) {
  ExpectSome(With({kProgramFaults, kStorageFaults, kRestores}),
             {&Result::program_crashes, &Result::restores});
}

TEST_F(BackupWorldTest, ANewClusterIsRestoredTheSameWayTwice) {
  const Result result = Run(With({kNewCluster}));
  EXPECT_EQ(result.new_clusters, 1u);
  EXPECT_EQ(result.digest, Run(With({kNewCluster})).digest);
}

TEST_F(BackupWorldTest, AStandbyFollowsAndIsPromoted) {
  ExpectSome(
      With({kStandby, kDemotions}),
      {&Result::chains_entered, &Result::demotions, &Result::promotions});
}

TEST_F(BackupWorldTest, OlderCopiesArePutBack) {
  EXPECT_EQ(Run(With({kPutBack})).copies_put_back, 1u);
}

TEST_F(BackupWorldTest, TheDatesOfItsHostAreWrong) {
  EXPECT_GT(Run(With({kWrongDates})).points, 0u);
}

// Each of these worlds also checks that all its operations end.
using EndingTest = WorldTest;

TEST_F(EndingTest, KeysExpireWhileTheirGroupIsDown) {
  ExpectSome(Only({kOutages}, 24), {&Result::expired});
}

TEST_F(EndingTest, AGroupDiesBeforeTheFence) {
  RunSeedsUntil(Only({kLostServers}, 24), [](const Result& result) {
    return result.lost_groups > 0 && result.fences_forced == 0;
  });
}

TEST_F(EndingTest, AGroupDiesAfterTheFence) {
  ExpectSome(Only({kLostServers}, 24), {&Result::fences_forced});
}

TEST_F(EndingTest, SmallDisksGetSmallerShares) {
  ExpectSome(Only({kSmallDisks}, 24),
             {&Result::limited_groups, &Result::moves_taken});
}

TEST_F(EndingTest, ASlotMovesUnderHeavyWrites) {
  ExpectSome(Only({kHeavyWrites}, 24), {&Result::heavy_moves});
}

TEST_F(EndingTest, ServersAreRemovedAndKept) {
  ExpectSome(
      Only({kRemovals}, 24),
      {&Result::removals, &Result::removals_undone, &Result::moves_taken});
}

TEST_F(EndingTest, TheClusterGrowsDespiteElections) {
  RunSeedsUntil(Only({kElections}, 24), [](const Result& result) {
    return result.deposed > 3 && result.moves_taken > 10;
  });
}

// Each of the other kinds of fault by itself.
class FaultTest : public WorldTest,
                  public ::testing::WithParamInterface<size_t> {};

TEST_P(FaultTest, Alone) {
  // Snapshots are sent only where logs are cut.
  Options options = Only({static_cast<Fault>(GetParam()), kSnapshots}, 24);
  options.seed += GetParam();
  EXPECT_GT(Run(options).done, 0u);
}

INSTANTIATE_TEST_SUITE_P(
    Faults, FaultTest,
    ::testing::Range(size_t{0}, static_cast<size_t>(Fault::kLostServers)),
    [](const ::testing::TestParamInfo<size_t>& param) {
      std::string name(FaultName(static_cast<Fault>(param.param)));
      std::erase(name, '-');
      return name;
    });

}  // namespace
}  // namespace kv739::world

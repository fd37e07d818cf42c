// Worlds that always run; `./run simulate` runs as many as one likes.
#include <gtest/gtest.h>

#include <initializer_list>
#include <string>

#include "server/log/logging.h"
#include "tests/simulation/checks/sim_shadow.h"
#include "tests/simulation/world.h"
#include "tests/support/sanitizer.h"

namespace kv739::world {
namespace {

using ::kv739::testing::kThreadSanitizer;

class WorldTest : public ::testing::Test {
 protected:
  static void SetUpTestSuite() {
    server::LogOptions options;
    options.level = "error";
    ASSERT_TRUE(server::StartLogging(options).ok());
  }

  static Result Run(Options options) {
    // They would replace the other faults of a seed that once found a bug.
    options.without.set(static_cast<size_t>(Fault::kOutages));
    options.without.set(static_cast<size_t>(Fault::kAddresses));
    // Its entries would change the course of such a seed.
    options.without.set(static_cast<size_t>(Fault::kKeyIndex));
    options.without.set(static_cast<size_t>(Fault::kBatches));  // or shift them
    Result result = Simulate(options);
    EXPECT_EQ(result.failure, "")
        << "seed " << options.seed << ": " << result.profile << "\n"
        << result.last;
    return result;
  }
};

// Nothing fails, and much is done.
TEST_F(WorldTest, Calm) {
  for (uint64_t seed = 1; seed <= 4; ++seed) {
    Options options;
    options.seed = seed;
    options.seconds = 12;
    options.without.set();
    const Result result = Run(options);
    EXPECT_GT(result.done, 50u);
    EXPECT_EQ(result.unknown, 0u);
    EXPECT_EQ(result.crashes, 0u);
    EXPECT_GT(result.hashes, 0u);
  }
}

// A server restarts on a full disk with a backlog of entries, and is elected.
TEST_F(WorldTest, ANewLeaderDoesNotFillItsDiskWithEarlierEntries) {
  Options options;
  options.seed = 100;
  options.seconds = 60;
  EXPECT_GT(Run(options).crashes, 0u);
}

TEST_F(WorldTest, AnythingGoesWrong) {
  const uint64_t seeds = kThreadSanitizer ? 4 : 16;
  Result all;
  for (uint64_t seed = 1; seed <= seeds; ++seed) {
    Options options;
    options.seed = seed;
    options.seconds = 30;
    const Result result = Run(options);
    all.done += result.done;
    all.crashes += result.crashes;
    all.joins += result.joins;
    all.faults += result.faults;
    all.pages += result.pages;
  }
  EXPECT_GT(all.done, 300 * seeds);
  EXPECT_GT(all.faults, 3 * seeds);
  EXPECT_GT(all.crashes, seeds / 2);
  if (!kThreadSanitizer) {
    EXPECT_GT(all.joins, 0u);
    EXPECT_GT(all.pages, 100u);
  }
}

// Each fault of world_health.h is alone, so that all its checks apply.
TEST_F(WorldTest, StrangersAndObstacles) {
  Result all;
  for (const Fault fault :
       {Fault::kReusedAddress, Fault::kClonedDirectory,
        Fault::kRefusedConnections, Fault::kLimitedLink, Fault::kSlowSyncs}) {
    Options options{.seed = 3, .seconds = 40};
    options.without.set();
    options.with.set(static_cast<size_t>(fault));
    const Result result = Run(options);
    all.copies_rejected += result.copies_rejected;
    all.backlogs += result.backlogs;
    all.obstacles_checked += result.obstacles_checked;
  }
  EXPECT_GT(all.copies_rejected, 0u);
  EXPECT_GT(all.backlogs, 0u);
  EXPECT_EQ(all.obstacles_checked, 2u);
}

TEST_F(WorldTest, ServersChangeTheirAddresses) {
  Options options{.seed = 2, .seconds = 30};
  options.without.set();
  options.with.set(static_cast<size_t>(Fault::kAddresses));
  const Result result = Run(options);
  EXPECT_GT(result.address_changes, 0u);
  EXPECT_GT(result.copies_rejected, 0u);
  EXPECT_GT(result.copies_moved, 0u);
}

TEST_F(WorldTest, TheGroupSizeChangesInBothDirections) {
  Result all;
  for (uint64_t seed = 1; seed <= 20 && !(all.shrunk && all.grown); ++seed) {
    Options options{.seed = seed, .seconds = 40};
    options.without.set();
    for (const Fault fault : {Fault::kResizes, Fault::kMoves, Fault::kKill}) {
      options.with.set(static_cast<size_t>(fault));
    }
    options.with.set(static_cast<size_t>(Fault::kGroupsOfThree), seed % 2 == 0);
    const Result result = Run(options);
    all.shrunk += result.shrunk;
    all.grown += result.grown;
  }
  EXPECT_GT(all.shrunk, 0u);
  EXPECT_GT(all.grown, 0u);
}

TEST_F(WorldTest, OneSickServerCostsNoMoreThanADeadOne) {
  uint64_t checks = 0;
  for (uint64_t seed = 1; seed <= (kThreadSanitizer ? 2 : 12); ++seed) {
    Options options{.seed = seed, .seconds = 44};
    options.with.set(static_cast<size_t>(Fault::kSickServer));
    checks += Run(options).sick_checks;
  }
  EXPECT_GT(checks, 0u);
}

// One link stays clogged, and the other lets some probes through.
TEST_F(WorldTest, ALeaderWithNarrowLinksHandsOverAlthoughProbesSucceed) {
  Options options{.seed = 2482, .seconds = 80};
  options.with.set(static_cast<size_t>(Fault::kSickServer));
  EXPECT_GT(Run(options).sick_checks, 0u);
}

// The link fills 16 s after its server has begun to lead.
TEST_F(WorldTest, ALeaderHandsOverWhenItsNarrowLinkFillsLate) {
  const Result result = Simulate({.seed = 137005908, .seconds = 60});
  EXPECT_EQ(result.failure, "");
  EXPECT_GT(result.sick_checks, 0u);
}

// The majority needs that follower, whose pause had grown to ten seconds.
TEST_F(WorldTest, AFollowerFetchesItsSnapshotAsSoonAsItsDiskHasRoom) {
  const Result result = Simulate({.seed = 136000394, .seconds = 60});
  EXPECT_EQ(result.failure, "");
  EXPECT_GT(result.writes_on_full_disks, 0u);
}

// Otherwise they are all proposed at once when the disk has room again.
TEST_F(WorldTest, LargeWritesThatWaitForDiskSpaceTakeUpTheWindow) {
  const Result result = Simulate({.seed = 137003866, .seconds = 60});
  EXPECT_EQ(result.failure, "");
  EXPECT_GT(result.large_values, 0u);
  EXPECT_GT(result.writes_on_full_disks, 0u);
}

// Its queued messages arrive for many seconds after it has stepped down.
TEST_F(WorldTest, ALeaderThatLosesItsMajorityOverNarrowLinksIsReplaced) {
  const Result result = Simulate({.seed = 46536500734633, .seconds = 60});
  EXPECT_EQ(result.failure, "");
  EXPECT_GT(result.sick_checks, 0u);
}

TEST_F(WorldTest, AMovedSlotDoesNotGetTheDowntimeOfTwoGroups) {
  Options options{.seed = 48, .seconds = 60};
  options.without.set();
  for (const Fault fault : {Fault::kExpiry, Fault::kShuttle, Fault::kKillAll}) {
    options.with.set(static_cast<size_t>(fault));
  }
  EXPECT_GT(Run(options).moves_taken, 0u);
}

TEST_F(WorldTest, RateLimitsChangeDuringFaults) {
  Options options{.seed = 1, .seconds = 16};
  options.without.set();
  for (const Fault fault :
       {Fault::kLimits, Fault::kLocks, Fault::kClientLoss}) {
    options.with.set(static_cast<size_t>(fault));
  }
  EXPECT_GT(Run(options).over_limit, 0u);
}

TEST_F(WorldTest, AnOverloadedGroupKeepsItsRateAndRecovers) {
  for (uint64_t seed = 1; seed <= (kThreadSanitizer ? 1 : 4); ++seed) {
    Options options{.seed = seed, .seconds = 44};
    options.with.set(static_cast<size_t>(Fault::kOverload));
    EXPECT_EQ(Run(options).overloads, 1u);
  }
}

TEST_F(WorldTest, ColdKeysStopNoOtherClient) {
  for (uint64_t seed = 1; seed <= (kThreadSanitizer ? 1 : 4); ++seed) {
    Options options{.seed = seed, .seconds = 30};
    options.with.set(static_cast<size_t>(Fault::kColdKeys));
    EXPECT_GT(Run(options).cold_transactions, 0u);
  }
}

TEST_F(WorldTest, AFollowerCatchesUpOrIsReportedAsTooSlow) {
  uint64_t slowed = 0;
  for (uint64_t seed = kThreadSanitizer ? 7 : 4; seed <= 8; ++seed) {
    Options options{.seed = seed, .seconds = 60};
    options.with.set(static_cast<size_t>(Fault::kCatchUp));
    slowed += Run(options).slowed_writers;
  }
  EXPECT_GT(slowed, 0u);
}

// The removal of the only spare times out, and is committed after the faults.
TEST_F(WorldTest, ASpareThatMayLeaveReplacesNoServer) {
  Options options{.seed = 90516, .seconds = 60};
  options.with.set(static_cast<size_t>(Fault::kTightDisks));
  EXPECT_EQ(Run(options).buried, 0u);
}

// Its syncs outlast an election timeout, so it never leads for five seconds.
TEST_F(WorldTest, BalancingLeavesOutAServerWhoseDiskStalled) {
  Options options{.seed = 10, .seconds = 40};
  options.without.set();
  options.with.set(static_cast<size_t>(Fault::kSlowSyncs));
  EXPECT_EQ(Run(options).obstacles_checked, 1u);
}

// A write that a move releases starts to wait for an intent. That changes the
// replica's list of interceptors while it is being visited.
TEST_F(WorldTest, AReleasedWriteMayWaitForATransaction) {
  Options options;
  options.seed = 18046736270126;
  options.seconds = 60;
  EXPECT_GT(Run(options).moves_taken, 0u);
}

// A backup is stopped while it waits for its name and group 0 has no leader.
TEST_F(WorldTest, AnInterruptedBackupDoesNotRetryAfterItsExit) {
  Options options;
  options.seed = 890;
  options.seconds = 60;
  EXPECT_GT(Run(options).points, 0u);
}

// Over 20 kB of events fall between two trims, and are kept or deleted whole.
TEST_F(WorldTest, ABurstOfEventsMayExceedTheBoundOfTheFeed) {
  Options options;
  options.seed = 22499951752631;
  options.seconds = 60;
  EXPECT_EQ(Run(options).copies_put_back, 1u);
}

TEST_F(WorldTest, ABackupWithPagesOfADeletedCollectionIsRestored) {
  Options options;
  options.seed = 36029180750059;
  options.seconds = 60;
  EXPECT_EQ(Run(options).new_clusters, 1u);
}

TEST_F(WorldTest, ADeposedLeaderLosesPowerWhileASnapshotReplacesItsLog) {
  Options options;
  options.seed = 26212904400171;
  options.seconds = 60;
  EXPECT_GT(Run(options).crashes, 0u);
}

TEST_F(WorldTest, AWaitingStaleReadSeesAnEntryOfTheSameTurn) {
  Options options;
  options.seed = 39407965698419;
  options.seconds = 60;
  EXPECT_GT(Run(options).expired, 0u);
}

// A disk is almost full, so the group takes one round trip for each write.
TEST_F(WorldTest, ExpiryWaitsItsTurnForDiskSpace) {
  Options options;
  options.seed = 105002709;
  options.seconds = 60;
  EXPECT_GT(Run(options).expired, 0u);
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

// Without a Tick in front of it, an append behind a cutover sees an expired
// key.
TEST_F(WorldTest, AWriteBehindACutoverSeesTheExpiriesThatArrive) {
  Options options;
  options.seed = 739754335021;
  options.seconds = 13;
  for (auto kind = static_cast<size_t>(Fault::kTtlOptions); kind < kFaults;
       ++kind) {
    options.without.set(kind);
  }
  EXPECT_GT(Run(options).moves_taken, 0u);
}

TEST_F(WorldTest, SameSeedSameTrace) {
  for (uint64_t seed = 100; seed < (kThreadSanitizer ? 101 : 106); ++seed) {
    Options options;
    options.seed = seed;
    options.seconds = 20;
    const Result one = Run(options);
    const Result two = Run(options);
    EXPECT_EQ(one.digest, two.digest) << "seed " << seed;
    EXPECT_EQ(one.events, two.events) << "seed " << seed;
    EXPECT_EQ(one.nanos, two.nanos) << "seed " << seed;
    options.seed += 1000;
    EXPECT_NE(one.digest, Run(options).digest);
  }
}

TEST_F(WorldTest, ZonesAreLost) {
  Result all;
  for (uint64_t seed = 1; seed <= (kThreadSanitizer ? 1 : 4); ++seed) {
    Options options;
    options.seed = seed;
    options.seconds = 40;
    options.without.set();
    options.with.set(static_cast<size_t>(Fault::kZones));
    if (seed == 4) options.with.set(static_cast<size_t>(Fault::kReplace));
    const Result result = Run(options);
    all.zone_losses += result.zone_losses;
    all.zone_losses_checked += result.zone_losses_checked;
  }
  EXPECT_GT(all.zone_losses, 0u);
  if (!kThreadSanitizer) {
    EXPECT_GT(all.zone_losses_checked, 0u);
  }
}

TEST_F(WorldTest, SlotsMove) {
  Result all;
  for (uint64_t seed = kThreadSanitizer ? 7 : 4; seed <= 8; ++seed) {
    Options options;
    options.seed = seed;
    options.seconds = 30;
    options.without.set();
    options.with.set(static_cast<size_t>(Fault::kMoves));
    if (seed % 2 == 0) options.with.set(static_cast<size_t>(Fault::kKill));
    const Result result = Run(options);
    EXPECT_GT(result.moves, 0u) << "seed " << seed;
    all.moves_taken += result.moves_taken;
    all.moves_compared += result.moves_compared;
  }
  EXPECT_GT(all.moves_taken, 10u);
  EXPECT_GT(all.moves_compared, all.moves_taken / 2);
}

// A move would lose what the giver's store overlooks, if nobody else counted.
TEST_F(WorldTest, SlotsMoveFromStoresThatHideKeys) {
  uint64_t taken = 0;
  for (uint64_t seed = 1; seed <= (kThreadSanitizer ? 2 : 8); ++seed) {
    Options options;
    options.seed = seed;
    options.seconds = 30;
    options.without.set();
    options.with.set(static_cast<size_t>(Fault::kMoves));
    options.with.set(static_cast<size_t>(Fault::kShortWalk));
    taken += Run(options).moves_taken;
  }
  EXPECT_GT(taken, 10u);
}

TEST_F(WorldTest, SlotsMoveWhileAServerIsOld) {
  Options options;
  options.seconds = 20;
  options.without.set();
  options.with.set(static_cast<size_t>(Fault::kMoves));
  options.with.set(static_cast<size_t>(Fault::kOldServer));
  EXPECT_GT(Run(options).moves, 0u);
}

// Transactions, times to live and watches, checked against the model.
class ApplicationTest : public WorldTest {
 protected:
  static Result RunWith(std::initializer_list<Fault> faults, uint64_t seed) {
    Options options;
    options.seed = seed;
    options.seconds = 16;
    options.clients = 2;
    options.without.set();
    for (const Fault fault :
         {Fault::kTransactions, Fault::kExpiry, Fault::kWatch}) {
      options.with.set(static_cast<size_t>(fault));
    }
    for (const Fault fault : faults)
      options.with.set(static_cast<size_t>(fault));
    const Result result = Run(options);
    EXPECT_GT(result.decisions, 0u);
    EXPECT_GT(result.expired, 0u);
    EXPECT_GT(result.watched, 0u);
    return result;
  }
};

TEST_F(ApplicationTest, Calm) {
  const Result result = RunWith({}, 1);
  EXPECT_GT(result.local_transactions, 0u);
  EXPECT_GT(result.resumed, 0u);
  // Only before the clients have started.
  EXPECT_LT(result.unanswered, result.answered / 10);
}

TEST_F(ApplicationTest, LeadersFailAtTheirEntries) {
  EXPECT_GT(
      RunWith({Fault::kStrikes, Fault::kLateMail, Fault::kYears}, 2).crashes,
      0u);
}

TEST_F(ApplicationTest, SlotsMoveAndReturn) {
  EXPECT_GT(RunWith({Fault::kShuttle}, 3).moves_taken, 4u);
}

TEST_F(ApplicationTest, GroupsAreFormed) {
  EXPECT_GT(RunWith({Fault::kGrowth}, 6).joins, 0u);
}

TEST_F(ApplicationTest, RedisLocksAndRangeDeletesRunTheSameWayTwice) {
  const auto run = [] {
    return RunWith({Fault::kTtlOptions, Fault::kHashes, Fault::kRedis,
                    Fault::kLocks, Fault::kRangeDeletes, Fault::kKill},
                   2);
  };
  const Result result = run();
  EXPECT_GT(result.redis_commands, 50u);
  EXPECT_GT(result.holds, 4u);
  EXPECT_GT(result.range_deleted, 0u);
  EXPECT_EQ(result.digest, run().digest);
}

TEST_F(ApplicationTest, BatchesAndUpdatesSurviveMovesAndCrashes) {
  const Result result = RunWith(
      {Fault::kBatches, Fault::kExpiry, Fault::kMoves, Fault::kKill}, 2);
  EXPECT_GT(result.batched_writes, 20u);
  EXPECT_GT(result.turns, 0u);
}

TEST_F(ApplicationTest, QueuesRunTheSameWayTwice) {
  const auto run = [] {
    return RunWith({Fault::kQueues, Fault::kMoves, Fault::kKill}, 2);
  };
  const Result result = run();
  EXPECT_GT(result.popped_elements, 20u);
  EXPECT_GT(result.messages, 5u);
  EXPECT_GT(result.collected_pages, 0u);
  EXPECT_EQ(result.digest, run().digest);
}

TEST_F(ApplicationTest, LargeValuesPassWriteBuffersThatCrash) {
  const Result result = RunWith(
      {Fault::kLargeValues, Fault::kWriteBuffer, Fault::kMoves, Fault::kKill},
      2);
  EXPECT_GT(result.large_values, 0u);
  EXPECT_GT(result.write_outs, 0u);
  EXPECT_GT(result.crashes, 0u);
}

// Ranges, namespaces and session reads, checked against the model.
class RangeWorldTest : public WorldTest {
 protected:
  static Result RunWith(std::initializer_list<Fault> faults, uint64_t seed) {
    Options options;
    options.seed = seed;
    options.seconds = 16;
    options.clients = 2;
    options.without.set();
    for (const Fault fault :
         {Fault::kTransactions, Fault::kExpiry, Fault::kRanges}) {
      options.with.set(static_cast<size_t>(fault));
    }
    for (const Fault fault : faults)
      options.with.set(static_cast<size_t>(fault));
    Result result = Run(options);
    EXPECT_GT(result.index_pages, 0u);
    EXPECT_GT(result.filling_pages, 0u);
    // Most reads follow a write of their key at once.
    EXPECT_GT(result.follower_reads, result.leader_reads / 12);
    EXPECT_GT(result.handovers, 0u);
    EXPECT_GT(result.over_quota, 0u);
    return result;
  }
};

TEST_F(RangeWorldTest, SlotsMoveWhileAnIndexIsFilled) {
  const Result result = RunWith({Fault::kShuttle}, 3);
  EXPECT_GT(result.moving_fills, 0u);
  EXPECT_GT(result.swept, 0u);
}

TEST_F(RangeWorldTest, TheIndexOfAllKeysIsBuiltAndCounted) {
  EXPECT_GT(RunWith({Fault::kKeyIndex, Fault::kShuttle, Fault::kTransfer}, 3)
                .counted_pages,
            0u);
}

TEST_F(RangeWorldTest, LeadersFailAndFollowersLag) {
  EXPECT_GT(
      RunWith({Fault::kKill, Fault::kStoreStall, Fault::kSnapshots}, 2).crashes,
      0u);
}

// The real code of backup and restore, checked against the model.
class BackupWorldTest : public WorldTest {
 protected:
  static Result RunWith(std::initializer_list<Fault> faults, uint64_t seed) {
    Options options;
    options.seed = seed;
    options.seconds = 20;
    options.clients = 1;
    options.without.set();
    for (const Fault fault :
         {Fault::kTransactions, Fault::kExpiry, Fault::kBackups}) {
      options.with.set(static_cast<size_t>(fault));
    }
    for (const Fault fault : faults)
      options.with.set(static_cast<size_t>(fault));
    Result result = Run(options);
    EXPECT_GT(result.points, 0u);
    EXPECT_GT(result.decisions, 0u);
    return result;
  }
};

TEST_F(BackupWorldTest, SlotsMoveWhileAStoreHidesKeys) {
  const Result result = RunWith({Fault::kShuttle, Fault::kHiddenKeys}, 1);
  EXPECT_GT(result.moves_taken, 0u);
}

TEST_F(BackupWorldTest, TheProgramAndItsStorageFail) {
  Result result;
  for (uint64_t seed = 7; result.program_crashes == 0 || result.restores == 0;
       ++seed) {
    ASSERT_LT(seed, 17u);
    result = RunWith(
        {Fault::kProgramFaults, Fault::kStorageFaults, Fault::kRestores}, seed);
  }
}

TEST_F(BackupWorldTest, ANewClusterIsRestoredTheSameWayTwice) {
  const Result result = RunWith({Fault::kNewCluster}, 9);
  EXPECT_EQ(result.new_clusters, 1u);
  EXPECT_EQ(result.digest, RunWith({Fault::kNewCluster}, 9).digest);
}

TEST_F(BackupWorldTest, AStandbyFollowsAndIsPromoted) {
  Result result;
  for (uint64_t seed = 1; result.chains_entered == 0 || result.demotions == 0;
       ++seed) {
    ASSERT_LT(seed, 12u);
    result = RunWith({Fault::kStandby, Fault::kDemotions}, seed);
    EXPECT_EQ(result.promotions, 1u);
  }
}

TEST_F(BackupWorldTest, OlderCopiesArePutBack) {
  EXPECT_EQ(RunWith({Fault::kPutBack}, 9).copies_put_back, 1u);
}

TEST_F(BackupWorldTest, TheDatesOfItsHostAreWrong) {
  EXPECT_GT(RunWith({Fault::kWrongDates}, 9).points, 0u);
}

// Each of these worlds also checks that all its operations end.
class EndingTest : public WorldTest {
 protected:
  static Result RunOnly(Fault fault, uint64_t seed) {
    Options options;
    options.seed = seed;
    options.seconds = 24;
    options.without.set();
    options.with.set(static_cast<size_t>(fault));
    return Run(options);
  }
};

TEST_F(EndingTest, KeysExpireWhileTheirGroupIsDown) {
  EXPECT_GT(RunOnly(Fault::kOutages, 1).expired, 0u);
}

TEST_F(EndingTest, AGroupThatARemovalHasEnlargedShrinksOnRequest) {
  const Result result = Simulate({.seed = 137002934, .seconds = 60});
  EXPECT_EQ(result.failure, "");
  EXPECT_GT(result.shrunk, 0u);
}

TEST_F(EndingTest, AGroupDiesBeforeTheFence) {
  const Result result = RunOnly(Fault::kLostServers, 3);
  EXPECT_GT(result.lost_groups, 0u);
  EXPECT_EQ(result.fences_forced, 0u);
}

TEST_F(EndingTest, AGroupDiesAfterTheFence) {
  uint64_t forced = 0;
  for (uint64_t seed = 1; seed <= 20 && forced == 0; ++seed) {
    forced = RunOnly(Fault::kLostServers, seed).fences_forced;
  }
  EXPECT_GT(forced, 0u);
}

TEST_F(EndingTest, SmallDisksGetSmallerShares) {
  const Result result = RunOnly(Fault::kSmallDisks, 2);
  EXPECT_GT(result.limited_groups, 0u);
  EXPECT_GT(result.moves_taken, 0u);
}

// Neither follower has room for its snapshot, so no delete can be committed.
TEST_F(EndingTest, AWipedServerAndAFullOneRecoverOnLargerDisks) {
  EXPECT_GT(Run({.seed = 116005999, .seconds = 60}).writes_on_full_disks, 0u);
}

TEST_F(EndingTest, AMoveToAFullDiskEndsOnALargerDisk) {
  EXPECT_GT(Run({.seed = 116004378, .seconds = 60}).heavy_moves, 0u);
}

TEST_F(EndingTest, ADrainThatNoLongerFitsEndsOnALargerDisk) {
  Options options;
  options.seed = 61060872153712;
  options.seconds = 60;
  EXPECT_GT(Run(options).moves_taken, 1u);
}

TEST_F(EndingTest, ADeadServerIsReplacedOnceTheSpareHasALargerDisk) {
  Options options;
  options.seed = 23877852425173;
  options.seconds = 60;
  EXPECT_GT(Run(options).moves_taken, 1u);
}

TEST_F(EndingTest, ANewClusterHasOnlyTheAddressesOfRemovedServers) {
  Options options;
  options.seed = 53001514;
  options.seconds = 60;
  EXPECT_EQ(Run(options).new_clusters, 1u);
}

TEST_F(EndingTest, ASlotMovesUnderHeavyWrites) {
  EXPECT_GT(RunOnly(Fault::kHeavyWrites, 1).heavy_moves, 0u);
}

TEST_F(EndingTest, ServersAreRemovedAndKept) {
  const Result result = RunOnly(Fault::kRemovals, 6);
  EXPECT_GT(result.removals, 1u);
  EXPECT_GT(result.removals_undone, 0u);
  EXPECT_GT(result.moves_taken, 0u);
}

TEST_F(EndingTest, TheClusterGrowsDespiteElections) {
  const Result result = RunOnly(Fault::kElections, 1);
  EXPECT_GT(result.deposed, 3u);
  EXPECT_GT(result.moves_taken, 10u);
}

// Each of the other kinds of fault by itself.
class FaultTest : public WorldTest,
                  public ::testing::WithParamInterface<size_t> {};

TEST_P(FaultTest, Alone) {
  for (uint64_t seed = 1; seed <= (kThreadSanitizer ? 1 : 2); ++seed) {
    Options options;
    options.seed = seed + 10 * GetParam();
    options.seconds = 24;
    options.without.set();
    options.with.set(GetParam());
    // Snapshots are sent only where logs are cut.
    options.with.set(static_cast<size_t>(Fault::kSnapshots));
    const Result result = Run(options);
    EXPECT_GT(result.done, 0u);
  }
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

#include "tests/simulation/world_kinds.h"

#include <algorithm>
#include <array>
#include <numeric>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "tests/simulation/world_random.h"

namespace kv739::world {
namespace {

using enum Fault;

struct Conflict {
  Kinds others;
  const char* reason;
};

struct Kind {
  const char* name;
  uint32_t percent;  // of the worlds that could have it
  uint32_t every_ms = 0;
  Kinds within;  // it occurs only together with one of these
  Kinds brings;
  std::vector<Conflict> conflicts;  // of two such kinds, the rarer one stays
};

std::array<Kind, kFaults> MakeTable() {
  const Kinds lose_a_replica = KindsOf({kWipe, kFlip, kMisdirect, kBadBlock,
                                        kShortWalk, kNewDisks, kHiddenKeys});
  const Kinds change_members =
      KindsOf({kMembers, kReplace, kGrowth, kRemovals, kZones, kResizes});
  const Kinds replan = KindsOf({kMembers, kWipe, kNewDisks, kOldServer});
  const Kinds endanger_a_copy =
      lose_a_replica | change_members |
      KindsOf({kPartition, kOneWay, kShape, kCapacity, kRefusedConnections,
               kLimitedLink, kSickServer, kOverload}) |
      KindsOf({kKill, kPowerLoss, kStep, kKillAll, kPause, kRestart,
               kReusedAddress, kOutages, kAddresses, kCatchUp}) |
      KindsOf({kReadError, kSyncFailure, kFullDisk, kStall, kStoreStall,
               kNoRoom, kSlowSyncs, kTightDisks, kOldFormat}) |
      KindsOf({kSnapshots, kMoves, kApplications, kLargeValues, kWriteBuffer});
  return {{
      {"loss", 35},
      {"duplicate", 30},
      {"reorder", 30},
      {"delay", 30},
      {"slow-link", 20, 6'000},
      {.name = "capacity",
       .percent = 12,
       .conflicts =
           {{KindsOf({kLargeValues, kTightDisks}),
             "Their values would occupy a link until long after the faults."}}},
      {"partition", 35, 6'000},
      {"one-way", 25, 6'000},
      {"shape", 20, 8'000},
      {"break", 35, 2'000},
      {"cut-stream", 35},
      {"repeat-chunk", 30},
      {"damage-chunk", 25},
      {"kill", 45, 4'000},
      {"power-loss", 40, 5'000},
      {"step", 35, 4'000},
      {"kill-all", 15, 15'000},
      {"pause", 30, 5'000},
      {"restart", 20, 8'000},
      {"wipe", 20, 12'000},
      {"flip", 20, 8'000},
      {"misdirect", 20, 6'000},
      {"old-format", 30},
      {"read-error", 15, 6'000},
      {"sync-failure", 20, 8'000},
      {"full-disk", 15, 9'000},
      {"stall", 25, 6'000},
      {"store-stall", 20, 4'000},
      {"clock-rate", 30},
      {"wall-step", 25, 4'000},
      {"members", 35, 4'000},
      {"transfer", 35, 3'000},
      {"replace", 25},
      {"snapshots", 60},
      {"audit", 25, 3'000},
      {"client-crash", 25, 4'000},
      {"client-loss", 25},
      {"delete", 60},
      {"cas", 60},
      {"bad-block", 25, 6'000},
      {"short-walk", 15, 6'000},
      {"no-room", 15, 9'000},
      {.name = "poor-majority",
       .percent = 6,
       .every_ms = 3'000,
       .conflicts =
           {{endanger_a_copy | KindsOf({kOldCopy}),
             "Only one replica has the key, and it must stay available."}}},
      {.name = "old-copy",
       .percent = 4,
       .every_ms = 4'000,
       .conflicts = {{endanger_a_copy,
                      "Only one replica has the newest log, and it must stay "
                      "available."}}},
      {"new-disks", 12, 8'000},
      {"moves", 60, 1'500},
      {.name = "old-server",
       .percent = 8,
       .within = KindsOf({kMoves}),
       .conflicts = {{KindsOf({kBackups, kHeavyWrites, kTightDisks}),
                      "They need features that an old server may hold back."}}},
      {.name = "growth",
       .percent = 18,
       .every_ms = 3'000,
       .conflicts =
           {{replan | KindsOf({kReplace, kRemovals, kHeavyWrites}),
             "They take the servers or slots that a new group must get."}}},
      {"lost-servers", 65, 0, KindsOf({kGrowth})},
      {.name = "small-disks",
       .percent = 30,
       .within = KindsOf({kGrowth, kRemovals}),
       .conflicts = {{KindsOf({kApplications, kLargeValues}),
                      "Their keys would slow down the moves of the ballast."}}},
      {"elections", 30, 0, KindsOf({kGrowth})},
      {.name = "heavy-writes",
       .percent = 12,
       .every_ms = 10'000,
       .within = KindsOf({kMoves}),
       .conflicts = {{KindsOf({kDelay, kApplications, kLargeValues}),
                      "A move with pages of one key would be slower than the "
                      "lowest write limit."}}},
      {.name = "removals",
       .percent = 7,
       .every_ms = 5'000,
       .conflicts =
           {{replan | KindsOf({kReplace}),
             "They take the servers that an accepted removal counts on."}}},
      {.name = "zones",
       .percent = 6,
       .every_ms = 9'000,
       .conflicts =
           {{replan | KindsOf({kGrowth, kRemovals}),
             "The check of the spread needs a fixed list of servers."}}},
      {"applications", 45},
      {"transactions", 100, 0, KindsOf({kApplications})},
      {"expiry", 100, 0, KindsOf({kApplications})},
      {"watch", 100, 0, KindsOf({kApplications})},
      {"late-mail", 60, 0, KindsOf({kApplications})},
      {"strikes", 70, 2'000, KindsOf({kApplications})},
      {.name = "shuttle",
       .percent = 60,
       .every_ms = 200,
       .within = KindsOf({kApplications}),
       .brings = KindsOf({kMoves})},
      {"years", 40, 3'000, KindsOf({kApplications})},
      {"backups", 40, 0, KindsOf({kApplications})},
      {"program-faults", 80, 0, KindsOf({kBackups})},
      {"storage-faults", 60, 0, KindsOf({kBackups})},
      {"hidden-keys", 20, 0, KindsOf({kBackups})},
      {"restores", 60, 0, KindsOf({kBackups})},
      {"new-cluster", 50, 0, KindsOf({kBackups})},
      {.name = "ranges",
       .percent = 40,
       .within = KindsOf({kApplications}),
       .conflicts = {{KindsOf({kShortWalk, kHiddenKeys}),
                      "The index and the usage trust the leader's store to "
                      "show all keys."},
                     {KindsOf({kNewCluster}),
                      "A second cluster has no history for the sessions of the "
                      "first."}}},
      {"ttl-options", 50, 0, KindsOf({kExpiry})},
      {"hashes", 50, 0, KindsOf({kApplications})},
      {"redis", 30, 0, KindsOf({kApplications})},
      {"locks", 30, 0, KindsOf({kApplications})},
      {.name = "range-deletes",
       .percent = 30,
       .within = KindsOf({kApplications}),
       .conflicts =
           {{KindsOf({kHiddenKeys}),
             "A deletion trusts the leader's store to show all keys."}}},
      {.name = "large-values",
       .percent = 9,
       .conflicts = {{KindsOf({kBackups, kRanges}),
                      "Their files and pages are sized for small values."}}},
      {"write-buffer", 25},
      {"wrong-dates", 30, 0, KindsOf({kBackups})},
      {.name = "put-back",
       .percent = 35,
       .within = KindsOf({kBackups}),
       .conflicts = {{KindsOf({kWallStep, kYears, kWrongDates, kOutages}),
                      "A backup recognizes another history by its dates."}}},
      {"queues", 30, 0, KindsOf({kApplications})},
      {"reused-address", 15, 6'000},
      {"cloned-directory", 10, 8'000},
      {"refused-connections", 12, 6'000},
      {"limited-link", 12, 6'000},
      {"slow-syncs", 12, 6'000},
      {.name = "tight-disks",
       .percent = 20,
       .brings = KindsOf({kWriteBuffer}),
       .conflicts =
           {{KindsOf({kFullDisk, kGrowth, kRemovals, kZones, kHeavyWrites,
                      kLimitedLink}),
             "They set the free space, or move more data than these disks "
             "hold."},
            {KindsOf({kBackups, kRanges}),
             "The model does not follow the values that fill the disks."}}},
      {"sick-server", 12},
      {"cold-keys", 15},
      {"groups-of-three", 16},
      {.name = "resizes",
       .percent = 16,
       .every_ms = 4'000,
       .conflicts = {{KindsOf({kLostServers, kSmallDisks, kTightDisks,
                               kHeavyWrites}),
                      "They count on the servers that each group has."}}},
      {"catch-up", 10},
      {.name = "views",
       .percent = 50,
       .within = KindsOf({kApplications}),
       .conflicts =
           {{KindsOf({kShortWalk, kHiddenKeys}),
             "A view trusts every replica's store to show all keys."}}},
      {"standby", 60, 0, KindsOf({kBackups})},
      {.name = "demotions",
       .percent = 25,
       .within = KindsOf({kBackups}),
       .conflicts = {{KindsOf({kRestores, kPutBack, kHeavyWrites, kZones}),
                      "They write keys or change the map, which a demoted "
                      "cluster rejects."}}},
      {"overload", 10},
      {"outages", 10},
      {"no-key-index", 30},
      {"batches", 60, 0, KindsOf({kApplications})},
      {.name = "addresses",
       .percent = 6,
       .conflicts =
           {{lose_a_replica,
             "Together with an old copy, a majority could lack a write."},
            {change_members | KindsOf({kOldServer, kNewCluster, kPutBack,
                                       kStandby, kTightDisks}),
             "The simulated operator moves only the servers of one fixed "
             "cluster."}}},
      {.name = "limits",
       .percent = 25,
       .conflicts =
           {{KindsOf({kNewCluster, kStandby}),
             "The limits would reach a cluster in which nobody lifts them."}}},
      {"tiny-limits", 35},
  }};
}

const Kind& Row(size_t kind) {
  static const auto& table = *new auto(MakeTable());
  return table[kind];
}

// They disturb no check of time.
Kinds Harmless() { return KindsOf({kNoKeyIndex, kDelete, kCas}); }

// A kind that has checks of time or throughput, and the other kinds beside
// which they apply. Any further fault could rightly make the cluster slower.
struct TimedMix {
  Fault subject;
  Kinds beside;

  Kinds all() const { return KindsOf({subject}) | beside | Harmless(); }
};

std::vector<TimedMix> TimedMixes() {
  return {
      {kZones, KindsOf({kGroupsOfThree})},  // P9 during the loss of a zone
      {kLimitedLink},                       // P43, P44
      {kRefusedConnections},                // P44
      {kSlowSyncs},                         // P44
      {kTightDisks,                         // P45 d
       KindsOf({kSnapshots, kGroupsOfThree, kLargeValues, kWriteBuffer,
                kApplications, kTransactions, kExpiry, kWatch, kTtlOptions,
                kHashes, kRedis, kLocks, kRangeDeletes, kQueues, kViews,
                kBatches})},
      {kSickServer},  // P44, P46
      {kColdKeys},    // P48
      {kCatchUp},     // P49
      {kOverload},    // P53
      {kOutages},     // P54, for keys that are served too long
  };
}

size_t FirstOf(const Kinds& kinds) {
  size_t kind = 0;
  while (!kinds[kind]) ++kind;
  return kind;
}

double Frequency(size_t kind) {
  const Kind& row = Row(kind);
  return row.percent / 100.0 *
         (row.within.any() ? Frequency(FirstOf(row.within)) : 1);
}

bool Excludes(size_t kind, size_t other) {
  return std::ranges::any_of(
      Row(kind).conflicts,
      [other](const Conflict& conflict) { return conflict.others[other]; });
}

// Adds the kinds that these need.
Kinds Completed(Kinds kinds) {
  for (size_t kind = kFaults; kind-- > 0;) {
    if (!kinds[kind]) continue;
    const Kind& row = Row(kind);
    if (row.within.any() && (row.within & kinds).none())
      kinds.set(FirstOf(row.within));
    kinds |= row.brings;
  }
  return kinds;
}

// Removes the kinds that lack what they occur within.
Kinds WithoutOrphans(Kinds kinds) {
  for (size_t kind = 0; kind < kFaults; ++kind) {
    const Kinds& within = Row(kind).within;
    if (within.any() && (within & kinds).none()) kinds.reset(kind);
  }
  return kinds;
}

// Adds each of `drawn` that conflicts with nothing in `kept`, the rarest first.
Kinds AddCompatible(const Kinds& drawn, Kinds kept) {
  std::array<size_t, kFaults> order;
  std::iota(order.begin(), order.end(), 0);
  std::ranges::stable_sort(order, {}, Frequency);
  for (const size_t kind : order) {
    const auto conflicts = [&](size_t other) {
      return kept[other] && (Excludes(kind, other) || Excludes(other, kind));
    };
    if (drawn[kind] && std::ranges::none_of(order, conflicts)) kept.set(kind);
  }
  return kept;
}

}  // namespace

absl::string_view FaultName(Fault fault) {
  return Row(std::to_underlying(fault)).name;
}

uint32_t MeanIntervalMs(Fault fault) {
  return Row(std::to_underlying(fault)).every_ms;
}

Kinds KindsOf(std::initializer_list<Fault> faults) {
  Kinds kinds;
  for (const Fault fault : faults) kinds.set(std::to_underlying(fault));
  return kinds;
}

Kinds DrawKinds(uint64_t seed, Kinds with, const Kinds& without) {
  sim::SimRandom random = DeriveRandom(seed, "kinds");
  const uint64_t share = random.Between(30, 130);  // percent of the usual
  Kinds drawn;
  for (size_t kind = 0; kind < kFaults; ++kind) {
    drawn[kind] = DeriveRandom(seed, absl::StrCat("has ", Row(kind).name))
                      .Chance(Row(kind).percent * share, 10'000);
  }
  // Independent draws would hardly ever give a mix in which time is checked.
  if (random.Chance(1, 8)) {
    const std::vector<TimedMix> mixes = TimedMixes();
    const TimedMix& mix = mixes[random.Below(mixes.size())];
    drawn = (drawn & mix.all()) | KindsOf({mix.subject});
  }
  with = Completed(with);
  drawn = WithoutOrphans((drawn & ~without) | with);
  return Completed(WithoutOrphans(AddCompatible(drawn, with)));
}

Kinds TimedKinds(const Kinds& kinds) {
  Kinds timed;
  for (const TimedMix& mix : TimedMixes()) {
    if ((kinds & ~mix.all()).none()) timed |= kinds & KindsOf({mix.subject});
  }
  return timed;
}

bool IsFaultless(const Kinds& kinds) { return (kinds & ~Harmless()).none(); }

}  // namespace kv739::world

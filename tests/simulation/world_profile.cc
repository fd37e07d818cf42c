#include "tests/simulation/world_profile.h"

#include <algorithm>
#include <initializer_list>
#include <iterator>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "tests/simulation/faults/world_tight_disks.h"
#include "tests/support/raft/sim_random.h"

namespace kv739::world {
namespace {

struct Kind {
  const char* name;
  uint32_t percent;   // of the worlds that have it
  uint32_t every_ms;  // mean; 0: not something that happens at times
};

constexpr std::array<Kind, kFaults> kKinds = {{
    {"loss", 35, 0},
    {"duplicate", 30, 0},
    {"reorder", 30, 0},
    {"delay", 30, 0},
    {"slow-link", 20, 6'000},
    {"capacity", 12, 0},
    {"partition", 35, 6'000},
    {"one-way", 25, 6'000},
    {"shape", 20, 8'000},
    {"break", 35, 2'000},
    {"cut-stream", 35, 0},
    {"repeat-chunk", 30, 0},
    {"damage-chunk", 25, 0},
    {"kill", 45, 4'000},
    {"power-loss", 40, 5'000},
    {"step", 35, 4'000},
    {"kill-all", 15, 15'000},
    {"pause", 30, 5'000},
    {"restart", 20, 8'000},
    {"wipe", 20, 12'000},
    {"flip", 20, 8'000},
    {"misdirect", 20, 6'000},
    {"old-format", 30, 0},
    {"read-error", 15, 6'000},
    {"sync-failure", 20, 8'000},
    {"full-disk", 15, 9'000},
    {"stall", 25, 6'000},
    {"store-stall", 20, 4'000},
    {"clock-rate", 30, 0},
    {"wall-step", 25, 4'000},
    {"members", 35, 4'000},
    {"transfer", 35, 3'000},
    {"replace", 25, 0},
    {"snapshots", 60, 0},
    {"audit", 25, 3'000},
    {"client-crash", 25, 4'000},
    {"client-loss", 25, 0},
    {"delete", 60, 0},
    {"cas", 60, 0},
    {"bad-block", 25, 6'000},
    {"short-walk", 15, 6'000},
    {"no-room", 15, 9'000},
    {"poor-majority", 6, 3'000},
    {"old-copy", 4, 4'000},
    {"new-disks", 12, 8'000},
    {"moves", 60, 1'500},
    {"old-server", 8, 0},
    {"growth", 14, 3'000},
    {"lost-servers", 65, 0},
    {"small-disks", 30, 0},
    {"elections", 30, 0},
    {"heavy-writes", 12, 10'000},
    {"removals", 7, 5'000},
    {"zones", 6, 9'000},
    {"applications", 45, 0},
    {"transactions", 100, 0},
    {"expiry", 100, 0},
    {"watch", 100, 0},
    {"late-mail", 60, 0},
    {"strikes", 70, 2'000},
    {"shuttle", 60, 200},
    {"years", 40, 3'000},
    {"backups", 40, 0},
    {"program-faults", 80, 0},
    {"storage-faults", 60, 0},
    {"hidden-keys", 20, 0},
    {"restores", 60, 0},
    {"new-cluster", 50, 0},
    {"ranges", 40, 0},
    {"ttl-options", 50, 0},
    {"hashes", 50, 0},
    {"redis", 30, 0},
    {"locks", 30, 0},
    {"range-deletes", 30, 0},
    {"large-values", 12, 0},
    {"write-buffer", 25, 0},
    {"wrong-dates", 30, 0},
    {"put-back", 70, 0},
    {"queues", 30, 0},
    {"reused-address", 15, 6'000},
    {"cloned-directory", 10, 8'000},
    {"refused-connections", 12, 6'000},
    {"limited-link", 12, 6'000},
    {"slow-syncs", 12, 6'000},
    {"tight-disks", 20, 0},
    {"sick-server", 0, 0},      // in most worlds that would be calm
    {"cold-keys", 0, 0},        // in half of the others
    {"groups-of-three", 0, 0},  // see DrawGroupSizes()
    {"resizes", 0, 4'000},
    {"catch-up", 0, 0},  // in some of the others
    {"views", 50, 0},
    {"standby", 60, 0},
    {"demotions", 60, 0},
    {"overload", 0, 0},   // in one world of fifty
    {"outages", 0, 0},    // the same
    {"key-index", 0, 0},  // in three worlds of four
    {"batches", 0, 0},    // see DrawWorkloads()
    {"addresses", 0, 0},  // see DrawAddresses()
    {"limits", 0, 0},     // see DrawLimits()
}};
// Those from here on are drawn by themselves, so that worlds without them stay
// what they were.
constexpr auto kLateKinds = static_cast<size_t>(Fault::kBadBlock);

constexpr uint64_t kStream = 0x9f0f11e5;
constexpr uint64_t kLateStream = 0x5107e5;
constexpr uint64_t kGrowthStream = 0x960bb;
constexpr uint64_t kApplicationStream = 0xa991;
constexpr auto kApplicationKinds = static_cast<size_t>(Fault::kApplications);
constexpr auto kApplicationKindsEnd = static_cast<size_t>(Fault::kLargeValues);
constexpr uint64_t kWorkloadStream = 0x3071d;
constexpr uint64_t kZoneStream = 0x20e5;
constexpr uint64_t kBackupStream = 0xbac0;
constexpr uint64_t kRangeStream = 0x4a29e5;
constexpr uint64_t kHealthStream = 0x4ea174;
constexpr uint64_t kSicknessStream = 0x51c4;
constexpr uint64_t kColdStream = 0xc01d;
constexpr uint64_t kGroupSizeStream = 0x3035;
constexpr uint64_t kViewStream = 0x71e3;
constexpr uint64_t kStandbyStream = 0x57a9db;
constexpr uint64_t kOverloadStream = 0x10ad;
constexpr uint64_t kOutagesStream = 0x0da7e;
constexpr uint64_t kKeyIndexStream = 0x1dec5;
constexpr uint64_t kLimitStream = 0x11317;
constexpr uint64_t kBatchStream = 0xba7c4;
constexpr uint64_t kAddressStream = 0xadd2e55;
constexpr std::initializer_list<Fault> kBackupKinds = {
    Fault::kBackups,    Fault::kProgramFaults, Fault::kStorageFaults,
    Fault::kHiddenKeys, Fault::kRestores,      Fault::kNewCluster,
    Fault::kWrongDates, Fault::kPutBack,       Fault::kStandby,
    Fault::kDemotions};

void Drop(std::initializer_list<Fault> faults, Profile* p) {
  for (Fault fault : faults) p->faults.reset(static_cast<size_t>(fault));
}

// What Raft cannot bear, or what leaves one good copy: worlds of their own, in
// which nothing else takes a replica's data away or holds it up for long.
void KeepGentle(Profile* p) {
  Drop({Fault::kPartition,  Fault::kOneWay,       Fault::kShape,
        Fault::kCapacity,   Fault::kKill,         Fault::kPowerLoss,
        Fault::kStep,       Fault::kKillAll,      Fault::kPause,
        Fault::kRestart,    Fault::kWipe,         Fault::kFlip,
        Fault::kMisdirect,  Fault::kReadError,    Fault::kSyncFailure,
        Fault::kFullDisk,   Fault::kStall,        Fault::kStoreStall,
        Fault::kMembers,    Fault::kReplace,      Fault::kSnapshots,
        Fault::kBadBlock,   Fault::kShortWalk,    Fault::kNoRoom,
        Fault::kOldFormat,  Fault::kNewDisks,     Fault::kMoves,
        Fault::kGrowth,     Fault::kRemovals,     Fault::kLostServers,
        Fault::kSmallDisks, Fault::kElections,    Fault::kHeavyWrites,
        Fault::kZones,      Fault::kApplications, Fault::kLargeValues,
        Fault::kWriteBuffer},
       p);
  Drop({Fault::kReusedAddress, Fault::kRefusedConnections, Fault::kLimitedLink,
        Fault::kSlowSyncs},
       p);
}

// Some kinds occur only within another one, and some exclude each other. A kind
// that was requested brings the one that it needs.
void Reconcile(const Options& options, Profile* p) {
  const auto requested = [&](Fault fault) {
    return options.with[static_cast<size_t>(fault)];
  };
  const auto needs = [&](Fault fault, Fault needed) {
    if (requested(fault)) p->faults.set(static_cast<size_t>(needed));
    if (!p->has(needed)) Drop({fault}, p);
  };
  if (requested(Fault::kRemovals) || requested(Fault::kHeavyWrites)) {
    Drop({Fault::kGrowth}, p);
  }
  if (requested(Fault::kZones)) {
    Drop({Fault::kGrowth, Fault::kRemovals, Fault::kPoorMajority,
          Fault::kOldCopy},
         p);
  }
  needs(Fault::kLostServers, Fault::kGrowth);
  if (!p->has(Fault::kRemovals)) needs(Fault::kSmallDisks, Fault::kGrowth);
  needs(Fault::kElections, Fault::kGrowth);
  needs(Fault::kHeavyWrites, Fault::kMoves);
  needs(Fault::kShuttle, Fault::kMoves);
  needs(Fault::kTtlOptions, Fault::kExpiry);
  for (const Fault kind : kBackupKinds) {
    if (!requested(kind)) continue;
    p->faults.set(static_cast<size_t>(Fault::kBackups)).set(kApplicationKinds);
  }
  for (size_t i = kApplicationKinds + 1; i < kApplicationKindsEnd; ++i) {
    if (options.with[i]) p->faults.set(kApplicationKinds);
  }
  if (requested(Fault::kQueues) || requested(Fault::kViews) ||
      requested(Fault::kBatches))
    p->faults.set(kApplicationKinds);
  if (p->has(Fault::kGrowth)) Drop({Fault::kRemovals, Fault::kHeavyWrites}, p);
  // Worlds that were asked for another kind keep their shape.
  if (p->has(Fault::kGrowth) || p->has(Fault::kRemovals) ||
      (options.with.any() && !requested(Fault::kZones))) {
    Drop({Fault::kZones}, p);
  }
  if (p->has(Fault::kHeavyWrites)) {
    // With pages of one key, a slow network would copy less than the lowest
    // write limit allows.
    Drop({Fault::kOldServer, Fault::kDelay}, p);
  }
}

// The others are sized for small values, or replace disks and their space.
void ReconcileTightDisks(const Options& options, sim::SimRandom* random,
                         Profile* p) {
  const bool requested = options.with[static_cast<size_t>(Fault::kTightDisks)];
  const auto others = {Fault::kGrowth,       Fault::kRemovals,
                       Fault::kZones,        Fault::kHeavyWrites,
                       Fault::kPoorMajority, Fault::kOldCopy,
                       Fault::kBackups,      Fault::kOldServer};
  if (options.earlier != nullptr ||
      (!requested &&
       (options.with.any() || std::ranges::any_of(others, [p](Fault other) {
          return p->has(other);
        })))) {
    Drop({Fault::kTightDisks}, p);
  }
  if (!p->has(Fault::kTightDisks)) return;
  Drop(others, p);
  Drop({Fault::kFullDisk, Fault::kSmallDisks, Fault::kLostServers,
        Fault::kElections, Fault::kCapacity, Fault::kLimitedLink,
        Fault::kRanges},
       p);
  p->only_disks_fail = random->Chance(1, 3);
  if (p->only_disks_fail) {
    decltype(p->faults) kept;
    for (const Fault kind :
         {Fault::kTightDisks, Fault::kSnapshots, Fault::kDelete, Fault::kCas,
          Fault::kLargeValues, Fault::kApplications, Fault::kTransactions,
          Fault::kExpiry, Fault::kWatch, Fault::kHashes, Fault::kRedis,
          Fault::kLocks, Fault::kRangeDeletes, Fault::kQueues, Fault::kViews}) {
      kept.set(static_cast<size_t>(kind));
    }
    p->faults &= kept;
  }
  p->faults.set(static_cast<size_t>(Fault::kWriteBuffer));
}

// It is the only fault of its world, unless another kind was requested.
void KeepAlone(Fault fault, const Options& options, Profile* p) {
  auto alone = decltype(p->faults)().set(static_cast<size_t>(fault));
  alone.set(static_cast<size_t>(Fault::kKeyIndex));  // DrawKeyIndex() decides
  if (options.earlier != nullptr || (options.with & ~alone).any())
    Drop({fault}, p);
  if (p->has(fault)) p->faults = alone;
}

// In one world of twenty. It keeps the faults that change neither members nor
// disks, and has clones and strangers.
void DrawAddresses(const Options& options, Profile* p) {
  decltype(p->faults) kept;
  for (const Fault kind :
       {Fault::kAddresses, Fault::kReusedAddress, Fault::kClonedDirectory}) {
    kept.set(static_cast<size_t>(kind));
  }
  const auto added = kept & ~options.without;
  for (const Fault kind :
       {Fault::kLoss, Fault::kDuplicate, Fault::kReorder, Fault::kDelay,
        Fault::kPartition, Fault::kOneWay, Fault::kKill, Fault::kPowerLoss,
        Fault::kStep, Fault::kKillAll, Fault::kPause, Fault::kRestart,
        Fault::kSnapshots, Fault::kClientLoss, Fault::kDelete, Fault::kCas}) {
    kept.set(static_cast<size_t>(kind));
  }
  if (options.with.none() && added[static_cast<size_t>(Fault::kAddresses)] &&
      sim::SimRandom(options.seed + kAddressStream).Chance(1, 20)) {
    p->faults.set(static_cast<size_t>(Fault::kAddresses));
  }
  if (options.earlier != nullptr || (options.with & ~kept).any()) {
    Drop({Fault::kAddresses}, p);
  }
  if (p->has(Fault::kAddresses)) p->faults = (p->faults & kept) | added;
}

// A minority may have hardly more than its reserve.
void DrawCapacities(sim::SimRandom* random, Profile* p) {
  const uint64_t usual = kTightReserveBytes + (random->Between(6, 16) << 18);
  for (int i = 0; i < p->servers + p->later; ++i) {
    const bool small = i == 0 && random->Chance(1, 2);
    p->capacities.push_back(small ? kTightReserveBytes + (1 << 18)
                                  : usual + random->Below(1 << 20));
  }
  p->move_bytes_per_s = Profile().move_bytes_per_s;
}

// No others change members, or take away for good what a new group needs.
void Resize(int servers, int later, Profile* p) {
  p->servers = servers;
  p->later = later;
  Drop({Fault::kMembers, Fault::kReplace, Fault::kWipe, Fault::kNewDisks,
        Fault::kOldServer},
       p);
  p->old_server = -1;
  p->replace_after_ticks = 0;
}

void DrawApplications(sim::SimRandom* random, Profile* p) {
  // These worlds count on the pace of their moves.
  if (p->has(Fault::kSmallDisks) || p->has(Fault::kHeavyWrites))
    Drop({Fault::kApplications}, p);
  if (!p->has(Fault::kApplications)) {
    for (size_t i = kApplicationKinds; i < kApplicationKindsEnd; ++i) {
      p->faults.reset(i);
    }
    return;
  }
  if (p->servers < 10 && p->groups_per_five == 1 && !p->changes_groups() &&
      random->Chance(7, 8)) {
    p->groups_per_five = static_cast<int>(random->Between(2, 4));
  }
  p->move_bytes_per_s = std::max<uint64_t>(p->move_bytes_per_s, 2'000);
  if (random->Chance(1, 2)) p->feed_keep_ms = random->Between(1'500, 8'000);
  // A listing takes hundreds of round trips, and must end before its events do.
  if (p->has(Fault::kDelay)) p->feed_keep_ms += 10 * uint64_t{p->delay_us};
  if (random->Chance(1, 6)) p->feed_keep_bytes = random->Between(1'000, 10'000);
  if (random->Chance(1, 2)) p->feed_memory_bytes = random->Between(1, 4'000);
}

void DrawBackups(const Options& options, sim::SimRandom* random, Profile* p) {
  if (!p->has(Fault::kBackups) || p->old_server >= 0) {
    return Drop(kBackupKinds, p);
  }
  // Another history is recognized by the dates.
  for (const Fault other :
       {Fault::kWallStep, Fault::kYears, Fault::kWrongDates}) {
    if (!p->has(other) || !p->has(Fault::kPutBack)) continue;
    Drop({options.with[static_cast<size_t>(Fault::kPutBack)] ? other
                                                             : Fault::kPutBack},
         p);
  }
  // All rounds of a cut must fit into the longest pause.
  if (p->delay_us > 8'000) {
    p->delay_us /= 4;
    p->jitter_us /= 4;
  }
  p->value_bytes = std::min(p->value_bytes, 200u);
  if (random->Chance(1, 3)) {
    p->feed_backup_bytes = random->Between(4'000, 60'000);
    p->feed_keep_bytes = std::min(p->feed_keep_bytes, p->feed_backup_bytes);
    p->append_keys = 0;  // one of their events may be larger than that
  }
  // These expect keys to be served, or the map to be theirs.
  for (const Fault other : {Fault::kRestores, Fault::kPutBack,
                            Fault::kHeavyWrites, Fault::kZones}) {
    if (!p->has(other) || !p->has(Fault::kDemotions)) continue;
    Drop({options.with[static_cast<size_t>(Fault::kDemotions)] &&
                  other != Fault::kZones
              ? other
              : Fault::kDemotions},
         p);
  }
  if (options.earlier == nullptr) return;
  Drop({Fault::kStandby, Fault::kDemotions}, p);
  // The restored keys are in no history, so only the applications run.
  p->workers = p->keys = p->append_keys = 0;
  p->clients = std::max(p->clients, 2);
  p->await_restore = random->Chance(1, 2) || options.is_standby;
  p->is_standby = options.is_standby;
}

void DrawRanges(const Options& options, sim::SimRandom* random, Profile* p) {
  if (!p->has(Fault::kRanges)) return;
  // The index and the usage trust the leader's store to show all of its keys,
  // and a second cluster has no history for the sessions of the first.
  for (const Fault other :
       {Fault::kShortWalk, Fault::kHiddenKeys, Fault::kNewCluster}) {
    if (!p->has(other)) continue;
    if (!options.with[static_cast<size_t>(Fault::kRanges)]) {
      return Drop({Fault::kRanges}, p);
    }
    Drop({other}, p);
  }
  if (options.earlier != nullptr) return Drop({Fault::kRanges}, p);
  constexpr uint32_t kStepKeys[] = {1, 1, 2, 5, 0};
  p->index_step_keys = kStepKeys[random->Below(std::size(kStepKeys))];
  if (options.clients != 1) p->clients = std::max(p->clients, 2);
}

void DrawKeyIndex(const Options& options, Profile* p) {
  constexpr auto kKind = static_cast<size_t>(Fault::kKeyIndex);
  sim::SimRandom random(sim::SimRandom(options.seed + kKeyIndexStream).Next());
  p->faults[kKind] =
      (random.Chance(3, 4) && !options.without[kKind]) || options.with[kKind];
  p->mixed_key_index = p->has(Fault::kRanges) && random.Chance(1, 2);
}

// In one world of five.
void DrawLimits(const Options& options, Profile* p) {
  constexpr auto kKind = static_cast<size_t>(Fault::kLimits);
  sim::SimRandom random(sim::SimRandom(options.seed + kLimitStream).Next());
  p->faults[kKind] =
      options.earlier == nullptr &&
      ((random.Chance(1, 5) && !options.without[kKind]) || options.with[kKind]);
  // The first kinds check that requests succeed during their faults. The last
  // two would bring the limits to a cluster where nobody lifts them.
  for (const Fault other :
       {Fault::kSickServer, Fault::kColdKeys, Fault::kCatchUp, Fault::kOverload,
        Fault::kOutages, Fault::kTightDisks, Fault::kNewCluster,
        Fault::kStandby}) {
    if (p->has(other)) Drop({Fault::kLimits}, p);
  }
}

void DrawWorkloads(const Options& options, sim::SimRandom* random, Profile* p) {
  if (options.earlier != nullptr) {
    Drop({Fault::kRedis, Fault::kLocks, Fault::kRangeDeletes, Fault::kQueues,
          Fault::kViews},
         p);
  }
  if (!p->has(Fault::kApplications)) Drop({Fault::kQueues, Fault::kViews}, p);
  // Worlds that were asked for another kind keep their shape.
  const auto batches = static_cast<size_t>(Fault::kBatches);
  p->faults[batches] =
      p->has(Fault::kApplications) && options.earlier == nullptr &&
      (options.with[batches] ||
       (options.with.none() && !options.without[batches] &&
        sim::SimRandom(options.seed + kBatchStream).Chance(1, 2)));
  // A view trusts every replica's store to show all of its keys.
  for (const Fault other : {Fault::kShortWalk, Fault::kHiddenKeys,
                            Fault::kPoorMajority, Fault::kOldCopy}) {
    if (p->has(other)) Drop({Fault::kViews}, p);
  }
  // A deletion trusts the leader's store to show all of its keys.
  if (p->has(Fault::kHiddenKeys)) Drop({Fault::kRangeDeletes}, p);
  // These have links, disks, files or pages that are sized for small values.
  for (const Fault other :
       {Fault::kCapacity, Fault::kSmallDisks, Fault::kHeavyWrites,
        Fault::kBackups, Fault::kRanges}) {
    if (p->has(other)) Drop({Fault::kLargeValues}, p);
  }
  if (!p->has(Fault::kLargeValues)) return;
  p->move_bytes_per_s = Profile().move_bytes_per_s;
  if (random->Chance(2, 3)) p->max_uncommitted_bytes = 4 << 20;
}

void DrawZones(sim::SimRandom* random, Profile* p) {
  const bool replaces = p->has(Fault::kReplace);
  const uint64_t replace_after_ticks = p->replace_after_ticks;
  constexpr int kSizes[] = {7, 10, 11, 12, 15};
  Resize(kSizes[random->Below(5)], 0, p);
  p->faults.set(static_cast<size_t>(Fault::kReplace), replaces);
  p->replace_after_ticks = replace_after_ticks;
  p->groups_per_five = std::min(p->groups_per_five, 2);
  p->zones_in_file = random->Chance(1, 3);
  const uint64_t zones = random->Chance(1, 5) ? 4 : 3;
  // One zone after another, as people list them; at times at random.
  const bool in_order = random->Chance(2, 3);
  for (int i = 0; i < p->servers; ++i) {
    const uint64_t zone =
        in_order ? i * zones / p->servers : random->Below(zones);
    p->zones.emplace_back(1, static_cast<char>('a' + zone));
  }
}

// Worlds that were asked for another kind keep their shape.
void DrawGroupSizes(const Options& options, Profile* p) {
  sim::SimRandom random(sim::SimRandom(options.seed + kGroupSizeStream).Next());
  for (const Fault kind : {Fault::kGroupsOfThree, Fault::kResizes}) {
    const auto i = static_cast<size_t>(kind);
    const bool drawn = random.Chance(1, 3) && !options.without[i] &&
                       options.with.none() && p->servers + p->later >= 6;
    p->faults[i] = drawn || options.with[i];
    if (options.with[i] && p->servers + p->later < 6) p->servers = 7;
  }
  // These allow no change of leader, and know who is in the first group.
  if (p->has(Fault::kColdKeys) || p->has(Fault::kCatchUp) ||
      p->has(Fault::kOverload) || p->has(Fault::kOutages) ||
      p->has(Fault::kAddresses)) {
    Drop({Fault::kGroupsOfThree, Fault::kResizes}, p);
  }
  // These count on the servers that each group has.
  for (const Fault other :
       {Fault::kPoorMajority, Fault::kOldCopy, Fault::kLostServers,
        Fault::kSmallDisks, Fault::kTightDisks, Fault::kHeavyWrites}) {
    if (p->has(other)) Drop({Fault::kResizes}, p);
  }
}

void DrawSmallDisks(sim::SimRandom* random, Profile* p) {
  const auto size = static_cast<int>(p->first_group_size());
  const int first_spare = p->servers / size * size;
  for (int i = first_spare; i < p->servers + p->later; ++i) {
    if (i > first_spare && random->Chance(2, 3)) continue;
    p->small_disks[i] = random->Between(20, 700) << 20;
  }
  // Ballast moves at about 32 MiB/s, a key at a time, so that disks fill no
  // faster between two probes than real ones. Other keys must not slow it down.
  p->move_page_bytes = 1;
  p->move_bytes_per_s = 320;
  p->value_bytes = 8;
  p->append_keys = 0;
}

}  // namespace

absl::string_view FaultName(Fault fault) {
  return kKinds[static_cast<size_t>(fault)].name;
}

std::string Profile::Describe() const {
  std::string text =
      absl::StrCat(servers, "+", later, " servers, ", clients, "x", workers,
                   " clients, ", direct ? "direct" : "buffered", " log,");
  if (encrypt) absl::StrAppend(&text, " encrypted,");
  if (leases) absl::StrAppend(&text, " leases,");
  if (scans) absl::StrAppend(&text, " scans,");
  if (gather_from > 0) {
    absl::StrAppend(&text, " writes gather from ", gather_from, ",");
  }
  if (hold_back_ms > 0) {
    absl::StrAppend(&text, " entries held back ", hold_back_ms, " ms,");
  }
  if (groups_per_five > 1) {
    absl::StrAppend(&text, " ", groups_per_five, " groups per five,");
  }
  if (hash_tags) absl::StrAppend(&text, " hash tags,");
  if (!zones.empty()) {
    absl::StrAppend(&text, " zones ", absl::StrJoin(zones, ""),
                    zones_in_file ? " in the file," : ",");
  }
  if (has(Fault::kMoves)) {
    absl::StrAppend(&text, " moves by ", move_page_bytes, " bytes,");
  }
  for (const auto& [server, bytes] : small_disks) {
    absl::StrAppend(&text, " disk ", server, " has ", bytes >> 20, " MiB,");
  }
  if (only_disks_fail) absl::StrAppend(&text, " only disks fail,");
  if (has(Fault::kWatch)) {
    absl::StrAppend(&text, " feed of ", feed_keep_ms, " ms and ",
                    feed_keep_bytes, " bytes,");
  }
  if (feed_backup_bytes != Profile().feed_backup_bytes) {
    absl::StrAppend(&text, " ", feed_backup_bytes, " bytes kept for backups,");
  }
  if (has(Fault::kKeyIndex) && mixed_key_index) text += " mixed key index,";
  if (index_step_keys > 0) {
    absl::StrAppend(&text, " index steps of ", index_step_keys, ",");
  }
  if (await_restore) absl::StrAppend(&text, " awaits a restore,");
  if (quiesce_after_ticks > 0) {
    absl::StrAppend(&text, " quiet after ", quiesce_after_ticks, ",");
  }
  for (size_t i = 0; i < kFaults; ++i) {
    if (faults[i]) absl::StrAppend(&text, " ", kKinds[i].name);
  }
  return text;
}

Profile DrawProfile(const Options& options) {
  sim::SimRandom random(options.seed * 0x9e3779b97f4a7c15ULL + kStream);
  Profile p;
  // One world in twelve is calm; in others faults are rarer or more frequent.
  const bool calm = random.Chance(1, 12);
  const uint64_t share = random.Between(30, 130);
  const uint64_t pace = random.Between(40, 250);  // percent
  sim::SimRandom late(options.seed * 0x9e3779b97f4a7c15ULL + kLateStream);
  // Seeds that differ by the generator's increment would give shifted streams.
  sim::SimRandom growth(sim::SimRandom(options.seed + kGrowthStream).Next());
  sim::SimRandom applications(
      sim::SimRandom(options.seed + kApplicationStream).Next());
  sim::SimRandom backups(sim::SimRandom(options.seed + kBackupStream).Next());
  sim::SimRandom zones(sim::SimRandom(options.seed + kZoneStream).Next());
  sim::SimRandom ranges(sim::SimRandom(options.seed + kRangeStream).Next());
  sim::SimRandom workloads(
      sim::SimRandom(options.seed + kWorkloadStream).Next());
  sim::SimRandom health(sim::SimRandom(options.seed + kHealthStream).Next());
  sim::SimRandom sickness(
      sim::SimRandom(options.seed + kSicknessStream).Next());
  sim::SimRandom standby(sim::SimRandom(options.seed + kStandbyStream).Next());
  sim::SimRandom cold(sim::SimRandom(options.seed + kColdStream).Next());
  sim::SimRandom views(sim::SimRandom(options.seed + kViewStream).Next());
  sim::SimRandom unused(0);  // for kinds that are drawn below
  for (size_t i = 0; i < kFaults; ++i) {
    sim::SimRandom& source =
        i >= static_cast<size_t>(Fault::kOverload)     ? unused
        : i >= static_cast<size_t>(Fault::kStandby)    ? standby
        : i == static_cast<size_t>(Fault::kViews)      ? views
        : i > static_cast<size_t>(Fault::kColdKeys)    ? unused
        : i == static_cast<size_t>(Fault::kColdKeys)   ? cold
        : i == static_cast<size_t>(Fault::kSickServer) ? sickness
        : i > static_cast<size_t>(Fault::kQueues)      ? health
        : i > static_cast<size_t>(Fault::kRanges)      ? workloads
        : i == static_cast<size_t>(Fault::kZones)      ? zones
        : i == static_cast<size_t>(Fault::kRanges)     ? ranges
        : i >= static_cast<size_t>(Fault::kBackups)    ? backups
        : i >= kApplicationKinds                       ? applications
        : i >= static_cast<size_t>(Fault::kGrowth)     ? growth
        : i < kLateKinds                               ? random
                                                       : late;
    const bool drawn = source.Below(10'000) < kKinds[i].percent * share;
    p.faults[i] = (drawn && !calm && !options.without[i]) || options.with[i];
    p.every_ms[i] =
        static_cast<uint32_t>(uint64_t{kKinds[i].every_ms} * pace / 100);
  }
  const auto sick = static_cast<size_t>(Fault::kSickServer);
  if (calm && !options.without[sick] && sickness.Chance(3, 4))
    p.faults.set(sick);
  KeepAlone(Fault::kSickServer, options, &p);
  const auto cold_keys = static_cast<size_t>(Fault::kColdKeys);
  if (calm && !options.without[cold_keys] && !p.faults[sick] &&
      cold.Chance(1, 2))
    p.faults.set(cold_keys);
  KeepAlone(Fault::kColdKeys, options, &p);
  const auto catch_up = static_cast<size_t>(Fault::kCatchUp);
  if (calm && !p.faults[sick] && !p.faults[cold_keys] &&
      !options.without[catch_up]) {
    p.faults.set(catch_up);
  }
  KeepAlone(Fault::kCatchUp, options, &p);
  for (const auto& [fault, stream] :
       {std::pair(Fault::kOverload, kOverloadStream),
        {Fault::kOutages, kOutagesStream}}) {
    if (!options.without[static_cast<size_t>(fault)] &&
        sim::SimRandom(options.seed + stream).Chance(1, 50)) {
      p.faults.set(static_cast<size_t>(fault));
    }
    KeepAlone(fault, options, &p);
  }
  DrawAddresses(options, &p);
  Reconcile(options, &p);
  ReconcileTightDisks(options, &health, &p);
  if (p.has(Fault::kPoorMajority)) {
    p.faults.reset(static_cast<size_t>(Fault::kOldCopy));
  }
  if (p.has(Fault::kPoorMajority) || p.has(Fault::kOldCopy)) KeepGentle(&p);
  static constexpr int kServers[] = {3, 3, 4, 5, 5, 5, 5, 6, 7, 10};
  p.servers = kServers[random.Below(10)];
  if (p.has(Fault::kSickServer)) p.servers = sickness.Chance(1, 2) ? 3 : 5;
  p.later = static_cast<int>(random.Below(3));
  if (!p.has(Fault::kMembers)) p.later = 0;
  p.clients = static_cast<int>(random.Between(1, 4));
  p.workers = static_cast<int>(random.Between(1, 4));
  p.keys = static_cast<int>(random.Between(2, 24));
  p.append_keys = static_cast<int>(random.Between(0, 3));
  p.think_ms = static_cast<uint32_t>(random.Between(20, 200));
  p.value_bytes = random.Chance(1, 6)
                      ? 4096
                      : static_cast<uint32_t>(random.Between(8, 200));
  if (options.clients > 0) p.clients = std::min(p.clients, options.clients);

  auto per_mille = [&](Fault fault, uint64_t most) -> uint32_t {
    const auto drawn = static_cast<uint32_t>(random.Between(1, most));
    return p.has(fault) ? drawn : 0;
  };
  p.loss = per_mille(Fault::kLoss, 100);
  p.duplicate = per_mille(Fault::kDuplicate, 200);
  p.client_loss = per_mille(Fault::kClientLoss, 60);
  p.chunk_cut = per_mille(Fault::kCutStream, 300);
  p.chunk_repeat = per_mille(Fault::kRepeatChunk, 300);
  p.chunk_damage = per_mille(Fault::kDamageChunk, 200);
  const auto delay = static_cast<uint32_t>(random.Between(200, 30'000));
  if (p.has(Fault::kDelay)) p.delay_us = delay;
  p.jitter_us = static_cast<uint32_t>(random.Between(0, p.delay_us * 3));
  const uint64_t rate = random.Between(30'000, 1'000'000);
  if (p.has(Fault::kCapacity)) p.bytes_per_s = rate;

  const uint64_t entries = random.Between(10, 200);
  const uint64_t trailing = random.Between(0, entries);
  if (p.has(Fault::kSnapshots)) {
    p.snapshot_entries = entries;
    p.trailing_entries = trailing;
  }
  const uint64_t replace = random.Between(50, 400);
  if (p.has(Fault::kReplace)) p.replace_after_ticks = replace;
  p.segment_bytes = random.Chance(1, 2) ? 64 << 10 : 256 << 10;
  p.direct = random.Chance(1, 2);
  p.encrypt = options.encrypt;
  const auto deletes = static_cast<uint32_t>(random.Between(1, 30));
  const auto swaps = static_cast<uint32_t>(random.Between(5, 60));
  if (p.has(Fault::kDelete)) p.delete_percent = deletes;
  if (p.has(Fault::kCas)) p.cas_percent = swaps;
  static constexpr uint32_t kQuiesce[] = {0, 3, 10, 25, 50, 150};
  p.quiesce_after_ticks = kQuiesce[random.Below(6)];
  const auto lull = static_cast<uint32_t>(random.Between(1'000, 6'000));
  if (random.Chance(2, 3)) p.lull_ms = lull;
  p.leases = random.Chance(1, 3);
  // Drawn last, so that worlds with one stay what they were before there were
  // several.
  if (random.Chance(1, 3)) {
    p.groups_per_five = static_cast<int>(random.Between(2, 3));
  }
  // Of those without, the same goes.
  p.scans = random.Chance(1, 3);
  p.gather_from = static_cast<uint32_t>(random.Below(3)) * 2;
  constexpr uint32_t kHoldBackMillis[] = {0, 2, 30};
  p.hold_back_ms = kHoldBackMillis[random.Below(3)];
  // Slots need another group to go to: of the same servers, or of others.
  if (p.has(Fault::kMoves)) {
    if (late.Chance(1, 4)) p.servers = 10;
    if (p.servers < 10 && p.groups_per_five == 1) {
      p.groups_per_five = static_cast<int>(late.Between(2, 3));
    }
    constexpr uint64_t kPageBytes[] = {1, 300, 2'000, 256 << 10};
    p.move_page_bytes = kPageBytes[late.Below(4)];
    const uint64_t keys_per_s = late.Between(10, 200);
    if (late.Chance(1, 3)) p.move_bytes_per_s = keys_per_s * p.value_bytes;
    if (p.has(Fault::kOldServer)) {
      p.old_server = static_cast<int>(late.Below(p.servers));
    }
  }
  if (p.has(Fault::kGrowth)) {
    // A second new group must not be held up by the first one.
    const bool two =
        (p.has(Fault::kLostServers) || p.has(Fault::kSmallDisks)) &&
        growth.Chance(1, 3);
    Resize(5, late.Chance(1, 30) ? 45 : two ? 10 : 5, &p);
  }
  if (p.has(Fault::kRemovals)) {
    constexpr int kSizes[] = {7, 10, 10, 11, 12, 15};
    Resize(kSizes[growth.Below(6)], 0, &p);
    p.groups_per_five = std::min(p.groups_per_five, 2);
  }
  if (p.has(Fault::kZones)) DrawZones(&zones, &p);
  DrawGroupSizes(options, &p);
  if (p.has(Fault::kSmallDisks)) DrawSmallDisks(&growth, &p);
  if (p.has(Fault::kHeavyWrites)) {
    p.move_page_bytes = 1;
    p.move_bytes_per_s = Profile().move_bytes_per_s;
  }
  p.hash_tags = late.Chance(1, 3);
  // Pages would show the key that is lost and found.
  if (p.has(Fault::kPoorMajority)) p.scans = false;
  DrawApplications(&applications, &p);
  DrawBackups(options, &backups, &p);
  DrawRanges(options, &ranges, &p);
  DrawWorkloads(options, &workloads, &p);
  if (p.has(Fault::kCatchUp)) {
    p.servers = p.servers < 5 ? 3 : 5;
    p.groups_per_five = 1;
    p.scans = false;
    // More would outrun the follower even beside the slow writer.
    p.workers = std::min(p.workers, 2);
  }
  if (p.has(Fault::kOverload)) {
    p.servers = p.servers < 5 ? 3 : 5;
    p.groups_per_five = 1;
    // The workers' own writes must take little of the links.
    p.workers = 1;
    p.value_bytes = std::min(p.value_bytes, 200u);
  }
  if (p.has(Fault::kOutages)) p.servers = p.servers < 5 ? 3 : 5;
  if (p.has(Fault::kTightDisks)) DrawCapacities(&health, &p);
  DrawKeyIndex(options, &p);
  DrawLimits(options, &p);
  return p;
}

}  // namespace kv739::world

#include "tests/simulation/world_profile.h"

#include <algorithm>
#include <initializer_list>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "tests/simulation/faults/world_tight_disks.h"
#include "tests/simulation/world_random.h"

namespace kv739::world {
namespace {

template <typename T>
T OneOf(sim::SimRandom* random, std::initializer_list<T> choices) {
  return choices.begin()[random->Below(choices.size())];
}

// The first three functions draw their numbers whatever kinds the world has, so
// that `--shrink` leaves the rest of a world as it is.

void DrawClients(sim::SimRandom random, const Options& options, Profile* p) {
  p->clients = static_cast<int>(random.Between(1, 4));
  if (options.clients > 0) p->clients = std::min(p->clients, options.clients);
  p->workers = static_cast<int>(random.Between(1, 4));
  p->keys = static_cast<int>(random.Between(2, 24));
  p->append_keys = static_cast<int>(random.Between(0, 3));
  p->think_ms = static_cast<uint32_t>(random.Between(20, 200));
  p->value_bytes = random.Chance(1, 6)
                       ? 4096
                       : static_cast<uint32_t>(random.Between(8, 200));
  const auto deletes = static_cast<uint32_t>(random.Between(1, 30));
  const auto swaps = static_cast<uint32_t>(random.Between(5, 60));
  if (p->has(Fault::kDelete)) p->delete_percent = deletes;
  if (p->has(Fault::kCas)) p->cas_percent = swaps;
  const auto lull = static_cast<uint32_t>(random.Between(1'000, 6'000));
  if (random.Chance(2, 3)) p->lull_ms = lull;
  // Pages would show the key that is lost and found.
  p->scans = random.Chance(1, 3) && !p->has(Fault::kPoorMajority);
}

void DrawFaultRates(sim::SimRandom random, Profile* p) {
  const uint64_t pace = random.Between(40, 250);  // percent
  for (size_t i = 0; i < kFaults; ++i) {
    p->every_ms[i] = static_cast<uint32_t>(
        MeanIntervalMs(static_cast<Fault>(i)) * pace / 100);
  }
  const auto per_mille = [&](Fault fault, uint64_t most) -> uint32_t {
    const auto drawn = static_cast<uint32_t>(random.Between(1, most));
    return p->has(fault) ? drawn : 0;
  };
  p->loss = per_mille(Fault::kLoss, 100);
  p->duplicate = per_mille(Fault::kDuplicate, 200);
  p->client_loss = per_mille(Fault::kClientLoss, 60);
  p->chunk_cut = per_mille(Fault::kCutStream, 300);
  p->chunk_repeat = per_mille(Fault::kRepeatChunk, 300);
  p->chunk_damage = per_mille(Fault::kDamageChunk, 200);
  const auto delay = static_cast<uint32_t>(random.Between(200, 30'000));
  if (p->has(Fault::kDelay)) p->delay_us = delay;
  p->jitter_us = static_cast<uint32_t>(random.Between(0, p->delay_us * 3));
  const uint64_t rate = random.Between(30'000, 1'000'000);
  if (p->has(Fault::kCapacity)) p->bytes_per_s = rate;
}

void DrawServers(sim::SimRandom random, Profile* p) {
  p->servers = OneOf(&random, {3, 3, 4, 5, 5, 5, 5, 6, 7, 10});
  const auto later = static_cast<int>(random.Below(3));
  if (p->has(Fault::kMembers)) p->later = later;
  p->groups_per_five = OneOf(&random, {1, 1, 1, 1, 2, 3});
  p->loops = OneOf(&random, {1, 2, 4});
  p->hash_tags = random.Chance(1, 3);
  const uint64_t entries = random.Between(10, 200);
  const uint64_t trailing = random.Between(0, entries);
  if (p->has(Fault::kSnapshots)) {
    p->snapshot_entries = entries;
    p->trailing_entries = trailing;
  }
  const uint64_t replace = random.Between(50, 400);
  if (p->has(Fault::kReplace)) p->replace_after_ticks = replace;
  p->segment_bytes = OneOf(&random, {64 << 10, 256 << 10});
  p->direct = random.Chance(1, 2);
  p->quiesce_after_ticks = OneOf(&random, {0, 3, 10, 25, 50, 150});
  p->leases = random.Chance(1, 3);
  p->gather_from = OneOf(&random, {0, 2, 4});
  p->hold_back_ms = OneOf(&random, {0, 2, 30});
}

// Slots need another group to go to: of the same servers, or of others.
void DrawMoves(sim::SimRandom random, const Options& /*options*/, Profile* p) {
  if (random.Chance(1, 4)) p->servers = 10;
  if (p->servers < 10 && p->groups_per_five == 1) {
    p->groups_per_five = static_cast<int>(random.Between(2, 3));
  }
  p->move_page_bytes = OneOf(&random, {1, 300, 2'000, 256 << 10});
  const uint64_t keys_per_s = random.Between(10, 200);
  if (random.Chance(1, 3)) p->move_bytes_per_s = keys_per_s * p->value_bytes;
  if (p->has(Fault::kOldServer)) {
    p->old_server = static_cast<int>(random.Below(p->servers));
  }
  if (p->has(Fault::kHeavyWrites)) {
    p->move_page_bytes = 1;
    p->move_bytes_per_s = Profile().move_bytes_per_s;
  }
}

void DrawGrowth(sim::SimRandom random, const Options& /*options*/, Profile* p) {
  // A second new group must not be held up by the first one.
  const bool two =
      (p->has(Fault::kLostServers) || p->has(Fault::kSmallDisks)) &&
      random.Chance(1, 3);
  p->servers = 5;
  p->later = random.Chance(1, 30) ? 45 : two ? 10 : 5;
}

void DrawRemovals(sim::SimRandom random, const Options& /*options*/,
                  Profile* p) {
  p->servers = OneOf(&random, {7, 10, 10, 11, 12, 15});
  p->groups_per_five = std::min(p->groups_per_five, 2);
}

void DrawZones(sim::SimRandom random, const Options& /*options*/, Profile* p) {
  p->servers = OneOf(&random, {7, 10, 11, 12, 15});
  p->groups_per_five = std::min(p->groups_per_five, 2);
  p->zones_in_file = random.Chance(1, 3);
  const uint64_t zones = random.Chance(1, 5) ? 4 : 3;
  // One zone after another, as people list them; at times at random.
  const bool in_order = random.Chance(2, 3);
  for (int i = 0; i < p->servers; ++i) {
    const uint64_t zone =
        in_order ? i * zones / p->servers : random.Below(zones);
    p->zones.emplace_back(1, static_cast<char>('a' + zone));
  }
}

void DrawSmallDisks(sim::SimRandom random, const Options& /*options*/,
                    Profile* p) {
  const auto size = static_cast<int>(p->first_group_size());
  const int first_spare = p->servers / size * size;
  for (int i = first_spare; i < p->servers + p->later; ++i) {
    if (i > first_spare && random.Chance(2, 3)) continue;
    p->small_disks[i] = random.Between(20, 700) << 20;
  }
  // Ballast moves at about 32 MiB/s, a key at a time, so that disks fill no
  // faster between two probes than real ones. Other keys must not slow it down.
  p->move_page_bytes = 1;
  p->move_bytes_per_s = 320;
  p->value_bytes = 8;
  p->append_keys = 0;
}

// A minority may have hardly more than its reserve.
void DrawTightDisks(sim::SimRandom random, const Options& /*options*/,
                    Profile* p) {
  const uint64_t usual = kTightReserveBytes + (random.Between(6, 16) << 18);
  for (int i = 0; i < p->servers + p->later; ++i) {
    const bool small = i == 0 && random.Chance(1, 2);
    p->capacities.push_back(small ? kTightReserveBytes + (1 << 18)
                                  : usual + random.Below(1 << 20));
  }
  p->move_bytes_per_s = Profile().move_bytes_per_s;
}

void DrawApplications(sim::SimRandom random, const Options& /*options*/,
                      Profile* p) {
  if (p->servers < 10 && p->groups_per_five == 1 && !p->changes_groups() &&
      random.Chance(7, 8)) {
    p->groups_per_five = static_cast<int>(random.Between(2, 4));
  }
  p->move_bytes_per_s = std::max<uint64_t>(p->move_bytes_per_s, 2'000);
  if (random.Chance(1, 2)) p->feed_keep_ms = random.Between(1'500, 8'000);
  // A listing takes hundreds of round trips, and must end before its events do.
  if (p->has(Fault::kDelay)) p->feed_keep_ms += 10 * uint64_t{p->delay_us};
  if (random.Chance(1, 6)) p->feed_keep_bytes = random.Between(1'000, 10'000);
  if (random.Chance(1, 2)) p->feed_memory_bytes = random.Between(1, 4'000);
}

void DrawBackups(sim::SimRandom random, const Options& options, Profile* p) {
  // All rounds of a cut must fit into the longest pause.
  if (p->delay_us > 8'000) {
    p->delay_us /= 4;
    p->jitter_us /= 4;
  }
  p->value_bytes = std::min(p->value_bytes, 200u);
  if (random.Chance(1, 3)) {
    p->feed_backup_bytes = random.Between(4'000, 60'000);
    p->feed_keep_bytes = std::min(p->feed_keep_bytes, p->feed_backup_bytes);
    p->append_keys = 0;  // one of their events may be larger than that
  }
  if (options.earlier == nullptr) return;
  // The restored keys are in no history, so only the applications run.
  p->workers = p->keys = p->append_keys = 0;
  p->clients = std::max(p->clients, 2);
  p->await_restore = random.Chance(1, 2) || options.is_standby;
  p->is_standby = options.is_standby;
}

void DrawRanges(sim::SimRandom random, const Options& options, Profile* p) {
  p->index_step_keys = OneOf(&random, {1, 1, 2, 5, 0});
  p->mixed_key_index = random.Chance(1, 2);
  if (options.clients != 1) p->clients = std::max(p->clients, 2);
}

void DrawLargeValues(sim::SimRandom random, const Options& /*options*/,
                     Profile* p) {
  p->move_bytes_per_s = Profile().move_bytes_per_s;
  if (random.Chance(2, 3)) p->max_uncommitted_bytes = 4 << 20;
}

// These checks of time are stated for one set of servers, without spares.
void FitToTimedChecks(Profile* p) {
  using enum Fault;
  if ((p->timed & KindsOf({kSickServer, kCatchUp, kOverload, kOutages})).any())
    p->servers = p->servers < 5 ? 3 : 5;
  if (p->is_timed(kCatchUp)) {
    p->groups_per_five = 1;
    p->scans = false;
    // More would outrun the follower even beside the slow writer.
    p->workers = std::min(p->workers, 2);
  }
  if (p->is_timed(kOverload)) {
    p->groups_per_five = 1;
    // The workers' own writes must take little of the links.
    p->workers = 1;
    p->value_bytes = std::min(p->value_bytes, 200u);
  }
}

}  // namespace

std::string Profile::Describe() const {
  std::string text = absl::StrCat(
      servers, "+", later, " servers of ", loops, " loops, ", clients, "x",
      workers, " clients, ", direct ? "direct" : "buffered", " log,");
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
  if (timed.any()) text += " timed,";
  if (has(Fault::kWatch)) {
    absl::StrAppend(&text, " feed of ", feed_keep_ms, " ms and ",
                    feed_keep_bytes, " bytes,");
  }
  if (feed_backup_bytes != Profile().feed_backup_bytes) {
    absl::StrAppend(&text, " ", feed_backup_bytes, " bytes kept for backups,");
  }
  if (!has(Fault::kNoKeyIndex) && mixed_key_index) text += " mixed key index,";
  if (index_step_keys > 0) {
    absl::StrAppend(&text, " index steps of ", index_step_keys, ",");
  }
  if (await_restore) absl::StrAppend(&text, " awaits a restore,");
  if (quiesce_after_ticks > 0) {
    absl::StrAppend(&text, " quiet after ", quiesce_after_ticks, ",");
  }
  for (size_t i = 0; i < kFaults; ++i) {
    if (faults[i])
      absl::StrAppend(&text, " ", FaultName(static_cast<Fault>(i)));
  }
  return text;
}

Profile DrawProfile(const Options& options) {
  using enum Fault;
  Profile p;
  p.faults = DrawKinds(options.seed, options.with, options.without);
  p.timed = TimedKinds(p.faults);
  p.encrypt = options.encrypt;
  DrawClients(DeriveRandom(options.seed, "profile of clients"), options, &p);
  DrawFaultRates(DeriveRandom(options.seed, "profile of faults"), &p);
  DrawServers(DeriveRandom(options.seed, "profile of servers"), &p);
  if ((p.has(kGroupsOfThree) || p.has(kResizes)) && p.servers + p.later < 6)
    p.servers = 7;
  // A later function may adjust what an earlier one has drawn.
  for (const auto& [kind, draw] : {std::pair(kMoves, &DrawMoves),
                                   {kGrowth, &DrawGrowth},
                                   {kRemovals, &DrawRemovals},
                                   {kZones, &DrawZones},
                                   {kSmallDisks, &DrawSmallDisks},
                                   {kTightDisks, &DrawTightDisks},
                                   {kApplications, &DrawApplications},
                                   {kBackups, &DrawBackups},
                                   {kRanges, &DrawRanges},
                                   {kLargeValues, &DrawLargeValues}}) {
    if (!p.has(kind)) continue;
    const std::string name = absl::StrCat("profile of ", FaultName(kind));
    draw(DeriveRandom(options.seed, name), options, &p);
  }
  FitToTimedChecks(&p);
  return p;
}

}  // namespace kv739::world

// What goes wrong in one world, and how often: drawn from its seed, so that
// worlds differ in kind. Most kinds of faults are missing in most worlds.
#ifndef KV739_TESTS_SIMULATION_WORLD_PROFILE_H_
#define KV739_TESTS_SIMULATION_WORLD_PROFILE_H_

#include <array>
#include <bitset>
#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "absl/strings/string_view.h"
#include "raft/options.h"

namespace kv739::world {

class World;

enum class Fault : uint8_t {
  // network
  kLoss,         // of single messages
  kDuplicate,    // messages
  kReorder,      // messages
  kDelay,        // of all messages, at random
  kSlowLink,     // one link, for a while
  kCapacity,     // few bytes a second on every link
  kPartition,    // two sides, for a while
  kOneWay,       // one direction of some links, for a while
  kShape,        // chain, quorum loss, constrained election, bridge
  kBreak,        // a connection, with what is on it
  kCutStream,    // of a snapshot
  kRepeatChunk,  // of a snapshot
  kDamageChunk,  // of a snapshot
  // processes
  kKill,       // kill -9
  kPowerLoss,  // and what is not synced is lost, or some of it
  kStep,       // dies in the middle of a write to its disk
  kKillAll,    // at once
  kPause,
  kRestart,  // in order
  kWipe,     // the disk is lost: comes back under a new identity
  // disks
  kFlip,         // a bit at rest
  kMisdirect,    // sectors lie at the place of others
  kOldFormat,    // servers begin with the format before, and are upgraded
  kReadError,    // the log cannot be read for a moment
  kSyncFailure,  // one write or sync
  kFullDisk,
  kStall,
  kStoreStall,  // the store takes no more for a moment
  // clocks
  kClockRate,
  kWallStep,
  // operations
  kMembers,
  kTransfer,
  kReplace,    // automatically, soon
  kSnapshots,  // small thresholds
  kAudit,
  kClientCrash,
  kClientLoss,  // messages between clients and servers
  kDelete,      // of keys that are put
  kCas,         // of keys that are put
  // stores, drawn behind all others
  kBadBlock,      // some values cannot be read
  kShortWalk,     // who goes over a whole group gets a part of it, unaware
  kNoRoom,        // the store takes nothing for long
  kPoorMajority,  // most replicas have lost a key that the others have
  kOldCopy,       // servers are put back to copies of different moments
  kNewDisks,      // most servers start on new disks while the others are late
  kMoves,         // of slots between groups
  kOldServer,     // one server is of the previous release
  kGrowth,        // five servers more, and groups that come and go
  kLostServers,   // during growth, servers of a new group die for good
  kSmallDisks,    // of spares, during growth or removals
  kElections,     // during growth, group 0 keeps changing its leader
  kHeavyWrites,   // to a slot that moves
  kRemovals,      // of random sets of servers
  kZones,         // servers have zones, and whole zones are lost for a while
  // applications, see world_applications.h
  kApplications,  // single-key requests; all kinds below need it
  kTransactions,
  kExpiry,
  kWatch,
  kLateMail,  // messages about transactions are repeated much later
  kStrikes,   // a leader fails at an entry of these features
  kShuttle,   // slots of busy keys go back and forth
  kYears,     // dates jump by years
  // backups, see world_backups.h
  kBackups,        // all kinds below need it
  kProgramFaults,  // backups and restores crash, stall or are stopped
  kStorageFaults,  // of the backup's storage
  kHiddenKeys,     // one server's store skips some keys
  kRestores,       // into the same cluster
  kNewCluster,     // a restore into a second world
  // see world_ranges.h
  kRanges,  // also namespaces, quotas and session reads
  // more for the applications to do
  kTtlOptions,  // keep_ttl and renew_ttl
  kHashes,
  kRedis,         // see world_redis.h
  kLocks,         // and leases, see world_locks.h
  kRangeDeletes,  // see world_range_deletes.h
  // independent of the applications
  kLargeValues,  // see world_large_values.h
  kWriteBuffer,  // see sim_buffered_store.h
  // more for the backups
  kWrongDates,  // on the backup's host
  kPutBack,     // see world_put_back.h
  kQueues,      // for the applications; see world_queues.h
  // see world_health.h
  kReusedAddress,
  kClonedDirectory,
  kRefusedConnections,
  kLimitedLink,
  kSlowSyncs,
  kTightDisks,  // see world_tight_disks.h
  kSickServer,  // see world_sickness.h
  kColdKeys,    // see world_cold_keys.h
  // see world_group_sizes.h
  kGroupsOfThree,  // at the start
  kResizes,
  kCatchUp,  // see world_catch_up.h
  kViews,    // for the applications; see world_views.h
  // more for the backups
  kStandby,    // see world_standby.h
  kDemotions,  // see world_demotions.h
  kOverload,   // see world_overload.h
  kOutages,    // see world_outages.h
  kKeyIndex,   // of all keys; see world_ranges.h
  kBatches,    // and updates, for the applications; see world_batches.h
  kAddresses,  // see world_addresses.h
  kLimits,     // see world_limits.h
  kCount,
};
inline constexpr size_t kFaults = static_cast<size_t>(Fault::kCount);
absl::string_view FaultName(Fault fault);

struct Profile {
  std::bitset<kFaults> faults;
  // Mean time between two of a kind, in milliseconds; 0: not of this sort.
  std::array<uint32_t, kFaults> every_ms{};

  int servers = 5;  // of the cluster file
  int groups_per_five = 1;
  bool hash_tags = false;  // as in the cluster file
  // The server that never knows how slots move; -1: there is none.
  int old_server = -1;
  // What one page of a move holds: from one key to all of them.
  uint64_t move_page_bytes = 256 << 10;
  uint64_t move_bytes_per_s = 32 << 20;
  // By server: the size of its disk above the reserve. Others have plenty.
  std::map<int, uint64_t> small_disks;
  std::vector<uint64_t> capacities;  // by server, with kTightDisks
  bool only_disks_fail = false;
  // By server; empty: none has one.
  std::vector<std::string> zones;
  // The cluster file lists them. Otherwise servers only report their own.
  bool zones_in_file = false;
  int later = 0;           // that may join while it runs
  int clients = 3;         // handles
  int workers = 2;         // operations at a time, of each
  int keys = 8;            // of puts, gets, deletes, compare-and-swaps
  int append_keys = 2;     // of appends and gets
  uint32_t think_ms = 20;  // between two operations of a worker, mean
  // In every kLullPeriodMs clients ask for nothing for so long, all of them.
  static constexpr uint32_t kLullPeriodMs = 8'000;
  uint32_t lull_ms = 0;
  uint32_t quiesce_after_ticks = 0;
  uint32_t value_bytes = 64;
  uint32_t delete_percent = 0;  // of the writes to keys that are put
  uint32_t cas_percent = 0;

  // Per mille of messages.
  uint32_t loss = 0;
  uint32_t duplicate = 0;
  uint32_t client_loss = 0;
  uint32_t delay_us = 300;   // one way, mean
  uint32_t jitter_us = 200;  // on top, at most
  uint64_t bytes_per_s = 0;  // of a link; 0: no limit
  uint32_t chunk_cut = 0;    // per mille of chunks of snapshots
  uint32_t chunk_repeat = 0;
  uint32_t chunk_damage = 0;

  uint64_t snapshot_entries = 10'000;
  uint64_t trailing_entries = 5'000;
  uint64_t replace_after_ticks = 0;
  bool leases = false;  // reads by lease
  bool scans = false;   // some reads are of a page of keys
  uint64_t segment_bytes = 256 << 10;
  bool encrypt = false;  // each WAL is encrypted, rotated and decrypted in turn
  bool direct = true;    // writes are durable when they return
  uint32_t gather_from = 0;
  uint32_t hold_back_ms = 0;
  uint64_t feed_keep_ms = 600'000;
  uint64_t feed_keep_bytes = 256 << 20;
  uint64_t feed_memory_bytes = 8 << 20;
  uint64_t feed_backup_bytes = uint64_t{8} << 30;
  bool await_restore = false;
  bool is_standby = false;
  // Only every second server has that setting, so new leaders build the index.
  bool mixed_key_index = false;
  uint32_t index_step_keys = 0;  // 0: the default
  uint64_t max_uncommitted_bytes = raft::Options().max_uncommitted_bytes;

  bool IndexesAllKeys(int server) const {
    return has(Fault::kKeyIndex) && (!mixed_key_index || server % 2 == 0);
  }
  bool has(Fault fault) const { return faults[static_cast<size_t>(fault)]; }
  // The key index is drawn like a fault, but is only a setting.
  size_t CountFaults() const {
    return faults.count() - (has(Fault::kKeyIndex) ? 1 : 0);
  }
  uint32_t first_group_size() const {
    return has(Fault::kGroupsOfThree) ? 3 : 5;
  }
  // Groups are formed or closed, so the planner has short waits.
  bool changes_groups() const {
    return has(Fault::kGrowth) || has(Fault::kRemovals) ||
           has(Fault::kMembers) || has(Fault::kZones) || has(Fault::kResizes);
  }
  std::string Describe() const;
};

struct Options {
  uint64_t seed = 1;
  uint32_t seconds = 60;  // of faults and calm, before the end is checked
  bool trace = false;
  std::bitset<kFaults> with;     // kinds that it has in any case
  std::bitset<kFaults> without;  // kinds that are left out
  int clients = 0;               // at most; 0: as drawn
  World* earlier = nullptr;      // see world_new_cluster.h
  bool is_standby = false;       // of `earlier`
  bool encrypt = false;
};

Profile DrawProfile(const Options& options);

}  // namespace kv739::world

#endif  // KV739_TESTS_SIMULATION_WORLD_PROFILE_H_

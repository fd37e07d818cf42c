// The kinds of faults and workloads, and which of them a world has.
//
// Every kind is drawn independently of the others, and safety is checked in
// every mix. Two kinds are kept apart only where the table has a reason.
#ifndef KV739_TESTS_SIMULATION_WORLD_KINDS_H_
#define KV739_TESTS_SIMULATION_WORLD_KINDS_H_

#include <bitset>
#include <cstdint>
#include <initializer_list>

#include "absl/strings/string_view.h"

namespace kv739::world {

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
  // stores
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
  kStandby,     // see world_standby.h
  kDemotions,   // see world_demotions.h
  kOverload,    // see world_overload.h
  kOutages,     // see world_outages.h
  kNoKeyIndex,  // the index of all keys is turned off
  kBatches,     // and updates, for the applications; see world_batches.h
  kAddresses,   // see world_addresses.h
  kLimits,      // see world_limits.h
  kTinyLimits,  // of queues, messages and caches
  kCount,
};
inline constexpr size_t kFaults = static_cast<size_t>(Fault::kCount);
absl::string_view FaultName(Fault fault);

// The mean time between two faults of this kind; 0 if it does not recur.
uint32_t MeanIntervalMs(Fault fault);

using Kinds = std::bitset<kFaults>;
Kinds KindsOf(std::initializer_list<Fault> faults);

// The result has all of `with` and what those kinds need, even if they
// conflict. Apart from these, it has none of `without`.
Kinds DrawKinds(uint64_t seed, Kinds with, const Kinds& without);

// Those of `kinds` whose checks of time and throughput apply in this mix.
Kinds TimedKinds(const Kinds& kinds);
// Whether the mix has only settings and plain requests.
bool IsFaultless(const Kinds& kinds);

}  // namespace kv739::world

#endif  // KV739_TESTS_SIMULATION_WORLD_KINDS_H_

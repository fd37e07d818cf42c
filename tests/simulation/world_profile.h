// What goes wrong in one world, and how often: drawn from its seed, so that
// worlds differ in kind. Most kinds of faults are missing in most worlds.
#ifndef KV739_TESTS_SIMULATION_WORLD_PROFILE_H_
#define KV739_TESTS_SIMULATION_WORLD_PROFILE_H_

#include <array>
#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "raft/options.h"
#include "tests/simulation/world_kinds.h"

namespace kv739::world {

class World;

struct Profile {
  Kinds faults;
  Kinds timed;  // see TimedKinds()
  // Mean time between two of a kind, in milliseconds; 0: not of this sort.
  std::array<uint32_t, kFaults> every_ms{};

  int servers = 5;  // of the cluster file
  int groups_per_five = 1;
  int loops = 1;           // of each server
  bool hash_tags = false;  // as in the cluster file
  // The server that never knows how slots move; -1: there is none.
  int old_server = -1;
  // What one page of a move holds: from one key to all of them.
  uint64_t move_page_bytes = 256 << 10;
  uint64_t move_bytes_per_s = 32 << 20;
  // By server: the size of its disk above the reserve. Others have plenty.
  std::map<int, uint64_t> small_disks;
  std::vector<uint64_t> capacities;  // by server, with kTightDisks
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
    return !has(Fault::kNoKeyIndex) && (!mixed_key_index || server % 2 == 0);
  }
  bool has(Fault fault) const { return faults[static_cast<size_t>(fault)]; }
  bool is_timed(Fault fault) const { return timed[static_cast<size_t>(fault)]; }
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
  Kinds with;                // kinds that it has in any case
  Kinds without;             // kinds that are left out
  int clients = 0;           // at most; 0: as drawn
  World* earlier = nullptr;  // see world_new_cluster.h
  bool is_standby = false;   // of `earlier`
  bool encrypt = false;
};

Profile DrawProfile(const Options& options);

}  // namespace kv739::world

#endif  // KV739_TESTS_SIMULATION_WORLD_PROFILE_H_

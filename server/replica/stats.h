// Counts that the hot path keeps for metrics: plain numbers, written by the
// owner of a loop and copied out on request. Metrics turn them into
// Prometheus families; nothing here knows Prometheus.
#ifndef KV739_SERVER_STATS_H_
#define KV739_SERVER_STATS_H_

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "kv/cluster/namespaces.h"
#include "kv/request/named_subscription.h"
#include "raft/core.h"
#include "raft/types.h"
#include "server/base/operation.h"
#include "server/membership/cluster_planner.h"
#include "server/membership/group_keeper.h"
#include "server/membership/server_health.h"
#include "server/replica/load_sample.h"
#include "server/replica/move/move_options.h"

namespace kv739::server {

// Counts in buckets whose upper bounds double, with a sum. Bucket i holds
// values <= unit * 2^i; the last one everything above.
class DoublingHistogram {
 public:
  static constexpr int kBuckets = 22;
  void Observe(uint64_t value) {
    int i = 0;
    for (uint64_t bound = 1; value > bound && i < kBuckets; bound <<= 1) ++i;
    ++counts_[i];
    sum_ += value;
  }
  void Merge(const DoublingHistogram& other) {
    for (int i = 0; i <= kBuckets; ++i) counts_[i] += other.counts_[i];
    sum_ += other.sum_;
  }
  // Not cumulative; counts()[kBuckets] is what lies above all bounds.
  const std::array<uint64_t, kBuckets + 1>& counts() const { return counts_; }
  static uint64_t UpperBound(int bucket) { return uint64_t{1} << bucket; }
  uint64_t sum() const { return sum_; }

 private:
  std::array<uint64_t, kBuckets + 1> counts_{};
  uint64_t sum_ = 0;
};

// A snapshot under way.
struct SnapshotTransferStats {
  raft::NodeId peer;  // the other end
  raft::Index index;
  uint64_t bytes = 0;  // as they travel
  uint64_t keys = 0;
  uint64_t total_bytes = 0;  // estimates
  uint64_t total_keys = 0;
  uint64_t nanos = 0;
};
// Of one direction.
struct SnapshotCounts {
  uint64_t done = 0;
  uint64_t bytes = 0;
  uint64_t nanos = 0;
  uint64_t failures = 0;  // streams that broke, snapshots thrown away
};

// An outgoing move whose slots this group no longer serves.
struct FenceStats {
  uint64_t move = 0;
  uint64_t nanos = 0;  // since this replica applied the fence, or started
};

// The prepared transaction that a leader has seen for the longest time.
struct OldestIntent {
  uint64_t ms = 0;
  raft::GroupId home;
  std::string key;    // one of those that it holds
  uint64_t keys = 0;  // with those of the other stuck transactions of `home`
};

// Expiry, transactions and watch. Counters start with the process.
struct DataModelStats {
  uint64_t expired_keys = 0;
  uint64_t prepared = 0;   // parts of transactions that hold intents
  uint64_t decisions = 0;  // that participants have not all confirmed
  uint64_t subscriptions = 0;
  uint64_t feed_bytes = 0;
  // Of a leader.
  uint64_t expiry_backlog_ms = 0;
  uint64_t transactions_across_groups = 0;
  uint64_t transaction_retries = 0;
  uint64_t lock_waiters = 0;
  std::optional<OldestIntent> oldest_intent;
  uint64_t watch_waiters = 0;
};

// Counters start with the process.
struct BackupStats {
  std::vector<kv::BackupInfo> named;  // as this replica has applied them
  // Of a leader.
  uint64_t pauses = 0;
  uint64_t paused_micros = 0;
  uint64_t broken_pauses = 0;  // that ended by themselves
};

struct ViewStats {
  // Why a view that was not closed is dropped.
  enum Reason : uint8_t { kUnused, kExpired, kDisk, kFault, kReasons };
  uint64_t open = 0;
  uint64_t oldest_ms = 0;
  uint64_t memory_bytes = 0;  // of the whole server
  std::array<uint64_t, kReasons> dropped{};
};

// The keys of one replica, and the bytes of its keys and values.
struct SizeStats {
  uint64_t keys = 0;
  uint64_t bytes = 0;
  bool exact = false;  // else estimated from a sample
  uint64_t age_ms = 0;
};

// One namespace in the whole cluster, as the groups' leaders have reported it.
struct NamespaceStats {
  std::string name;
  kv::Usage usage;
  bool counted = false;  // by all groups; otherwise `usage` is an estimate
  bool indexed =
      false;  // it is sorted, and the index of every group is complete
};

// What limits the writes of an overloaded group, as its leader sees it.
enum class Bottleneck : uint8_t { kNone, kCpu, kDisk, kLink };

struct ReplicaStats {
  raft::GroupId group;
  raft::CoreStatus core;
  uint64_t log_entries = 0;  // held: last - first + 1
  uint64_t log_bytes = 0;    // of them, in the write-ahead log
  uint64_t sessions = 0;
  uint64_t pending_proposals = 0;
  uint64_t pending_reads = 0;
  uint64_t elections_started = 0;
  uint64_t elections_won = 0;
  raft::Index snapshot_index;  // applied durably: no log is needed below it
  uint64_t compactions = 0;    // times that the log was cut
  SnapshotCounts sent;
  SnapshotCounts received;
  std::vector<SnapshotTransferStats> sending;
  std::optional<SnapshotTransferStats> receiving;
  std::string fault;  // what is wrong with this replica; empty: nothing
  // For that reason it serves nothing. Else it serves what it can, because
  // nobody has taken over yet.
  bool out_of_service = false;
  uint64_t audits = 0;               // led by this replica to an end
  uint64_t audit_mismatches = 0;     // replicas that they found wrong
  KeeperStatus keeper;               // of a leader
  PlannerStatus planner;             // of the leader of group 0
  uint64_t slots = 0;                // that the group serves
  std::optional<MoveProgress> move;  // of a leader: slots that come here
  uint64_t moves = 0;                // that this replica led to their end
  uint64_t moves_differed = 0;       // given up, since the copy was not equal
  uint64_t move_bytes = 0;           // keys and values that came with moves
  std::vector<FenceStats> fenced;
  // Incoming moves that are cut over, and that the cluster map still lists.
  std::vector<uint64_t> taken_moves;
  DataModelStats data_model;
  BackupStats backup;
  ViewStats views;
  std::vector<NamespaceStats> namespaces;  // of the leader of group 0
  std::optional<SizeStats> size;           // none until it has been measured
  bool resting = false;  // quiet, and without duties: no work per tick
  // It had data at the start, and no leader has counted on it since.
  bool catching_up = false;
  Bottleneck overload = Bottleneck::kNone;  // of a leader
  // Of a leader: the members that cannot catch up with the writers.
  std::vector<raft::NodeId> too_slow;
};

// What the owner of a loop counts.
struct LoopStats {
  // Latency in microseconds from arrival to answer, answered requests only.
  std::array<DoublingHistogram, kv::Label::kCount> latency_us;
  std::array<std::array<uint64_t, kv::kCodes.size()>, kv::Label::kCount>
      replies{};
  DoublingHistogram proposals_per_turn;
  DoublingHistogram entries_per_apply;
  DoublingHistogram reads_per_round;
  uint64_t peer_messages_received = 0;
  uint64_t peer_messages_sent = 0;
  uint64_t peer_messages_dropped = 0;  // for groups that are not here
  uint64_t apply_stalls = 0;           // times the engine could take no more
  uint64_t leader_moves = 0;           // leaderships handed over to spread them
  DoublingHistogram move_unserved_us;  // from the fence to the take-over

  void Merge(const LoopStats& other);
  // Only the requests of one action.
  void Merge(const LoopStats& other, kv::Action action);
};

// Of all loops together.
struct HostStats : LoopStats {
  std::vector<ReplicaStats> replicas;  // by group
  std::vector<SampledOperation> sample;
  uint64_t inbox_events = 0;   // waiting now
  uint64_t inbox_refused = 0;  // refused because the inbox was full
  uint64_t store_flushes = 0;  // to shorten logs
  uint64_t map_epoch = 0;
  uint32_t group_size = 0;
  bool stopping = false;
  raft::NodeId self;
  HealthStats health;
  std::vector<raft::NodeId> heard_peers;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_STATS_H_

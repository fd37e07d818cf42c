#include "server/metrics/metric_families.h"

#include <algorithm>
#include <functional>
#include <map>
#include <set>
#include <utility>

#include "absl/strings/str_cat.h"
#include "kv/request/backup_status.h"
#include "kv739/version.h"
#include "server/log/slow_log.h"

namespace kv739::server {
namespace {

using prometheus::ClientMetric;
using prometheus::MetricFamily;
using prometheus::MetricType;
using Labels = std::vector<ClientMetric::Label>;

constexpr double kMicrosecond = 1e-6;

Labels GroupLabel(raft::GroupId group) {
  return {{"group", absl::StrCat(group.value())}};
}

// The entries that replicas propose for themselves are not requests.
bool IsRequestLabel(kv::Label label) {
  return label.action != kv::Action::kControl &&
         label.action != kv::Action::kDecide;
}

// By name. A backup that is not continuous counts from its first restore point
// on, so that a run that fails does not look like a recent backup.
std::map<std::string, kv::BackupInfo> MergeBackups(
    const std::vector<ReplicaStats>& replicas) {
  std::map<std::string, kv::BackupInfo> merged;
  for (const ReplicaStats& replica : replicas) {
    const bool up_to_date =
        replica.core.soft.leader && !replica.receiving && replica.fault.empty();
    for (kv::BackupInfo backup : replica.backup.named) {
      if (backup.point_unix_ms == 0 &&
          backup.mode != kv::BackupInfo::Mode::kContinuous) {
        continue;
      }
      backup.chain_lost = backup.chain_lost && up_to_date;
      const auto [known, is_new] = merged.try_emplace(backup.name, backup);
      if (!is_new && kv::Supersedes(backup, known->second)) {
        known->second = std::move(backup);
      }
    }
  }
  return merged;
}

// Adds samples to one family.
class Family {
 public:
  Family(std::vector<MetricFamily>* out, MetricType type, std::string name,
         std::string help)
      : out_(out) {
    family_.type = type;
    family_.name = std::move(name);
    family_.help = std::move(help);
  }
  ~Family() {
    if (!family_.metric.empty()) out_->push_back(std::move(family_));
  }
  Family(const Family&) = delete;
  Family& operator=(const Family&) = delete;

  void Add(Labels labels, double value) {
    ClientMetric metric;
    metric.label = std::move(labels);
    if (family_.type == MetricType::Counter) {
      metric.counter.value = value;
    } else {
      metric.gauge.value = value;
    }
    family_.metric.push_back(std::move(metric));
  }

  // `counts` are not cumulative; bounds and sum are in `unit`.
  void AddHistogram(
      Labels labels,
      const std::array<uint64_t, DoublingHistogram::kBuckets + 1>& counts,
      uint64_t sum, double unit) {
    ClientMetric metric;
    metric.label = std::move(labels);
    uint64_t cumulative = 0;
    for (int i = 0; i < DoublingHistogram::kBuckets; ++i) {
      cumulative += counts[i];
      metric.histogram.bucket.push_back(
          {cumulative,
           unit * static_cast<double>(DoublingHistogram::UpperBound(i))});
    }
    // The serializer adds the +Inf bucket from the count.
    metric.histogram.sample_count =
        cumulative + counts[DoublingHistogram::kBuckets];
    metric.histogram.sample_sum = unit * static_cast<double>(sum);
    family_.metric.push_back(std::move(metric));
  }

 private:
  std::vector<MetricFamily>* const out_;
  MetricFamily family_;
};

// `core` is a leader's. A voter that is behind has failed.
int64_t FailuresTolerated(const raft::CoreStatus& core) {
  const auto margin = [&core](const std::vector<raft::NodeId>& voters) {
    const int64_t failed =
        std::ranges::count_if(core.peers, [&](const raft::PeerProgress& peer) {
          return peer.behind && std::ranges::binary_search(voters, peer.id);
        });
    return std::max<int64_t>(0, (std::ssize(voters) - 1) / 2 - failed);
  };
  const raft::Configuration& members = core.configuration;
  return members.joint()
             ? std::min(margin(members.voters), margin(members.outgoing))
             : margin(members.voters);
}

class Builder {
 public:
  explicit Builder(const std::function<std::string(raft::NodeId)>& address_of)
      : address_of_(address_of) {}

  std::vector<MetricFamily> Build(const MetricsSource& source) {
    Gauge("raft_node_health",
          "1 if the server responds and its disk makes progress, otherwise 0.",
          source.healthy ? 1 : 0);
    Gauge("kv739_ready", "1 if /readyz succeeds, otherwise 0.", source.ready);
    Family(&out_, MetricType::Gauge, "kv739_build_info",
           "Always 1; the labels identify the build.")
        .Add({{"version", kVersion}, {"revision", kGitRevision}}, 1);
    Counter("kv739_host_stats_timeouts_total",
            "Scrapes that timed out waiting for replica statistics.",
            source.host_timeouts);
    if (source.host) {
      Replicas(source.host->replicas);
      Sizes(source.host->replicas);
      DataModel(source.host->replicas);
      Backups(source.host->replicas, source.now_unix_ms);
      Views(source.host->replicas);
      Namespaces(source.host->replicas, source.namespaces);
      Requests(*source.host);
      Host(*source.host);
      Impairments(*source.host);
      Overloads(source.host->replicas);
    }
    {
      Family family(
          &out_, MetricType::Gauge, "kv739_stranger",
          "1 for each host with a server of another cluster, or a copy of a "
          "member, that this server has met in the last 10 s.");
      for (const auto& [host, sentence] : source.condition.strangers)
        family.Add({{"host", host}}, 1);
    }
    Restore(source.restore);
    if (source.wal) Wal(*source.wal);
    if (source.syncs) Syncs(*source.syncs);
    Peers(source.peers);
    SlowRequests(source.condition.slow_requests);
    Gauge("kv739_store_bytes", "Size of the store's files.",
          source.condition.store_bytes);
    Counter("kv739_store_reclaimed_bytes_total",
            "Disk space freed by compacting the whole store.",
            source.condition.reclaimed_bytes);
    Gauge("kv739_encryption_enabled", "1 if new data files are encrypted.",
          source.condition.encryption.key_id.empty() ? 0 : 1);
    Gauge("kv739_encryption_pending_bytes",
          "Size of the data files that are not yet stored as "
          "encryption.key_file requires.",
          source.condition.encryption.pending_bytes);
    if (source.condition.disk) Disk(*source.condition.disk);
    if (source.condition.files_for_clients != 0) {
      Gauge("kv739_client_max_fds",
            "Number of open file descriptors above which client connections "
            "are rejected.",
            source.condition.files_for_clients);
    }
    if (source.condition.security.expires_unix != 0) {
      Gauge("kv739_certificate_expires_timestamp_seconds",
            "The earliest expiry in this server's certificate chain, in Unix "
            "time.",
            source.condition.security.expires_unix);
    }
    if (source.condition.token_expires_unix != 0) {
      Gauge("kv739_token_expires_timestamp_seconds",
            "The earliest expiry of an access token, in seconds since 1970.",
            source.condition.token_expires_unix);
    }
    if (source.condition.groups_at_zone_risk) {
      Gauge("kv739_groups_at_zone_risk",
            "Groups that have at least half of their voters in one zone.",
            *source.condition.groups_at_zone_risk);
    }
    if (const auto groups = source.condition.groups_at_host_risk) {
      Family(&out_, MetricType::Gauge, "kv739_groups_at_host_risk",
             "Groups that have at least half of their voters on this host.")
          .Add({{"host", source.condition.host}}, static_cast<double>(*groups));
    }
    if (source.refused_clients) {
      Counter("kv739_clients_refused_total",
              "Client connections rejected because too many files were open.",
              *source.refused_clients);
    }
    if (source.requests != nullptr) {
      FrontEnds(*source.requests);
      NamespaceLoad(source.requests->accounts);
    }
    if (source.redis != nullptr) Redis(*source.redis);
    Counter("kv739_log_lines_dropped_total",
            "Server log lines dropped because the output was not being read.",
            source.log_lines_dropped);
    if (source.process) Process(*source.process);
    return std::move(out_);
  }

 private:
  template <typename T>
  void Gauge(const char* name, const char* help, T value) {
    Family(&out_, MetricType::Gauge, name, help)
        .Add({}, static_cast<double>(value));
  }
  template <typename T>
  void Counter(const char* name, const char* help, T value) {
    Family(&out_, MetricType::Counter, name, help)
        .Add({}, static_cast<double>(value));
  }
  // `counts` by kv::Label::index() and kv::Code.
  template <typename T>
  void ByOutcome(const char* name, const char* help, const T& counts) {
    Family family(&out_, MetricType::Counter, name, help);
    for (const kv::Label label : kv::AllLabels()) {
      if (!IsRequestLabel(label)) continue;
      for (const kv::Code code : kv::kCodes) {
        const uint64_t count = counts[label.index()][static_cast<size_t>(code)];
        // The later codes are rare here, and appear with their first use.
        if (count == 0 && code > kv::Code::kDenied) continue;
        family.Add({{"op", label.name()}, {"code", kv::Describe(code).name}},
                   static_cast<double>(count));
      }
    }
  }
  void Histogram(const char* name, const char* help,
                 const DoublingHistogram& h) {
    Family(&out_, MetricType::Histogram, name, help)
        .AddHistogram({}, h.counts(), h.sum(), 1);
  }

  // One sample per replica, labelled by its group.
  template <typename F>
  void PerGroup(const std::vector<ReplicaStats>& replicas, MetricType type,
                const char* name, const char* help, F value) {
    Family family(&out_, type, name, help);
    for (const ReplicaStats& replica : replicas) {
      family.Add(GroupLabel(replica.group),
                 static_cast<double>(std::invoke(value, replica)));
    }
  }

  template <typename F>
  void PerLeader(const std::vector<ReplicaStats>& replicas, const char* name,
                 const char* help, F value) {
    Family family(&out_, MetricType::Gauge, name, help);
    for (const ReplicaStats& replica : replicas) {
      if (replica.core.soft.role != raft::Role::kLeader) continue;
      family.Add(GroupLabel(replica.group),
                 static_cast<double>(value(replica.core)));
    }
  }

  // Of several at one address the one that was heard from last.
  std::map<std::string, const raft::PeerProgress*> ByAddress(
      const std::vector<raft::PeerProgress>& peers) const {
    std::map<std::string, const raft::PeerProgress*> newest;
    const auto age = [](const raft::PeerProgress& peer) {
      return std::make_pair(peer.silent_ticks, !peer.learner);
    };
    for (const raft::PeerProgress& peer : peers) {
      const raft::PeerProgress*& known = newest[address_of_(peer.id)];
      if (known == nullptr || age(peer) < age(*known)) known = &peer;
    }
    return newest;
  }

  void Replicas(const std::vector<ReplicaStats>& replicas);
  void Snapshots(const std::vector<ReplicaStats>& replicas);
  void Sizes(const std::vector<ReplicaStats>& replicas);
  void NamespaceLoad(const NamespaceAccounts& accounts);
  void SlowRequests(const SlowLog::Counts& counts);
  void DataModel(const std::vector<ReplicaStats>& replicas);
  void Backups(const std::vector<ReplicaStats>& replicas, uint64_t now_unix_ms);
  void Views(const std::vector<ReplicaStats>& replicas);
  void Namespaces(const std::vector<ReplicaStats>& replicas,
                  const kv::Namespaces& namespaces);
  void Restore(const kv::RestoreState& state);
  void Requests(const HostStats& host);
  void FrontEnds(const RequestCounts& counts);
  void Redis(const RedisCounts& counts);
  void Host(const HostStats& host);
  void Impairments(const HostStats& host);
  void Overloads(const std::vector<ReplicaStats>& replicas);
  void Wal(const wal::WalStats& wal);
  void Syncs(const SyncMonitor::Snapshot& syncs);
  void Peers(const std::vector<PeerConnectionStats>& peers);
  void Disk(const Condition::Disk& disk);
  void Process(const ProcessStats& process);

  const std::function<std::string(raft::NodeId)>& address_of_;
  std::vector<MetricFamily> out_;
};

void Builder::Replicas(const std::vector<ReplicaStats>& replicas) {
  using R = ReplicaStats;
  constexpr auto kGauge = MetricType::Gauge;
  constexpr auto kCounter = MetricType::Counter;
  {
    Family lag(&out_, kGauge, "raft_replication_lag",
               "Entries of the leader's Raft log that a peer has not "
               "acknowledged; leaders only, and absent while it is unknown.");
    for (const R& replica : replicas) {
      if (replica.core.soft.role != raft::Role::kLeader) continue;
      for (const auto& [address, peer] : ByAddress(replica.core.peers)) {
        const uint64_t last = replica.core.last_index.value();
        const uint64_t match = peer->match.value();
        // A new leader knows a peer's log only when the peer has responded.
        if (match == 0 && !(peer->needs_snapshot && peer->recently_active))
          continue;
        Labels labels = GroupLabel(replica.group);
        labels.push_back({"peer", address});
        lag.Add(std::move(labels),
                static_cast<double>(last > match ? last - match : 0));
      }
    }
  }
  PerLeader(replicas, "kv739_group_voters",
            "Voters of the group; leaders only.",
            [](const raft::CoreStatus& core) {
              return core.configuration.voters.size();
            });
  PerLeader(replicas, "kv739_group_failures_tolerated",
            "How many more voters the group can lose and keep a majority; "
            "leaders only.",
            FailuresTolerated);
  PerGroup(replicas, kGauge, "raft_term", "Current term.",
           [](const R& r) { return r.core.hard.term.value(); });
  PerGroup(replicas, kGauge, "raft_state", "0 follower, 1 candidate, 2 leader.",
           [](const R& r) { return static_cast<int>(r.core.soft.role); });
  PerGroup(replicas, kGauge, "raft_log_size",
           "Entries in the Raft log after the snapshot.", &R::log_entries);
  PerGroup(replicas, kGauge, "raft_committed_index",
           "Highest index that this replica knows to be committed.",
           [](const R& r) { return r.core.commit.value(); });
  PerGroup(replicas, kGauge, "kv739_applied_index",
           "Index of the last entry applied to the state machine.",
           [](const R& r) { return r.core.applied.value(); });
  PerGroup(replicas, kGauge, "kv739_durable_index",
           "Index of the last entry that is on this server's disk.",
           [](const R& r) { return r.core.durable.value(); });
  PerGroup(replicas, kGauge, "kv739_last_log_index",
           "Index of the last entry in the Raft log.",
           [](const R& r) { return r.core.last_index.value(); });
  Snapshots(replicas);
  PerGroup(replicas, kGauge, "kv739_leader_known",
           "1 if this replica knows the leader of its term.",
           [](const R& r) { return r.core.soft.leader ? 1 : 0; });
  PerGroup(replicas, kGauge, "kv739_sessions", "Open client sessions.",
           &R::sessions);
  PerGroup(replicas, kGauge, "kv739_pending_proposals",
           "Writes waiting for a response.", &R::pending_proposals);
  PerGroup(replicas, kGauge, "kv739_pending_reads",
           "Reads waiting for a response.", &R::pending_reads);
  PerGroup(replicas, kCounter, "kv739_elections_started_total",
           "Elections that this replica has started.", &R::elections_started);
  PerGroup(replicas, kCounter, "kv739_elections_won_total",
           "Elections that this replica has won.", &R::elections_won);
  PerGroup(replicas, kCounter, "kv739_audits_total",
           "Consistency checks that this replica completed as leader.",
           &R::audits);
  PerGroup(replicas, kCounter, "kv739_audit_mismatches_total",
           "Replicas found inconsistent or unreadable by consistency checks "
           "that this replica led.",
           &R::audit_mismatches);
  PerGroup(replicas, kGauge, "kv739_slots", "Slots that the group serves.",
           &R::slots);
  PerGroup(replicas, kCounter, "kv739_moves_total",
           "Slot moves into the group that completed while this replica was "
           "its leader.",
           &R::moves);
  PerGroup(replicas, kCounter, "kv739_move_bytes_total",
           "Bytes of keys and values received in slot moves.", &R::move_bytes);
  PerGroup(replicas, kCounter, "kv739_moves_differed_total",
           "Slot moves into the group that were aborted because the copy did "
           "not match the source.",
           &R::moves_differed);
  PerGroup(replicas, kGauge, "kv739_move_stalled_seconds",
           "Time since the incoming slot move last made progress.",
           [](const R& r) {
             return r.move && !r.move->aborted
                        ? static_cast<double>(r.move->stalled_ms) / 1000
                        : 0;
           });
  PerGroup(replicas, kGauge, "kv739_move_fenced_seconds",
           "Time since the group stopped serving the slots of its oldest "
           "unfinished outgoing move.",
           [](const R& r) {
             uint64_t nanos = 0;
             for (const FenceStats& fence : r.fenced) {
               nanos = std::max(nanos, fence.nanos);
             }
             return static_cast<double>(nanos) * 1e-9;
           });
  Family moves(&out_, kGauge, "kv739_moves",
               "Slot moves into groups that this server leads, by state.");
  for (const R& replica : replicas) {
    if (replica.core.soft.role != raft::Role::kLeader) continue;
    for (const bool changes : {false, true}) {
      Labels labels = GroupLabel(replica.group);
      labels.push_back({"state", changes ? "follows" : "copies"});
      moves.Add(std::move(labels), replica.move && !replica.move->aborted &&
                                           replica.move->changes == changes
                                       ? 1
                                       : 0);
    }
  }
}

void Builder::Snapshots(const std::vector<ReplicaStats>& replicas) {
  using R = ReplicaStats;
  constexpr auto kGauge = MetricType::Gauge;
  constexpr auto kCounter = MetricType::Counter;
  PerGroup(replicas, kGauge, "kv739_snapshot_index",
           "Index up to which the state is durable without the Raft log.",
           [](const R& r) { return r.snapshot_index.value(); });
  PerGroup(replicas, kGauge, "kv739_log_start_index",
           "Index up to which the Raft log has been truncated.",
           [](const R& r) {
             const uint64_t first = r.core.first_index.value();
             return first == 0 ? 0 : first - 1;
           });
  PerGroup(replicas, kCounter, "kv739_log_compactions_total",
           "Raft log truncations.", &R::compactions);
  PerGroup(replicas, kGauge, "kv739_replica_fault",
           "1 while this replica has a fault: its state is suspect, corrupt or "
           "being rebuilt, or it cannot apply entries.",
           [](const R& r) { return r.fault.empty() ? 0 : 1; });
  PerGroup(replicas, kGauge, "kv739_replica_out_of_service",
           "1 while this replica serves no requests because of a fault.",
           [](const R& r) { return r.out_of_service ? 1 : 0; });
  PerGroup(replicas, kCounter, "kv739_snapshots_sent_total",
           "Snapshots sent completely.",
           [](const R& r) { return r.sent.done; });
  PerGroup(replicas, kCounter, "kv739_snapshots_received_total",
           "Snapshots received and installed.",
           [](const R& r) { return r.received.done; });
  // Both directions of one count, in one family.
  const auto both = [&](MetricType type, const char* name, const char* help,
                        auto sent, auto received) {
    Family family(&out_, type, name, help);
    for (const R& replica : replicas) {
      Labels labels = GroupLabel(replica.group);
      labels.push_back({"direction", "sent"});
      family.Add(labels, static_cast<double>(sent(replica)));
      labels.back().value = "received";
      family.Add(std::move(labels), static_cast<double>(received(replica)));
    }
  };
  both(
      kCounter, "kv739_snapshot_bytes_total",
      "Snapshot bytes transferred over the network.",
      [](const R& r) { return r.sent.bytes; },
      [](const R& r) { return r.received.bytes; });
  both(
      kCounter, "kv739_snapshot_failures_total",
      "Snapshot transfers that were interrupted, and snapshots that could not "
      "be installed.",
      [](const R& r) { return r.sent.failures; },
      [](const R& r) { return r.received.failures; });
  both(
      kCounter, "kv739_snapshot_seconds_total",
      "Seconds spent sending snapshots, or receiving and installing them.",
      [](const R& r) { return static_cast<double>(r.sent.nanos) * 1e-9; },
      [](const R& r) { return static_cast<double>(r.received.nanos) * 1e-9; });
  both(
      kGauge, "kv739_snapshot_transfers", "Snapshot transfers in progress.",
      [](const R& r) { return r.sending.size(); },
      [](const R& r) { return r.receiving ? 1 : 0; });
}

void Builder::Sizes(const std::vector<ReplicaStats>& replicas) {
  const auto add = [&](const char* name, const char* help, auto value) {
    Family family(&out_, MetricType::Gauge, name, help);
    for (const ReplicaStats& replica : replicas) {
      if (!replica.size) continue;
      family.Add(GroupLabel(replica.group),
                 static_cast<double>(std::invoke(value, *replica.size)));
    }
  };
  add("kv739_keys", "Keys in this replica of the group.", &SizeStats::keys);
  add("kv739_key_value_bytes",
      "Bytes of the keys and values in this replica, before compression.",
      &SizeStats::bytes);
  add("kv739_keys_exact",
      "1 if the keys and bytes were counted, 0 if they were estimated.",
      &SizeStats::exact);
}

void Builder::SlowRequests(const SlowLog::Counts& counts) {
  Family family(&out_, MetricType::Counter, "kv739_slow_requests_total",
                "Requests that took log.slow_request_ms or longer, by their "
                "longest phase.");
  for (size_t phase = 0; phase < counts.size(); ++phase) {
    family.Add({{"phase", PhaseName(static_cast<Phase>(phase))}},
               static_cast<double>(counts[phase]));
  }
}

void Builder::DataModel(const std::vector<ReplicaStats>& replicas) {
  using D = DataModelStats;
  constexpr auto kGauge = MetricType::Gauge;
  constexpr auto kCounter = MetricType::Counter;
  const auto add = [&](MetricType type, const char* name, const char* help,
                       auto value) {
    PerGroup(replicas, type, name, help, [value](const ReplicaStats& r) {
      return std::invoke(value, r.data_model);
    });
  };
  const auto seconds = [](uint64_t ms) {
    return static_cast<double>(ms) / 1000;
  };
  add(kCounter, "kv739_expired_keys_total",
      "Keys that this replica removed because their time to live had ended.",
      &D::expired_keys);
  add(kGauge, "kv739_expiry_backlog_seconds",
      "How far the leader is behind in removing expired keys.",
      [&](const D& d) { return seconds(d.expiry_backlog_ms); });
  add(kCounter, "kv739_transactions_across_groups_total",
      "Transactions across groups that this replica coordinated as leader.",
      &D::transactions_across_groups);
  add(kCounter, "kv739_transaction_retries_total",
      "Attempts that this replica repeated for transactions across groups.",
      &D::transaction_retries);
  add(kGauge, "kv739_transactions_prepared",
      "Transactions that hold keys of this group until their home group "
      "reports the outcome.",
      &D::prepared);
  add(kGauge, "kv739_transaction_decisions",
      "Outcomes that this group keeps until the other groups confirm them.",
      &D::decisions);
  add(kGauge, "kv739_transaction_lock_waiters",
      "Requests that wait at the leader for keys that a transaction holds.",
      &D::lock_waiters);
  add(kGauge, "kv739_transaction_oldest_intent_seconds",
      "How long the leader has seen the oldest prepared transaction hold its "
      "keys.",
      [&](const D& d) {
        return seconds(d.oldest_intent ? d.oldest_intent->ms : 0);
      });
  add(kGauge, "kv739_watch_subscriptions",
      "Keys and prefixes for which the group records events.",
      &D::subscriptions);
  add(kGauge, "kv739_watch_feed_bytes",
      "Size of the events that the group keeps for watchers.", &D::feed_bytes);
  add(kGauge, "kv739_watch_waiting_requests",
      "Watch requests that wait at the leader for an event.",
      &D::watch_waiters);
}

void Builder::Backups(const std::vector<ReplicaStats>& replicas,
                      uint64_t now_unix_ms) {
  using B = kv::BackupInfo;
  using R = ReplicaStats;
  constexpr auto kCounter = MetricType::Counter;
  const std::map<std::string, B> backups = MergeBackups(replicas);
  const auto per_name = [&](const char* name, const char* help, auto value) {
    Family family(&out_, MetricType::Gauge, name, help);
    for (const auto& [backup_name, backup] : backups) {
      family.Add({{"name", backup_name}}, value(backup));
    }
  };
  per_name("kv739_backup_age_seconds",
           "Age of the backup's newest restore point or, if a continuous "
           "backup has none yet, the time since it began.",
           [&](const B& b) { return kv::BackupAgeSeconds(b, now_unix_ms); });
  per_name("kv739_backup_continuous",
           "1 if kv739 backup follow writes the backup.",
           [](const B& b) { return b.mode == B::Mode::kContinuous ? 1 : 0; });
  per_name("kv739_backup_chain_lost",
           "1 if a group on this server has deleted events that the backup had "
           "not saved.",
           [](const B& b) { return b.chain_lost ? 1 : 0; });
  for (Family delayed(&out_, MetricType::Gauge, "kv739_backup_delayed",
                      "1 while the backup's program reports why it is late.");
       const auto& [name, backup] : backups) {
    const std::string reason = kv::DelayOf(backup);
    if (!reason.empty()) delayed.Add({{"name", name}, {"reason", reason}}, 1);
  }
  PerGroup(replicas, kCounter, "kv739_backup_pauses_total",
           "Times that this replica, as leader, paused writes for a cut.",
           [](const R& r) { return r.backup.pauses; });
  PerGroup(replicas, kCounter, "kv739_backup_paused_seconds_total",
           "Time for which this replica, as leader, paused writes for cuts.",
           [](const R& r) {
             return static_cast<double>(r.backup.paused_micros) * kMicrosecond;
           });
  PerGroup(replicas, kCounter, "kv739_backup_broken_pauses_total",
           "Pauses that reached their time limit, so that the cut failed.",
           [](const R& r) { return r.backup.broken_pauses; });
}

void Builder::Views(const std::vector<ReplicaStats>& replicas) {
  using R = ReplicaStats;
  PerGroup(replicas, MetricType::Gauge, "kv739_views",
           "Views that this replica has.",
           [](const R& r) { return r.views.open; });
  PerGroup(replicas, MetricType::Gauge, "kv739_view_oldest_seconds",
           "Age of this replica's oldest view.", [](const R& r) {
             return static_cast<double>(r.views.oldest_ms) / 1000;
           });
  if (replicas.empty()) return;
  Family(&out_, MetricType::Gauge, "kv739_view_memory_bytes",
         "Write buffers that only views still need.")
      .Add({}, static_cast<double>(replicas.front().views.memory_bytes));
  Family dropped(&out_, MetricType::Counter, "kv739_views_dropped_total",
                 "Views that this replica dropped before they were closed.");
  constexpr std::array<const char*, ViewStats::kReasons> kReasons = {
      "unused", "expired", "disk", "fault"};
  for (const R& r : replicas) {
    for (size_t n = 0; n < kReasons.size(); ++n) {
      Labels labels = GroupLabel(r.group);
      labels.push_back({"reason", kReasons[n]});
      dropped.Add(std::move(labels), static_cast<double>(r.views.dropped[n]));
    }
  }
}

// Only the leader of group 0 has the usage, so each series has one source.
void Builder::Namespaces(const std::vector<ReplicaStats>& replicas,
                         const kv::Namespaces& namespaces) {
  const auto gauge = [this](const char* name, const char* help) {
    return Family(&out_, MetricType::Gauge, name, help);
  };
  Family keys = gauge("kv739_namespace_keys", "Keys in the namespace.");
  Family bytes = gauge("kv739_namespace_bytes",
                       "Size of the namespace's keys and values, counted once "
                       "for all replicas.");
  Family max_keys =
      gauge("kv739_namespace_max_keys", "The namespace's quota of keys.");
  Family max_bytes =
      gauge("kv739_namespace_max_bytes", "The namespace's quota of bytes.");
  Family full = gauge("kv739_namespace_full",
                      "1 while the namespace rejects writes because it has "
                      "reached a quota.");
  Family indexed = gauge("kv739_namespace_index_ready",
                         "1 if the index of the sorted namespace is complete "
                         "in all groups.");
  for (const ReplicaStats& replica : replicas) {
    for (const NamespaceStats& stats : replica.namespaces) {
      const kv::Namespace* const one =
          kv::FindNamespace(namespaces, stats.name);
      if (one == nullptr) continue;
      const auto add = [one](Family& family, uint64_t value) {
        family.Add({{"name", one->name}}, static_cast<double>(value));
      };
      add(keys, stats.usage.keys);
      add(bytes, stats.usage.bytes);
      add(full, one->full ? 1 : 0);
      if (one->max_keys != 0) add(max_keys, one->max_keys);
      if (one->max_bytes != 0) add(max_bytes, one->max_bytes);
      if (one->sorted) add(indexed, stats.indexed ? 1 : 0);
    }
  }
}

void Builder::NamespaceLoad(const NamespaceAccounts& accounts) {
  Family keys(&out_, MetricType::Counter, "kv739_namespace_used_keys_total",
              "Keys that this server's clients have read and written.");
  Family bytes(&out_, MetricType::Counter, "kv739_namespace_used_bytes_total",
               "Bytes of the requests and results of this server's clients.");
  Family limited(&out_, MetricType::Counter, "kv739_namespace_limited_total",
                 "Requests that a rate limit has rejected or delayed.");
  for (const NamespaceAccount::Report& used : accounts.Used(/*now_nanos=*/0)) {
    const Labels name = {{"name", used.name}};
    keys.Add(name, static_cast<double>(used.total.keys));
    bytes.Add(name, static_cast<double>(used.total.bytes));
    limited.Add(name, static_cast<double>(used.total.limited));
  }
}

void Builder::Restore(const kv::RestoreState& state) {
  const kv::Standby& standby = state.standby;
  if (standby.follows()) {
    Gauge("kv739_standby_point_timestamp_seconds",
          "Date of the standby's restore point; 0 while it is rebuilt.",
          static_cast<double>(standby.unix_ms) / 1000);
    Gauge("kv739_standby_verified_timestamp_seconds",
          "Date of the last point at which its keys matched the backup's.",
          static_cast<double>(standby.verified_unix_ms) / 1000);
    Family delayed(&out_, MetricType::Gauge, "kv739_standby_delayed",
                   "1 while the standby's program reports why it is late.");
    const std::string reason = absl::CHexEscape(standby.delay);
    if (!reason.empty()) delayed.Add({{"reason", reason}}, 1);
  }
  Gauge("kv739_standby_switching",
        "1 while a demotion or an unfinished promotion keeps keys closed.",
        standby.demoted || (standby.promoted && standby.follows()) ? 1 : 0);
  Gauge("kv739_restore_in_progress",
        "1 while an unfinished restore keeps keys closed.",
        state.running && !standby.follows() ? 1 : 0);
  Gauge("kv739_restore_written_slots",
        "Slots of the backup, out of 4096, that the unfinished restore has "
        "written.",
        state.running ? state.running->next_slot : 0);
  Gauge("kv739_restore_awaited",
        "1 while a cluster created with --await-restore serves no keys.",
        state.awaited ? 1 : 0);
  Gauge("kv739_lost_slots",
        "Slots that are closed because their data was lost with a group.",
        state.lost_slots.size());
}

void Builder::Requests(const HostStats& host) {
  {
    Family latency(&out_, MetricType::Histogram, "raft_request_latency_seconds",
                   "Time from the arrival of a request to its response.");
    for (const kv::Label label : kv::AllLabels()) {
      if (!IsRequestLabel(label) || label.IsLongPoll()) continue;
      const size_t op = label.index();
      latency.AddHistogram({{"op", label.name()}}, host.latency_us[op].counts(),
                           host.latency_us[op].sum(), kMicrosecond);
    }
  }
  ByOutcome("kv739_requests_total",
            "Completed requests, by operation and outcome.", host.replies);
}

void Builder::FrontEnds(const RequestCounts& counts) {
  {
    Family family(&out_, MetricType::Counter, "kv739_frontend_requests_total",
                  "Requests for keys, by front end and status.");
    for (size_t front_end = 0; front_end < kFrontEndNames.size(); ++front_end) {
      for (const kv::Code code : kv::kCodes) {
        family.Add({{"frontend", kFrontEndNames[front_end]},
                    {"status", kv::Describe(code).name}},
                   static_cast<double>(
                       counts.answered[front_end][static_cast<size_t>(code)]));
      }
    }
  }
  {
    Family family(&out_, MetricType::Counter, "kv739_http_responses_total",
                  "HTTP responses on both ports, by status.");
    for (size_t status = 0; status < counts.http_statuses.size(); ++status) {
      const uint64_t count = counts.http_statuses[status];
      if (count == 0 && status != 200) continue;
      family.Add({{"status", std::to_string(status)}},
                 static_cast<double>(count));
    }
  }
  ByOutcome("kv739_forwarded_calls_total",
            "Unary calls forwarded to other servers, by operation and outcome.",
            counts.forwarded);
  Gauge("kv739_forwarded_calls", "Forwarded calls in flight.",
        counts.forwarding.load());
}

void Builder::Redis(const RedisCounts& counts) {
  Gauge("kv739_redis_connections", "Open connections of Redis clients.",
        counts.connections.load());
  Counter("kv739_redis_connections_refused_total",
          "Connections of Redis clients rejected because too many were open.",
          counts.refused_connections.load());
  Counter("kv739_redis_commands_total", "Commands received from Redis clients.",
          counts.commands.load());
  Family family(&out_, MetricType::Counter,
                "kv739_redis_unknown_commands_total",
                "Redis commands that are not supported, by name.");
  for (const auto& [name, count] : counts.unknown()) {
    family.Add({{"command", name}}, static_cast<double>(count));
  }
  Family limits(&out_, MetricType::Counter, "kv739_redis_limit_errors_total",
                "Redis commands and scripts that have ended at a limit.");
  for (size_t n = 0; n < RedisCounts::kLimits.size(); ++n) {
    limits.Add({{"limit", RedisCounts::kLimits[n]}},
               static_cast<double>(counts.limit_errors[n].load()));
  }
}

void Builder::Impairments(const HostStats& host) {
  std::set<std::pair<std::string, std::string>> found;
  if (host.health.slow_disk) found.emplace(address_of_(host.self), "slow_disk");
  if (host.health.slow_link) found.emplace(address_of_(host.self), "slow_link");
  if (host.health.cut_off) found.emplace(address_of_(host.self), "cut_off");
  for (const auto& [peer, why] : host.health.unreachable) {
    if (!host.health.cut_off) found.emplace(address_of_(peer), "unreachable");
  }
  for (const ReplicaStats& replica : host.replicas) {
    for (const raft::PeerProgress& peer : replica.core.peers) {
      if (peer.behind && peer.recently_active && !peer.learner)
        found.emplace(address_of_(peer.id), "behind");
    }
    for (const raft::NodeId member : replica.too_slow)
      found.emplace(address_of_(member), "too_slow");
  }
  Family family(&out_, MetricType::Gauge, "kv739_member_impaired",
                "1 for each running member that does not do its work, as this "
                "server sees it.");
  for (const auto& [member, reason] : found)
    family.Add({{"member", member}, {"reason", reason}}, 1);
}

void Builder::Overloads(const std::vector<ReplicaStats>& replicas) {
  Family family(&out_, MetricType::Gauge, "kv739_group_overloaded",
                "1 while the group rejects writes because this resource of its "
                "leader is at its limit; leaders only.");
  for (const ReplicaStats& replica : replicas) {
    if (replica.core.soft.role != raft::Role::kLeader) continue;
    for (const auto& [limit, name] : {std::pair(Bottleneck::kCpu, "cpu"),
                                      std::pair(Bottleneck::kDisk, "disk"),
                                      std::pair(Bottleneck::kLink, "link")}) {
      Labels labels = GroupLabel(replica.group);
      labels.push_back({"limit", name});
      family.Add(std::move(labels), replica.overload == limit ? 1 : 0);
    }
  }
}

void Builder::Host(const HostStats& host) {
  Counter("kv739_store_flushes_total",
          "Store flushes started so that Raft logs can be truncated.",
          host.store_flushes);
  Gauge("kv739_map_epoch", "Epoch of the cluster map in use.", host.map_epoch);
  Gauge("kv739_cluster_group_size", "Voters that a group is filled up to.",
        host.group_size);
  Gauge("kv739_stopping", "1 while the server is shutting down gracefully.",
        host.stopping ? 1 : 0);
  Gauge("kv739_groups", "Groups with a replica on this server.",
        host.replicas.size());
  Gauge("kv739_quiet_groups",
        "Groups whose replica on this server is quiescent because the group is "
        "idle.",
        std::count_if(host.replicas.begin(), host.replicas.end(),
                      [](const ReplicaStats& r) { return r.resting; }));
  Gauge("kv739_inbox_events", "Requests and messages queued for an event loop.",
        host.inbox_events);
  Counter(
      "kv739_inbox_refused_total",
      "Requests and messages rejected because an event loop's queue was full.",
      host.inbox_refused);
  Counter("kv739_raft_messages_received_total",
          "Raft messages received from peers.", host.peer_messages_received);
  Counter("kv739_raft_messages_sent_total",
          "Raft messages passed to the transport.", host.peer_messages_sent);
  Counter("kv739_raft_messages_dropped_total",
          "Raft messages received for groups that are not on this server.",
          host.peer_messages_dropped);
  Counter("kv739_apply_stalls_total",
          "Times that applying entries had to wait for the storage engine.",
          host.apply_stalls);
  Counter("kv739_leader_moves_total",
          "Leadership transfers made to balance leaders across servers.",
          host.leader_moves);
  Family(&out_, MetricType::Histogram, "kv739_move_unserved_seconds",
         "Time from the fence of a slot move to its cutover, during which its "
         "slots are not served.")
      .AddHistogram({}, host.move_unserved_us.counts(),
                    host.move_unserved_us.sum(), kMicrosecond);
  Histogram("kv739_proposals_per_turn",
            "Writes of one group proposed together.", host.proposals_per_turn);
  Histogram("kv739_entries_per_apply", "Entries applied in one batch.",
            host.entries_per_apply);
  Histogram("kv739_reads_per_round",
            "Linearizable reads that shared one round of heartbeats.",
            host.reads_per_round);
}

void Builder::Wal(const wal::WalStats& wal) {
  Counter("kv739_wal_appends_total", "Batches written to the WAL.",
          wal.appends);
  Counter("kv739_wal_syncs_total", "WAL syncs.", wal.syncs);
  Counter("kv739_wal_entries_total", "Entries written to the WAL.",
          wal.entries);
  Counter("kv739_wal_bytes_total", "Bytes of records written to the WAL.",
          wal.bytes);
  Counter("kv739_wal_disk_bytes_total",
          "Bytes written to disk for the WAL, including padding and rewrites.",
          wal.disk_bytes);
  Counter("kv739_wal_rewritten_bytes_total",
          "Bytes of records moved to free old segments.", wal.rewritten_bytes);
  Gauge("kv739_wal_segments", "WAL segments in use.", wal.segments);
  Gauge("kv739_wal_spare_segments", "Preallocated WAL segments ready for use.",
        wal.spares);
  Gauge("kv739_wal_live_bytes", "Bytes of WAL records that are still needed.",
        wal.live_bytes);
  Gauge("kv739_wal_cached_bytes", "Bytes of recent entries in memory.",
        wal.cached_bytes);
  Counter("kv739_wal_recycled_segments_total",
          "Obsolete WAL segments that were reused.", wal.recycled_segments);
  Counter("kv739_wal_removed_segments_total",
          "Obsolete WAL segments that were deleted.", wal.removed_segments);
  Counter("kv739_wal_inline_segments_total",
          "WAL segments allocated while a write waited, because no spare "
          "segment was ready.",
          wal.inline_segments);
}

void Builder::Syncs(const SyncMonitor::Snapshot& syncs) {
  Family(&out_, MetricType::Histogram, "kv739_wal_fsync_duration_seconds",
         "Time to make a WAL write durable.")
      .AddHistogram({}, syncs.counts, syncs.sum_us, kMicrosecond);
  Gauge("kv739_wal_fsync_pending_seconds",
        "Age of the oldest WAL write that is not durable yet.",
        static_cast<double>(syncs.oldest_nanos) * 1e-9);
  Counter("kv739_wal_fsync_failures_total",
          "Failed WAL writes; the server stops after the first.",
          syncs.failures);
}

void Builder::Peers(const std::vector<PeerConnectionStats>& peers) {
  // Of several at one address the one that is connected.
  std::map<std::string, const PeerConnectionStats*> newest;
  for (const PeerConnectionStats& peer : peers) {
    const PeerConnectionStats*& known = newest[peer.peer];
    if (known == nullptr || peer.connected) known = &peer;
  }
  const auto per_peer = [&](MetricType type, const char* name, const char* help,
                            auto value) {
    Family family(&out_, type, name, help);
    for (const auto& [address, peer] : newest) {
      family.Add({{"peer", address}},
                 static_cast<double>(std::invoke(value, *peer)));
    }
  };
  using P = PeerConnectionStats;
  per_peer(MetricType::Gauge, "kv739_peer_connected",
           "1 while this server is connected to the peer.",
           [](const P& p) { return p.connected ? 1 : 0; });
  per_peer(MetricType::Gauge, "kv739_peer_queue_bytes",
           "Bytes of messages queued for the peer.", &P::queued_bytes);
  per_peer(MetricType::Counter, "kv739_peer_connects_total",
           "Connections established to the peer.", &P::connects);
  per_peer(MetricType::Counter, "kv739_peer_messages_dropped_total",
           "Messages dropped because the peer was not connected or its queue "
           "was full.",
           &P::dropped_messages);
}

void Builder::Disk(const Condition::Disk& disk) {
  Gauge("kv739_disk_free_bytes",
        "Free bytes on the file system of the data directory.",
        disk.free_bytes);
  Gauge("kv739_disk_size_bytes",
        "Size of the file system of the data directory.", disk.total_bytes);
  Gauge("kv739_disk_reserve_bytes",
        "Free bytes below which the server rejects all writes except deletes.",
        disk.reserve_bytes);
  Gauge("kv739_writes_refused",
        "1 while the server rejects all writes except deletes because its disk "
        "is full.",
        disk.full.empty() ? 0 : 1);
}

void Builder::Process(const ProcessStats& process) {
  Counter("process_cpu_seconds_total",
          "User and system CPU time spent, in seconds.", process.cpu_seconds);
  Gauge("process_start_time_seconds",
        "Start time of the process, in seconds since 1970.",
        process.start_time_seconds);
  Gauge("process_resident_memory_bytes", "Resident memory, in bytes.",
        process.resident_bytes);
  Gauge("process_virtual_memory_bytes", "Virtual memory, in bytes.",
        process.virtual_bytes);
  Gauge("process_open_fds", "Open file descriptors.", process.open_fds);
  if (process.max_fds != 0) {
    Gauge("process_max_fds", "Maximum number of open file descriptors.",
          process.max_fds);
  }
  Gauge("process_threads", "Threads of the process.", process.threads);
}

}  // namespace

std::vector<MetricFamily> MakeMetricFamilies(
    const MetricsSource& source,
    const std::function<std::string(raft::NodeId)>& address_of) {
  return Builder(address_of).Build(source);
}

}  // namespace kv739::server

#include "server/config/settings_table.h"

#include <array>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "kv/base/types.h"

namespace kv739::server {
namespace {

constexpr uint64_t kKiB = uint64_t{1} << 10;
constexpr uint64_t kMiB = uint64_t{1} << 20;
constexpr uint64_t kGiB = uint64_t{1} << 30;
constexpr uint64_t kTiB = uint64_t{1} << 40;

constexpr std::array<absl::string_view, 5> kLogLevels = {
    "trace", "debug", "info", "warn", "error"};
constexpr std::array<absl::string_view, 2> kLogFormats = {"text", "json"};
constexpr std::array<absl::string_view, 4> kTlsModes = {"auto", "off", "allow",
                                                        "require"};

template <typename T>
NumberSetting Number(T Settings::*field, Unit unit, uint64_t min,
                     uint64_t max) {
  return {field, unit, min, max};
}

// clang-format off
std::vector<Setting> MakeTable() {
  using S = Settings;
  return {
    {"raft", "tick_ms", Number(&S::tick_ms, Unit::kMilliseconds, 1, 1000),
     "Length of one tick, the unit of the timeouts below."},
    {"raft", "heartbeat_ticks", Number(&S::heartbeat_ticks, Unit::kTicks, 1, 1000),
     "Interval between heartbeats when a leader has no entries to send."},
    {"raft", "election_timeout_ticks", Number(&S::election_timeout_ticks, Unit::kTicks, 2, 10'000),
     "A follower starts an election after one to two times this long without\n"
     "hearing from a leader. Must be greater than heartbeat_ticks, preferably\n"
     "several times greater."},
    {"raft", "gone_timeout_ticks", Number(&S::gone_timeout_ticks, Unit::kTicks, 0, 10'000),
     "A follower starts an election within this time after its connection to the\n"
     "leader closes. The election fails if the other followers still hear from\n"
     "the leader. 0: wait for the normal election timeout."},
    {"raft", "quiesce_after_ticks", Number(&S::quiesce_after_ticks, Unit::kTicks, 0, 1'000'000),
     "A group that is idle for this long becomes quiescent: it sends no\n"
     "heartbeats and uses no CPU until it has work again. 0: never."},
    {"raft", "max_append_bytes", Number(&S::max_append_bytes, Unit::kBytes, 4 * kKiB, 64 * kMiB),
     "Maximum size of the entries in one message to a follower. An entry that is\n"
     "larger is sent in a message of its own."},
    {"raft", "max_inflight_bytes", Number(&S::max_inflight_bytes, Unit::kBytes, 4 * kKiB, kGiB),
     "Maximum unacknowledged bytes sent to one follower, per group. Must be at\n"
     "least max_append_bytes. Large values get a quarter of it, or a sixteenth\n"
     "beside small writes. Raise it if followers are far away."},
    {"raft", "max_inflight_messages", Number(&S::max_inflight_messages, Unit::kNone, 1, 65'536),
     "Maximum unacknowledged messages sent to one follower, per group."},
    {"raft", "max_uncommitted_bytes", Number(&S::max_uncommitted_bytes, Unit::kBytes, 2 * kMiB, 16 * kGiB),
     "Maximum size of a leader's uncommitted writes, per group. Above this limit,\n"
     "clients are told to retry later."},
    {"raft", "entry_cache_bytes", Number(&S::entry_cache_bytes, Unit::kBytes, 64 * kKiB, 16 * kGiB),
     "Memory per group for recent entries, used to replicate them to followers."},
    {"raft", "read_leases", BoolSetting{&S::read_leases},
     "Let leaders serve reads under a lease, without contacting followers. This\n"
     "is safe as long as no server's clock runs 25% faster than another's. It\n"
     "works once most servers have it. If true, gone_timeout_ticks is ignored."},
    {"raft", "gather_from", Number(&S::gather_from, Unit::kNone, 0, 65'536),
     "With at least this many writes in flight, a leader waits for more of them\n"
     "to share a batch: for the time of one sync, and from 16 writes on for up\n"
     "to 4 ms. 0: never wait."},
    {"raft", "hold_back_ms", Number(&S::hold_back_ms, Unit::kMilliseconds, 0, 1000),
     "A leader first sends entries only to the followers that a majority needs,\n"
     "unless that makes commits slower. It asks the others after this time, or\n"
     "after twice the usual time of a commit. 0: always ask all at once."},

    {"snapshot", "entries", Number(&S::snapshot_entries, Unit::kEntries, 1, 1'000'000'000),
     "Flush a group's state to disk and truncate its Raft log after this many\n"
     "applied entries. log_bytes and interval_s also trigger a snapshot; the\n"
     "first limit that is reached applies."},
    {"snapshot", "log_bytes", Number(&S::snapshot_log_bytes, Unit::kBytes, kMiB, kTiB),
     "Take a snapshot when a group's Raft log has grown by this much."},
    {"snapshot", "interval_s", Number(&S::snapshot_interval_s, Unit::kSeconds, 0, 2'592'000),
     "Take a snapshot after this much time. 0: no time limit."},
    {"snapshot", "trailing_entries", Number(&S::snapshot_trailing_entries, Unit::kEntries, 0, 1'000'000'000),
     "Entries to keep when the Raft log is truncated, so that a slow follower can\n"
     "catch up without a snapshot."},

    {"snapshot", "send_bytes_per_s", Number(&S::snapshot_send_bytes_per_s, Unit::kBytes, 0, kTiB),
     "Maximum bytes per second of snapshots that this server sends, for all\n"
     "groups combined. 0: unlimited."},

    {"membership", "cluster_exists", BoolSetting{&S::cluster_exists},
     "Set this once the cluster runs. A server with an empty data directory then\n"
     "never creates a cluster, but waits for its disk or for the other servers.\n"
     "--new-cluster overrides it."},
    {"membership", "replace_after_s", Number(&S::replace_after_s, Unit::kSeconds, 0, 2'592'000),
     "A server that is unreachable for longer than this is replaced by a spare in\n"
     "each of its groups. 0: never."},
    {"membership", "candidate_timeout_s", Number(&S::candidate_timeout_s, Unit::kSeconds, 1, 86'400),
     "If the spare chosen as a replacement does not respond for this long, the\n"
     "next spare is tried."},
    {"membership", "balance_leaders", BoolSetting{&S::balance_leaders},
     "Balance leadership automatically. A server that leads more groups than the\n"
     "other members of those groups transfers leadership, one group at a time."},
    {"membership", "calm_s", Number(&S::calm_s, Unit::kSeconds, 0, 86'400),
     "Delay between adding or removing servers and automatic rebalancing, in\n"
     "which spares form new groups and slots move until all groups have equal\n"
     "shares."},
    {"membership", "more_leaders_at_percent", Number(&S::more_leaders_at_percent, Unit::kNone, 0, 1000),
     "Raise groups_per_five from 1 to the group size when a leader uses this\n"
     "percentage of one CPU core for two minutes, mostly on reads, and every server\n"
     "has its own host. 0: never."},
    {"membership", "retire_after_s", Number(&S::retire_after_s, Unit::kSeconds, 0, 2'592'000),
     "How long a removed group keeps running after its last slot has moved, so\n"
     "that clients can still learn the outcome of their last writes. While\n"
     "servers are being removed, the default is shortened to 30 seconds."},
    {"membership", "move_bytes_per_second", Number(&S::move_bytes_per_second, Unit::kBytes, 64 * kKiB, 16 * kGiB),
     "Maximum rate at which a group copies keys and values during a slot\n"
     "migration. Writes that arrive during the migration do not count."},
    {"membership", "audit_interval_s", Number(&S::audit_interval_s, Unit::kSeconds, 0, 2'592'000),
     "Interval between consistency checks, which compare the replicas of each\n"
     "group. Checks run less often if they would take over 1% of the time. 0:\n"
     "only on request."},

    {"watch", "keep_s", Number(&S::watch_keep_s, Unit::kSeconds, 1, 2'592'000),
     "How long a group keeps the events of watched keys. A watcher that is away\n"
     "or behind for longer must list the keys again."},
    {"watch", "keep_bytes", Number(&S::watch_keep_bytes, Unit::kBytes, 4 * kKiB, kTiB),
     "Disk space per group for events. Above this size, the oldest events are\n"
     "deleted even if they are younger than keep_s."},
    {"watch", "cache_bytes", Number(&S::watch_cache_bytes, Unit::kBytes, 64 * kKiB, 16 * kGiB),
     "Memory for the newest events of each watched group that this server leads.\n"
     "Older events are read from disk."},

    {"backup", "max_feed_bytes", Number(&S::backup_max_feed_bytes, Unit::kBytes, 4 * kKiB, kTiB),
     "Disk space per group for events that a backup has not saved yet. Limited to\n"
     "a quarter of the free disk space. Above this size, the backup loses its\n"
     "chain and needs a new base; writes continue."},
    {"backup", "await_restore", BoolSetting{&S::await_restore},
     "A new cluster serves no keys until kv739 restore has finished. Set it on all\n"
     "of its servers before their first start. It has no effect on a cluster that\n"
     "exists, but do not set it during an upgrade from 0.1.0 or 0.2.0."},

    {"limits", "max_key_bytes", Number(&S::max_key_bytes, Unit::kBytes, 1, kv::kMaxKeyBytes),
     "Maximum size of a key."},
    {"limits", "max_value_bytes", Number(&S::max_value_bytes, Unit::kBytes, 1, kv::kMaxValueBytes),
     "Maximum size of a value."},
    {"limits", "key_charset", WordSetting{&S::portable_keys, "any", "portable"},
     "Characters allowed in keys. portable: only letters, digits and - _ . /"},
    {"limits", "max_inbox_events", Number(&S::max_inbox_events, Unit::kNone, 64, 16 * kMiB),
     "Maximum requests and messages queued for one event loop. Above this limit,\n"
     "clients are told to retry later."},
    {"limits", "max_pending_proposals", Number(&S::max_pending_proposals, Unit::kNone, 16, 16 * kMiB),
     "Maximum writes per group that are waiting for a response."},
    {"limits", "max_peer_queue_bytes", Number(&S::max_peer_queue_bytes, Unit::kBytes, 4 * kMiB, 16 * kGiB),
     "Maximum size of the messages queued for one other server. Above this limit,\n"
     "messages are dropped and Raft resends them."},
    {"limits", "max_views", Number(&S::max_views, Unit::kNone, 0, 4096),
     "Maximum open views per group; 0 turns views off. With authentication, one\n"
     "caller may hold half of them."},

    {"storage", "key_index", BoolSetting{&S::key_index},
     "Keep an index of all keys, for ranges, counts and scans of a prefix. With\n"
     "false, only sorted namespaces have one. Use the same value on all servers."},
    {"storage", "wal_segment_bytes", Number(&S::wal_segment_bytes, Unit::kBytes, 4 * kMiB, kGiB),
     "Size of one WAL segment file. Must be a multiple of 4096. Segments are\n"
     "preallocated and reused. The default is smaller if the cluster file has more\n"
     "than 16 servers on this host."},
    {"storage", "wal_spare_segments", Number(&S::wal_spare_segments, Unit::kNone, 0, 64),
     "Number of unused WAL segments to keep ready."},
    {"storage", "wal_cache_bytes", Number(&S::wal_cache_bytes, Unit::kBytes, 0, 64 * kGiB),
     "Memory for recent WAL entries, shared by all groups."},
    {"storage", "wal_direct_io", BoolSetting{&S::wal_direct_io},
     "Write the WAL with direct I/O if the file system supports it. If false,\n"
     "writes are buffered and then synced, which is equally durable but slower."},
    {"storage", "write_buffer_bytes", Number(&S::write_buffer_bytes, Unit::kBytes, kMiB, 16 * kGiB),
     "Size of one write buffer. The buffers and the cache of recent writes\n"
     "together use 7 times this value. In a large store they use up to 13\n"
     "times, but the cache does not grow beyond about 3% of the host's memory.\n"
     "Limited to a quarter of disk_reserve_bytes, unless that is 0."},
    {"storage", "block_cache_bytes", Number(&S::block_cache_bytes, Unit::kBytes, 0, kTiB),
     "Memory for data read from disk, and for the indexes and filters of all data\n"
     "files. Indexes and filters need about 3 bytes per key and stay in memory\n"
     "even if they exceed this size."},
    {"storage", "value_cache_percent", Number(&S::value_cache_percent, Unit::kNone, 0, 80),
     "Percentage of the host's or container's memory used to cache values of up\n"
     "to 2 KiB. The cache grows on demand. Each entry uses the size of its key\n"
     "and value plus about 50 bytes."},
    {"storage", "storage_threads", Number(&S::storage_threads, Unit::kNone, 1, 64),
     "Ignored. The store always uses one thread for flushes and one for\n"
     "compactions, because this version of RocksDB can hang with more."},
    {"storage", "disk_reserve_bytes", Number(&S::disk_reserve_bytes, Unit::kBytes, 0, kTiB),
     "With less free disk space than this, the server rejects writes other than\n"
     "deletes and transfers leadership to other servers. 0: no reserve; the disk\n"
     "then never counts as full, and a start may have to wait for space."},
    {"storage", "max_bytes", Number(&S::storage_max_bytes, Unit::kBytes, 0, 1024 * kTiB),
     "Treat the disk as if it had this size and held only the data directory. It\n"
     "must be at least twice disk_reserve_bytes, which it includes. Under a disk\n"
     "quota, set it a little below the quota. 0: no limit."},

    {"server", "bind", HostSetting{&S::bind},
     "Local address to listen on when clients reach this server at a different\n"
     "one (NAT, containers). auto: the addresses that the server's name in the\n"
     "cluster file resolves to."},
    {"server", "loops", Number(&S::loops, Unit::kNone, 0, 256),
     "Number of event loops (threads) that run the groups. 0: one for every four\n"
     "CPU cores available to this server."},
    {"server", "stop_timeout_ms", Number(&S::stop_timeout_ms, Unit::kMilliseconds, 0, 600'000),
     "Maximum time that a graceful shutdown waits for leadership transfers and\n"
     "for requests in flight."},
    {"server", "stop_delay_ms", Number(&S::stop_delay_ms, Unit::kMilliseconds, 0, 600'000),
     "How long a server keeps serving before a graceful shutdown, while it reports\n"
     "that it is not ready. Set it to twice the time that your load balancer\n"
     "needs to notice that. gRPC clients then reconnect after each third of it."},
    {"server", "idle_when_removed", BoolSetting{&S::idle_when_removed},
     "A server that was removed from the cluster does not exit. It reports that it\n"
     "is alive and not ready, so that Kubernetes does not keep restarting it."},
    {"server", "allow_die", BoolSetting{&S::allow_die},
     "Accept the admin call that stops this server (kv739_die)."},
    {"server", "forward_grpc", BoolSetting{&S::forward_grpc},
     "Forward unary gRPC calls to the leader even if they do not set forward."},

    {"tls", "mode", ChoiceSetting{&S::tls_mode, kTlsModes},
     "auto: like require, but with open metrics; a server that is all on loopback\n"
     "and has no TLS files is open. require: accept only TLS connections, and\n"
     "every caller needs a role. allow: also accept plaintext, while you close a\n"
     "running cluster. off: no TLS, and every caller may do everything."},
    {"tls", "ca", FileSetting{&S::tls_ca},
     "CA certificates to trust, in PEM format. Default: cluster.pem, beside the\n"
     "cluster file or in ~/.config/kv739 or /etc/kv739. The files in this section\n"
     "are reloaded within seconds of a change, and on SIGHUP."},
    {"tls", "certificate", FileSetting{&S::tls_certificate},
     "This server's certificate, which must have the role node. Create it with\n"
     "kv739 cert server. A server with cluster.pem issues its own."},
    {"tls", "key", FileSetting{&S::tls_key},
     "The certificate's private key. Only its owner and group may have read\n"
     "permission."},
    {"tls", "revoked", FileSetting{&S::tls_revoked},
     "Certificate revocation lists (CRLs), signed by the CA."},
    {"tls", "kernel", BoolSetting{&S::tls_kernel},
     "Use kernel TLS to encrypt data sent to other servers and to lib739kv, if\n"
     "the tls kernel module is loaded."},
    {"tls", "grpc_connection_age_s", Number(&S::tls_grpc_connection_age_s, Unit::kSeconds, 0, 604'800),
     "gRPC clients are asked to reconnect after this time, so that they present\n"
     "a renewed certificate before the old one expires. 0: never."},

    {"encryption", "key_file", FileSetting{&S::encryption_key_file},
     "The master key, from `kv739 encryption keygen`. Without it, new files are\n"
     "plaintext. The file must be outside the data directory, and only its owner\n"
     "and group may have read permission."},
    {"encryption", "old_key_file", FileSetting{&S::encryption_old_key_file},
     "The previous master key, only for reading, while the key is rotated or\n"
     "encryption is turned off."},
    {"encryption", "accept_plaintext", BoolSetting{&S::encryption_accept_plaintext},
     "Lets a server with key_file read and convert plaintext files. Set it only\n"
     "while existing data is being encrypted."},

    {"metrics", "host", HostSetting{&S::metrics_host},
     "Address to serve metrics and the probes on."},
    {"metrics", "port", Number(&S::metrics_port, Unit::kNone, 0, 65'535),
     "Port to serve metrics on. 0: the port in the cluster file. If it has none,\n"
     "9090 for a host's first server, 9091 for the second, and so on."},

    {"http", "host", HostSetting{&S::http_host},
     "Address to serve the HTTP API on. auto: the addresses that the server\n"
     "listens on, and the loopback address."},
    {"http", "port", Number(&S::http_port, Unit::kNone, 0, 65'535),
     "Port to serve the HTTP API on. 0: the port in the cluster file. If it has\n"
     "none, 8080 for a host's first server, 8081 for the second, and so on."},
    {"http", "name", HostListSetting{&S::http_name},
     "Additional host names to accept in HTTP requests, such as a proxy's name.\n"
     "auto: only the cluster's server names, this host's names and IP addresses."},

    {"redis", "enabled", BoolSetting{&S::redis_enabled},
     "Accept Redis clients. resp=PORT on this server's line of the cluster file,\n"
     "or a port in this section, also turns the listener on. A single server\n"
     "accepts them unless this is set to false."},
    {"redis", "host", HostSetting{&S::redis_host},
     "Address to accept Redis clients on. auto: the addresses that the server\n"
     "listens on, and the loopback address."},
    {"redis", "port", Number(&S::redis_port, Unit::kNone, 0, 65'535),
     "Port to accept Redis clients on. 0: resp= in the cluster file. If it has\n"
     "none, 6379 for a host's first server, 6380 for the second, and so on."},
    {"redis", "sentinel", BoolSetting{&S::redis_sentinel},
     "Answer as a Redis Sentinel on the Redis port plus 20000, such as 26379. A\n"
     "server that is ready names itself as the master, under any name."},
    {"redis", "sentinel_host", HostSetting{&S::redis_sentinel_host},
     "The host that sentinels name for this server. auto: its IP address. Set it\n"
     "behind NAT, and for clients that verify a TLS name."},
    {"redis", "sentinel_names", HostListSetting{&S::redis_sentinel_names},
     "The master names that the sentinel lists and announces. Some clients work\n"
     "only with a name in this list."},
    {"redis", "allow_flush", BoolSetting{&S::redis_allow_flush},
     "Accept FLUSHALL, and FLUSHDB in database 0. They delete the keys of every\n"
     "program that uses the cluster."},
    {"redis", "hold_popped", BoolSetting{&S::redis_hold_popped},
     "Keep the element of a blocking pop until the client has received it.\n"
     "The death of a server then cannot lose it, but may deliver it twice."},
    {"redis", "exec_error_array", BoolSetting{&S::redis_exec_error_array},
     "If an EXEC fails as a whole, reply with the error once for each command.\n"
     "phpredis needs this: after a single error it waits, and then reconnects."},
    {"redis", "timeout_ms", Number(&S::redis_timeout_ms, Unit::kMilliseconds, 100, 60'000),
     "How long a command is retried, for example during a leader change. Keep it\n"
     "below the timeout of your clients, which may send a write again."},
    {"redis", "max_connections", Number(&S::redis_max_connections, Unit::kNone, 1, 1'000'000),
     "Maximum connections of Redis clients. A low limit on open files lowers it."},
    {"redis", "scripts", BoolSetting{&S::redis_scripts},
     "Run Lua scripts. Turn it off if callers must not share an interpreter."},
    {"redis", "script_timeout_ms", Number(&S::redis_script_timeout_ms, Unit::kMilliseconds, 10, 60'000),
     "A Lua script that uses more CPU time than this gets an error."},
    {"redis", "script_memory_bytes", Number(&S::redis_script_memory_bytes, Unit::kBytes, kMiB, 4 * kGiB),
     "A Lua script that needs more memory than this gets an error."},
    {"redis", "transaction_bytes", Number(&S::redis_transaction_bytes, Unit::kBytes, 16 * kMiB, 2 * kGiB),
     "How much one command, EXEC or script may write. The largest one needs up to\n"
     "8 times as much memory."},

    {"log", "level", ChoiceSetting{&S::log_level, kLogLevels},
     "Minimum severity of the messages to log."},
    {"log", "format", ChoiceSetting{&S::log_format, kLogFormats},
     "text: human-readable lines. json: one JSON object per line."},
    {"log", "slow_request_ms", Number(&S::log_slow_request_ms, Unit::kMilliseconds, 0, 3'600'000),
     "A request that spends at least this long in the server is logged, and\n"
     "`kv739 slow` shows where its time went. 0: no request is logged."},
  };
}
// clang-format on

std::string FormatBytes(uint64_t bytes) {
  for (auto [unit, suffix] :
       {std::pair<uint64_t, absl::string_view>{kGiB, "GiB"},
        {kMiB, "MiB"},
        {kKiB, "KiB"}}) {
    if (bytes >= unit && bytes % unit == 0) {
      return absl::StrCat(bytes / unit, suffix);
    }
  }
  return absl::StrCat(bytes);
}

template <typename... Ts>
struct Overloaded : Ts... {
  using Ts::operator()...;
};
template <typename... Ts>
Overloaded(Ts...) -> Overloaded<Ts...>;

}  // namespace

absl::string_view UnitName(Unit unit) {
  switch (unit) {
    case Unit::kNone:
      return "";
    case Unit::kTicks:
      return "ticks";
    case Unit::kMilliseconds:
      return "milliseconds";
    case Unit::kSeconds:
      return "seconds";
    case Unit::kBytes:
      return "bytes";
    case Unit::kEntries:
      return "entries";
  }
  return "";
}

std::string Setting::FullName() const {
  return absl::StrCat(section, ".", name);
}

absl::Span<const Setting> AllSettings() {
  static const auto* const table = new std::vector<Setting>(MakeTable());
  return *table;
}

absl::string_view SectionDescription(absl::string_view section) {
  if (section == "raft") return "Raft timeouts and flow control.";
  if (section == "snapshot") return "Snapshots and truncation of the Raft log.";
  if (section == "membership") {
    return "Server replacement, rebalancing and consistency checks.";
  }
  if (section == "watch") return "The events that groups keep for watchers.";
  if (section == "backup") {
    return "Backups and restores. See docs/operating/backups.md.";
  }
  if (section == "limits") return "Limits on requests and queues.";
  if (section == "storage")
    return "The write-ahead log (WAL) and the key-value store.";
  if (section == "server") return "The server process and admin access.";
  if (section == "tls") {
    return "Encryption and authentication. See docs/operating/security.md.";
  }
  if (section == "encryption") {
    return "Encryption of the data directory. See "
           "docs/operating/encryption.md.";
  }
  if (section == "metrics") return "Prometheus metrics, at /metrics.";
  if (section == "http")
    return "The HTTP API and the console. See docs/guides/http.md.";
  if (section == "redis") {
    return "The Redis protocol. See docs/guides/redis.md.";
  }
  if (section == "log") return "The server log, written to standard error.";
  return "";
}

uint64_t GetNumber(const Settings& settings, const NumberSetting& setting) {
  return std::visit(
      [&](auto field) { return static_cast<uint64_t>(settings.*field); },
      setting.field);
}

std::string FormatValue(const Settings& settings, const Setting& setting) {
  return std::visit(
      Overloaded{
          [&](const NumberSetting& s) {
            const uint64_t value = GetNumber(settings, s);
            return s.unit == Unit::kBytes ? FormatBytes(value)
                                          : absl::StrCat(value);
          },
          [&](const BoolSetting& s) {
            return std::string(settings.*s.field ? "true" : "false");
          },
          [&](const WordSetting& s) {
            return std::string(settings.*s.field ? s.when_true : s.when_false);
          },
          [&](const ChoiceSetting& s) { return settings.*s.field; },
          [&](const HostSetting& s) {
            return absl::StrCat("\"", settings.*s.field, "\"");
          },
          [&](const HostListSetting& s) {
            return absl::StrCat("\"", settings.*s.field, "\"");
          },
          [&](const FileSetting& s) {
            return absl::StrCat("\"", settings.*s.field, "\"");
          },
      },
      setting.kind);
}

std::string FormatRange(const Setting& setting) {
  return std::visit(
      Overloaded{
          [](const NumberSetting& s) {
            if (s.unit == Unit::kBytes) {
              return absl::StrCat(FormatBytes(s.min), " to ",
                                  FormatBytes(s.max));
            }
            return absl::StrCat(s.min, " to ", s.max,
                                s.unit == Unit::kNone ? "" : " ",
                                UnitName(s.unit));
          },
          [](const BoolSetting&) { return std::string("true or false"); },
          [](const WordSetting& s) {
            return absl::StrCat(s.when_false, " or ", s.when_true);
          },
          [](const ChoiceSetting& s) { return absl::StrJoin(s.choices, ", "); },
          [](const HostSetting&) { return std::string("a host or address"); },
          [](const HostListSetting&) {
            return std::string("a host or a list of hosts");
          },
          [](const FileSetting&) { return std::string("a file path"); },
      },
      setting.kind);
}

}  // namespace kv739::server

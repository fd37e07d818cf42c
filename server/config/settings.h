// Settings of a node: every one has a default, a unit, a range and a line in
// config/kv739d.yaml. A file may leave any out; an unknown one is an error.
#ifndef KV739_SERVER_SETTINGS_H_
#define KV739_SERVER_SETTINGS_H_

#include <cstdint>
#include <map>
#include <string>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"

namespace kv739::server {

// The limits that have no setting. memory_defaults.cc fits them to the memory.
struct MemoryLimits {
  uint64_t transactions = 64 << 20;  // of one group and role
  uint64_t unfinished_requests = 256 << 20;
  uint64_t results = 128 << 20;
  uint64_t results_of_connection = 64 << 20;
  uint64_t grpc = 512 << 20;
  uint64_t forwarded = 256 << 20;
  uint64_t forwarded_to_group = 64 << 20;
  uint64_t fetched_events = 256 << 20;
  uint64_t sent_events = 128 << 20;
  uint64_t http_requests = 64 << 20;
  uint64_t http_responses = 64 << 20;
  uint64_t redis_connection = 64 << 20;
  uint64_t redis_requests = 256 << 20;
  uint64_t redis_replies = 256 << 20;
  uint64_t redis_reads = 128 << 20;
  uint64_t redis_large_command = 64 << 20;
  uint64_t views = 64 << 20;
};

struct Settings {
  // raft:
  uint32_t tick_ms = 20;
  uint32_t heartbeat_ticks = 5;
  uint32_t election_timeout_ticks = 25;
  uint32_t gone_timeout_ticks = 10;
  uint32_t quiesce_after_ticks = 150;
  uint64_t max_append_bytes = 1 << 20;
  uint64_t max_inflight_bytes = 16 << 20;
  uint32_t max_inflight_messages = 64;
  uint64_t max_uncommitted_bytes = 64 << 20;
  uint64_t entry_cache_bytes = 16 << 20;
  bool read_leases = false;
  uint32_t gather_from = 2;   // writes in flight; 0: no write waits
  uint32_t hold_back_ms = 2;  // 0: all followers are asked at once
  // snapshot: (used by log compaction)
  uint64_t snapshot_entries = 10'000;
  uint64_t snapshot_log_bytes = 256 << 20;
  uint64_t snapshot_interval_s = 0;  // 0: never by time
  uint64_t snapshot_trailing_entries = 5'000;
  uint64_t snapshot_send_bytes_per_s = 128 << 20;
  // membership:
  bool cluster_exists = false;
  uint64_t replace_after_s = 300;
  uint64_t candidate_timeout_s = 60;
  uint64_t audit_interval_s = 300;
  bool balance_leaders = true;
  uint64_t calm_s = 60;
  uint32_t more_leaders_at_percent = 90;
  uint64_t retire_after_s = 600;
  uint64_t move_bytes_per_second = 128 << 20;
  // watch:
  uint64_t watch_keep_s = 600;
  uint64_t watch_keep_bytes = 256 << 20;
  uint64_t watch_cache_bytes = 8 << 20;
  // backup:
  uint64_t backup_max_feed_bytes = uint64_t{8} << 30;
  bool await_restore = false;
  // limits:
  uint32_t max_key_bytes = 256;
  uint32_t max_value_bytes = 1'024'000;
  bool portable_keys = false;  // key_charset: portable | any
  uint64_t max_inbox_events = 65'536;
  uint64_t max_pending_proposals = 65'536;
  uint64_t max_peer_queue_bytes = 64 << 20;
  uint32_t max_views = 64;
  // storage:
  bool key_index = true;
  uint64_t wal_segment_bytes = 64 << 20;
  uint32_t wal_spare_segments = 1;
  uint64_t wal_cache_bytes = 32 << 20;
  bool wal_direct_io = true;
  uint64_t write_buffer_bytes = 64 << 20;
  uint64_t block_cache_bytes = 256 << 20;
  uint32_t value_cache_percent = 6;
  uint32_t storage_threads = 2;
  uint64_t disk_reserve_bytes = 256 << 20;
  uint64_t storage_max_bytes = 0;
  // server:
  std::string bind = "auto";
  uint32_t loops = 0;
  uint32_t stop_timeout_ms = 10'000;
  uint32_t stop_delay_ms = 0;
  bool idle_when_removed = false;
  bool allow_die = true;
  bool forward_grpc = false;
  // tls:
  std::string tls_mode = "auto";  // or off, allow, require: ChooseSecurity()
  std::string tls_ca = "";
  std::string tls_certificate = "";
  std::string tls_key = "";
  std::string tls_revoked = "";
  bool tls_kernel = true;
  uint32_t tls_grpc_connection_age_s = 3600;
  // encryption:
  std::string encryption_key_file = "";
  std::string encryption_old_key_file = "";
  bool encryption_accept_plaintext = false;
  // metrics: 0 takes the port of the cluster file
  std::string metrics_host = "0.0.0.0";
  uint32_t metrics_port = 0;
  // http: port 0 takes that of the cluster file
  std::string http_host = "auto";
  uint32_t http_port = 0;
  std::string http_name = "auto";  // or names, separated by commas
  // redis: port 0 takes that of the cluster file, or a default
  bool redis_enabled = false;
  std::string redis_host = "auto";
  uint32_t redis_port = 0;
  bool redis_sentinel = false;
  std::string redis_sentinel_host = "auto";
  std::string redis_sentinel_names = "mymaster";  // separated by commas
  bool redis_allow_flush = false;
  bool redis_hold_popped = true;
  bool redis_exec_error_array = false;
  bool redis_scripts = true;
  uint32_t redis_timeout_ms = 1800;
  uint32_t redis_max_connections = 10'000;
  uint32_t redis_script_timeout_ms = 30'000;
  uint64_t redis_script_memory_bytes = 256 << 20;
  uint64_t redis_transaction_bytes = 256 << 20;
  // log:
  std::string log_level = "info";      // trace debug info warn error
  std::string log_format = "text";     // text | json
  uint32_t log_slow_request_ms = 250;  // 0: no request is slow

  MemoryLimits memory;
  // Set by ChooseSecurity().
  bool beyond_loopback = false;  // other hosts may reach a listener
  bool open_metrics = false;     // even if tls_mode is require

  // `name` is what errors call the file: "name:line:column: ...". Unknown
  // names are refused with the nearest known one; values outside of their
  // range with the range.
  static absl::StatusOr<Settings> Parse(absl::string_view yaml,
                                        absl::string_view name);
  static absl::StatusOr<Settings> Read(const std::string& path);
  // The file that would give these settings, with each one's description.
  // Those that `places` has by their full names get a comment that says where
  // they are from.
  std::string ToYaml(
      const std::map<std::string, std::string>& places = {}) const;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_SETTINGS_H_

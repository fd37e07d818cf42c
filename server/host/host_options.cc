#include "server/host/host_options.h"

#include <sched.h>

#include <algorithm>
#include <cstdint>
#include <cstdlib>

#include "absl/strings/numbers.h"
#include "server/log/logging.h"
#include "server/os/usable_memory.h"

namespace kv739::server {
namespace {

raft::Options RaftOptions(const Settings& settings) {
  raft::Options options;
  options.election_timeout_ticks = settings.election_timeout_ticks;
  options.heartbeat_ticks = settings.heartbeat_ticks;
  options.ticks_per_second = std::max<uint32_t>(1, 1000 / settings.tick_ms);
  options.gone_timeout_ticks = settings.gone_timeout_ticks;
  options.quiesce_after_ticks = settings.quiesce_after_ticks;
  options.read_rounds_to_majority = true;
  options.max_append_bytes = settings.max_append_bytes;
  options.max_inflight_bytes = settings.max_inflight_bytes;
  options.max_inflight_messages = settings.max_inflight_messages;
  options.max_uncommitted_bytes = settings.max_uncommitted_bytes;
  options.max_cached_bytes = settings.entry_cache_bytes;
  options.hold_back_nanos = uint64_t{settings.hold_back_ms} * 1'000'000;
  if (settings.read_leases) {
    options.lease_nanos =
        raft::LeaseNanos(settings.election_timeout_ticks,
                         uint64_t{settings.tick_ms} * 1'000'000);
    if (options.lease_nanos == 0) {
      LogWarn("raft.read_leases has no effect: raft.election_timeout_ticks is ",
              settings.election_timeout_ticks, ", but leases need more than 2");
    }
  }
  return options;
}

// Tests of real servers pretend to run on a larger host.
int UsableCores() {
  const char* const pretended = std::getenv("KV739_TEST_CORES");
  if (int cores = 0;
      pretended != nullptr && absl::SimpleAtoi(pretended, &cores)) {
    return cores;
  }
  cpu_set_t allowed;
  if (sched_getaffinity(0, sizeof allowed, &allowed) != 0) return 1;
  return CPU_COUNT(&allowed);
}

// The other three are for the log, the store and connections.
int LoopsForProcessors() {
  constexpr int kProcessorsOfALoop = 4;
  return std::max(1, UsableCores() / kProcessorsOfALoop);
}

}  // namespace

HostOptions MakeHostOptions(const Settings& settings, raft::NodeId self) {
  HostOptions options;
  options.self = self;
  options.raft = RaftOptions(settings);
  options.loops = settings.loops > 0 ? static_cast<int>(settings.loops)
                                     : LoopsForProcessors();
  options.gather_from = settings.gather_from;
  options.max_inbox_events = settings.max_inbox_events;
  options.max_key_bytes = settings.max_key_bytes;
  options.max_value_bytes = settings.max_value_bytes;
  options.portable_keys = settings.portable_keys;
  options.transaction_bytes = settings.memory.transactions;
  options.piece_bytes = settings.redis_transaction_bytes;
  options.key_index = settings.key_index;
  options.max_views = settings.max_views;
  options.view_bytes = settings.memory.views;
  auto ticks = [&](uint64_t seconds) {
    return seconds * 1000 / settings.tick_ms;
  };
  options.keeper.replace_after_ticks = ticks(settings.replace_after_s);
  options.keeper.candidate_timeout_ticks = ticks(settings.candidate_timeout_s);
  options.balance.enabled = settings.balance_leaders;
  options.balance.look_ticks = std::max<uint64_t>(1, 1000 / settings.tick_ms);
  options.balance.rest_ticks = ticks(10);
  options.audit.interval_ticks = ticks(settings.audit_interval_s);
  options.keeper.round_ticks = settings.election_timeout_ticks;
  options.keeper.tick_ms = settings.tick_ms;
  options.mover.tick_ms = settings.tick_ms;
  options.mover.bytes_per_second = settings.move_bytes_per_second;
  options.planner.calm_ticks = ticks(settings.calm_s);
  options.planner.retire_ticks = ticks(settings.retire_after_s);
  options.planner.retire_is_default =
      settings.retire_after_s == Settings().retire_after_s;
  options.planner.hold_ticks = ticks(600);
  options.planner.lost_ticks = ticks(30);
  options.planner.remove_lost_groups = settings.replace_after_s != 0;
  if (settings.replace_after_s != 0) {
    options.planner.give_up_ticks = ticks(settings.replace_after_s);
  }
  options.planner.report_ticks = ticks(12);
  options.planner.leader_processors = settings.more_leaders_at_percent / 100.0;
  options.planner.tick_ms = settings.tick_ms;
  options.feed.keep_ms = settings.watch_keep_s * 1000;
  options.feed.keep_bytes = settings.watch_keep_bytes;
  options.feed.memory_bytes = settings.watch_cache_bytes;
  options.feed.backup_bytes = settings.backup_max_feed_bytes;
  options.await_restore = settings.await_restore;
  options.max_pending_proposals =
      static_cast<uint32_t>(settings.max_pending_proposals);
  options.snapshot.entries = settings.snapshot_entries;
  options.snapshot.log_bytes = settings.snapshot_log_bytes;
  options.snapshot.held_index_bytes = UsableMemory().bytes / 16;
  options.snapshot.interval_s = settings.snapshot_interval_s;
  options.snapshot.trailing_entries = settings.snapshot_trailing_entries;
  return options;
}

}  // namespace kv739::server

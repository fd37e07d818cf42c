#include "server/rpc/history.h"

#include <algorithm>
#include <utility>

#include "server/rpc/cluster_service.h"

namespace kv739::server {
namespace {

constexpr uint64_t kHistorySecond = 1'000'000'000;
constexpr uint64_t kHistoryNanos = 3600 * kHistorySecond;
// Intervals end at multiples of this on the wall clock, so that those of all
// servers coincide. The two bounds hold however that clock is set.
constexpr uint64_t kIntervalMs = 10'000;
constexpr uint64_t kShortestInterval = 5 * kHistorySecond;
constexpr uint64_t kLongestInterval = 11 * kHistorySecond;

// Statistics that were collected concurrently can arrive in either order.
uint64_t Increase(uint64_t now, uint64_t before) {
  return now - std::min(now, before);
}

using LatencyCounts = google::protobuf::RepeatedField<uint64_t>;

void AddIncreases(const LatencyCounts& now, const LatencyCounts& before,
                  LatencyCounts* out) {
  for (int i = 0; i < now.size(); ++i) {
    out->Add(Increase(now[i], i < before.size() ? before[i] : 0));
  }
}

// The client sends the request again, and it is counted then.
bool IsRedirect(kv::Code code) {
  return code == kv::Code::kNotLeader || code == kv::Code::kWrongGroup ||
         code == kv::Code::kSessionUnknown;
}

// Such a request gets no response from a replica.
bool FailsInFrontEnd(kv::Code code) {
  return code == kv::Code::kTimeout || code == kv::Code::kDenied ||
         code == kv::Code::kUnauthenticated;
}

uint64_t CountFrontEndErrors(const RequestCounts& counts) {
  uint64_t errors = 0;
  for (const RequestCounts::ByCode& front_end : counts.answered) {
    for (const kv::Code code : kv::kCodes) {
      if (FailsInFrontEnd(code)) errors += front_end[static_cast<size_t>(code)];
    }
  }
  return errors;
}

void AddReplicaSize(const ReplicaStats& replica, raft::NodeId self,
                    v1::HistoryPoint* point) {
  if (!replica.size) return;
  v1::DataSize* const size = point->mutable_size();
  size->set_keys(size->keys() + replica.size->keys);
  size->set_bytes(size->bytes() + replica.size->bytes);
  const auto& voters = replica.core.configuration.voters;
  if (replica.out_of_service || replica.receiving ||
      std::find(voters.begin(), voters.end(), self) == voters.end()) {
    return;
  }
  const auto share = [&voters](uint64_t amount) {
    return static_cast<double>(amount) / static_cast<double>(voters.size());
  };
  point->set_shared_keys(point->shared_keys() + share(replica.size->keys));
  point->set_shared_bytes(point->shared_bytes() + share(replica.size->bytes));
  point->set_shared_slots(point->shared_slots() + share(replica.slots));
}

}  // namespace

History::History(raft::NodeId self, const Clock* clock,
                 std::function<uint64_t()> cpu_nanos)
    : self_(self),
      clock_(clock),
      cpu_nanos_(std::move(cpu_nanos)),
      last_wall_ms_(clock->WallMillis()) {
  last_.nanos = clock_->MonotonicNanos();
  last_.cpu_nanos = cpu_nanos_();
}

bool History::Due() {
  const std::lock_guard lock(mutex_);
  const uint64_t elapsed = clock_->MonotonicNanos() - last_.nanos;
  const bool crossed =
      clock_->WallMillis() / kIntervalMs != last_wall_ms_ / kIntervalMs;
  if (elapsed < (crossed ? kShortestInterval : kLongestInterval)) return false;
  return !std::exchange(recording_, true);
}

History::Totals History::ReadTotals(const HostStats& stats) const {
  Totals totals;
  totals.nanos = clock_->MonotonicNanos();
  totals.cpu_nanos = cpu_nanos_();
  EncodeLatencies(stats, &totals.latencies);
  for (const kv::Label label : kv::AllLabels()) {
    if (label.IsInternal() || label.IsLongPoll() ||
        label.action == kv::Action::kOpenSession ||
        label.action == kv::Action::kRedisBatch ||
        kv::Step{label.action}.IsBatch()) {
      continue;
    }
    for (const kv::Code code : kv::kCodes) {
      if (IsRedirect(code) || FailsInFrontEnd(code)) continue;
      const uint64_t count =
          stats.replies[label.index()][static_cast<size_t>(code)];
      (label.IsRead() ? totals.reads : totals.writes) += count;
      if (code != kv::Code::kOk && kv::Describe(code).rejection == nullptr) {
        totals.replica_errors += count;
      }
    }
  }
  return totals;
}

v1::HistoryPoint History::MakePoint(const Totals& now,
                                    const HostStats& stats) const {
  const auto seconds = [](uint64_t nanos) {
    return static_cast<double>(nanos) * 1e-9;
  };
  v1::HistoryPoint point;
  point.set_seconds(seconds(now.nanos - last_.nanos));
  point.set_cpu_seconds(seconds(Increase(now.cpu_nanos, last_.cpu_nanos)));
  point.set_reads(Increase(now.reads, last_.reads));
  point.set_writes(Increase(now.writes, last_.writes));
  point.set_errors(Increase(now.replica_errors, last_.replica_errors) +
                   Increase(now.front_end_errors, last_.front_end_errors));
  if (point.reads() > 0) {
    AddIncreases(now.latencies.reads(), last_.latencies.reads(),
                 point.mutable_latencies()->mutable_reads());
  }
  if (point.writes() > 0) {
    AddIncreases(now.latencies.writes(), last_.latencies.writes(),
                 point.mutable_latencies()->mutable_writes());
  }
  for (const ReplicaStats& replica : stats.replicas) {
    AddReplicaSize(replica, self_, &point);
  }
  return point;
}

void History::Record(const HostStats& stats, const Resources& resources,
                     const RequestCounts& counts) {
  const std::lock_guard lock(mutex_);
  Totals now = ReadTotals(stats);
  now.front_end_errors = CountFrontEndErrors(counts);
  intervals_.push_back({now.nanos, MakePoint(now, stats)});
  EncodeResources(resources, intervals_.back().point.mutable_resources());
  while (now.nanos - intervals_.front().end_nanos >= kHistoryNanos) {
    intervals_.pop_front();
  }
  last_ = std::move(now);
  last_wall_ms_ = clock_->WallMillis();
  recording_ = false;
}

void History::Report(uint32_t seconds, const HostStats& stats,
                     v1::GetStatusResponse* out) const {
  const std::lock_guard lock(mutex_);
  const Totals now = ReadTotals(stats);
  const auto wall_ms = static_cast<int64_t>(clock_->WallMillis());
  for (const Interval& interval : intervals_) {
    const uint64_t age = now.nanos - interval.end_nanos;
    if (age > seconds * kHistorySecond) continue;
    v1::HistoryPoint* const point = out->add_history();
    *point = interval.point;
    point->set_unix_ms(wall_ms - static_cast<int64_t>(age / 1'000'000));
  }
  v1::HistoryPoint* const open = out->add_history();
  *open = MakePoint(now, stats);
  open->set_unix_ms(wall_ms);
  *open->mutable_resources() = out->resources();
}

}  // namespace kv739::server

#include "server/os/reclaim_policy.h"

#include <algorithm>

#include "kv/base/types.h"
#include "raft/planted.h"

namespace kv739::server {
namespace {

// Garbage must reach both values.
struct GarbageThreshold {
  double share;
  double bytes;
};
constexpr GarbageThreshold kGarbageOnFullDisk = {0.05, 1 << 20};
constexpr GarbageThreshold kGarbageWhenQuiet = {0.2, 4 << 20};
constexpr GarbageThreshold kGarbageWhenWritten = {1.0 / 3, 4 << 20};
constexpr GarbageThreshold kGarbageWhenBusy = {0.5, uint64_t{2} << 30};
// On a full disk, this share of deletions counts even if the sample misses it.
constexpr double kDeletionsOnFullDisk = 0.01;
constexpr double kBusyBytesPerSecond = 1 << 20;

// Without writes for this long, the store is quiet.
constexpr absl::Duration kStoreQuietAfter = absl::Seconds(10);
constexpr absl::Duration kWalIdleAfter = absl::Minutes(1);
// Between estimates.
constexpr absl::Duration kGapOnFullDisk = absl::Seconds(2);
constexpr absl::Duration kGapWhenQuiet = absl::Seconds(15);
constexpr absl::Duration kGapWhenWritten = absl::Minutes(1);
// Unless the disk is full, compactions take at most a fifth of the time.
constexpr int kPausePerCompactionTime = 4;
// A failed compaction is retried with a doubling delay: a view may have held
// the garbage. After the last retry, only a change causes another attempt.
constexpr absl::Duration kFirstReclaimRetry = absl::Seconds(2);
constexpr int kReclaimRetries = 10;
constexpr absl::Duration kMaxPauseOnFullDisk = absl::Seconds(30);

}  // namespace

void ReclaimPolicy::Observe(const State& state) {
  if (state.written_bytes != state_.written_bytes) written_at_ = state.now;
  if (state.written_bytes != state_.written_bytes ||
      state.file_bytes != state_.file_bytes ||
      (state.disk_full && !state_.disk_full)) {
    changed_ = true;
  }
  state_ = state;
}

bool ReclaimPolicy::EstimateIsDue() const {
  if (KV739_PLANTED(D7_deletes_free_no_space)) return false;
  if (!changed_ ||
      static_cast<double>(state_.file_bytes) < kGarbageOnFullDisk.bytes) {
    return false;
  }
  absl::Duration retry;
  if (failures_ > 0) retry = kFirstReclaimRetry * (1 << (failures_ - 1));
  const absl::Duration since_estimate = state_.now - estimated_.now;
  const absl::Duration since_compaction = state_.now - compacted_at_;
  if (state_.disk_full) {
    // Renewals would use up the reserve during a longer pause.
    return since_estimate >= kGapOnFullDisk &&
           since_compaction >=
               std::min(std::max(compaction_took_, retry), kMaxPauseOnFullDisk);
  }
  return since_estimate >= (WrittenWithin(kStoreQuietAfter) ? kGapWhenWritten
                                                            : kGapWhenQuiet) &&
         since_compaction >=
             std::max(kPausePerCompactionTime * compaction_took_, retry);
}

bool ReclaimPolicy::OnEstimate(const kv::Garbage& garbage) {
  const bool quiet = !WrittenWithin(kStoreQuietAfter);
  const bool busy =
      static_cast<double>(state_.written_bytes - estimated_.written_bytes) >=
      kBusyBytesPerSecond * absl::ToDoubleSeconds(state_.now - estimated_.now);
  const GarbageThreshold threshold = state_.disk_full ? kGarbageOnFullDisk
                                     : quiet          ? kGarbageWhenQuiet
                                     : busy           ? kGarbageWhenBusy
                                                      : kGarbageWhenWritten;
  estimated_ = state_;
  changed_ = !quiet && !state_.disk_full;  // the threshold is yet to fall
  expected_bytes_ = garbage.share * static_cast<double>(state_.file_bytes);
  if (garbage.share >= threshold.share && expected_bytes_ >= threshold.bytes) {
    return true;
  }
  expected_bytes_ = 0;
  // What a full disk accepts makes garbage, which the sample of a large store
  // misses. It must go before a write of the largest value has to wait.
  const auto written =
      static_cast<int64_t>(state_.written_bytes - written_when_compacted_);
  return state_.disk_full &&
         (garbage.deleted_ranges || garbage.deletions >= kDeletionsOnFullDisk ||
          written + 2 * int64_t{kv::kMaxValueBytes} >= state_.credit_bytes);
}

void ReclaimPolicy::OnCompacted(bool complete) {
  compacted_at_ = state_.now;
  written_when_compacted_ = estimated_.written_bytes;
  compaction_took_ = state_.now - estimated_.now;
  const double freed = static_cast<double>(estimated_.file_bytes) -
                       static_cast<double>(state_.file_bytes);
  const bool failed =
      !complete || (expected_bytes_ > 0 && freed < expected_bytes_ / 2);
  // Even after a success, a view may have held up to half of the garbage.
  const bool may_be_partial =
      expected_bytes_ > 0 && !KV739_PLANTED(D7_partial_compaction_is_final);
  changed_ = state_.written_bytes != estimated_.written_bytes ||
             (failed ? failures_ < kReclaimRetries : may_be_partial);
  failures_ = failed ? std::min(failures_ + 1, kReclaimRetries) : 0;
}

bool ReclaimPolicy::ShouldTrimWal() const {
  return state_.disk_full || !WrittenWithin(kWalIdleAfter);
}

}  // namespace kv739::server

#include "kv/request/update.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "kv/base/plural.h"

namespace kv739::kv {
namespace {

// The longest pause after a conflict, in latencies of the failed commit. It
// doubles twice.
constexpr int kConflictPauseFactor = 32;
// Beyond this, the factor is 4, so that the keys are not idle after a burst.
constexpr Update::Micros kLongConflictPause = 2'000'000;

// Assumes the longest keys, because a namespace may still add its prefix.
size_t RoomForComparisons(const Transaction& commit) {
  size_t left = kMaxTransactionBytes;
  for (const Step& step : commit.branches[kThen]) {
    left -= std::min(left, step.key.size() + step.value.size());
  }
  return std::min<size_t>(kMaxTransactionSteps, left / kMaxKeyBytes);
}

}  // namespace

void Update::Guard(Expiries expiries, Micros now, Transaction* commit) {
  sent_at_ = now;
  const size_t room =
      expiries == Expiries::kAll ? SIZE_MAX : RoomForComparisons(*commit);
  std::vector<Comparison>& list = commit->comparisons;
  for (const Read& read : reads_) {
    list.push_back({Comparison::Kind::kVersion, read.key, read.version});
  }
  for (const Read& read : reads_) {
    if (read.version == 0 || list.size() >= room) continue;
    list.push_back({Comparison::Kind::kExpiry, read.key, read.expiry});
  }
}

// Of the commits that compete for a key only one succeeds, so retries must be
// rare. The latency of a commit grows with the queue for its keys, and the
// pause grows with the latency. Pauses shrink towards the deadline, which gives
// old callers more attempts than young ones.
Update::Micros Update::Pause(Micros now, Micros deadline, uint64_t random) {
  latency_ = now - sent_at_;
  const Micros scaled = (kConflictPauseFactor * latency_)
                        << std::min(conflicts_++, 2);
  window_ =
      std::max({window_, std::min(scaled, kLongConflictPause), 4 * latency_});
  const Micros longest = std::clamp<Micros>((deadline - now) / 3, 0, window_);
  return static_cast<Micros>(random % static_cast<uint64_t>(longest + 1));
}

// A commit that the deadline cuts off would have an unknown outcome.
absl::Status Update::CheckTime(Micros start, Micros deadline) const {
  if (start + latency_ < deadline) return absl::OkStatus();
  return absl::DeadlineExceededError(absl::StrCat(
      "deadline exceeded, nothing took effect; ", Counted(conflicts_, "commit"),
      " failed because the keys had changed"));
}

}  // namespace kv739::kv

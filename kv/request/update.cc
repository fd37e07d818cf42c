#include "kv/request/update.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "kv/base/plural.h"

namespace kv739::kv {
namespace {

// The longest pause after a conflict, in latencies of the failed commit. It
// doubles twice.
constexpr int kConflictPauseFactor = 32;
// Beyond this, the factor is 4, so that the keys are not idle after a burst.
constexpr Update::Micros kLongConflictPause = 2'000'000;
// A slower update would outlast its reservation, and only hold up the others.
constexpr Update::Micros kLongestTurn = 200'000;

// Assumes the longest keys, because a namespace may still add its prefix.
size_t RoomForComparisons(const Transaction& commit) {
  size_t left = kMaxTransactionBytes;
  for (const Step& step : commit.branches[kThen]) {
    left -= std::min(left, step.key.size() + step.value.size());
  }
  return std::min<size_t>(kMaxTransactionSteps, left / kMaxKeyBytes);
}

}  // namespace

void Update::Reserve(Request* read) const {
  if (holder_ == 0) return;
  read->turn = Extension::Reserve::kWait;
  read->holder = holder_;
  read->key = reads_[reserved_].key;
}

void Update::EndTurn(uint64_t holder, Request* commit) {
  if (holder == 0) return;
  commit->turn = Extension::Reserve::kEnd;
  commit->holder = holder;
}

std::optional<Request> Update::Release() const {
  if (holder_ == 0) return std::nullopt;
  Request release{{Action::kReadTransaction, reads_[reserved_].key}};
  release.SetBody(Transaction{{{Comparison::Kind::kPresent, release.key}}});
  release.turn = Extension::Reserve::kRelease;
  release.holder = holder_;
  return release;
}

void Update::SetReads(std::vector<Read> reads, Micros now) {
  read_at_ = now;
  const std::vector<Read> before = std::exchange(reads_, std::move(reads));
  if (before.size() != reads_.size()) {
    holder_ = reserved_ = contended_ = 0;
    return;
  }
  for (size_t step = 0; step < reads_.size(); ++step) {
    const size_t n = (reserved_ + step) % reads_.size();
    if (before[n].version == reads_[n].version) continue;
    contended_ = n;
    return;
  }
}

void Update::Guard(Expiries expiries, Micros now, Transaction* commit) {
  sent_at_ = now;
  const size_t room =
      expiries == Expiries::kAll ? SIZE_MAX : RoomForComparisons(*commit);
  std::vector<Comparison>& list = commit->comparisons;
  // The first key chooses the commit's home, which always ends its reservation.
  for (size_t n = 0; n < reads_.size(); ++n) {
    const Read& read = reads_[(reserved_ + n) % reads_.size()];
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
Update::Micros Update::Pause(Micros now, Micros deadline, uint64_t random,
                             uint64_t unix_ms) {
  latency_ = now - sent_at_;
  const int earlier = conflicts_++;
  const bool quick = !reads_.empty() && sent_at_ - read_at_ < kLongestTurn;
  holder_ = quick ? HolderOf(unix_ms, random) : 0;
  // Only the second read shows which of the keys is contended.
  const bool other_key = std::exchange(reserved_, contended_) != contended_;
  if (quick && (earlier == 0 || (earlier == 1 && other_key))) return 0;
  const Micros scaled = (kConflictPauseFactor * latency_)
                        << std::min(earlier, 2);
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

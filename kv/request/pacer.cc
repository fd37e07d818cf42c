#include "kv/request/pacer.h"

#include <algorithm>
#include <utility>

#include "kv/request/request_keys.h"
#include "kv/request/transaction.h"
#include "raft/planted.h"

namespace kv739::kv {

bool Pacer::OnlyRenewsOrReleases(const Request& transaction) {
  constexpr size_t kMostBytes = 1024;  // so that no bulk write is decoded
  if (transaction.payload().size() > kMostBytes) return false;
  const auto* const content = transaction.As<Transaction>();
  if (content == nullptr) return false;
  const bool compares = !content->comparisons.empty();
  return !AnyStep(transaction, [compares](const Step& step) {
    return step.IsWrite() && !RenewsOrReleases(step) &&
           !(compares && step.action == Action::kDelete);
  });
}

void Pacer::Measure(Share share, Mark mark, Micros now, bool retried) {
  const uint64_t drained = drained_ - mark.drained;
  progress_ = now;
  WatchQueue(now);
  // What drained before an outage says nothing about the rate after it.
  if (!Drains(now)) CountFrom(now);
  latency_ = std::max<Micros>(now - mark.since, 1);
  drains_until_ = now + std::min(latency_, 2 * kSecond) + target();
  if (now >= current_.since + kSecond) {
    previous_ = std::exchange(current_, {now, drained_});
  }
  if (!retried) {
    // The path has become slower if even the smallest window misses the target.
    const bool slower = drained < kLeastWindow + kLargeValueBytes &&
                        (base_ == 0 || latency_ > target());
    const Micros before =
        std::exchange(base_, std::min(latency_, slower ? kLongestBase : base_));
    // The write may have shared its message with many later ones, as at a new
    // leader. So one that begins afterwards has to confirm a higher base.
    if (base_ > before && !KV739_PLANTED(V6_one_slow_write_widens_the_window)) {
      base_due_ = now;
      base_has_risen_ = true;
    } else if (drained < kLeastWindow + share.cost &&
               (now < base_due_ || mark.since >= base_due_)) {
      base_due_ = now + kBaseLifetime;
      base_has_risen_ = false;
    }
  }
  const auto fits = static_cast<uint64_t>(static_cast<double>(drained) *
                                          static_cast<double>(target()) /
                                          static_cast<double>(latency_));
  // A quick write shows only that the window can be larger. It may have used
  // a burst that the link allows, so the window grows in steps.
  const uint64_t most = std::max(options_.first_window, 4 * drained);
  window_ =
      latency_ > target() ? fits : std::max(window_, std::min(fits, most));
}

void Pacer::Forget() {
  window_ = options_.first_window;
  latency_ = base_ = drains_until_ = 0;
}

void Pacer::Wait(Share share, Micros now) {
  WatchQueue(now);
  waiting_.Add(share);
  waited_at_ = now;
}

// A flood expires all at once, so a queue that is empty for a moment has not
// ended the overload.
void Pacer::WatchQueue(Micros now) {
  if (waiting_.total() > 0) {
    waited_at_ = now;
  } else if (!overloaded_ || now > waited_at_ + kSecond) {
    overloaded_ = false;
    CountFrom(now);
  }
}

bool Pacer::Rejects(Lane lane, Micros left, Micros longest, Micros now) {
  const Micros elapsed = now - previous_.since;
  if (!Drains(now) || (elapsed < kSecond && !overloaded_)) return false;
  const double wait = static_cast<double>(waiting_.CostUpTo(lane)) *
                      static_cast<double>(elapsed) /
                      static_cast<double>(drained_ - previous_.drained + 1);
  overloaded_ = overloaded_ || wait > 0.8 * static_cast<double>(left);
  return overloaded_ && wait > static_cast<double>(longest);
}

}  // namespace kv739::kv

#include "kv/request/pacer.h"

#include <algorithm>
#include <utility>

namespace kv739::kv {

void Pacer::Measure(Share share, uint64_t ahead, Micros latency, Micros now,
                    bool retried) {
  // What drained before an outage says nothing about the rate after it.
  if (!Drains(now)) CountFrom(now);
  latency_ = std::max<Micros>(latency, 1);
  drains_until_ = now + std::min(latency_, 2 * kSecond) + target();
  if (now >= current_.since + kSecond) {
    previous_ = std::exchange(current_, {.since = now});
  }
  if (!retried) {
    const bool little = ahead < kLeastWindow + kLargeValueBytes;
    base_ = std::min(latency_, little ? kLongestBase : base_);
    if (ahead < kLeastWindow + share.cost) base_at_ = now;
  }
  const auto fits = static_cast<uint64_t>(static_cast<double>(ahead) *
                                          static_cast<double>(target()) /
                                          static_cast<double>(latency_));
  // A quick write shows only that the window can be larger. It may have used
  // a burst that the link allows, so the window grows in steps.
  const uint64_t most = std::max(options_.first_window, 4 * ahead);
  window_ =
      latency_ > target() ? fits : std::max(window_, std::min(fits, most));
}

void Pacer::Forget() {
  window_ = options_.first_window;
  latency_ = base_ = drains_until_ = 0;
}

bool Pacer::Rejects(Lane lane, Micros left, Micros longest, Micros now) {
  const Micros elapsed = now - previous_.since;
  if (!Drains(now) || (elapsed < kSecond && !overloaded_)) return false;
  const double wait = static_cast<double>(waiting_.CostUpTo(lane)) *
                      static_cast<double>(elapsed) /
                      static_cast<double>(previous_.cost + current_.cost + 1);
  overloaded_ = overloaded_ || wait > 0.8 * static_cast<double>(left);
  return overloaded_ && wait > static_cast<double>(longest);
}

}  // namespace kv739::kv

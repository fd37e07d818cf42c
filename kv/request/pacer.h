// Decides how many writes may be in flight, and how many may wait for that
// (docs/internals/overload.md). A leader has one for its group, and a client
// one for each session. The owner keeps the writes themselves.
//
// It only computes. Times are microseconds of a monotonic clock.
#ifndef KV739_KV_REQUEST_PACER_H_
#define KV739_KV_REQUEST_PACER_H_

#include <array>
#include <cstddef>
#include <cstdint>

#include "kv/base/types.h"
#include "kv/request/request.h"

namespace kv739::kv {

// What a client tells a leader about its writes, in the epoch of their frame.
inline constexpr uint8_t kSenderIsOverloaded = 1;  // it rejects further ones
inline constexpr uint8_t kWritesAreInDoubt = 2;

class Pacer {
 public:
  using Micros = int64_t;

  // A write never waits for those of a later lane. The last one is for entries
  // that are only measured.
  enum Lane : uint8_t { kUrgent, kSmall, kLarge, kUnpaced };
  static constexpr std::array<Lane, 3> kLanes = {kUrgent, kSmall, kLarge};

  // What one write takes of the window.
  struct Share {
    uint32_t cost = 0;
    Lane lane = kUnpaced;
  };
  // The writes that wait, or those in flight.
  class Load {
   public:
    void Add(Share share) {
      cost_[share.lane] += share.cost;
      ++writes_[share.lane];
    }
    void Remove(Share share) {
      cost_[share.lane] -= share.cost;
      --writes_[share.lane];
    }
    uint64_t cost(Lane lane) const { return cost_[lane]; }
    size_t writes(Lane lane) const { return writes_[lane]; }
    // Of that lane and the earlier ones.
    uint64_t CostUpTo(Lane lane) const {
      return cost_[kUrgent] + (lane >= kSmall ? cost_[kSmall] : 0) +
             (lane >= kLarge ? cost_[kLarge] : 0);
    }
    uint64_t total() const { return CostUpTo(kLarge) + cost_[kUnpaced]; }

   private:
    std::array<uint64_t, kUnpaced + 1> cost_{};
    std::array<size_t, kUnpaced + 1> writes_{};
  };

  // Where the measurement of a write begins.
  struct Mark {
    Micros since = 0;
    uint64_t drained = 0;
  };

  struct Options {
    Micros target = 0;  // the latency to aim for, if the path itself is quick
    uint64_t first_window = 0;
    size_t least_writes = 1;  // that each lane may always have in flight
  };

  static constexpr uint32_t kCostPerWrite = 256;
  static constexpr uint64_t kLeastWindow = 16 << 10;

  static Share ShareOf(const Request& write) {
    const auto bytes = static_cast<uint32_t>(write.payload().size());
    const uint32_t cost = bytes + kCostPerWrite;
    if (bytes >= kLargeValueBytes) return {cost, kLarge};
    const bool urgent =
        write.action == Action::kTransaction
            ? OnlyRenewsOrReleases(write)
            : RenewsOrReleases(write) || write.action == Action::kOpenSession;
    return {cost, urgent ? kUrgent : kSmall};
  }

  explicit Pacer(const Options& options)
      : options_(options), window_(options.first_window) {}

  const Load& in_flight() const { return in_flight_; }
  const Load& waiting() const { return waiting_; }
  uint64_t window() const { return window_; }
  Micros target() const { return options_.target + 2 * base_; }
  Micros latency() const { return latency_; }  // the last one measured
  // Whether the queue has been too long for a write, and has not been empty for
  // a second since.
  bool overloaded() const { return overloaded_; }
  // False during an outage, when a queue says nothing about the load.
  bool Drains(Micros now) const { return now < drains_until_; }

  // `stalled`: the window is out of date, so only the smallest one holds.
  bool HasRoom(Lane lane, Micros now, bool stalled = false) const {
    const uint64_t ahead = in_flight_.CostUpTo(lane);
    if (ahead < kLeastWindow || in_flight_.writes(lane) < options_.least_writes)
      return true;
    return ahead < window_ && !stalled && !NeedsBase(now);
  }
  void Start(Share share, Micros now) {
    if (in_flight_.total() == 0) progress_ = now;
    in_flight_.Add(share);
  }
  void End(Share share) { in_flight_.Remove(share); }
  void Drained(Share share) { drained_ += share.cost; }  // it succeeded
  // For how long writes have been in flight without any result.
  Micros SilentFor(Micros now) const {
    return in_flight_.total() == 0 ? 0 : now - progress_;
  }

  // For a write that has just started. Results come in bursts, so its time
  // counts from the last one.
  Mark Begin() const { return {progress_, drained_}; }
  // Of results that come together, one is enough while the window has room.
  bool IsUpToDate(Micros now) const {
    return progress_ == now && waiting_.total() == 0;
  }
  // The write has ended. One that was retried says nothing about the path.
  void Measure(Share share, Mark mark, Micros now, bool retried = false);

  // What was measured holds no longer.
  void Forget();

  void Wait(Share share, Micros now);
  void Leave(Share share) { waiting_.Remove(share); }
  void NoteOverload() { overloaded_ = true; }  // a write has run out of time
  // Whether a new write must be rejected, because it would wait for most of the
  // time that it has `left`, or for more than `longest` during overload.
  bool Rejects(Lane lane, Micros left, Micros longest, Micros now);

 private:
  static constexpr Micros kSecond = 1'000'000;
  static constexpr Micros kLongestBase = kSecond;
  static constexpr Micros kBaseLifetime = 10 * kSecond;

  // What the holder of a lock or a lease does. Redis commands and scripts do it
  // in a transaction.
  static bool RenewsOrReleases(const Step& step) {
    return step.action == Action::kTouch ||
           (step.action == Action::kDelete && step.IsConditional());
  }
  static bool OnlyRenewsOrReleases(const Request& transaction);

  void CountFrom(Micros now) { previous_ = current_ = {now, drained_}; }
  void WatchQueue(Micros now);
  // A full window hides that the path has become quicker, so it is drained. A
  // base that has just risen may make the window too wide to be full.
  bool NeedsBase(Micros now) const {
    return 4 * base_ > options_.target && now >= base_due_ &&
           (base_has_risen_ || waiting_.total() > 0);
  }

  Options options_;
  Load in_flight_;
  Load waiting_;
  uint64_t window_;
  uint64_t drained_ = 0;
  Micros progress_ = 0;
  Micros waited_at_ = 0;  // when the queue was last seen with a write
  // The rate at which the queue drains is measured from the first of these,
  // which is one to two seconds ago.
  Mark previous_;
  Mark current_;
  Micros latency_ = 0;
  Micros drains_until_ = 0;
  Micros base_ = 0;      // the latency of a write that has little ahead of it
  Micros base_due_ = 0;  // when it has to be measured again
  bool base_has_risen_ = false;  // and no later write has confirmed it
  bool overloaded_ = false;
};

}  // namespace kv739::kv

#endif  // KV739_KV_REQUEST_PACER_H_

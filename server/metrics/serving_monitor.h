// The one rule for when a server cannot serve, and so sends its clients away.
// See "Sending clients away" in docs/internals/requests.md.
//
// Threads: one calls Tick(); any thread may call the rest.
#ifndef KV739_SERVER_METRICS_SERVING_MONITOR_H_
#define KV739_SERVER_METRICS_SERVING_MONITOR_H_

#include <atomic>
#include <cstdint>
#include <functional>
#include <utility>

#include "absl/time/time.h"
#include "server/membership/neighbors.h"
#include "server/metrics/readiness.h"

namespace kv739::server {

class ServingMonitor {
 public:
  static constexpr absl::Duration kTick = absl::Milliseconds(500);
  // Shorter trouble, such as an election, moves no client that is connected.
  static constexpr int kPatienceTicks = 8;

  // `maps` and `neighbors` outlive it.
  ServingMonitor(const MapHolder* maps, const Neighbors* neighbors,
                 std::function<Ability()> ability)
      : maps_(maps), neighbors_(neighbors), ability_(std::move(ability)) {}

  // Returns true if it is time to send the clients away. That repeats every
  // kPatienceTicks while the trouble lasts, for the clients that have returned.
  bool Tick();
  // The server could not serve at the last tick.
  bool IsInTrouble() const { return unable_ticks_ > 0; }
  // It has been in trouble for kPatienceTicks.
  bool MustDropClients() const { return unable_ticks_ >= kPatienceTicks; }

  // It misses most replicas, and does not reach most other servers either.
  bool IsCutOff() const;
  Ability ability() const { return ability_(); }

 private:
  const MapHolder* const maps_;
  const Neighbors* const neighbors_;
  const std::function<Ability()> ability_;
  std::atomic<int64_t> unable_ticks_ = 0;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_METRICS_SERVING_MONITOR_H_

// Whether clients keep a loop busy, so that slot moves must yield to them.
//
// The measure is the time that their requests spend in this server. A move's
// own work and other programs do not count, unless they make clients wait.
//
// A pure computation. Threads: one caller at a time.
#ifndef KV739_SERVER_HOST_CLIENT_LOAD_H_
#define KV739_SERVER_HOST_CLIENT_LOAD_H_

#include <cstdint>

namespace kv739::server {

class ClientLoad {
 public:
  // Added to each request's latency, for the work outside the loop.
  static constexpr uint64_t kRequestMicros = 100;
  // Busy: requests are in progress for at least a quarter of the time.
  static constexpr uint64_t kBusyShare = 4;
  // So that a pause between two bursts does not count as idle.
  static constexpr uint64_t kBusyNanos = 500'000'000;

  // Since the start.
  struct Totals {
    uint64_t requests = 0;
    uint64_t latency_micros = 0;
  };

  // About ten times per second.
  void Observe(const Totals& totals, uint64_t now_nanos) {
    if (now_nanos <= observed_at_) return;
    const uint64_t micros =
        totals.latency_micros + totals.requests * kRequestMicros;
    if ((micros - micros_) * 1000 * kBusyShare >= now_nanos - observed_at_) {
      busy_until_ = now_nanos + kBusyNanos;
    }
    micros_ = micros;
    observed_at_ = now_nanos;
  }
  bool busy() const { return observed_at_ < busy_until_; }

 private:
  uint64_t micros_ = 0;
  uint64_t observed_at_ = 0;
  uint64_t busy_until_ = 0;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_HOST_CLIENT_LOAD_H_

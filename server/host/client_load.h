// Whether a loop's clients would suffer from background work. Moves, backups
// and scans all yield by this one rule.
//
// Clients suffer if their own requests use much of the server, or if they wait
// much longer than usual. The usual latency does not count: waiting for a disk
// or for distant servers leaves this server idle.
//
// A pure computation. Threads: one caller at a time.
#ifndef KV739_SERVER_HOST_CLIENT_LOAD_H_
#define KV739_SERVER_HOST_CLIENT_LOAD_H_

#include <algorithm>
#include <array>
#include <cstdint>

#include "kv/request/request.h"

namespace kv739::server {

class ClientLoad {
 public:
  // So that a pause between two bursts does not count as idle.
  static constexpr uint64_t kBusyNanos = 500'000'000;

  // Since the start.
  struct Totals {
    struct Kind {
      uint64_t requests = 0;
      uint64_t latency_micros = 0;
    };
    std::array<Kind, kv::Label::kCount> kinds{};
    uint64_t written_keys = 0;
    uint64_t written_bytes = 0;
  };

  // About ten times per second. Clients are busy if their work and their
  // delays together fill the time since the last call.
  void Observe(const Totals& totals, uint64_t now_nanos) {
    if (now_nanos <= observed_at_) return;
    uint64_t micros =
        (totals.written_keys - totals_.written_keys) * kKeyMicros +
        (totals.written_bytes - totals_.written_bytes) / kBytesPerMicro;
    for (size_t kind = 0; kind < usual_micros_.size(); ++kind) {
      const uint64_t requests =
          totals.kinds[kind].requests - totals_.kinds[kind].requests;
      if (requests == 0) continue;
      const uint64_t mean = (totals.kinds[kind].latency_micros -
                             totals_.kinds[kind].latency_micros) /
                            requests;
      uint64_t& usual = usual_micros_[kind];
      usual = usual == 0 ? mean : std::min(mean, usual + usual / kRise + 1);
      micros += requests * (kRequestMicros + mean - std::min(mean, 2 * usual));
    }
    if (micros * 1000 >= now_nanos - observed_at_) {
      busy_until_ = now_nanos + kBusyNanos;
    }
    totals_ = totals;
    observed_at_ = now_nanos;
  }
  bool busy() const { return observed_at_ < busy_until_; }

 private:
  // Several times the real cost, so that clients are busy long before the
  // server is saturated.
  static constexpr uint64_t kRequestMicros = 100;
  static constexpr uint64_t kKeyMicros = 10;
  static constexpr uint64_t kBytesPerMicro = 50;
  // The usual latency falls at once, and needs about half a minute to double.
  static constexpr uint64_t kRise = 512;

  Totals totals_;
  std::array<uint64_t, kv::Label::kCount> usual_micros_{};
  uint64_t observed_at_ = 0;
  uint64_t busy_until_ = 0;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_HOST_CLIENT_LOAD_H_

// A server's most recent slow requests, with where their time went. Each is
// also reported in the server log, at a limited rate and without its key.
//
// Threads: any.
#ifndef KV739_SERVER_LOG_SLOW_LOG_H_
#define KV739_SERVER_LOG_SLOW_LOG_H_

#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <mutex>
#include <string>
#include <vector>

#include "kv/request/request.h"
#include "server/base/clock.h"
#include "server/base/operation.h"
#include "server/base/timeline.h"
#include "server/log/logging.h"

namespace kv739::server {

// The name in `kv739 slow` and in metrics.
const char* PhaseName(Phase phase);

struct SlowRequest {
  uint64_t unix_ms = 0;  // when it was answered
  kv::Label label;
  raft::GroupId group;
  std::string key;           // the first one, or the lower bound
  uint64_t value_bytes = 0;  // the larger of what was sent and returned
  kv::Code code = kv::Code::kOk;
  uint64_t micros = 0;
  Timeline::Micros phases{};

  Phase LongestPhase() const;
};

class SlowLog {
 public:
  static constexpr size_t kCapacity = 128;
  using Counts = std::array<uint64_t, kPhaseCount>;  // by longest phase

  // With a threshold of 0, no request is slow.
  SlowLog(uint32_t threshold_ms, const Clock* clock);
  void SetThreshold(uint32_t threshold_ms);

  // For every answered request. `result` must have its label.
  void Observe(const Operation& request, const kv::Result& result,
               uint64_t now_nanos) {
    const uint64_t elapsed = request.Elapsed(now_nanos);
    if (elapsed >= threshold_nanos_.load(std::memory_order_relaxed))
        [[unlikely]] {
      Add(request, result, elapsed);
    }
  }

  std::vector<SlowRequest> Recent() const;  // oldest first
  Counts counts() const;

 private:
  void Add(const Operation& request, const kv::Result& result,
           uint64_t elapsed_nanos);
  void Report(const SlowRequest& slow);

  std::atomic<uint64_t> threshold_nanos_ = 0;
  const Clock* const clock_;
  LogLimit lines_;
  mutable std::mutex mutex_;  // guards what follows
  std::deque<SlowRequest> recent_;
  Counts counts_{};
};

}  // namespace kv739::server

#endif  // KV739_SERVER_LOG_SLOW_LOG_H_

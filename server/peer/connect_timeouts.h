// How long an attempt to connect to a peer waits for the TCP handshake.
//
// The kernel repeats a lost SYN only after a second, so a long timeout delays
// the reconnect after a partition has healed. Once the peer's round-trip time
// is known, a few round trips are enough. Some attempts still get the full
// timeout, in case the path has become slower.
//
// A value without a clock or threads.
#ifndef KV739_SERVER_PEER_CONNECT_TIMEOUTS_H_
#define KV739_SERVER_PEER_CONNECT_TIMEOUTS_H_

#include <algorithm>
#include <cstdint>

#include "absl/time/time.h"

namespace kv739::server {

class ConnectTimeouts {
 public:
  static constexpr absl::Duration kShortest = absl::Milliseconds(200);
  static constexpr absl::Duration kLongest = absl::Seconds(1);
  static constexpr int kRoundTrips = 4;
  static constexpr uint64_t kLongestEvery = 64;  // attempts

  // For the next attempt.
  absl::Duration Next() {
    return ++attempts_ % kLongestEvery == 0 ? kLongest : usual_;
  }
  // The handshake has succeeded.
  void Connected(absl::Duration round_trip) {
    usual_ = std::clamp(kRoundTrips * round_trip, kShortest, kLongest);
    attempts_ = 0;
  }

 private:
  absl::Duration usual_ = kLongest;
  uint64_t attempts_ = 0;  // since the last success
};

}  // namespace kv739::server

#endif  // KV739_SERVER_PEER_CONNECT_TIMEOUTS_H_

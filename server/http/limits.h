// What one HTTP server takes from all its clients.
#ifndef KV739_SERVER_HTTP_LIMITS_H_
#define KV739_SERVER_HTTP_LIMITS_H_

#include <cstddef>
#include <cstdint>

#include "absl/time/time.h"

namespace kv739::http {

struct Limits {
  // A further client takes the place of an idle one. Callers share both limits
  // as server/net/shared_pool.h describes.
  size_t connections = 128;
  // Further connections, whose latest response has a Producer; beyond them 503.
  size_t followers = 128;
  // Request line and headers, a chunk line, or a trailer; beyond them 431.
  uint32_t head_bytes = 16 << 10;
  size_t head_fields = 200;
  uint64_t body_bytes = 1 << 20;  // unless PathOptions differ; 413
  absl::Duration head_time = absl::Seconds(5);      // beyond it 408
  absl::Duration request_time = absl::Seconds(30);  // with the body; 408
  absl::Duration answer_time = absl::Seconds(15);   // of a handler; 503, 504
  absl::Duration send_time = absl::Seconds(30);     // of an answer
  // Longer than the time between two scrapes usually is, so that a client does
  // not send into a connection that is being closed.
  absl::Duration idle_time = absl::Minutes(3);
  // Of all connections together. Further request bodies wait; further responses
  // are replaced by an error.
  size_t request_memory = 64 << 20;
  size_t response_memory = 64 << 20;
  // While others need that memory, a client may hold it for so long.
  absl::Duration stall_time = absl::Seconds(5);
  // For answers that are due when the server ends.
  absl::Duration stop_time = absl::Seconds(2);
};

}  // namespace kv739::http

#endif  // KV739_SERVER_HTTP_LIMITS_H_

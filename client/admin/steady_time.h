// A clock for ends of waits: it goes on when the time of day is set.
#ifndef KV739_CLIENT_ADMIN_STEADY_TIME_H_
#define KV739_CLIENT_ADMIN_STEADY_TIME_H_

#include <chrono>

#include "absl/time/time.h"

namespace kv739::admin {

inline absl::Time SteadyNow() {
  return absl::UnixEpoch() +
         absl::FromChrono(std::chrono::steady_clock::now().time_since_epoch());
}

}  // namespace kv739::admin

#endif  // KV739_CLIENT_ADMIN_STEADY_TIME_H_

// How a server that starts waits for others.
#ifndef KV739_SERVER_JOINING_PAUSE_H_
#define KV739_SERVER_JOINING_PAUSE_H_

#include <algorithm>

#include "absl/status/status.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "server/join/joining.h"

namespace kv739::server {

// False when the start was cancelled instead. From five seconds on the service
// manager is told why, so that it does not end a server for waiting.
bool PauseStart(const MembershipConfig& config, absl::string_view why,
                absl::Duration pause = kJoinPause);

inline constexpr absl::Duration kLongestJoinPause = absl::Seconds(1);
inline absl::Duration NextPause(absl::Duration pause) {
  return std::min(2 * pause, kLongestJoinPause);
}

absl::Status StartCancelled();

}  // namespace kv739::server

#endif  // KV739_SERVER_JOINING_PAUSE_H_

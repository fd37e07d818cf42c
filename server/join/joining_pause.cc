#include "server/join/joining_pause.h"

#include <algorithm>

#include "absl/random/random.h"
#include "server/base/clock.h"
#include "server/os/exit_code.h"
#include "server/os/service_manager.h"

namespace kv739::server {
namespace {

// Every service manager gives a start longer than this.
constexpr absl::Duration kUsualWait = absl::Seconds(5);

}  // namespace

bool PauseStart(const MembershipConfig& config, absl::string_view why,
                absl::Duration pause) {
  if (config.on_wait) config.on_wait(why);
  static const absl::Time first = MonotonicTime();
  if (MonotonicTime() - first >= kUsualWait) {
    TellServiceManagerToWait(why, std::max(absl::Seconds(30), 2 * pause));
  }
  static const Notification never;
  const Notification* cancel =
      config.cancel != nullptr ? config.cancel : &never;
  return !cancel->WaitForNotificationWithTimeout(
      pause * absl::Uniform(absl::BitGen(), 0.5, 1.0));
}

absl::Status StartCancelled() {
  return WithExit(absl::CancelledError("stopped during startup"), kExitStopped);
}

}  // namespace kv739::server

// Tells systemd how far the server is (sd_notify(3), without its library).
#ifndef KV739_SERVER_SERVICE_MANAGER_H_
#define KV739_SERVER_SERVICE_MANAGER_H_

#include "absl/strings/string_view.h"
#include "absl/time/time.h"

namespace kv739::server {

// "READY=1", "STOPPING=1". Does nothing when nobody listens, that is unless
// NOTIFY_SOCKET is set. Waits for a manager that is busy, but no more than five
// seconds: for threads that serve nobody. False when it could not be said.
bool TellServiceManager(absl::string_view state);

// While it starts or stops: why that takes longer, and for how long this holds.
// Said again within that time, it keeps the service from being killed.
bool TellServiceManagerToWait(absl::string_view why, absl::Duration time);

}  // namespace kv739::server

#endif  // KV739_SERVER_SERVICE_MANAGER_H_

// Watches that run inside a server, for the callers of HTTP and gRPC.
//
// Their requests go through the dispatcher and have their own limit and their
// own connections (embedded_client.h). The caller's credentials and role are
// checked again for each request and each result, so a removed or expired token
// ends the watch within kv::kMaxFeedWaitMs.
//
// Threads: any. The watch calls back on a thread that all watches share, or at
// once if a request is rejected. So after an error that does not end the watch,
// pause before the next Take(), and do not call it from the callback.
#ifndef KV739_SERVER_REQUEST_WATCH_OPENER_H_
#define KV739_SERVER_REQUEST_WATCH_OPENER_H_

#include <memory>

#include "absl/status/statusor.h"
#include "kv/watch/watch.h"
#include "server/request/dispatcher.h"

namespace kv739::server {

// `dispatcher` can forward, and outlives every call of the watch. Of `sender`,
// the first three fields are used. A caller that lacks the permission gets an
// error from the first Take().
absl::StatusOr<std::shared_ptr<kv::Watch>> OpenWatch(
    const Dispatcher* dispatcher, Sender sender, kv::WatchOptions options);

// What OpenWatch() passes to kv::Watch::Open(). Requests are not retried after
// its last copy is destroyed.
kv::Watch::Execute WatchExecutor(const Dispatcher* dispatcher, Sender sender);

}  // namespace kv739::server

#endif  // KV739_SERVER_REQUEST_WATCH_OPENER_H_

// The JSON of watch events. A large event is encoded once for all its watches.
//
// Threads: any; each has its own cache.
#ifndef KV739_SERVER_FRONTEND_HTTP_WATCH_EVENT_JSON_H_
#define KV739_SERVER_FRONTEND_HTTP_WATCH_EVENT_JSON_H_

#include <memory>

#include "absl/strings/string_view.h"
#include "kv/watch/watcher.h"
#include "server/http/producer.h"

namespace kv739::http_frontend {

inline constexpr absl::string_view kEndOfEvent = "\n\n";

// One line of JSON, followed by kEndOfEvent.
std::shared_ptr<http::SharedChunk> EncodeEvent(kv::WatchEvent event);

}  // namespace kv739::http_frontend

#endif  // KV739_SERVER_FRONTEND_HTTP_WATCH_EVENT_JSON_H_

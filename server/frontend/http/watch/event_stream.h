// A watch as server-sent events. The id of each event is the cursor after it.
// The response begins when the groups have accepted the watch, so that a
// rejection is an HTTP status.
#ifndef KV739_SERVER_FRONTEND_HTTP_WATCH_EVENT_STREAM_H_
#define KV739_SERVER_FRONTEND_HTTP_WATCH_EVENT_STREAM_H_

#include <memory>

#include "kv/watch/watch.h"
#include "server/frontend/http/watch/watch_query.h"
#include "server/http/producer.h"

namespace kv739::http_frontend {

std::shared_ptr<http::Producer> MakeEventStream(WatchQuery query,
                                                kv::Watch::Execute execute);

}  // namespace kv739::http_frontend

#endif  // KV739_SERVER_FRONTEND_HTTP_WATCH_EVENT_STREAM_H_

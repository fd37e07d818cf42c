// A watch as one response: {"events": [...], "cursor": ...}. There is no cursor
// during a listing, so a response holds the whole listing.
#ifndef KV739_SERVER_FRONTEND_HTTP_WATCH_LONG_POLL_H_
#define KV739_SERVER_FRONTEND_HTTP_WATCH_LONG_POLL_H_

#include <memory>

#include "kv/watch/watch.h"
#include "server/frontend/http/watch/watch_query.h"
#include "server/http/memory_budget.h"
#include "server/http/producer.h"

namespace kv739::http_frontend {

std::shared_ptr<http::Producer> MakeLongPoll(
    WatchQuery query, kv::Watch::Execute execute,
    std::shared_ptr<http::MemoryBudget> memory);

}  // namespace kv739::http_frontend

#endif  // KV739_SERVER_FRONTEND_HTTP_WATCH_LONG_POLL_H_

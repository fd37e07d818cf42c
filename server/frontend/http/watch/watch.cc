#include "server/frontend/http/watch/watch.h"

#include <utility>

#include "server/frontend/http/answer.h"
#include "server/frontend/http/watch/event_stream.h"
#include "server/frontend/http/watch/long_poll.h"
#include "server/frontend/http/watch/watch_query.h"

namespace kv739::http_frontend {

void WatchKeys(const KeyClient& client, const RouteRequest& request,
               http::Reply reply) {
  auto query = ParseWatchQuery(request);
  if (!query.ok()) return reply(BadRequest(query.status()));
  query->options.pages = client.watch_pages();
  http::Response response;
  if (query->streams) {
    response.producer =
        MakeEventStream(*std::move(query), client.WatchExecutor());
  } else {
    response.producer = MakeLongPoll(*std::move(query), client.WatchExecutor(),
                                     request.response_memory);
  }
  reply(std::move(response));
}

}  // namespace kv739::http_frontend

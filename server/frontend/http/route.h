// One method of one path. The router, the check of the query and /openapi.json
// all read this row.
#ifndef KV739_SERVER_FRONTEND_HTTP_ROUTE_H_
#define KV739_SERVER_FRONTEND_HTTP_ROUTE_H_

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "absl/strings/string_view.h"
#include "server/frontend/http/guard.h"
#include "server/frontend/http/request.h"
#include "server/http/message.h"

namespace kv739::http_frontend {

struct RouteResponse {
  int status;
  const char* description;
  const char* schema = nullptr;  // in schemas.json; from status 400 on, Error
  std::vector<Parameter> headers;
};

struct Route {
  using Handler = std::function<void(const RouteRequest&, http::Reply)>;
  // Only released routes ignore their query.
  enum class Query : uint8_t { kChecked, kIgnored, kIgnoredExceptTtl };

  bool IsRead() const { return method == "GET"; }
  bool Takes(const Parameter& header) const;
  // Calls the handler, unless the query is invalid. Does not check `access`.
  void Run(http::Request request, http::Reply reply) const;

  std::string method;
  std::string path;  // may end in one {parameter}, which matches slashes too
  Guard::Access access = Guard::Access::kKnown;
  Handler handler;
  const char* summary = "";
  const char* description = nullptr;
  Query query = Query::kChecked;
  // Writes reject If-Match, If-None-Match and KV739-TTL, unless a write of
  // their path lists them here.
  std::vector<Parameter> parameters;
  const char* body = nullptr;  // in schemas.json
  uint64_t body_bytes = 0;     // 0: http::Limits::body_bytes
  // Without the errors that follow from the fields above: see openapi.cc.
  std::vector<RouteResponse> responses;
};

inline constexpr Parameter kIfMatch = {
    .name = "If-Match",
    .description =
        "Only if the key has one of these versions (ETags, each in quotes). "
        "With *, only if the key exists",
    .in = Parameter::In::kHeader};
inline constexpr Parameter kTtlHeader = {.name = "KV739-TTL",
                                         .description = "Instead of ttl",
                                         .in = Parameter::In::kHeader};

}  // namespace kv739::http_frontend

#endif  // KV739_SERVER_FRONTEND_HTTP_ROUTE_H_

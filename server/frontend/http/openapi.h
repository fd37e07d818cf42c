// The OpenAPI 3 document of the routes. Pure.
#ifndef KV739_SERVER_FRONTEND_HTTP_OPENAPI_H_
#define KV739_SERVER_FRONTEND_HTTP_OPENAPI_H_

#include <string>
#include <vector>

#include "server/frontend/http/route.h"

namespace kv739::http_frontend {

std::string OpenApiText(const std::vector<Route>& routes);

}  // namespace kv739::http_frontend

#endif  // KV739_SERVER_FRONTEND_HTTP_OPENAPI_H_

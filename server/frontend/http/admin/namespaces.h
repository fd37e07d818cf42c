// /v1/namespaces: the requests of the admin API that its routes stand for, and
// what a caller may see of the list. Pure.
#ifndef KV739_SERVER_FRONTEND_HTTP_ADMIN_NAMESPACES_H_
#define KV739_SERVER_FRONTEND_HTTP_ADMIN_NAMESPACES_H_

#include <string>

#include "absl/status/statusor.h"
#include "client/admin/cluster_client.h"
#include "server/frontend/http/request.h"
#include "server/http/message.h"

namespace kv739::http_frontend {

http::Response NoSuchNamespace();

// Errors are INVALID_ARGUMENT.
absl::StatusOr<std::string> NamespaceInPath(const RouteRequest& request);
absl::StatusOr<v1::AddNamespaceRequest> ParseAddNamespace(
    const RouteRequest& request);
absl::StatusOr<v1::ChangeNamespaceRequest> ParseChangeNamespace(
    const RouteRequest& request);

// Takes the list of all namespaces, and passes on to `reply` what the request
// asks for: the list or one of them, without the prefixes that its caller may
// not see.
http::Reply SelectNamespaces(const RouteRequest& request, http::Reply reply);

}  // namespace kv739::http_frontend

#endif  // KV739_SERVER_FRONTEND_HTTP_ADMIN_NAMESPACES_H_

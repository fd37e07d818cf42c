// POST /v1/{verb}/{key}: the routes of the writing actions that have no HTTP
// method of their own. They follow from kv/request/table.h: options are
// parameters, and the value is the body.
#ifndef KV739_SERVER_FRONTEND_HTTP_KEYS_ACTIONS_H_
#define KV739_SERVER_FRONTEND_HTTP_KEYS_ACTIONS_H_

#include <vector>

#include "kv/request/table.h"
#include "server/frontend/http/key_client.h"
#include "server/frontend/http/request.h"
#include "server/http/message.h"

namespace kv739::http_frontend {

std::vector<kv::Action> ActionsWithRoutes();
Parameter ParameterOf(kv::Option option);  // one that has a number
// Answers {"existed", "version"}, and "value" if the action returns the new
// one. An action that takes a version also obeys If-Match.
void RunAction(kv::Action action, const KeyClient& client,
               const RouteRequest& request, http::Reply reply);

}  // namespace kv739::http_frontend

#endif  // KV739_SERVER_FRONTEND_HTTP_KEYS_ACTIONS_H_

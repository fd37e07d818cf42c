// POST /v1/{verb}/{key}: the routes of the writing actions that have no HTTP
// method of their own. They follow from kv/request/table.h: options are
// parameters, and the value is the body.
#ifndef KV739_SERVER_FRONTEND_HTTP_KEYS_ACTIONS_H_
#define KV739_SERVER_FRONTEND_HTTP_KEYS_ACTIONS_H_

#include <string>
#include <vector>

#include "kv/request/table.h"
#include "server/frontend/http/key_client.h"
#include "server/http/message.h"

namespace kv739::gateway {

std::vector<kv::Action> ActionsWithRoutes();
// "/v1/append/"
std::string PathBeforeKey(kv::Action action);
// Answers {"existed", "version"}, and "value" if the action returns the new
// one. An action that takes a version also obeys If-Match.
void RunAction(kv::Action action, const KeyClient& client,
               const http::Request& request, http::Reply reply);

// openapi.json, with these routes and with all operations of a batch.
const std::string& OpenApiText();

}  // namespace kv739::gateway

#endif  // KV739_SERVER_FRONTEND_HTTP_KEYS_ACTIONS_H_

// A caller as the sessions of a group know it.
#ifndef KV739_SERVER_BASE_SESSION_CALLER_H_
#define KV739_SERVER_BASE_SESSION_CALLER_H_

#include "kv/format/command.h"
#include "server/auth/requester.h"

namespace kv739::server {

// Depends only on the name and the roles, so a session outlasts the renewal of
// a certificate or token. The id is stored: its formula must not change.
kv::SessionCaller SessionCallerOf(const Caller& caller);

}  // namespace kv739::server

#endif  // KV739_SERVER_BASE_SESSION_CALLER_H_

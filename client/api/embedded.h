// For gateways that run in a server: a client that shares the server's
// TlsContext instead of reading the files itself.
#ifndef KV739_CLIENT_API_EMBEDDED_H_
#define KV739_CLIENT_API_EMBEDDED_H_

#include "client/lib739kv.h"
#include "kv/cluster/find_security.h"

namespace kv739::client {

// As kv739_open_secure(). lib739kv.so does not export it.
int OpenHandle(const char* config, const kv739_options* options,
               const kv::ClientSecurity& security, kv739_client** client);

}  // namespace kv739::client

#endif  // KV739_CLIENT_API_EMBEDDED_H_

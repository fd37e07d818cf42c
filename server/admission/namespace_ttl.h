// The default and the maximum time to live of namespaces.
#ifndef KV739_SERVER_ADMISSION_NAMESPACE_TTL_H_
#define KV739_SERVER_ADMISSION_NAMESPACE_TTL_H_

#include "absl/status/status.h"
#include "kv/cluster/namespaces.h"
#include "kv/request/request.h"

namespace kv739::server {

// Gives the default to each step of a valid write that stores a value without a
// time to live. INVALID_ARGUMENT if a step asks for more than the maximum.
absl::Status ApplyNamespaceTtl(const kv::Namespaces& namespaces,
                               kv::Request* write);

}  // namespace kv739::server

#endif  // KV739_SERVER_ADMISSION_NAMESPACE_TTL_H_

// Only an extended request is answered with the root of a hash. For any other,
// a server joins the hash if it can (kv/read/joined_hash.h). It still sends the
// root if it cannot, because Redis commands at servers of 0.4.0 need it.
#ifndef KV739_KV_REQUEST_HASH_ROOTS_H_
#define KV739_KV_REQUEST_HASH_ROOTS_H_

#include "kv/request/request.h"

namespace kv739::kv {

inline constexpr char kHashIsNoValue[] =
    "the key holds a hash that cannot be read as one value, because it has "
    "more than 1024000 bytes or its server is older than 0.5.0; read its "
    "fields with HSCAN, `kv739 get --elements` or GET /v1/elements";

// For the result of a request without an extension, before its caller gets it.
// A read fails with Code::kValueTooLarge. A transaction that writes has a root
// only in an answer of an earlier release, and fails with Code::kUnknown. The
// old value of another write becomes an empty hash, which no put accepts.
void HideHashRoots(bool of_read, Result* result);

}  // namespace kv739::kv

#endif  // KV739_KV_REQUEST_HASH_ROOTS_H_

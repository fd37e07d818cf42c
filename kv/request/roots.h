// Only an extended request is answered with the root of a collection. For any
// other, a server joins a hash if it can (kv/read/joined_hash.h).
#ifndef KV739_KV_REQUEST_ROOTS_H_
#define KV739_KV_REQUEST_ROOTS_H_

#include "kv/request/request.h"

namespace kv739::kv {

inline bool MayHaveRoots(const Result& result) {
  return result.type != ValueType::kBytes || result.transaction != nullptr;
}

// For the result of a request without an extension.
//
// A read fails with Code::kWrongType. A write of one key keeps only the type. A
// transaction that writes has a root only if its entry is from before feature
// level 15, and fails with Code::kUnknown.
void HideRoots(bool of_read, Result* result);

}  // namespace kv739::kv

#endif  // KV739_KV_REQUEST_ROOTS_H_

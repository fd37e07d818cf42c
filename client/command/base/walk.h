// Runs a kv::KeyWalk through the library.
#ifndef KV739_CLIENT_COMMAND_BASE_WALK_H_
#define KV739_CLIENT_COMMAND_BASE_WALK_H_

#include <utility>

#include "client/api/requests.h"
#include "kv/request/key_walk.h"

namespace kv739::command {

// Sends the next request of the walk, and returns a code of lib739kv. `page`
// gets the page that was read, if any.
inline int AdvanceWalk(kv739_client* client, int timeout_ms, kv::KeyWalk* walk,
                       kv::ScanPage* page = nullptr) {
  kv::Result result;
  const int code = client::Execute(client, walk->Next(), timeout_ms, &result);
  if (!walk->Add(result)) return code;
  if (page != nullptr && result.page != nullptr)
    *page = std::move(*result.page);
  return KV739_OK;
}

}  // namespace kv739::command

#endif  // KV739_CLIENT_COMMAND_BASE_WALK_H_

// Runs a kv::KeyWalk, or the requests for a collection, through the library.
#ifndef KV739_CLIENT_COMMAND_BASE_WALK_H_
#define KV739_CLIENT_COMMAND_BASE_WALK_H_

#include <string>
#include <utility>

#include "client/api/requests.h"
#include "kv/request/key_walk.h"

namespace kv739::command {

// Sends the next request of the walk, and returns a code of lib739kv. `page`
// gets the page that was read, if any.
inline int AdvanceWalk(kv739_client* client, int timeout_ms, kv::KeyWalk* walk,
                       kv::ScanPage* page = nullptr,
                       client::ScanAhead* ahead = nullptr) {
  kv::Result result;
  const int code =
      client::Execute(client, walk->Next(), timeout_ms, &result, ahead);
  if (!walk->Add(result)) return code;
  if (page != nullptr && result.page != nullptr)
    *page = std::move(*result.page);
  return KV739_OK;
}

// Why the count or deletion `walk` has failed with `code`.
inline std::string WalkError(const kv::KeyWalk& walk, int code) {
  std::string error = kv739_last_error();
  if (code == KV739_E_TIMEOUT && walk.Next().IsRange()) {
    error +=
        "; large values can make a range slow: raise --timeout. If the range "
        "is a whole prefix, `kv739 del --prefix PREFIX` deletes it faster; add "
        "--dry-run to count instead";
  }
  return error;
}

// Completes a kv::CollectionRun or a kv::ElementListing. `code` gets that of
// the last request.
template <typename Run>
absl::Status CompleteRun(kv739_client* client, int timeout_ms, Run* run,
                         int* code) {
  absl::Status status;
  while (status.ok() && !run->done()) {
    kv::Result result;
    *code = client::Execute(client, run->Next(), timeout_ms, &result);
    status = run->Add(std::move(result));
  }
  return status;
}

}  // namespace kv739::command

#endif  // KV739_CLIENT_COMMAND_BASE_WALK_H_

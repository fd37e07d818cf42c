// The scripts that clients have loaded. They are keys of the cluster, because
// SCRIPT LOAD and EVALSHA may reach different servers; each server caches them.
//
// Threads: the listener's.
#ifndef KV739_SERVER_FRONTEND_REDIS_COMMANDS_SCRIPT_STORE_H_
#define KV739_SERVER_FRONTEND_REDIS_COMMANDS_SCRIPT_STORE_H_

#include <memory>
#include <optional>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "server/frontend/redis/engine/backend.h"
#include "server/frontend/redis/engine/script.h"

namespace kv739::redis {

class ScriptStore {
 public:
  // The message of a failure is the error for the client, such as NOSCRIPT.
  using Found = absl::StatusOr<std::shared_ptr<const Script>>;

  ScriptStore(Backend* backend, ScriptPool* pool, const EngineOptions& options);

  // For EVAL, or with `by_sha` for EVALSHA. None if it takes Resolve().
  std::optional<Found> FindCached(absl::string_view argument, bool by_sha);
  // Calls `done` later.
  void Resolve(const std::shared_ptr<const Identity>& identity,
               absl::string_view argument, bool by_sha,
               absl::AnyInvocable<void(Found)> done);
};

}  // namespace kv739::redis

#endif  // KV739_SERVER_FRONTEND_REDIS_COMMANDS_SCRIPT_STORE_H_

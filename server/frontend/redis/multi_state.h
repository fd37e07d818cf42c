// What MULTI has queued and WATCH has noted on one connection.
#ifndef KV739_SERVER_FRONTEND_REDIS_MULTI_STATE_H_
#define KV739_SERVER_FRONTEND_REDIS_MULTI_STATE_H_

#include <cstddef>
#include <string>
#include <utility>
#include <vector>

#include "absl/algorithm/container.h"
#include "kv/request/transaction.h"
#include "server/redis/commands/command.h"
#include "server/redis/workspace/job.h"

namespace kv739::redis {

// Each takes two of a transaction's comparisons.
inline constexpr size_t kMaxWatchedKeys = kv::kMaxTransactionSteps / 2;

struct MultiState {
  struct Queued {
    const Command* command = nullptr;
    Call call;
  };

  bool IsWatched(const std::string& key) const {
    return absl::c_any_of(
        watched, [&key](const WatchedKey& other) { return other.key == key; });
  }
  void Unwatch() {
    watched.clear();
    watch_failed = saw_change = false;
  }
  // EXEC will fail, so the commands need not be kept.
  void Reject() {
    if (!active) return;
    rejected = true;
    queued.clear();
    bytes = 0;
  }

  bool active = false;
  bool rejected = false;
  std::vector<Queued> queued;
  size_t bytes = 0;
  std::vector<WatchedKey> watched;
  bool watch_failed = false;  // EXEC would lack a condition
  // A command has found a watched key changed. The key may change back: a
  // missing one has no version, and a new time to live keeps the version.
  bool saw_change = false;
};

}  // namespace kv739::redis

#endif  // KV739_SERVER_FRONTEND_REDIS_MULTI_STATE_H_

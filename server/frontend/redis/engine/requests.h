// The requests that the engine sends: transactions, and reads of several keys.
//
// Threads: the listener's.
#ifndef KV739_SERVER_FRONTEND_REDIS_ENGINE_REQUESTS_H_
#define KV739_SERVER_FRONTEND_REDIS_ENGINE_REQUESTS_H_

#include <memory>
#include <string>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/time/time.h"
#include "kv/request/transaction.h"
#include "server/frontend/redis/engine/backend.h"
#include "server/frontend/redis/engine/value.h"

namespace kv739::redis {

struct TransactionOutcome {
  kv::Result failure;  // ok() if `result` is set
  kv::TransactionResult result;
};

// Sends a lone get or increment as such, which is cheaper. The same goes for a
// put if the caller needs no result. `done` is called later.
void RunTransaction(Backend* backend, const Identity& identity,
                    kv::Transaction transaction, bool needs_results,
                    absl::Duration deadline,
                    absl::AnyInvocable<void(TransactionOutcome)> done);

struct FetchedKeys {
  kv::Result failure;
  KeyStates states;
  bool atomic = true;    // all are of one instant
  bool stopped = false;  // by `may_hold`, so `states` is incomplete
};

// The failure for keys whose values exceed `limit`.
kv::Result TooMuchData(size_t limit);

// Reads at least one and at most kv::kMaxTransactionSteps keys: at one instant
// if their values fit in one result, otherwise in parts. After each part,
// `may_hold` gets the bytes so far, and can end the fetch. Without it, the keys
// that exist get empty values.
void FetchKeys(Backend* backend, std::shared_ptr<const Identity> identity,
               std::vector<std::string> keys, absl::Duration deadline,
               absl::AnyInvocable<bool(size_t)> may_hold,
               absl::AnyInvocable<void(FetchedKeys)> done);

}  // namespace kv739::redis

#endif  // KV739_SERVER_FRONTEND_REDIS_ENGINE_REQUESTS_H_

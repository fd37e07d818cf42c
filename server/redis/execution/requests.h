// The requests that the engine sends: transactions, and reads of several keys.
//
// Threads: the listener's.
#ifndef KV739_SERVER_REDIS_EXECUTION_REQUESTS_H_
#define KV739_SERVER_REDIS_EXECUTION_REQUESTS_H_

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/time/time.h"
#include "kv/request/transaction.h"
#include "server/redis/execution/reservation.h"
#include "server/redis/workspace/backend.h"
#include "server/redis/workspace/script.h"
#include "server/redis/workspace/value.h"

namespace kv739::redis {

struct TransactionOutcome {
  kv::Result failure;  // ok() if `result` is set
  kv::TransactionResult result;
};

// For a request.
absl::Duration TimeLeft(const Backend& backend, absl::Duration deadline);

struct TransactionOptions {
  absl::Duration deadline;
  bool needs_results = true;
  bool needs_outcome = false;  // as in kv::Request
  bool reads_here = false;     // see Backend::ReadHere()
  // Only an extended request reads the root of a hash.
  bool may_meet_roots = false;
  std::optional<kv::Extension> extension;
  std::string home_key;  // of a piece
};

// Sends a lone get or increment as such, which is cheaper. The same goes for a
// put if the caller needs no result. `done` is called later.
void RunTransaction(Backend* backend, const Identity& identity,
                    kv::Transaction transaction,
                    const TransactionOptions& options,
                    absl::AnyInvocable<void(TransactionOutcome)> done);

struct FetchedKeys {
  kv::Result failure;
  KeyStates states;
  bool atomic = true;  // all are of one instant
  // A root has changed, or a reservation was not granted: a key of that read.
  std::string conflict;
  bool stopped = false;  // by `may_hold`, so `states` is incomplete
};

struct KeyFetch {
  std::shared_ptr<const Identity> identity;
  std::vector<std::string> keys;  // at least one, and each once
  absl::Duration deadline;  // it moves by the time of each part that arrives
  // After each part it gets the bytes so far, and can end the fetch. Without
  // it, the keys that exist get empty values.
  absl::AnyInvocable<bool(size_t)> may_hold;
  const KeyStates* roots = nullptr;  // of the pages among `keys`
  std::shared_ptr<Reservation> reservation;
  // Its group is reserved first, and only that request waits for other holders.
  // Empty: none waits.
  std::string waits_at;
  std::optional<raft::GroupId> led_here;  // only with a reservation
};

// Reads at one instant if the values fit in one result, otherwise in parts.
void FetchKeys(Backend* backend, KeyFetch fetch,
               absl::AnyInvocable<void(FetchedKeys)> done);
// The same for a script's thread, which it blocks, and without the listener's.
// None unless `led_here` has the keys and returns them all in one part.
std::optional<FetchedKeys> FetchKeysHere(Backend* backend,
                                         const KeyFetch& fetch,
                                         ScriptRunner& runner);

}  // namespace kv739::redis

#endif  // KV739_SERVER_REDIS_EXECUTION_REQUESTS_H_

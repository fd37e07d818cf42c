// The keys that readers have reserved in a leader's lock queue, so that their
// later commit need not fail (docs/internals/redis.md). They live in memory:
// safety rests on the commit's comparisons alone. Not thread-safe.
#ifndef KV739_SERVER_REPLICA_TRANSACTION_RESERVATIONS_H_
#define KV739_SERVER_REPLICA_TRANSACTION_RESERVATIONS_H_

#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_set.h"
#include "absl/functional/any_invocable.h"
#include "kv/transaction/intents.h"
#include "server/base/operation.h"
#include "server/replica/transaction/lock_queue.h"

namespace kv739::server {

class TransactionContext;

// The age by which the holder of the request's reservation is known. Its commit
// has this age too, so participants recognize it.
inline kv::Age AgeOfHolder(const kv::Request& request) {
  if (request.extension == nullptr) {
    return {request.holder >> kv::kRandomHolderBits,
            {.counter = request.holder}};
  }
  return {request.extension->since_unix_ms,
          {.counter = request.extension->holder}};
}
inline bool IsAgeOfHolder(const kv::Age& age) { return !age.first.term; }

// After this time without a request, any holder loses its keys and its pieces.
inline constexpr uint64_t kLongestSilenceNanos = 2'000'000'000;

class Reservations {
 public:
  using Read = absl::AnyInvocable<void(Operation)>;

  // `read` gets each request that has its keys, once all earlier writes are
  // applied.
  Reservations(TransactionContext* context, Read read)
      : context_(*context), read_(std::move(read)) {}

  // A read that reserves, renews or releases.
  void OnRequest(Operation request);
  void Release(kv::Age holder);
  void Advance();
  // Ends those whose holders are silent.
  void Sweep();
  // The holder has had keys for longer than an ordinary batch does.
  bool IsLong(kv::Age holder) const;
  // The term has ended, and the lock queue has no waiters.
  void Reset();
  bool busy() const { return !holders_.empty() || !granted_.empty(); }

 private:
  struct Holder {
    std::vector<std::unique_ptr<const kv::Prepared>> parts;
    absl::flat_hash_set<absl::string_view> keys;  // of `parts`
    uint64_t since_nanos = 0;                     // of its first key
    uint64_t heard_nanos = 0;
    size_t waiting = 0;     // its requests in the lock queue
    bool released = false;  // while some were waiting
  };

  void Take(Operation request);
  void OnClaimed(Operation request, std::unique_ptr<const kv::Prepared> part,
                 LockQueue::Outcome outcome, std::string why);

  TransactionContext& context_;
  Read read_;
  std::map<kv::Age, Holder> holders_;
  size_t keys_ = 0;  // reserved or wanted
  // With WriteQueue::enqueued() at the time of the grant.
  std::deque<std::pair<uint64_t, Operation>> granted_;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_REPLICA_TRANSACTION_RESERVATIONS_H_

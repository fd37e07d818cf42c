// The requests that wait at a leader until their keys have no intent. Applying
// checks intents again, so this queue only provides order and saves entries.
//
// A request that holds no intent waits for anything ahead of it. One that may
// hold some in another group waits only for younger transactions, so there is
// no deadlock. It only computes. Not thread-safe.
#ifndef KV739_SERVER_REPLICA_TRANSACTION_LOCK_QUEUE_H_
#define KV739_SERVER_REPLICA_TRANSACTION_LOCK_QUEUE_H_

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/functional/any_invocable.h"
#include "absl/functional/function_ref.h"
#include "absl/types/span.h"
#include "kv/transaction/intents.h"

namespace kv739::server {

class LockQueue {
 public:
  static constexpr size_t kMaxWaiters = 65536;
  // A client tries another server after a second, so it is told before that.
  static constexpr uint64_t kPatienceNanos = 600'000'000;

  enum class Outcome : uint8_t {
    kGranted,
    kConflict,
    kRejected,
    kHolderIsBusy,  // rejected, but the holder of a key is making progress
    kCancelled,
  };
  static kv::Result Rejection(Outcome outcome, std::string why) {
    return kv::Failure(kv::Code::kOverloaded, std::move(why),
                       outcome == Outcome::kHolderIsBusy
                           ? kv::Subcode::kHolderIsBusy
                           : kv::Subcode::kNone);
  }
  struct Claim {
    std::vector<kv::KeyUse> keys;  // valid until `done` is called
    // Set if the transaction may hold intents elsewhere.
    std::optional<kv::Age> age;
    // For a Prepare. Once granted, it counts as intents until Unreserve().
    const kv::Prepared* reserves = nullptr;
    uint64_t since_nanos = 0;  // its place in the queue
    uint64_t deadline_nanos = UINT64_MAX;
    size_t bytes = 0;
    // Called once, perhaps at once. The text explains a rejection.
    absl::AnyInvocable<void(Outcome, std::string)> done;
  };

  // `applied` returns the intents of the group's state.
  explicit LockQueue(std::function<const kv::Intents&()> applied,
                     size_t max_bytes = SIZE_MAX)
      : applied_(std::move(applied)), max_bytes_(max_bytes) {}

  // Any request may go ahead.
  bool idle() const {
    return waiters_.empty() && reserved_.empty() && applied_().empty();
  }
  bool IsFree(absl::string_view key) const {
    return !applied_().Blocks({key, true}) && !reserved_.Blocks({key, true}) &&
           !queues_.contains(key);
  }
  size_t size() const { return waiters_.size(); }

  void Add(Claim claim);
  void Unreserve(const kv::Prepared* prepared) { Unreserve({&prepared, 1}); }
  // Waiters are reviewed once, and not for each.
  void Unreserve(absl::Span<const kv::Prepared* const> all);
  // The intents on these keys may be gone.
  void OnReleased(const std::vector<kv::KeyUse>& keys);
  // Grants what was overlooked. Rejects what is near its deadline, and what has
  // long waited for a transaction or reservation that `is_old`.
  void Sweep(uint64_t now_nanos,
             absl::FunctionRef<bool(const kv::Prepared&)> is_old);
  void CancelAll();

 private:
  using Place = std::pair<uint64_t, uint64_t>;  // since_nanos, and a counter
  using Queue = std::map<Place, bool>;          // whether exclusive
  struct Ended {
    Claim claim;
    Outcome outcome;
    std::string why;
  };

  // None: it must wait.
  std::optional<Outcome> Judge(const Claim& claim, Place place) const;
  bool HasConflictAhead(const kv::KeyUse& use, Place place) const;
  // True if the waiter has left the queue.
  bool Review(Place place);
  // Rejects the waiter if a key has a holder that `is_old`.
  bool RejectForHolder(Place place,
                       absl::FunctionRef<bool(const kv::Prepared&)> is_old);
  void ReviewQueueOf(const std::string& key);
  void End(Place place, Outcome outcome, std::string why = "");
  // Reviews all that changes have affected, then calls back.
  void Settle();

  const std::function<const kv::Intents&()> applied_;
  const size_t max_bytes_;  // of the waiters
  kv::Intents reserved_;
  uint64_t added_ = 0;
  size_t bytes_ = 0;
  std::map<Place, Claim> waiters_;
  std::set<Place> holders_;  // the waiters with an age
  absl::flat_hash_map<std::string, Queue> queues_;
  std::set<std::string> changed_keys_;
  std::vector<Ended> ended_;
};

// The keys of a transaction. After it has met a key that is due and held, it
// must wait for shared intents too.
std::vector<kv::KeyUse> ClaimedKeys(const kv::Transaction& part,
                                    bool all_exclusive);

}  // namespace kv739::server

#endif  // KV739_SERVER_REPLICA_TRANSACTION_LOCK_QUEUE_H_

// What the parts of the transaction task share. It outlives them.
#ifndef KV739_SERVER_REPLICA_TRANSACTION_TRANSACTION_CONTEXT_H_
#define KV739_SERVER_REPLICA_TRANSACTION_TRANSACTION_CONTEXT_H_

#include <algorithm>
#include <cstdint>
#include <string>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/container/flat_hash_set.h"
#include "absl/strings/str_cat.h"
#include "kv/read/joined_hash.h"
#include "raft/planted.h"
#include "server/replica/replica_task.h"
#include "server/replica/transaction/fence_requests.h"
#include "server/replica/transaction/group_mail.h"
#include "server/replica/transaction/lock_queue.h"

namespace kv739::server {

class TransactionContext : public TaskContext {
 public:
  // No request waits longer, whatever its deadline.
  static constexpr uint64_t kLongestWaitNanos = 10'000'000'000;

  TransactionContext(TaskContext context, ReplicaTask* task, WriteGate* gate)
      : TaskContext(context),
        task_(task),
        gate_(gate),
        mail_(context, task),
        locks_([this]() -> const kv::Intents& { return open().intents(); },
               2 * options().transaction_bytes) {}

  ReplicaTask* task() const { return task_; }
  GroupMail& mail() { return mail_; }
  FenceRequests& fences() { return fences_; }
  LockQueue& locks() { return locks_; }
  const LockQueue& locks() const { return locks_; }
  const kv::OpenTransactions& open() const { return machine().transactions(); }
  uint64_t nanos() const { return turn().now_nanos; }

  bool stopped() const { return stopped_; }
  void Stop() { stopped_ = true; }
  // New work may begin.
  bool leads() const { return !stopped_ && core().IsLeader(); }
  // For a request that finds that it does not.
  kv::Result Deposed(const Operation& request) const {
    return stopped_
               ? kv::Failure(kv::Code::kUnavailable, "the server is stopping")
               : NotLeader(request);
  }

  // A lookup takes time too, so a turn leaves all beyond these to Fetch().
  size_t max_lookups() const { return 8 * size_t{options().turn_keys}; }
  // Calls `next` once this group has the keys in memory that `part` will read.
  // `ends_reservation`: this leader has just read the keys that it compares.
  void WhenCached(const kv::Transaction& part, bool joins_hashes, bool blind,
                  absl::AnyInvocable<void()> next,
                  bool ends_reservation = false) {
    const auto slots = machine().slots();
    if (slots == nullptr || !leads() || KV739_PLANTED(V4_leader_does_not_fetch))
      return next();
    absl::flat_hash_set<absl::string_view> read;
    if (ends_reservation) {
      read.reserve(part.comparisons.size());
      for (const kv::Comparison& one : part.comparisons) read.insert(one.key);
    }
    std::vector<absl::string_view> keys;
    kv::ForEachKeyOf(part, [&](absl::string_view key, Role, auto) {
      const bool own = slots->served[kv::SlotOf(slots->function, key)];
      if (own && (read.empty() || !read.contains(key))) keys.push_back(key);
      blind = blind && own && !usage().Tracks(key);
    });
    if (blind && !machine().feed().subscribed()) return next();
    const auto cold = keys.begin() + CountCached(keys, joins_hashes);
    if (cold == keys.end()) return next();
    Fetch({{cold, keys.end()}, joins_hashes}, std::move(next));
  }

  // A key has a later version than a comparison expects. Versions only rise, so
  // this needs neither a read index nor an intent.
  bool IsOutdated(const kv::Transaction& part) const {
    return absl::c_any_of(part.comparisons, [this](const kv::Comparison& one) {
      if (one.kind != kv::Comparison::Kind::kVersion || one.number == 0)
        return false;
      const absl::StatusOr<kv::Value> value = machine().Get(one.key);
      return value.ok() && value->version > one.number;
    });
  }

  // Why a transaction cannot begin now, or "". `open` and `open_bytes` are of
  // those that this group has in the same role.
  std::string WhyRejected(size_t most_expiries, size_t open,
                          uint64_t open_bytes) const {
    if (open >= kv::kMaxOpenTransactions ||
        open_bytes >= options().transaction_bytes) {
      return absl::StrCat("group ", group().value(),
                          " has too many open transactions");
    }
    return writes().expiry().RejectsNew(most_expiries) ? ExpiryGate::kBacklog
                                                       : "";
  }
  void Claim(LockQueue::Claim claim) {
    writes().AddGate(gate_);
    locks_.Add(std::move(claim));
  }
  uint64_t DeadlineOf(const Operation& request) const {
    return std::min(request.deadline_nanos,
                    SinceOf(request) + kLongestWaitNanos);
  }
  uint64_t SinceOf(const Operation& request) const {
    return request.start_nanos != 0 ? request.start_nanos : nanos();
  }

 private:
  // The number of keys before the first one that must be fetched.
  ptrdiff_t CountCached(absl::Span<const absl::string_view> keys,
                        bool joins_hashes) {
    if (std::exchange(looked_at_, nanos()) != nanos()) lookups_ = 0;
    keys = keys.subspan(0, max_lookups() - lookups_);
    ptrdiff_t count = 0;
    bool cached = true;
    while (cached && count < std::ssize(keys)) {
      machine().PeekAtCached(
          keys.subspan(count, kv::kMaxReadTogether),
          [&](const kv::StoredValue* value) {
            ++lookups_;
            cached =
                cached && value != nullptr &&
                !(joins_hashes && kv::MayJoinHash(value->type, value->bytes));
            if (cached) ++count;
          });
    }
    return count;
  }

  ReplicaTask* const task_;
  WriteGate* const gate_;
  GroupMail mail_;
  LockQueue locks_;
  FenceRequests fences_;
  bool stopped_ = false;
  size_t lookups_ = 0;  // of CountCached(), in the turn of `looked_at_`
  uint64_t looked_at_ = 0;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_REPLICA_TRANSACTION_TRANSACTION_CONTEXT_H_

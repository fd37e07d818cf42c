// A write decides by the state's clock whether its key has expired. This gate
// tells a leader when that clock must first be brought up to date. During a
// backlog, it admits one new expiry for every two keys that the group removes.
#ifndef KV739_SERVER_REPLICA_EXPIRY_GATE_H_
#define KV739_SERVER_REPLICA_EXPIRY_GATE_H_

#include <algorithm>
#include <cstddef>
#include <memory>

#include "server/replica/replica_context.h"

namespace kv739::server {

class ExpiryGate {
 public:
  static constexpr char kBacklog[] =
      "keys expire faster than the group can remove them; retry later";

  explicit ExpiryGate(const ReplicaContext* replica) : replica_(*replica) {}

  // No key expires before `next`.
  void Set(kv::Millis next, bool overloaded) {
    next_ = next;
    overloaded_ = overloaded;
    if (!overloaded) allowance_ = kMaxAllowance;
  }
  kv::Millis next() const { return next_; }
  void OnRemoved(size_t keys) {
    allowance_ = std::min(kMaxAllowance, allowance_ + keys);
  }
  // The entry at `index` may bring keys that next() does not know of.
  void Expect(raft::Index index) { proposed_at_ = index; }
  void OnReady() { next_ = last_stamped_ = 0; }
  void OnStamped(kv::Millis now) { last_stamped_ = now; }

  // Counts the new expiries unless it rejects them.
  bool RejectsNew(size_t expiries) {
    if (!overloaded_) return false;
    if (allowance_ < 2 * expiries) return true;
    allowance_ -= 2 * expiries;
    return false;
  }
  bool Rejects(const Operation& write) {
    if (!overloaded_) return false;
    if (write.IsBatch()) return write.sets_expiry && RejectsNew(write.weight);
    return write.options.Has(kv::Option::kTtl) &&
           !write.options.Has(kv::Option::kLease) &&
           !write.row().needs_existing_key && RejectsNew(1);
  }
  bool AnyKeyMayExpire() const {
    return replica_.machine->clock().has_expiries ||
           replica_.core->applied() < proposed_at_;
  }
  // Whether a kv::Tick must precede the batch that begins with `first`.
  bool NeedsTick(const Operation& first, kv::Millis now) const {
    // A write may follow a cutover that is not applied yet, and next() does
    // not know of the slots that arrive with it.
    const std::shared_ptr<const kv::SlotTable> slots =
        replica_.machine->slots();
    const bool importing = slots != nullptr && !slots->imports.empty();
    const bool may_be_due =
        replica_.core->applied() < proposed_at_ ||
        (replica_.machine->clock().has_expiries && (importing || next_ < now));
    return may_be_due && replica_.Ready() && now > last_stamped_ &&
           !first.IsTimed();
  }

 private:
  // In removed keys. It suffices for the largest transaction.
  static constexpr size_t kMaxAllowance = 1 << 16;

  const ReplicaContext& replica_;
  kv::Millis next_ = 0;
  bool overloaded_ = false;
  size_t allowance_ = kMaxAllowance;
  raft::Index proposed_at_;
  kv::Millis last_stamped_ = 0;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_REPLICA_EXPIRY_GATE_H_

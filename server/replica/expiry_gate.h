// A write decides by the state's clock whether its key has expired. This gate
// tells a leader when that clock must first be brought up to date, and rejects
// new expiries while keys expire faster than the group removes them.
#ifndef KV739_SERVER_REPLICA_EXPIRY_GATE_H_
#define KV739_SERVER_REPLICA_EXPIRY_GATE_H_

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
  }
  kv::Millis next() const { return next_; }
  bool overloaded() const { return overloaded_; }
  // The entry at `index` may bring keys that next() does not know of.
  void Expect(raft::Index index) { proposed_at_ = index; }
  void OnReady() { next_ = last_stamped_ = 0; }
  void OnStamped(kv::Millis now) { last_stamped_ = now; }

  bool Rejects(const Operation& write) const {
    return overloaded_ && write.options.Has(kv::Option::kTtl) &&
           !write.row().needs_existing_key;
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
  const ReplicaContext& replica_;
  kv::Millis next_ = 0;
  bool overloaded_ = false;
  raft::Index proposed_at_;
  kv::Millis last_stamped_ = 0;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_REPLICA_EXPIRY_GATE_H_

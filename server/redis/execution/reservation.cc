#include "server/redis/execution/reservation.h"

#include "kv/request/transaction.h"

namespace kv739::redis {
namespace {

// A leader ends a reservation after 250 ms of silence.
constexpr absl::Duration kRenewalPause = absl::Milliseconds(100);

using Reserve = kv::Extension::Reserve;

}  // namespace

raft::GroupId Reservation::GroupOf(absl::string_view key) const {
  return redis::GroupOf(map_.get(), key);
}

kv::Extension Reservation::With(Reserve mode) const {
  kv::Extension extension = age_;
  extension.reserve = mode;
  return extension;
}

kv::Extension Reservation::Take(absl::string_view key, bool may_wait) {
  const bool waits = may_wait && empty();
  keys_.try_emplace(GroupOf(key), key);
  if (keys_.size() > 1) KeepAlive();
  return With(waits ? Reserve::kWait : Reserve::kTry);
}

kv::Extension Reservation::End() {
  idle_ = true;
  return With(Reserve::kEnd);
}

void Reservation::Release() {
  SendToAll(Reserve::kRelease);
  keys_.clear();
}

void Reservation::SendToAll(Reserve mode) {
  for (const auto& [group, key] : keys_) {
    kv::Transaction route;
    route.comparisons = {{kv::Comparison::Kind::kPresent, key}};
    backend_->Execute(identity_->sender,
                      kv::TransactionRequest(route, kv::Extend(With(mode)))
                          .value_or(kv::Request()),
                      3 * kRenewalPause,
                      [](const kv::Result& /*only a hint*/) {});
  }
}

void Reservation::KeepAlive() {
  if (!std::exchange(renews_, true)) ScheduleRenewal();
}

void Reservation::ScheduleRenewal() {
  backend_->After(kRenewalPause, [weak = weak_from_this()] {
    const std::shared_ptr<Reservation> self = weak.lock();
    if (self == nullptr) return;
    if (!self->idle_) self->SendToAll(Reserve::kRenew);
    self->ScheduleRenewal();
  });
}

}  // namespace kv739::redis

#include "server/replica/transaction/reservations.h"

#include <algorithm>
#include <string>

#include "raft/probe.h"
#include "server/replica/transaction/transaction_context.h"

namespace kv739::server {
namespace {

constexpr uint64_t kReservationNanos = 250'000'000;
constexpr size_t kMaxReservedKeys = 1 << 18;

using Reserve = kv::Extension::Reserve;

}  // namespace

void Reservations::OnRequest(Operation request) {
  const Reserve mode = request.reserve();
  if (mode == Reserve::kWait || mode == Reserve::kTry) {
    return Take(std::move(request));
  }
  const auto holder = holders_.find(AgeOfHolder(request));
  if (holder != holders_.end()) holder->second.heard_nanos = context_.nanos();
  if (mode == Reserve::kRelease) Release(AgeOfHolder(request));
  context_.Answer(request, kv::ResultOfTransaction(kv::kThen, {}));
}

// The reservation of a root covers its pages.
void Reservations::Take(Operation request) {
  const std::shared_ptr<const kv::SlotTable> table = context_.machine().slots();
  if (table == nullptr || keys_ >= kMaxReservedKeys) {
    return read_(std::move(request));
  }
  kv::Prepare wanted{.age = AgeOfHolder(request)};
  Holder& holder = holders_[wanted.age];
  holder.heard_nanos = context_.nanos();
  for (const kv::KeyUse& use : kv::KeysOf(*request.As<kv::Transaction>())) {
    if (!holder.keys.contains(use.key) && !kv::RootOfPage(use.key) &&
        table->served[kv::SlotOf(table->function, use.key)]) {
      wanted.part.branches[kv::kThen].push_back(
          {kv::Action::kDelete, std::string(use.key)});
    }
  }
  if (wanted.part.size() == 0) return read_(std::move(request));
  auto part = std::make_unique<const kv::Prepared>(std::move(wanted));
  ++holder.waiting;
  keys_ += part->keys.size();
  // Others wait for a holder, so it goes first.
  const bool holds = request.reserve() == Reserve::kTry;
  LockQueue::Claim claim{.keys = part->keys,
                         .age = holds ? std::optional(part->age) : std::nullopt,
                         .reserves = part.get(),
                         .since_nanos = holds ? 0 : context_.SinceOf(request),
                         .deadline_nanos = context_.DeadlineOf(request),
                         .bytes = request.bytes()};
  claim.done = [this, request = std::move(request), part = std::move(part)](
                   LockQueue::Outcome outcome, std::string why) mutable {
    OnClaimed(std::move(request), std::move(part), outcome, std::move(why));
  };
  context_.Claim(std::move(claim));
}

void Reservations::OnClaimed(Operation request,
                             std::unique_ptr<const kv::Prepared> part,
                             LockQueue::Outcome outcome, std::string why) {
  Holder& holder = holders_.at(part->age);
  --holder.waiting;
  holder.heard_nanos = context_.nanos();
  if (outcome == LockQueue::Outcome::kGranted) {
    for (const kv::KeyUse& use : part->keys) holder.keys.insert(use.key);
    holder.parts.push_back(std::move(part));
    if (holder.parts.size() == 1) holder.since_nanos = context_.nanos();
    granted_.emplace_back(context_.writes().enqueued(), std::move(request));
    context_.task()->Poll(true);
    return context_.task()->Wake();
  }
  keys_ -= part->keys.size();
  if (outcome == LockQueue::Outcome::kConflict) {
    return context_.Answer(request, kv::ResultOfTransaction(kv::kElse, {}));
  }
  context_.Answer(request, outcome == LockQueue::Outcome::kCancelled
                               ? context_.Deposed(request)
                               : LockQueue::Rejection(outcome, std::move(why)));
}

void Reservations::Advance() {
  const WriteQueue& writes = context_.writes();
  while (!granted_.empty() &&
         (granted_.front().first + writes.size() <= writes.enqueued() ||
          !context_.leads())) {
    Operation request = std::move(granted_.front().second);
    granted_.pop_front();
    const auto holder = holders_.find(AgeOfHolder(request));
    if (holder != holders_.end()) {
      holder->second.heard_nanos = context_.nanos();
      if (holder->second.released) Release(holder->first);
    }
    read_(std::move(request));
  }
  context_.task()->Poll(!granted_.empty());
}

void Reservations::Release(kv::Age holder) {
  const auto found = holders_.find(holder);
  if (found == holders_.end()) return;
  const auto parts = std::exchange(found->second.parts, {});
  found->second.keys.clear();
  found->second.released = true;
  if (found->second.waiting == 0) holders_.erase(found);
  std::vector<const kv::Prepared*> all;
  for (const auto& part : parts) {
    keys_ -= part->keys.size();
    all.push_back(part.get());
  }
  context_.locks().Unreserve(all);
}

void Reservations::Sweep() {
  for (const auto& [enqueued, request] : granted_) {
    const auto holder = holders_.find(AgeOfHolder(request));
    if (holder != holders_.end()) holder->second.heard_nanos = context_.nanos();
  }
  std::vector<kv::Age> silent;
  for (const auto& [age, holder] : holders_) {
    // The longer a holder has worked, the more is lost by giving it up.
    const uint64_t worked =
        holder.parts.empty() ? 0 : holder.heard_nanos - holder.since_nanos;
    if (holder.waiting == 0 &&
        context_.nanos() >
            holder.heard_nanos +
                std::clamp(worked, kReservationNanos, kLongestSilenceNanos)) {
      silent.push_back(age);
    }
  }
  for (const kv::Age& age : silent) {
    KV739_PROBE(server_reservation_expires);
    Release(age);
  }
}

bool Reservations::IsLong(kv::Age holder) const {
  const auto found = holders_.find(holder);
  return found != holders_.end() && !found->second.parts.empty() &&
         context_.nanos() > found->second.since_nanos + 2 * kReservationNanos;
}

void Reservations::Reset() {
  for (auto next = holders_.begin(); next != holders_.end();) {
    Release((next++)->first);
  }
  for (auto& [enqueued, request] : std::exchange(granted_, {})) {
    context_.Answer(request, context_.Deposed(request));
  }
}

}  // namespace kv739::server

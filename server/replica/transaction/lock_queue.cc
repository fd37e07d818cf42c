#include "server/replica/transaction/lock_queue.h"

#include "absl/strings/str_cat.h"

namespace kv739::server {
namespace {

// So that the rejection reaches the client before it gives up.
constexpr uint64_t kDeadlineMarginNanos = 150'000'000;

}  // namespace

std::vector<kv::KeyUse> ClaimedKeys(const kv::Transaction& part,
                                    bool all_exclusive) {
  std::vector<kv::KeyUse> keys = kv::KeysOf(part);
  for (kv::KeyUse& use : keys) use.exclusive = use.exclusive || all_exclusive;
  return keys;
}

bool LockQueue::HasConflictAhead(const kv::KeyUse& use, Place place) const {
  const auto queue = queues_.find(use.key);
  if (queue == queues_.end()) return false;
  for (const auto& [ahead, exclusive] : queue->second) {
    if (ahead >= place) break;
    if (exclusive || use.exclusive) return true;
  }
  return false;
}

std::optional<LockQueue::Outcome> LockQueue::Judge(const Claim& claim,
                                                   Place place) const {
  bool waits = false;
  for (const kv::KeyUse& use : claim.keys) {
    for (const kv::Intents* intents : {&applied_(), &reserved_}) {
      for (const kv::Intents::Holder& holder : intents->HoldersOf(use.key)) {
        if (!holder.exclusive && !use.exclusive) continue;
        if (!claim.age) return std::nullopt;
        const bool is_reservation = holder.prepared->id.counter == 0;
        if (is_reservation && holder.prepared->age == *claim.age) continue;
        if (holder.prepared->age < *claim.age) return Outcome::kConflict;
        waits = true;
      }
    }
    // A Decide takes no intents, so it delays nobody by going first.
    const bool decides = claim.age && claim.reserves == nullptr;
    if (!decides && HasConflictAhead(use, place)) {
      return claim.age ? std::optional(Outcome::kConflict) : std::nullopt;
    }
  }
  return waits ? std::nullopt : std::optional(Outcome::kGranted);
}

void LockQueue::Add(Claim claim) {
  const Place place(claim.since_nanos, ++added_);
  if (const std::optional<Outcome> outcome = Judge(claim, place)) {
    if (outcome == Outcome::kGranted && claim.reserves != nullptr) {
      reserved_.Add(claim.reserves);
    }
    return claim.done(*outcome, "");
  }
  if (waiters_.size() >= kMaxWaiters || bytes_ >= max_bytes_) {
    return claim.done(Outcome::kRejected,
                      "too many requests wait for transactions in this group");
  }
  bytes_ += claim.bytes;
  for (const kv::KeyUse& use : claim.keys)
    queues_[use.key][place] = use.exclusive;
  if (claim.age) holders_.insert(place);
  waiters_.emplace(place, std::move(claim));
}

void LockQueue::End(Place place, Outcome outcome, std::string why) {
  Claim claim = std::move(waiters_.extract(place).mapped());
  holders_.erase(place);
  bytes_ -= claim.bytes;
  for (const kv::KeyUse& use : claim.keys) {
    const auto queue = queues_.find(use.key);
    queue->second.erase(place);
    if (queue->second.empty()) {
      queues_.erase(queue);
    } else {
      changed_keys_.emplace(use.key);
    }
  }
  if (outcome == Outcome::kGranted && claim.reserves != nullptr) {
    reserved_.Add(claim.reserves);
  }
  ended_.push_back({std::move(claim), outcome, std::move(why)});
}

bool LockQueue::Review(Place place) {
  const std::optional<Outcome> outcome = Judge(waiters_.at(place), place);
  if (outcome) End(place, *outcome);
  return outcome.has_value();
}

void LockQueue::ReviewQueueOf(const std::string& key) {
  Place from;
  while (!applied_().Blocks({key}) && !reserved_.Blocks({key})) {
    const auto queue = queues_.find(key);
    if (queue == queues_.end()) return;
    const auto next = queue->second.upper_bound(from);
    if (next == queue->second.end()) return;
    from = next->first;
    const bool exclusive = next->second;
    if (!Review(from) && exclusive) return;
  }
}

void LockQueue::Settle() {
  // Those that hold intents go first, because others wait for them.
  for (auto next = holders_.begin(); next != holders_.end();) Review(*next++);
  while (!changed_keys_.empty()) {
    ReviewQueueOf(changed_keys_.extract(changed_keys_.begin()).value());
  }
  for (Ended& ended : std::exchange(ended_, {})) {
    ended.claim.done(ended.outcome, std::move(ended.why));
  }
}

void LockQueue::Unreserve(absl::Span<const kv::Prepared* const> all) {
  std::vector<kv::KeyUse> keys;
  for (const kv::Prepared* prepared : all) {
    reserved_.Remove(prepared);
    if (waiters_.empty()) continue;
    keys.insert(keys.end(), prepared->keys.begin(), prepared->keys.end());
  }
  OnReleased(keys);
}

void LockQueue::OnReleased(const std::vector<kv::KeyUse>& keys) {
  if (waiters_.empty()) return;
  for (const kv::KeyUse& use : keys) {
    if (queues_.contains(use.key)) changed_keys_.emplace(use.key);
  }
  if (!changed_keys_.empty()) Settle();
}

bool LockQueue::RejectForHolder(
    Place place, absl::FunctionRef<bool(const kv::Prepared&)> is_old) {
  for (const kv::KeyUse& use : waiters_.at(place).keys) {
    for (const kv::Intents* intents :
         {&applied_(), &std::as_const(reserved_)}) {
      for (const kv::Intents::Holder& holder : intents->HoldersOf(use.key)) {
        if (!is_old(*holder.prepared)) continue;
        const kv::TransactionId& id = holder.prepared->id;
        if (intents == &reserved_ || id.piece() != 0) {
          End(place, Outcome::kHolderIsBusy,
              "a key is held by a large Redis transaction; retry");
        } else {
          End(place, Outcome::kRejected,
              absl::StrCat(
                  "a key is held by a transaction that waits for group ",
                  id.home.value(),
                  "; `kv739 status` shows that group's health"));
        }
        return true;
      }
    }
  }
  return false;
}

void LockQueue::Sweep(uint64_t now_nanos,
                      absl::FunctionRef<bool(const kv::Prepared&)> is_old) {
  for (auto next = waiters_.begin(); next != waiters_.end();) {
    const Place place = next->first;
    const Claim& claim = (next++)->second;
    if (Review(place)) continue;
    const bool late = now_nanos + kDeadlineMarginNanos >= claim.deadline_nanos;
    if (!late && now_nanos < claim.since_nanos + kPatienceNanos) continue;
    if (!RejectForHolder(place, is_old) && late) {
      End(place, Outcome::kRejected,
          "too many transactions compete for the same key");
    }
  }
  Settle();
}

void LockQueue::CancelAll() {
  while (!waiters_.empty()) End(waiters_.begin()->first, Outcome::kCancelled);
  Settle();
}

}  // namespace kv739::server

#include "server/http/memory_budget.h"

namespace kv739::http {

bool MemoryBudget::TryGrow(Lease* lease, size_t bytes, Priority priority) {
  if (bytes <= lease->bytes_) return true;
  const size_t limit = priority == Priority::kHigh ? 2 * limit_ : limit_;
  const std::lock_guard lock(mutex_);
  const size_t others = used_ - lease->bytes_;
  if (!waiters_.empty() || (others > 0 && others + bytes > limit)) {
    ++denials_;
    return false;
  }
  used_ = others + bytes;
  lease->bytes_ = bytes;
  if (lease->budget_ == nullptr) lease->budget_ = shared_from_this();
  return true;
}

MemoryBudget::Ticket MemoryBudget::Wait(
    size_t bytes, absl::AnyInvocable<void(Lease)> granted) {
  Ticket ticket = 0;
  {
    const std::lock_guard lock(mutex_);
    ticket = ++last_ticket_;
    waiters_.emplace(ticket, Waiter{bytes, std::move(granted)});
  }
  Release(0);  // memory may have been freed since TryGrow()
  return ticket;
}

void MemoryBudget::Cancel(Ticket ticket) {
  {
    const std::lock_guard lock(mutex_);
    waiters_.erase(ticket);
  }
  Release(0);  // the next waiter may need less
}

uint64_t MemoryBudget::denials() const {
  const std::lock_guard lock(mutex_);
  return denials_;
}

bool MemoryBudget::has_waiters() const {
  const std::lock_guard lock(mutex_);
  return !waiters_.empty();
}

void MemoryBudget::Release(size_t bytes) {
  std::unique_lock lock(mutex_);
  used_ -= bytes;
  while (!waiters_.empty()) {
    const size_t wanted = waiters_.begin()->second.bytes;
    if (used_ > 0 && used_ + wanted > limit_) return;
    auto next = waiters_.extract(waiters_.begin());
    used_ += wanted;
    lock.unlock();
    Lease lease;
    lease.budget_ = shared_from_this();
    lease.bytes_ = wanted;
    next.mapped().granted(std::move(lease));
    lock.lock();
  }
}

}  // namespace kv739::http

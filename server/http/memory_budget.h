// Bounds the bytes that all connections of a server hold together.
//
// Threads: any. Callbacks run without a lock, on the thread that frees memory.
#ifndef KV739_SERVER_HTTP_MEMORY_BUDGET_H_
#define KV739_SERVER_HTTP_MEMORY_BUDGET_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <utility>

#include "absl/functional/any_invocable.h"

namespace kv739::http {

// Smaller messages are not counted: the limit on connections bounds them.
inline constexpr size_t kUncountedBytes = 16 << 10;

// Must be owned by a shared_ptr.
class MemoryBudget : public std::enable_shared_from_this<MemoryBudget> {
 public:
  // Returns its bytes to the budget when it is destroyed or assigned to.
  class Lease {
   public:
    Lease() = default;
    Lease(Lease&& other) noexcept
        : budget_(std::move(other.budget_)),
          bytes_(std::exchange(other.bytes_, 0)) {}
    Lease& operator=(Lease other) noexcept {
      budget_.swap(other.budget_);
      std::swap(bytes_, other.bytes_);
      return *this;
    }
    ~Lease() {
      if (budget_ != nullptr) budget_->Release(bytes_);
    }

    size_t bytes() const { return bytes_; }

   private:
    friend MemoryBudget;
    std::shared_ptr<MemoryBudget> budget_;
    size_t bytes_ = 0;
  };

  enum class Priority : uint8_t {
    kNormal,
    kHigh,  // may fill twice the limit
  };
  using Ticket = uint64_t;  // never 0

  explicit MemoryBudget(size_t limit) : limit_(limit) {}

  // Makes `lease` cover at least `bytes`. False, with the lease unchanged, if
  // they do not fit or others are waiting. A single lease may exceed the limit.
  bool TryGrow(Lease* lease, size_t bytes,
               Priority priority = Priority::kNormal);
  // After TryGrow() has failed: calls `granted` when the bytes fit. Waiters are
  // served in order.
  Ticket Wait(size_t bytes, absl::AnyInvocable<void(Lease)> granted);
  void Cancel(Ticket ticket);

  // Changes whenever TryGrow() fails, so that a holder can tell whether others
  // needed its memory.
  uint64_t denials() const;
  bool has_waiters() const;

 private:
  struct Waiter {
    size_t bytes;
    absl::AnyInvocable<void(Lease)> granted;
  };

  // Also serves the waiters that fit.
  void Release(size_t bytes);

  const size_t limit_;
  mutable std::mutex mutex_;  // guards what follows
  size_t used_ = 0;
  uint64_t denials_ = 0;
  Ticket last_ticket_ = 0;
  std::map<Ticket, Waiter> waiters_;
};

}  // namespace kv739::http

#endif  // KV739_SERVER_HTTP_MEMORY_BUDGET_H_

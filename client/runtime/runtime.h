// What watches, leases and locks need of a client: requests, timers, callbacks
// and the clock. Client implements it, and so does the simulator.
#ifndef KV739_CLIENT_RUNTIME_RUNTIME_H_
#define KV739_CLIENT_RUNTIME_RUNTIME_H_

#include <memory>

#include "client/engine/operation.h"
#include "kv/watch/page_pool.h"

namespace kv739::client {

class Runtime {
 public:
  virtual ~Runtime() = default;

  virtual Instant Time() const = 0;
  // timeout_ms from now; 0: the default.
  virtual Instant DeadlineIn(int timeout_ms) const = 0;

  // Takes the operation, whose deadline is set: KV739_OK, and Finished() is
  // called once; or an error, with its result set, and it is not.
  virtual int Submit(const std::shared_ptr<Operation>& operation) = 0;
  // Calls Finished() of an operation that has its result already, where
  // callbacks run. False, and it is not called, after the client's end.
  virtual bool Deliver(std::shared_ptr<Operation> operation) = 0;
  // Calls Finished() of an operation that is not sent at its deadline, or
  // earlier when the client is closed. False if the client is already closed.
  virtual bool StartTimer(std::shared_ptr<Operation> timer) = 0;
  // Does nothing if the timer is already due.
  virtual void CancelTimer(const std::shared_ptr<Operation>& timer) = 0;

  virtual bool closed() const = 0;
  virtual bool has_namespace() const = 0;

  // Lets watches share equal pages of events. It evicts none.
  const std::shared_ptr<kv::PagePool>& pages() const { return pages_; }

 private:
  const std::shared_ptr<kv::PagePool> pages_ =
      std::make_shared<kv::PagePool>(SIZE_MAX);
};

}  // namespace kv739::client

#endif  // KV739_CLIENT_RUNTIME_RUNTIME_H_

// Hands work to the thread that carries HTTP.
#ifndef KV739_SERVER_HTTP_WORKER_H_
#define KV739_SERVER_HTTP_WORKER_H_

#include <utility>

#include "absl/functional/any_invocable.h"
#include "absl/time/time.h"

namespace kv739::http {

// Outlives the server for whoever holds it, and drops everything then.
// Threads: any.
class Worker {
 public:
  virtual ~Worker() = default;
  virtual void Post(absl::AnyInvocable<void()> task) = 0;
  // For work that many connections get at once. Other tasks go first.
  virtual void PostLowPriority(absl::AnyInvocable<void()> task) {
    Post(std::move(task));
  }
  virtual void After(absl::Duration delay, absl::AnyInvocable<void()> task) = 0;
};

}  // namespace kv739::http

#endif  // KV739_SERVER_HTTP_WORKER_H_

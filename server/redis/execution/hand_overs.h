// The second step of blocking pops. The cluster holds their elements until the
// client has received the reply, and they return if it never will. What this
// server fails to settle is delivered again after kHeldMs.
//
// Threads: the listener's.
#ifndef KV739_SERVER_REDIS_EXECUTION_HAND_OVERS_H_
#define KV739_SERVER_REDIS_EXECUTION_HAND_OVERS_H_

#include <cstdint>
#include <functional>
#include <memory>
#include <utility>
#include <vector>

#include "server/redis/execution/executor.h"

namespace kv739::redis {

class HandOvers {
 public:
  struct Entry {
    uint64_t client = 0;
    std::shared_ptr<const Identity> identity;
    HeldElement held;
    std::function<bool()> is_delivered;  // null once the connection has ended
    bool returns = true;                 // then
    int attempts = 0;
    std::function<void()> give_up;  // ends the connection
    absl::Duration replied_at;
  };

  HandOvers(Backend* backend, Executor* executor)
      : backend_(backend), executor_(executor) {}

  void Add(Entry entry);
  // True if an element returns, so the rest of its reply must not be sent.
  bool OnClosed(uint64_t client);
  bool idle() const { return entries_.empty() && settling_ == 0; }

 private:
  class Settlement;

  void Settle();

  Backend* const backend_;
  Executor* const executor_;
  std::vector<Entry> entries_;
  size_t settling_ = 0;
  bool scheduled_ = false;
};

}  // namespace kv739::redis

#endif  // KV739_SERVER_REDIS_EXECUTION_HAND_OVERS_H_

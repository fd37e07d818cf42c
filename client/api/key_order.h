// Decides when each operation of a batch may start. Operations on different
// keys do not wait for each other. On one key, a write waits until all earlier
// operations have ended, and a read until all earlier writes have.
//
// If an operation ends with an error that is worth a retry, the later ones on
// its key are not sent. A write with an unknown outcome could otherwise take
// effect after them, and so would an operation that the caller retries.
//
// Not thread-safe.
#ifndef KV739_CLIENT_API_KEY_ORDER_H_
#define KV739_CLIENT_API_KEY_ORDER_H_

#include <cstddef>
#include <optional>
#include <vector>

#include "absl/functional/function_ref.h"
#include "client/lib739kv.h"
#include "client/operation.h"

namespace kv739::client {

class KeyOrder {
 public:
  // `operation(i)` is number i of the batch; keys are not kept.
  KeyOrder(size_t count, absl::FunctionRef<kv739_request(size_t)> operation);

  // An operation that may start now, if there is one and the window has room.
  std::optional<size_t> Next();
  // Of an operation that Next() has returned: its outcome if it must not be
  // sent. It has to be ended all the same.
  std::optional<kv::Result> Cancellation(size_t i) const;
  void End(size_t i, kv::Code code);
  bool done() const { return ended_ == items_.size(); }

 private:
  static constexpr size_t kNone = static_cast<size_t>(-1);

  struct Item {
    size_t key = 0;       // index into keys_
    size_t next = kNone;  // on the same key
    bool is_read = false;
  };
  struct Key {
    size_t waiting = kNone;  // the first item that is not released
    size_t last = kNone;
    size_t open = 0;        // items that are released and have not ended
    size_t failed = kNone;  // the first item with a retryable error
    kv::Code error = kv::Code::kOk;  // its code
    bool cancelled = false;
  };

  void Release(Key* key);

  std::vector<Item> items_;
  std::vector<Key> keys_;
  std::vector<size_t> released_;  // the first `started_` of them have started
  size_t started_ = 0;
  size_t ended_ = 0;
};

}  // namespace kv739::client

#endif  // KV739_CLIENT_API_KEY_ORDER_H_

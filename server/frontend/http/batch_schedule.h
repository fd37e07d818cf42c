// Decides which operation of a batch starts next. An operation waits for the
// earlier ones on its key, except that consecutive gets do not wait for each
// other. Pure; not thread-safe.
#ifndef KV739_SERVER_GATEWAY_BATCH_SCHEDULE_H_
#define KV739_SERVER_GATEWAY_BATCH_SCHEDULE_H_

#include <array>
#include <cstddef>
#include <deque>
#include <optional>
#include <vector>

#include "server/frontend/http/batch.h"

namespace kv739::gateway {

class BatchSchedule {
 public:
  // In flight at a time. Each may return a value of a megabyte: a get, or the
  // old value of a write. Writes get more, since a round of them takes a sync.
  static constexpr size_t kMaxGets = 32;
  static constexpr size_t kMaxWrites = 128;

  explicit BatchSchedule(const std::vector<kv::Request>& items);

  // The index of an operation that may start, and is in flight from now on.
  std::optional<size_t> Next();
  void Finish(size_t index);
  // The same for all operations on one key, and less than their number.
  size_t KeyOf(size_t index) const { return operations_[index].key; }
  bool done() const { return unfinished_ == 0; }

 private:
  struct Lane {
    size_t room = 0;  // for more operations in flight
    std::deque<size_t> ready;
  };
  struct Operation {
    size_t key = 0;
    size_t lane = 0;
  };
  struct Key {
    std::vector<size_t> operations;
    size_t released = 0;  // a prefix of them is ready, in flight or finished
    size_t finished = 0;
  };

  void ReleaseNext(Key* key);

  std::array<Lane, 3> lanes_;
  std::vector<Operation> operations_;
  std::vector<Key> keys_;
  size_t unfinished_;
};

}  // namespace kv739::gateway

#endif  // KV739_SERVER_GATEWAY_BATCH_SCHEDULE_H_

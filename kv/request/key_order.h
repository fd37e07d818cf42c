// Decides when each request of a batch may start, in the library and in HTTP.
// Requests on different keys do not wait for each other. On one key, a write
// waits until all earlier requests have ended, and a read until all earlier
// writes have. Pure; not thread-safe.
#ifndef KV739_KV_REQUEST_KEY_ORDER_H_
#define KV739_KV_REQUEST_KEY_ORDER_H_

#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/strings/string_view.h"

namespace kv739::kv {

class KeyOrder {
 public:
  // Each has its own bound on the requests in flight.
  enum Lane : uint8_t { kReads, kWrites, kBlindWrites };
  struct Use {
    absl::string_view key;  // not kept; empty: it shares its key with no other
    Lane lane = kReads;
  };

  // `use(i)` describes number i of the batch.
  KeyOrder(size_t count, absl::FunctionRef<Use(size_t)> use,
           const std::array<size_t, 3>& in_flight);

  // A request that may start, and is in flight from now on.
  std::optional<size_t> Next();
  void End(size_t i);
  // The same for all requests on one key, and less than their number.
  size_t KeyOf(size_t i) const { return items_[i].key; }
  bool done() const { return ended_ == items_.size(); }

 private:
  static constexpr size_t kNone = static_cast<size_t>(-1);

  struct Item {
    size_t key = 0;       // index into keys_
    size_t next = kNone;  // on the same key
    Lane lane = kReads;
  };
  struct Key {
    size_t waiting = kNone;  // the first item that is not released
    size_t last = kNone;
    size_t open = 0;  // items that are released and have not ended
  };
  struct Queue {
    std::vector<size_t> released;  // the first `started` of them have started
    size_t started = 0;
    size_t free = 0;  // how many more may be in flight
  };

  void Release(Key* key);

  std::vector<Item> items_;
  std::vector<Key> keys_;
  std::array<Queue, 3> lanes_;
  size_t ended_ = 0;
};

}  // namespace kv739::kv

#endif  // KV739_KV_REQUEST_KEY_ORDER_H_

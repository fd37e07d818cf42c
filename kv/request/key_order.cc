#include "kv/request/key_order.h"

#include "absl/container/flat_hash_map.h"

namespace kv739::kv {

KeyOrder::KeyOrder(size_t count, absl::FunctionRef<Use(size_t)> use,
                   const std::array<size_t, 3>& in_flight)
    : items_(count) {
  for (size_t n = 0; n < lanes_.size(); ++n) lanes_[n].free = in_flight[n];
  absl::flat_hash_map<absl::string_view, size_t> index;
  index.reserve(count);
  keys_.reserve(count);
  for (size_t i = 0; i < count; ++i) {
    const auto [key, lane] = use(i);
    Item& item = items_[i];
    item.lane = lane;
    item.key = keys_.size();
    if (!key.empty()) item.key = index.try_emplace(key, item.key).first->second;
    if (item.key == keys_.size()) {
      keys_.push_back({.waiting = i});
    } else {
      items_[keys_[item.key].last].next = i;
    }
    keys_[item.key].last = i;
  }
  for (Key& key : keys_) Release(&key);
}

std::optional<size_t> KeyOrder::Next() {
  for (Queue& lane : lanes_) {
    if (lane.free == 0 || lane.started == lane.released.size()) continue;
    --lane.free;
    return lane.released[lane.started++];
  }
  return std::nullopt;
}

void KeyOrder::End(size_t i) {
  ++ended_;
  ++lanes_[items_[i].lane].free;
  Key& key = keys_[items_[i].key];
  if (--key.open == 0) Release(&key);
}

// One write, or all reads up to the next write.
void KeyOrder::Release(Key* key) {
  while (key->waiting != kNone) {
    const Item& item = items_[key->waiting];
    if (key->open > 0 && item.lane != kReads) return;
    lanes_[item.lane].released.push_back(key->waiting);
    key->waiting = item.next;
    ++key->open;
    if (item.lane != kReads) return;
  }
}

}  // namespace kv739::kv

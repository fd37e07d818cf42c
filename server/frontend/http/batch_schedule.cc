#include "server/frontend/http/batch_schedule.h"

#include "absl/container/flat_hash_map.h"
#include "absl/strings/string_view.h"

namespace kv739::gateway {
namespace {

constexpr size_t kGetLane = 0;
constexpr size_t kWriteLane = 1;
constexpr size_t kBlindLane = 2;  // sets, which return no value

size_t LaneOf(const kv::Request& item) {
  if (item.IsRead()) return kGetLane;
  return item.IsBlind() ? kBlindLane : kWriteLane;
}

}  // namespace

BatchSchedule::BatchSchedule(const std::vector<kv::Request>& items)
    : unfinished_(items.size()) {
  lanes_[kGetLane].room = kMaxGets;
  lanes_[kWriteLane].room = kMaxWrites;
  lanes_[kBlindLane].room = items.size();
  absl::flat_hash_map<absl::string_view, size_t> known;
  operations_.reserve(items.size());
  for (const kv::Request& item : items) {
    const auto [entry, is_new] = known.try_emplace(item.key, keys_.size());
    if (is_new) keys_.emplace_back();
    keys_[entry->second].operations.push_back(operations_.size());
    operations_.push_back({entry->second, LaneOf(item)});
  }
  for (Key& key : keys_) ReleaseNext(&key);
}

std::optional<size_t> BatchSchedule::Next() {
  for (Lane& lane : lanes_) {
    if (lane.room == 0 || lane.ready.empty()) continue;
    const size_t index = lane.ready.front();
    lane.ready.pop_front();
    --lane.room;
    return index;
  }
  return std::nullopt;
}

void BatchSchedule::Finish(size_t index) {
  --unfinished_;
  ++lanes_[operations_[index].lane].room;
  Key& key = keys_[operations_[index].key];
  if (++key.finished == key.released) ReleaseNext(&key);
}

// One write, or a run of gets.
void BatchSchedule::ReleaseNext(Key* key) {
  while (key->released < key->operations.size()) {
    const size_t index = key->operations[key->released];
    const size_t lane = operations_[index].lane;
    if (lane != kGetLane && key->released > key->finished) return;
    lanes_[lane].ready.push_back(index);
    ++key->released;
    if (lane != kGetLane) return;
  }
}

}  // namespace kv739::gateway

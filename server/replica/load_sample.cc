#include "server/replica/load_sample.h"

#include <algorithm>
#include <map>
#include <utility>

#include "kv/request/request_keys.h"
#include "server/membership/map_holder.h"

namespace kv739::server {
namespace {

constexpr uint64_t kSecondNanos = 1'000'000'000;
constexpr uint64_t kWindow = 10 * kSecondNanos;
// So that the sample reaches back as far as that.
constexpr uint64_t kPerSecond = LoadSample::kKept / 11;
// Fewer of one key say nothing.
constexpr int kLeastOfKey = 5;
constexpr double kShareOfKey = 0.1;

template <typename Load>
void KeepBusiest(std::vector<Load>* loads) {
  std::stable_sort(loads->begin(), loads->end(),
                   [](const Load& a, const Load& b) {
                     return a.rates.all() > b.rates.all();
                   });
  if (loads->size() > kMostLoaded) loads->resize(kMostLoaded);
}

}  // namespace

void LoadSample::Observe(raft::GroupId group, const kv::Transaction& keys,
                         uint64_t now_nanos) {
  kv::ForEachCountedKey(
      keys, [&](absl::string_view key, bool writes, size_t bytes) {
        if (!Due()) return;
        const MapHolder::Map map = maps_->Get();
        const kv::Slot slot = map->SlotOf(key);
        Add({.group = map->OwnerOf(slot) == group ? group : raft::kNoGroup,
             .slot = slot,
             .write = writes,
             .at_nanos = now_nanos,
             .key = std::string(kv::OwnerOfKey(key)),
             .bytes = bytes});
      });
}

void LoadSample::AddRequest(const kv::Request& request, uint64_t now_nanos) {
  Add({.group = request.group,
       .slot = request.scan != nullptr
                   ? static_cast<kv::Slot>(request.scan->slot)
                   : maps_->Get()->SlotOf(request.key),
       .write = request.row().role != Role::kReader,
       .at_nanos = now_nanos,
       .key = std::string(kv::OwnerOfKey(request.key)),
       .bytes = request.bytes()});
}

void LoadSample::Add(SampledOperation operation) {
  operation.stands_for = every_;
  ++taken_;
  DrawNext();
  if (kept_.size() < kKept) {
    kept_.push_back(std::move(operation));
    return;
  }
  kept_[next_] = std::move(operation);
  next_ = (next_ + 1) % kKept;
}

// At random, since operations may come in a rhythm of their own.
void LoadSample::DrawNext() {
  random_ = random_ * 6364136223846793005u + 1442695040888963407u;
  left_ = 1 + (random_ >> 33) % (2 * every_ - 1);
}

void LoadSample::Adapt(uint64_t now_nanos) {
  if (now_nanos < adapted_at_ + kSecondNanos) return;
  const uint64_t wanted = kPerSecond * (now_nanos - adapted_at_) / kSecondNanos;
  if (adapted_at_ != 0) {
    every_ = std::max<uint64_t>(1, every_ * taken_ / wanted);
  }
  adapted_at_ = now_nanos;
  taken_ = 0;
  DrawNext();
}

GroupLoad LoadOf(const std::vector<SampledOperation>& sample,
                 raft::GroupId group, uint64_t now_nanos) {
  const uint64_t from = now_nanos > kWindow ? now_nanos - kWindow : 0;
  // A full sample may not reach back so far.
  uint64_t oldest = now_nanos;
  for (const SampledOperation& operation : sample) {
    if (operation.at_nanos >= from) {
      oldest = std::min(oldest, operation.at_nanos);
    }
  }
  const double seconds =
      static_cast<double>(std::max(now_nanos - oldest, kSecondNanos)) /
      kSecondNanos;

  struct OfKey {
    int seen = 0;
    kv::Slot slot = 0;
    Rates rates;
  };
  GroupLoad load;
  std::map<kv::Slot, Rates> slots;
  std::map<std::string, OfKey> keys;
  for (const SampledOperation& operation : sample) {
    if (operation.group != group || operation.at_nanos < from) continue;
    const double rate = static_cast<double>(operation.stands_for) / seconds;
    const auto count = [&](Rates* rates) {
      (operation.write ? rates->writes : rates->reads) += rate;
      rates->bytes += rate * static_cast<double>(operation.bytes);
    };
    count(&load.rates);
    // Scans go over many slots.
    if (operation.key.empty()) continue;
    count(&slots[operation.slot]);
    OfKey& key = keys[operation.key];
    ++key.seen;
    key.slot = operation.slot;
    count(&key.rates);
  }
  for (const auto& [slot, rates] : slots) load.slots.push_back({slot, rates});
  KeepBusiest(&load.slots);
  for (const auto& [key, of_key] : keys) {
    if (of_key.seen < kLeastOfKey ||
        of_key.rates.all() < kShareOfKey * load.rates.all()) {
      continue;
    }
    load.keys.push_back({key, of_key.slot, of_key.rates});
  }
  KeepBusiest(&load.keys);
  return load;
}

}  // namespace kv739::server

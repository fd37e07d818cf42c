#include "kv/store/value_ring.h"

#include <sys/mman.h>

#include <algorithm>
#include <cstring>
#include <utility>

namespace kv739::kv {

ValueRing::ValueRing(uint32_t bytes) {
  void* const memory = mmap(nullptr, bytes, PROT_READ | PROT_WRITE,
                            MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
  if (memory == MAP_FAILED) return;
  memory_ = static_cast<char*>(memory);
  size_ = bytes;
  // Reads go all over it. Small pages come first, so that few keys take little.
  constexpr uint32_t kSmallPages = 1 << 20;
  if (bytes > kSmallPages) {
    (void)madvise(memory_ + kSmallPages, bytes - kSmallPages, MADV_HUGEPAGE);
  }
}

ValueRing::~ValueRing() {
  if (memory_ != nullptr) munmap(memory_, size_);
}

ValueRing::Header ValueRing::HeaderAt(uint32_t place) const {
  Header header = {};
  std::memcpy(&header, memory_ + place, sizeof header);
  return header;
}

absl::string_view ValueRing::KeyAt(uint32_t place) const {
  return {memory_ + place + sizeof(Header), HeaderAt(place).key_size};
}

std::optional<absl::string_view> ValueRing::Find(const HashedKey& key) {
  const auto found = places_.find(static_cast<uint32_t>(key.hash));
  if (found == places_.end()) return std::nullopt;
  const absl::string_view there = KeyAt(found->second);
  if (there != key.bytes) return std::nullopt;
  Header header = HeaderAt(found->second);
  if (header.stamp != stamp_) {
    if (deleted_->Covers(there, header.stamp)) {
      places_.erase(found);
      return std::nullopt;
    }
    header.stamp = stamp_;  // spares later reads the lookup
    std::memcpy(memory_ + found->second, &header, sizeof header);
  }
  return absl::string_view(there.end(), header.value_size);
}

void ValueRing::PrefetchEntry(uint64_t hash) const {
  const auto found = places_.find(static_cast<uint32_t>(hash));
  if (found == places_.end()) return;
  constexpr size_t kNextLine = 64;
  __builtin_prefetch(memory_ + found->second);
  __builtin_prefetch(memory_ + found->second + kNextLine);
}

void ValueRing::Put(const HashedKey& key, absl::string_view value) {
  const size_t content = key.bytes.size() + value.size();
  const size_t size = sizeof(Header) + content;
  if (content > kMaxEntryBytes || size > size_) return Erase(key.hash);
  const auto hash = static_cast<uint32_t>(key.hash);
  Header header = {hash, stamp_, static_cast<uint16_t>(size),
                   static_cast<uint16_t>(key.bytes.size()),
                   static_cast<uint16_t>(value.size())};
  uint32_t place = 0;
  // In the old place if possible: keys that are written often would otherwise
  // push all others out.
  const auto old = places_.find(hash);
  if (old != places_.end() && HeaderAt(old->second).room >= size) {
    place = old->second;
    header.room = HeaderAt(place).room;
  } else {
    place = MakeRoom(header.room);
    places_[hash] = place;
  }
  char* const entry = memory_ + place;
  std::memcpy(entry, &header, sizeof header);
  std::copy(
      value.begin(), value.end(),
      std::copy(key.bytes.begin(), key.bytes.end(), entry + sizeof header));
}

uint32_t ValueRing::MakeRoom(uint32_t size) {
  const auto drop_before = [this](uint32_t end) {
    if (oldest_ >= end) return;
    // Some more than need be, so that their cache misses overlap.
    const uint64_t ahead = std::min<uint64_t>(size_ / 256, kMaxEntryBytes);
    const uint64_t until = std::min<uint64_t>(end + ahead, old_end_);
    for (uint32_t at = oldest_; at < until; at += HeaderAt(at).room) {
      PrefetchPlace(HeaderAt(at).hash);
    }
    for (; oldest_ < until; oldest_ += HeaderAt(oldest_).room) Drop(oldest_);
  };
  if (size > size_ - next_) {
    drop_before(size_);
    oldest_ = 0;
    old_end_ = std::exchange(next_, 0);
  }
  drop_before(next_ + size);
  return std::exchange(next_, next_ + size);
}

void ValueRing::Drop(uint32_t place) {
  const auto found = places_.find(uint32_t{HeaderAt(place).hash});
  if (found != places_.end() && found->second == place) places_.erase(found);
}

void ValueRing::Erase(std::shared_ptr<const DeletedRanges> ranges,
                      DeletionStamp stamp) {
  deleted_ = std::move(ranges);
  stamp_ = stamp;
}

}  // namespace kv739::kv

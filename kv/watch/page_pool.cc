#include "kv/watch/page_pool.h"

#include <xxhash.h>

#include <utility>

#include "raft/planted.h"

namespace kv739::kv {

PagePool::Page PagePool::Unpooled(std::string bytes) {
  const auto own = std::make_shared<const std::string>(std::move(bytes));
  return {own, own};
}

PagePool::Page PagePool::Add(std::string bytes) {
  if (bytes.size() < kMinPooledBytes ||
      KV739_PLANTED(W8_each_watch_keeps_its_page)) {
    return Unpooled(std::move(bytes));
  }
  const uint64_t hash = XXH3_64bits(bytes.data(), bytes.size());
  if (Page known = Find(hash); known.owner != nullptr) {
    const auto known_bytes = known.bytes.lock();
    if (known_bytes != nullptr && *known_bytes == bytes) return known;
  }
  const auto shared = std::make_shared<const std::string>(std::move(bytes));
  return {shared, Insert({shared, shared->size(), hash})};
}

std::shared_ptr<const void> PagePool::Hold(std::shared_ptr<const void> page,
                                           size_t bytes) {
  if (bytes < kMinPooledBytes) return page;
  return Insert({std::move(page), bytes});
}

std::shared_ptr<const void> PagePool::Insert(Entry entry) {
  const std::lock_guard lock(mutex_);
  while (!entries_.empty() && bytes_ + entry.bytes > limit_) {
    Remove(entries_.begin()->first);
  }
  const uint64_t id = ++last_id_;
  if (entry.hash) id_of_hash_[*entry.hash] = id;
  bytes_ += entry.bytes;
  std::shared_ptr<const void> owner(
      static_cast<const void*>(this),
      [self = shared_from_this(), id](const void* /*unused*/) {
        const std::lock_guard held(self->mutex_);
        self->Remove(id);
      });
  entry.owner = owner;
  entries_[id] = std::move(entry);
  return owner;
}

size_t PagePool::bytes() const {
  const std::lock_guard lock(mutex_);
  return bytes_;
}

PagePool::Page PagePool::Find(uint64_t hash) const {
  const std::lock_guard lock(mutex_);
  const auto id = id_of_hash_.find(hash);
  if (id == id_of_hash_.end()) return {};
  const Entry& entry = entries_.at(id->second);
  return {std::static_pointer_cast<const std::string>(entry.page),
          entry.owner.lock()};
}

void PagePool::Remove(uint64_t id) {
  const auto entry = entries_.extract(id);
  if (entry.empty()) return;
  bytes_ -= entry.mapped().bytes;
  const auto named = id_of_hash_.find(entry.mapped().hash.value_or(0));
  if (named != id_of_hash_.end() && named->second == id)
    id_of_hash_.erase(named);
}

}  // namespace kv739::kv

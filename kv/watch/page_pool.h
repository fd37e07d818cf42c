// The memory for the events that the watches of a process have fetched and not
// yet delivered. Equal pages are stored once. Beyond the limit the oldest pages
// are evicted, and their watches fetch them again when their clients read on.
//
// Threads: any.
#ifndef KV739_KV_WATCH_PAGE_POOL_H_
#define KV739_KV_WATCH_PAGE_POOL_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>

#include "absl/base/thread_annotations.h"
#include "absl/container/flat_hash_map.h"

namespace kv739::kv {

// Must be owned by a shared_ptr.
class PagePool : public std::enable_shared_from_this<PagePool> {
 public:
  struct Page {
    std::weak_ptr<const std::string> bytes;  // expires if the page is evicted
    std::shared_ptr<const void> owner;       // the last one frees the page
  };
  // Smaller pages are not counted: the limit on watches bounds them.
  static constexpr size_t kMinPooledBytes = 1024;

  explicit PagePool(size_t limit) : limit_(limit) {}

  // A page that is never evicted.
  static Page Unpooled(std::string bytes);
  // The newest page may exceed the limit.
  Page Add(std::string bytes);
  // Keeps any other page until it is evicted or the result is destroyed.
  std::shared_ptr<const void> Hold(std::shared_ptr<const void> page,
                                   size_t bytes);
  size_t bytes() const;

 private:
  struct Entry {
    std::shared_ptr<const void> page;
    size_t bytes = 0;
    std::optional<uint64_t> hash;  // if `page` is a string
    std::weak_ptr<const void> owner;
  };

  std::shared_ptr<const void> Insert(Entry entry);
  Page Find(uint64_t hash) const;
  void Remove(uint64_t id) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  const size_t limit_;
  mutable std::mutex mutex_;
  size_t bytes_ ABSL_GUARDED_BY(mutex_) = 0;
  uint64_t last_id_ ABSL_GUARDED_BY(mutex_) = 0;
  std::map<uint64_t, Entry> entries_ ABSL_GUARDED_BY(mutex_);
  absl::flat_hash_map<uint64_t, uint64_t> id_of_hash_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace kv739::kv

#endif  // KV739_KV_WATCH_PAGE_POOL_H_

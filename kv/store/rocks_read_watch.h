// Tells whether a thread has met a block of a table file that it could not
// read. Before 8.9.1, RocksDB forgets such an error at four places:
// - where one file of a level ends and the first block of the next is damaged,
// - where the file that fails has deleted a range with the keys before,
// - where an iterator jumps over a range that a newer file has deleted: it goes
//   on without the keys of that file or level, and its status stays OK;
// - where a file is ingested whose first key cannot be read: the store then
//   takes it for one with no keys but those of its deleted ranges.
//
// Facts of RocksDB 7.8 that this relies on: a data block is looked for in the
// block cache first. One that is not there is read from its file, and what was
// read and checked whole is put into the cache, by the same thread: the block,
// or with fill_cache off an empty entry that stands for its memory. So a miss
// that no insertion follows is a block that could not be read. Indexes and
// filters are pinned and never looked for but when their file is opened, which
// puts them into the cache too.
#ifndef KV739_KV_ROCKS_READ_WATCH_H_
#define KV739_KV_ROCKS_READ_WATCH_H_

#include <cstddef>
#include <cstdint>

#include "absl/status/status.h"

namespace kv739::kv {

class ReadWatch {
 public:
  // Before this thread reads with an iterator or ingests a file.
  static void Begin() { thread_.missing = 0; }
  // All blocks that were wanted since then were read whole.
  static bool AllRead() { return thread_.missing == 0; }
  // Not AllRead(): DATA_LOSS, with the file.
  static absl::Status Error();

  // What the block cache and the table files see in the thread that reads.
  static void OnMiss() { ++thread_.missing; }
  static void OnInsert() { --thread_.missing; }
  static void OnRead(const char* file, uint64_t offset);

 private:
  static constexpr size_t kMaxName = 24;
  struct Thread {
    int64_t missing;  // looked for and not put into the cache
    uint64_t offset;  // of the last read
    char file[kMaxName];
  };
  static inline constinit thread_local Thread thread_ = {};
};

}  // namespace kv739::kv

#endif  // KV739_KV_ROCKS_READ_WATCH_H_

// Reads several keys from RocksDB so that the disk works on all of them at
// once. Debian's RocksDB 7.8 waits for one block after the other.
//
// While reads reach the disk, a MultiGet is made up to three times. At first
// each block that it needs is only ordered from the kernel, and its key fails.
// The next one finds those blocks on their way, and orders more for the keys
// that a filter has sent to a wrong file. The last one waits for all it needs.
//
// Threads: any.
#ifndef KV739_KV_STORE_ROCKS_MULTI_GET_H_
#define KV739_KV_STORE_ROCKS_MULTI_GET_H_

#include <rocksdb/db.h>
#include <rocksdb/file_system.h>

#include <atomic>

#include "absl/types/span.h"
#include "kv/store/engine.h"

namespace kv739::kv {

class RocksMultiGet {
 public:
  // As Engine::ReadTogether().
  void Read(rocksdb::DB* db, absl::Span<KeyRead> reads);

  // As Engine::ReadCached(). A block that is in neither RocksDB's cache nor the
  // page cache fails to be read, and so do the keys that need it.
  static void ReadCached(rocksdb::DB* db, absl::Span<KeyRead> reads);
  // For the files of the store: this thread is in ReadCached().
  static bool MustNotWait();

  // For the files of the store, before they read `blocks`. True: these were
  // ordered instead, and have an error.
  static bool Orders(rocksdb::FSRandomAccessFile* file,
                     absl::Span<rocksdb::FSReadRequest> blocks);

 private:
  // Where the page cache has the blocks, ordering them is work in vain.
  std::atomic<bool> from_disk_{true};
};

}  // namespace kv739::kv

#endif  // KV739_KV_STORE_ROCKS_MULTI_GET_H_

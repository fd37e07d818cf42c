// All that differs between the versions of RocksDB that the build accepts
// (cmake/Dependencies.cmake).
#ifndef KV739_KV_STORE_ROCKS_VERSION_H_
#define KV739_KV_STORE_ROCKS_VERSION_H_

#include <rocksdb/cache.h>
#include <rocksdb/db.h>

#include <memory>

namespace kv739::kv {

// The block cache for `cache`. Where RocksDB forgets failed reads, it reports
// to ReadWatch. Elsewhere it is `cache` itself, and ReadWatch finds nothing.
std::shared_ptr<rocksdb::Cache> Watched(std::shared_ptr<rocksdb::Cache> cache);

// Undoes one DisableFileDeletions().
rocksdb::Status EnableFileDeletions(rocksdb::DB* db);

}  // namespace kv739::kv

#endif  // KV739_KV_STORE_ROCKS_VERSION_H_

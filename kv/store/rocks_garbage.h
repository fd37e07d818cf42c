// Estimates how much of RocksDB's files is deleted or overwritten data, by
// comparing their content with the live keys of sampled ranges. It keeps no
// state, so it also finds the garbage of earlier processes.
#ifndef KV739_KV_STORE_ROCKS_GARBAGE_H_
#define KV739_KV_STORE_ROCKS_GARBAGE_H_

#include "absl/status/statusor.h"
#include "kv/store/engine.h"

namespace rocksdb {
class DB;
}

namespace kv739::kv {

// See Engine::EstimateGarbage().
absl::StatusOr<Garbage> EstimateRocksGarbage(rocksdb::DB* db, const View& live);

}  // namespace kv739::kv

#endif  // KV739_KV_STORE_ROCKS_GARBAGE_H_

// Views of the RocksDB engine.
#ifndef KV739_KV_ROCKS_VIEW_H_
#define KV739_KV_ROCKS_VIEW_H_

#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "kv/store/compaction_room.h"
#include "kv/store/engine.h"

namespace rocksdb {
class DB;
struct ReadOptions;
}  // namespace rocksdb

namespace kv739::kv {

// Of what `db` holds at this moment; it outlives the view. Its block cache is
// one of Watched().
std::unique_ptr<View> NewRocksView(rocksdb::DB* db, CompactionRoom* room);

absl::StatusOr<bool> RocksGet(rocksdb::DB* db,
                              const rocksdb::ReadOptions& options,
                              absl::string_view key, std::string* value);

}  // namespace kv739::kv

#endif  // KV739_KV_ROCKS_VIEW_H_

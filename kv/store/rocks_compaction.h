// Compacts all files of RocksDB in steps that fit the free disk space.
//
// RocksDB's own compaction merges all of level 0 with all of the level below,
// and frees nothing until it has written all their live data. Here the oldest
// files of level 0 go to an empty level first, cut where the files of the next
// level end. Each piece is then merged with the few files below it. If a
// piece is still too large, the files below that have no live key are deleted.
//
// Facts of RocksDB that this relies on:
// - CompactFiles() adds the input files that correctness requires, and fails if
//   another compaction uses one. It runs on the calling thread and notifies no
//   listener. Automatic compactions run in the pool of low priority.
// - Version 7.8 cuts output files only between keys, never inside a deleted
//   range that has none. Files that share a deleted range are compacted
//   together.
// - A deleted key that no file below spans is dropped, so no cut is made there.
// - DeleteFile() does not keep a compaction from choosing the file meanwhile.
// - In the last level, a file whose sequence numbers are 0 has no garbage.
#ifndef KV739_KV_STORE_ROCKS_COMPACTION_H_
#define KV739_KV_STORE_ROCKS_COMPACTION_H_

#include <rocksdb/env.h>
#include <rocksdb/sst_partitioner.h>

#include <cstdint>
#include <memory>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "kv/store/compaction_room.h"

namespace rocksdb {
class DB;
}

namespace kv739::kv {

// The store must be opened with this. It does not affect other compactions.
std::shared_ptr<rocksdb::SstPartitionerFactory> NewStepPartitioner();
// And with this: `env`, whose automatic compactions start through `room`.
std::unique_ptr<rocksdb::Env> NewSteppingEnv(
    std::unique_ptr<rocksdb::Env> env, std::shared_ptr<CompactionRoom> room);

// See Engine::Compact(). `live_bytes` is the expected size afterwards.
// `after_step` runs after each step; its error ends the compaction.
absl::Status CompactInSteps(rocksdb::DB* db, CompactionRoom* room,
                            uint64_t live_bytes,
                            absl::FunctionRef<absl::Status()> after_step);

}  // namespace kv739::kv

#endif  // KV739_KV_STORE_ROCKS_COMPACTION_H_

// Lets an older RocksDB open a store that a newer one has compacted.
//
// The manifest records the first and last key of each table file, each with a
// type that orders the entries of one key and sequence number. Since 8.1, a
// file that begins inside a deleted range gets a type above all that its
// version knows, and older versions reject that as corruption (RocksDB's bug
// 14101). Only the order matters, so the highest type of 7.8 serves as well.
#ifndef KV739_KV_STORE_ROCKS_MANIFEST_H_
#define KV739_KV_STORE_ROCKS_MANIFEST_H_

#include <rocksdb/env.h>

#include <string>

#include "absl/status/statusor.h"

namespace kv739::kv {

// Replaces such types in the manifest of the closed store in `dir`, atomically.
// Returns whether there were any. Damaged records stay as they are.
absl::StatusOr<bool> ReplaceNewerKeyTypes(rocksdb::Env* env,
                                          const std::string& dir);

}  // namespace kv739::kv

#endif  // KV739_KV_STORE_ROCKS_MANIFEST_H_

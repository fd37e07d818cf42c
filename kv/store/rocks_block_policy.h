// Gives each large value a block of its own in RocksDB's table files. Otherwise
// a read of the small records before it would read the large value too.
#ifndef KV739_KV_STORE_ROCKS_BLOCK_POLICY_H_
#define KV739_KV_STORE_ROCKS_BLOCK_POLICY_H_

#include <rocksdb/flush_block_policy.h>

#include <memory>

namespace kv739::kv {

std::shared_ptr<rocksdb::FlushBlockPolicyFactory> NewBlockPolicy();

}  // namespace kv739::kv

#endif  // KV739_KV_STORE_ROCKS_BLOCK_POLICY_H_

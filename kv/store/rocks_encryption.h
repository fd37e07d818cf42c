// Encrypts the files of RocksDB in frames. It lies above RocksFileSystem, which
// therefore allocates and caches physical bytes. It relies on RocksDB to only
// append, to sync a table only at its end, and to open all tables at once.
#ifndef KV739_KV_STORE_ROCKS_ENCRYPTION_H_
#define KV739_KV_STORE_ROCKS_ENCRYPTION_H_

#include <rocksdb/file_system.h>

#include <memory>

#include "kv/store/compaction_room.h"
#include "kv/store/encryption.h"

namespace kv739::kv {

// Tells `room` the pending tables. Without `keys`, it is `below` itself.
std::shared_ptr<rocksdb::FileSystem> WithEncryption(
    const std::shared_ptr<rocksdb::FileSystem>& below, const Keyring& keys,
    CompactionRoom* room);

}  // namespace kv739::kv

#endif  // KV739_KV_STORE_ROCKS_ENCRYPTION_H_

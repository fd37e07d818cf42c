// How far a long read of a backup has come.
#ifndef KV739_CLIENT_BACKUP_FILES_READ_PROGRESS_H_
#define KV739_CLIENT_BACKUP_FILES_READ_PROGRESS_H_

#include <cstdint>
#include <functional>

namespace kv739::backup {

// In bytes of files. It is called about once per file, and may be empty. If it
// returns false, the work ends with CANCELLED.
using ReadProgress = std::function<bool(uint64_t done, uint64_t total)>;

}  // namespace kv739::backup

#endif  // KV739_CLIENT_BACKUP_FILES_READ_PROGRESS_H_

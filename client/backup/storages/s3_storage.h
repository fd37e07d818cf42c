// A backup's files in a bucket of S3-compatible storage.
#ifndef KV739_CLIENT_BACKUP_STORAGES_S3_STORAGE_H_
#define KV739_CLIENT_BACKUP_STORAGES_S3_STORAGE_H_

#include <chrono>
#include <memory>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "client/backup/storage.h"
#include "client/backup/storages/open_storage.h"

namespace kv739::backup {

// Of each request.
struct S3Limits {
  int attempts = 8;
  // It doubles with each retry, and is shortened by up to half at random.
  std::chrono::milliseconds first_pause{100};
  std::chrono::milliseconds retry_window{120'000};  // no retry begins later
  int stall_seconds = 30;                           // below 1 KiB/s
};

// `location` is what follows "s3://". List() reports deeper paths as a
// directory does. A missing bucket or a wrong region is FAILED_PRECONDITION.
absl::StatusOr<std::unique_ptr<Storage>> OpenS3Storage(
    absl::string_view location, const StorageOptions& options,
    const S3Limits& limits);

}  // namespace kv739::backup

#endif  // KV739_CLIENT_BACKUP_STORAGES_S3_STORAGE_H_

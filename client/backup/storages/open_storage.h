// What the backup program needs from outside: storage for a URL and scratch
// space (docs/operating/backup_storage.md).
#ifndef KV739_CLIENT_BACKUP_STORAGES_OPEN_STORAGE_H_
#define KV739_CLIENT_BACKUP_STORAGES_OPEN_STORAGE_H_

#include <functional>
#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "client/backup/storage.h"

namespace kv739::backup {

// Only for s3:// URLs. Messages name the flags that are given here.
struct StorageOptions {
  // --s3-endpoint: http(s)://HOST[:PORT]. Required.
  std::string s3_endpoint;
  // --s3-region. Empty: "us-east-1".
  std::string s3_region;
  // --s3-virtual-host: BUCKET.HOST/path in place of HOST/BUCKET/path.
  bool s3_virtual_host = false;
  // --s3-credentials: a file in the format of ~/.aws/credentials, with the
  // profile $AWS_PROFILE or "default". Empty: $AWS_ACCESS_KEY_ID,
  // $AWS_SECRET_ACCESS_KEY and $AWS_SESSION_TOKEN.
  std::string s3_credentials_file;
  // --s3-ca: the certificates to trust. Empty: those of the system.
  std::string s3_ca_file;
  // --timeout: for a stalled transfer, and for all retries. 0: 30 s and 120 s.
  int timeout_ms = 0;
  // Polled during pauses and stalled transfers, on the calling thread. While it
  // returns true nothing is retried, and a call that would have been fails with
  // CANCELLED. A request that makes progress still completes. May be null.
  std::function<bool()> stop_retrying;
};

// `url` is a directory, file:///directory or s3://bucket/path. Creates nothing
// and sends nothing. INVALID_ARGUMENT for a bad URL or bad options,
// PERMISSION_DENIED for missing credentials. The url() of a directory is its
// absolute, normalized path.
absl::StatusOr<std::unique_ptr<Storage>> OpenStorage(
    const std::string& url, const StorageOptions& options = {});

// A private directory in `parent` (empty: $TMPDIR or /tmp), created by the
// first Put() and removed by the destructor. Nothing in it is synced.
std::unique_ptr<Storage> NewScratchStorage(const std::string& parent);

}  // namespace kv739::backup

#endif  // KV739_CLIENT_BACKUP_STORAGES_OPEN_STORAGE_H_

// Turns s3://bucket/path and an endpoint into HTTP URLs. A URL is signed as
// it stands, so these are in the canonical form of AWS Signature Version 4.
#ifndef KV739_CLIENT_BACKUP_STORAGES_S3_ADDRESS_H_
#define KV739_CLIENT_BACKUP_STORAGES_S3_ADDRESS_H_

#include <map>
#include <string>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "client/backup/storages/open_storage.h"

namespace kv739::backup {

struct S3Address {
  // `location` is what follows "s3://". Errors quote neither it nor the
  // endpoint, where someone may have put a secret.
  static absl::StatusOr<S3Address> Parse(absl::string_view location,
                                         const StorageOptions& options);

  std::string ObjectUrl(absl::string_view name) const;
  std::string QueryUrl(const std::map<std::string, std::string>& query) const;
  // s3://bucket/path/name, for messages. `name` may be empty.
  std::string Describe(absl::string_view name) const;

  std::string endpoint;
  std::string region;
  std::string bucket;
  std::string prefix;  // empty, or ends in a slash
  bool virtual_host = false;
  std::string bucket_url;  // without a slash at the end
};

}  // namespace kv739::backup

#endif  // KV739_CLIENT_BACKUP_STORAGES_S3_ADDRESS_H_

// What a failed S3 request means, and what the operator can do about it.
#ifndef KV739_CLIENT_BACKUP_STORAGES_S3_ERRORS_H_
#define KV739_CLIENT_BACKUP_STORAGES_S3_ERRORS_H_

#include "absl/status/status.h"
#include "client/backup/storages/s3_address.h"
#include "client/backup/storages/s3_connection.h"
#include "client/backup/storages/s3_credentials.h"

namespace kv739::backup {

// For a response that is not ok(). The message does not name the file.
// UNAVAILABLE means that a retry may help, and NOT_FOUND that the bucket exists
// and the object does not.
absl::Status S3Failure(const S3Response& response, const S3Address& address,
                       const S3CredentialSource& credentials);

}  // namespace kv739::backup

#endif  // KV739_CLIENT_BACKUP_STORAGES_S3_ERRORS_H_

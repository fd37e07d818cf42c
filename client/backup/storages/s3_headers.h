// The headers of an S3 request, with its AWS Signature Version 4. libcurl can
// sign requests too, but Debian 13's signs an encoded "+" in a query wrongly
// (curl's bug 20543), and continuation tokens often have one.
#ifndef KV739_CLIENT_BACKUP_STORAGES_S3_HEADERS_H_
#define KV739_CLIENT_BACKUP_STORAGES_S3_HEADERS_H_

#include <string>
#include <vector>

#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "client/backup/storages/s3_connection.h"
#include "client/backup/storages/s3_credentials.h"

namespace kv739::backup {

// Each is "name: value". The request's URL must come from S3Address.
std::vector<std::string> S3Headers(const S3Request& request,
                                   absl::string_view region,
                                   const S3Credentials& credentials,
                                   absl::Time now);

}  // namespace kv739::backup

#endif  // KV739_CLIENT_BACKUP_STORAGES_S3_HEADERS_H_

// The two XML documents of S3 that a backup reads.
#ifndef KV739_CLIENT_BACKUP_STORAGES_S3_XML_H_
#define KV739_CLIENT_BACKUP_STORAGES_S3_XML_H_

#include <optional>
#include <string>
#include <vector>

#include "client/backup/storage.h"

namespace kv739::backup {

// Of ListObjectsV2.
struct S3Page {
  std::vector<StoredFile> objects;   // with their whole keys
  std::vector<std::string> folders;  // with a delimiter: the common prefixes
  std::string next_token;            // empty on the last page
};
// None unless it is a whole page: a short listing would hide restore points.
std::optional<S3Page> ParseS3Page(const std::string& xml);

// Fields that the body lacks are empty.
struct S3ErrorBody {
  std::string code;
  std::string message;
  std::string region;
};
S3ErrorBody ParseS3ErrorBody(const std::string& xml);

}  // namespace kv739::backup

#endif  // KV739_CLIENT_BACKUP_STORAGES_S3_XML_H_

// Reads the small files that hold keys and credentials.
#ifndef KV739_CLIENT_BACKUP_STORAGES_SECRET_FILE_H_
#define KV739_CLIENT_BACKUP_STORAGES_SECRET_FILE_H_

#include <string>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"

namespace kv739::backup {

// The file may be a pipe. An error has only the reason, without the path.
absl::StatusOr<std::string> ReadSecretFile(const std::string& path);

// Removes a byte order mark. ASCII in UTF-16, which PowerShell writes, becomes
// plain ASCII.
std::string WithoutByteOrderMark(absl::string_view text);

}  // namespace kv739::backup

#endif  // KV739_CLIENT_BACKUP_STORAGES_SECRET_FILE_H_

// The files of `kv739 cert` and `kv739 encryption`. Error messages name the
// file.
#ifndef KV739_CLIENT_COMMAND_SECURITY_PEM_FILES_H_
#define KV739_CLIENT_COMMAND_SECURITY_PEM_FILES_H_

#include <sys/types.h>

#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "kv/base/descriptor.h"

namespace kv739::command {

bool FileExists(const std::string& path);
// NOT_FOUND if it does not exist, else INVALID_ARGUMENT.
absl::StatusOr<std::string> ReadPemFile(const std::string& path);
// The same, but a file that does not exist is empty.
absl::StatusOr<std::string> ReadOptionalPemFile(const std::string& path);
// Atomic and durable. A file that is replaced keeps its owner and permissions,
// and a symbolic link to it stays; a new one gets `mode`. UNAVAILABLE.
absl::Status WritePemFile(const std::string& path, const std::string& text,
                          mode_t mode);
// Durably creates a file with mode 0600. It never overwrites one.
absl::Status CreateSecretFile(const std::string& path, const std::string& text);

// Serializes the commands that change one directory, so that no revocation is
// lost. Does nothing if the directory cannot be opened or locked.
class DirectoryLock {
 public:
  explicit DirectoryLock(const std::string& directory);

 private:
  const kv::Descriptor fd_;
};

}  // namespace kv739::command

#endif  // KV739_CLIENT_COMMAND_SECURITY_PEM_FILES_H_

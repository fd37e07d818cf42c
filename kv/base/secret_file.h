// Reads the small files that hold keys and credentials.
#ifndef KV739_KV_BASE_SECRET_FILE_H_
#define KV739_KV_BASE_SECRET_FILE_H_

#include <string>

#include "absl/status/statusor.h"
#include "kv/base/cipher.h"

namespace kv739::kv {

// The file may be a pipe. An error has only the reason, without the path.
absl::StatusOr<std::string> ReadSecretFile(const std::string& path);

// The file holds 32 bytes: raw, as 64 hex digits or in base64. It may be a
// pipe. INVALID_ARGUMENT otherwise, also if it cannot be read.
absl::StatusOr<EncryptionKey> ReadKeyFile(const std::string& path);

// A warning if the key from that file is text and not random bytes, or "".
std::string PassphraseWarning(const std::string& path,
                              const EncryptionKey& key);

}  // namespace kv739::kv

#endif  // KV739_KV_BASE_SECRET_FILE_H_

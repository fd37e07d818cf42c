// The master keys of a server, and the conversion of its data directory `dir`.
// The headers of the files are the only record of progress, so a conversion
// resumes after any crash. The WAL and the store convert their own files.
#ifndef KV739_SERVER_JOIN_ENCRYPTION_H_
#define KV739_SERVER_JOIN_ENCRYPTION_H_

#include <string>

#include "absl/status/statusor.h"
#include "kv/store/encryption.h"
#include "server/base/identity_file.h"
#include "server/config/settings.h"
#include "server/metrics/condition.h"

namespace kv739::server {

absl::StatusOr<kv::Keyring> ReadKeyring(const Settings& settings,
                                        const std::string& dir);
// Whether `keys` can read all files. It leaves corrupt files to their readers.
absl::Status CheckKeys(const std::string& dir, StoredAs stored_as,
                       const kv::Keyring& keys);
// Rewrites `cluster_map` and `recovery`, and deletes the store's old logs.
absl::Status ConvertSmallFiles(const std::string& dir, const kv::Keyring& keys);
// Counts the pending files.
EncryptionState ScanDataFiles(const std::string& dir, const kv::Keyring& keys);

}  // namespace kv739::server

#endif  // KV739_SERVER_JOIN_ENCRYPTION_H_

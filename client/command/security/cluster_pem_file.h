// Writes cluster.pem. It has these blocks, in this order:
//
//   the CA, cross-signed by the old one   only during a rotation
//   the CA
//   the old CA                            only during a rotation
//   the CA's key
//
// So programs with the old file accept those with the new one, and the reverse.
#ifndef KV739_CLIENT_COMMAND_SECURITY_CLUSTER_PEM_FILE_H_
#define KV739_CLIENT_COMMAND_SECURITY_CLUSTER_PEM_FILE_H_

#include <string>

#include "absl/status/status.h"

namespace kv739::command {

// ALREADY_EXISTS instead of overwriting a file.
absl::Status CreateClusterPem(const std::string& path, int days);
// Replaces the key. The old CA stays trusted.
absl::Status RotateClusterPem(const std::string& path, int days);
// Ends a rotation: what the old key has signed is no longer trusted.
absl::Status RetireOldCa(const std::string& path);

// Writes the root CAs in `pem`, and nothing secret, to a file for other
// callers.
absl::Status WritePublicCa(const std::string& pem, const std::string& path);
// It never replaces a file that has a key.
absl::Status CheckPublicCaPath(const std::string& path);

}  // namespace kv739::command

#endif  // KV739_CLIENT_COMMAND_SECURITY_CLUSTER_PEM_FILE_H_

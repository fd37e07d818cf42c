// A Redis or Valkey server, and how to connect to it.
#ifndef KV739_CLIENT_COMMAND_TRANSFER_REDIS_ENDPOINT_H_
#define KV739_CLIENT_COMMAND_TRANSFER_REDIS_ENDPOINT_H_

#include <cstdint>
#include <string>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "kv/cluster/cluster_file.h"
#include "kv/net/tls.h"

namespace kv739::command::transfer::redis {

struct Endpoint {
  kv::Address address;
  uint32_t database = 0;
  bool names_database = false;  // so the others may be left out
  // Neither is ever printed: redis-cli takes a lone user for a password.
  std::string user;
  std::string password;
  bool tls = false;
  TlsFiles tls_files;  // without a CA, those of the system are trusted
  absl::Duration connect_timeout;
  absl::Duration timeout;  // of each reply

  // The URL without credentials.
  std::string Name() const;
};

// Whether it begins with a scheme and "://".
bool IsUrl(absl::string_view text);
// redis://[[USER][:PASSWORD]@]HOST[:PORT][/DATABASE], or rediss:// for TLS.
// Errors quote no part of it.
absl::StatusOr<Endpoint> ParseUrl(absl::string_view url);
// The file's first line.
absl::StatusOr<std::string> ReadPassword(const std::string& path);

}  // namespace kv739::command::transfer::redis

#endif  // KV739_CLIENT_COMMAND_TRANSFER_REDIS_ENDPOINT_H_

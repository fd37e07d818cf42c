// The strings of a running Redis or Valkey, or of all primaries of its cluster,
// with their times to live. It sends only commands that read, and uses bounded
// memory. Like SCAN, it returns every key that exists from start to end.
//
// Errors: UNAVAILABLE (no connection or no response), INVALID_ARGUMENT (the
// host name or the TLS files); others mean that the server rejected a command.
#ifndef KV739_CLIENT_COMMAND_TRANSFER_REDIS_REDIS_SOURCE_H_
#define KV739_CLIENT_COMMAND_TRANSFER_REDIS_REDIS_SOURCE_H_

#include <memory>
#include <string>

#include "client/command/transfer/redis/endpoint.h"
#include "client/command/transfer/source.h"

namespace kv739::command::transfer::redis {

struct ScanOptions {
  std::string prefix;  // records of other keys have only the key
  // False checks the sizes, and leaves the values empty. Elements are always
  // read, because Redis does not report their sizes.
  bool values = true;
};

std::unique_ptr<Source> NewSource(const Endpoint& endpoint,
                                  const ScanOptions& options);

}  // namespace kv739::command::transfer::redis

#endif  // KV739_CLIENT_COMMAND_TRANSFER_REDIS_REDIS_SOURCE_H_

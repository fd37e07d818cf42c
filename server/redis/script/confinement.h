// Limits what a script can do if it breaks out of the Lua interpreter.
#ifndef KV739_SERVER_REDIS_SCRIPT_CONFINEMENT_H_
#define KV739_SERVER_REDIS_SCRIPT_CONFINEMENT_H_

#include <cstdint>

#include "absl/status/status.h"

namespace kv739::redis {

// How much further memory this process may allocate.
class AddressSpaceLimit {
 public:
  AddressSpaceLimit(uint64_t bytes, uint64_t most_extra_bytes)
      : bytes_(bytes), most_extra_bytes_(most_extra_bytes) {}

  absl::Status Enforce();
  // Raises the limit to this much above its first value; it never falls.
  void Allow(uint64_t extra_bytes);

 private:
  uint64_t bytes_;  // after Enforce(), with the earlier memory
  const uint64_t most_extra_bytes_;
  uint64_t extra_bytes_ = 0;
  uint64_t hard_limit_ = 0;
};

// From now on this process can only receive on the socket that is its standard
// input, send on its standard output, allocate memory within `limit`, and exit.
// Other system calls fail with EPERM.
absl::Status ConfineProcess(AddressSpaceLimit* limit);

}  // namespace kv739::redis

#endif  // KV739_SERVER_REDIS_SCRIPT_CONFINEMENT_H_

#include "server/auth/session_caller.h"

#include <xxhash.h>

#include <cstdint>

namespace kv739::server {

kv::SessionCaller SessionCallerOf(const Caller& caller) {
  if (caller == nullptr) return {};
  // A sum, because the order of the roles does not matter.
  uint64_t roles = 0;
  for (const Grant& grant : caller->grants) {
    roles += XXH3_64bits_withSeed(grant.prefix.data(), grant.prefix.size(),
                                  static_cast<uint64_t>(grant.role));
  }
  return {.id = XXH3_64bits_withSeed(caller->name.data(), caller->name.size(),
                                     roles) |
                1,
          .restricted = !caller->May(Role::kReader)};
}

}  // namespace kv739::server

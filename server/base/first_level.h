// What the feature level says about a cluster's first start.
#ifndef KV739_SERVER_BASE_FIRST_LEVEL_H_
#define KV739_SERVER_BASE_FIRST_LEVEL_H_

#include <cstdint>

#include "kv/base/types.h"

namespace kv739::server {

// A cluster starts at level 0, or at 1 with hash tags. Its level rises only
// while all servers are connected to group 0.
constexpr bool AllServersHaveRun(uint32_t feature_level) {
  return feature_level >= kv::kGenerationLevel;
}

}  // namespace kv739::server

#endif  // KV739_SERVER_BASE_FIRST_LEVEL_H_

// What a server counts of the calls that it has forwarded. A value.
#ifndef KV739_SERVER_FORWARD_STATS_H_
#define KV739_SERVER_FORWARD_STATS_H_

#include <array>
#include <cstdint>

#include "server/base/operation.h"

namespace kv739::server {

struct ForwardStats {
  // By OpKind and ReplyCode.
  std::array<std::array<uint64_t, kReplyCodes>, kOpKinds> answered{};
  uint64_t under_way = 0;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_FORWARD_STATS_H_

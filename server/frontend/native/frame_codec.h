// Operations and replies as frames carry them (kv/net/operation_frames.h).
#ifndef KV739_SERVER_RPC_FRAME_CODEC_H_
#define KV739_SERVER_RPC_FRAME_CODEC_H_

#include <cstdint>
#include <string>
#include <vector>

#include "kv/net/operation_frames.h"
#include "server/base/operation.h"

namespace kv739::server {

// Without sink and start. It has arrived at `now_nanos`.
Operation OperationOf(const FramedOperation& framed, uint64_t now_nanos);
// Replaces what is in `payload`, and reuses its memory.
void EncodeResults(const std::vector<Reply>& replies, std::string* payload);

}  // namespace kv739::server

#endif  // KV739_SERVER_RPC_FRAME_CODEC_H_

// Between the engine's batches and the payloads of frames
// (kv/request/frames.h).
#ifndef KV739_CLIENT_LINK_FRAME_CODEC_H_
#define KV739_CLIENT_LINK_FRAME_CODEC_H_

#include <string>
#include <vector>

#include "absl/strings/string_view.h"
#include "client/engine/engine.h"

namespace kv739::client {

// Removes the operations that a server cannot be sent, and returns their
// results. `server_level` is the feature level in the server's hello.
std::vector<kv::Result> RemoveUnsupported(uint32_t server_level,
                                          std::vector<Outgoing>* batch);
// Replaces what is in `payload`, reusing its memory.
void EncodeOperations(const std::vector<Outgoing>& batch, Instant now,
                      std::string* payload);
// Adds to `answers`. False, and nothing is added, when the payload is
// malformed.
bool DecodeAnswers(absl::string_view payload, std::vector<kv::Result>* answers);

}  // namespace kv739::client

#endif  // KV739_CLIENT_LINK_FRAME_CODEC_H_

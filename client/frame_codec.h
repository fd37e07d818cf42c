// Between the engine's values and the payloads of frames
// (kv/net/operation_frames.h).
#ifndef KV739_CLIENT_FRAME_CODEC_H_
#define KV739_CLIENT_FRAME_CODEC_H_

#include <string>
#include <vector>

#include "absl/strings/string_view.h"
#include "client/engine.h"

namespace kv739::client {

// Replaces what is in `payload`, and reuses its memory. `server_level`: the
// feature level of the server's hello.
void EncodeOperations(const std::vector<Outgoing>& batch, Instant now,
                      std::string* payload, uint32_t server_level = 0);
// Adds to `answers`. False, and nothing is added, when the payload is
// malformed.
bool DecodeAnswers(absl::string_view payload, std::vector<Answer>* answers);

}  // namespace kv739::client

#endif  // KV739_CLIENT_FRAME_CODEC_H_

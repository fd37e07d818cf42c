// Reads encoded replies: those of redis.call(), and those of scripts.
#ifndef KV739_SERVER_REDIS_PROTOCOL_REPLY_READER_H_
#define KV739_SERVER_REDIS_PROTOCOL_REPLY_READER_H_

#include <cstdint>

#include "absl/strings/string_view.h"
#include "server/redis/protocol/reply.h"

namespace kv739::redis {

// Arrays, sets and maps inside each other, in the reply of a script.
inline constexpr int kMaxReplyDepth = 128;

struct ReplyElement {
  char type = 0;  // its first byte
  // An integer, or the size of a string or aggregate; -1: RESP2's null.
  int64_t number = 0;
  absl::string_view text;  // of a line or string
};

// Takes one element off `bytes`, but not the members of an aggregate.
bool ReadReplyElement(absl::string_view* bytes, ReplyElement* element);

// Whether `bytes` is exactly one complete reply in that protocol.
bool IsOneReply(absl::string_view bytes, Protocol protocol,
                int max_depth = kMaxReplyDepth);

}  // namespace kv739::redis

#endif  // KV739_SERVER_REDIS_PROTOCOL_REPLY_READER_H_

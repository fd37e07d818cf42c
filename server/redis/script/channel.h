// The messages between a server and its Lua process. Both are the same program
// file, so the format has no version. A small message takes one system call on
// each side.
#ifndef KV739_SERVER_REDIS_SCRIPT_CHANNEL_H_
#define KV739_SERVER_REDIS_SCRIPT_CHANNEL_H_

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>

#include "absl/functional/function_ref.h"
#include "absl/strings/string_view.h"
#include "server/redis/workspace/script.h"

namespace kv739::redis {

struct ScriptMessage {
  using Kind = ScriptMessageKind;
  Kind kind = Kind::kReady;
  absl::string_view payload;
};

// The exit status of a Lua process that has reached its memory limit.
inline constexpr int kExitOutOfMemory = 70;

class ScriptChannel {
 public:
  // Asked before each system call; false gives up.
  using MayWait = absl::FunctionRef<bool()>;

  // Blocking stream sockets, which stay the caller's.
  ScriptChannel(int input, int output) : input_(input), output_(output) {}

  // After a failure of either, the channel is unusable.
  bool Send(ScriptMessage::Kind kind, absl::string_view payload,
            MayWait may_wait = Always);
  // The payload is valid until the next call of Receive() or Trim().
  std::optional<ScriptMessage> Receive(size_t max_bytes,
                                       MayWait may_wait = Always);
  // Frees the memory that a large message has taken.
  void Trim();

 private:
  static bool Always() { return true; }
  bool Write(absl::string_view bytes, MayWait may_wait) const;
  bool Fill(size_t bytes, MayWait may_wait);

  const int input_;
  const int output_;
  std::string sending_;
  std::string received_;  // [begin_, end_) has not been returned yet
  size_t begin_ = 0;
  size_t end_ = 0;
};

}  // namespace kv739::redis

#endif  // KV739_SERVER_REDIS_SCRIPT_CHANNEL_H_

// Turns the bytes of a connection into commands: RESP arrays, and plain lines
// with quotes. The result does not depend on where the input is cut, and the
// work is linear in its size.
#ifndef KV739_SERVER_REDIS_PROTOCOL_PARSER_H_
#define KV739_SERVER_REDIS_PROTOCOL_PARSER_H_

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>

#include "absl/strings/string_view.h"
#include "kv/base/types.h"
#include "server/redis/protocol/arguments.h"

namespace kv739::redis {

// Of a plain command, and of a line that gives a length.
inline constexpr size_t kMaxLineBytes = 64 << 10;
// Before AUTH, more than this is a protocol error.
inline constexpr size_t kMaxUnauthenticatedArguments = 10;
inline constexpr size_t kMaxUnauthenticatedBytes = 16 << 10;  // per argument

// A command beyond these is skipped, and has ParsedCommand::error.
struct ParserLimits {
  size_t argument_bytes = kv::kMaxValueBytes;
  size_t arguments = 1 << 20;
  size_t command_bytes = 64 << 20;  // as BytesOf() counts
};

class Parser {
 public:
  explicit Parser(const ParserLimits& limits = {}) : limits_(limits) {}

  // Removes bytes from the front of `input` until a command is complete. None:
  // `input` is used up, or there is a protocol error.
  std::optional<ParsedCommand> Next(absl::string_view* input);
  // The reply to a protocol error, after which no input is taken; or empty.
  const std::string& error() const { return error_; }

  void set_authenticated(bool authenticated) { authenticated_ = authenticated; }
  // Memory of the incomplete command.
  size_t held_bytes() const { return command_bytes_ + line_.size(); }
  // Frees the arguments of the incomplete command, which will have this error.
  // False if there are none.
  bool Skip(std::string error);

 private:
  enum class State : uint8_t {
    kStart,
    kInline,
    kCount,
    kLength,
    kBulk,
    kComplete,
  };

  void Step(absl::string_view* input);
  // The line, once `end` has been removed too. Until then it collects in line_.
  std::optional<absl::string_view> TakeLine(absl::string_view* input, char end,
                                            absl::string_view what);
  void OnInline(absl::string_view line);
  void OnCount(absl::string_view line);
  void OnLength(absl::string_view line);
  void BeginArgument(size_t size);
  void TakeBulk(absl::string_view* input);
  void SkipRest(std::string error);
  std::optional<ParsedCommand> Finish();
  void Fail(absl::string_view what);

  const ParserLimits limits_;
  bool authenticated_ = true;
  State state_ = State::kStart;
  std::string line_;
  bool line_ended_ = false;  // its CR has come, and its LF has not
  size_t arguments_left_ = 0;
  size_t bulk_left_ = 0;  // including the CRLF
  ParsedCommand command_;
  size_t command_bytes_ = 0;
  std::string error_;
};

}  // namespace kv739::redis

#endif  // KV739_SERVER_REDIS_PROTOCOL_PARSER_H_

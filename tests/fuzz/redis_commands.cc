// The bytes of a Redis client. The commands and the error do not depend on
// where the input is cut, the parser's memory is bounded, and an accepted
// command is the same when it is sent again as an array.
#include <optional>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "server/redis/protocol/parser.h"
#include "tests/fuzz/fuzz.h"

namespace kv739::fuzz {
namespace {

constexpr redis::ParserLimits kSmallRedisLimits = {
    .argument_bytes = 32, .arguments = 8, .command_bytes = 300};

struct RedisTranscript {
  std::vector<redis::Arguments> commands;
  std::vector<std::string> errors;  // of each command, then of the protocol
};

RedisTranscript ParseRedis(redis::Parser parser, absl::string_view bytes,
                           size_t piece_bytes) {
  RedisTranscript transcript;
  while (!bytes.empty() && parser.error().empty()) {
    absl::string_view piece = bytes.substr(0, piece_bytes);
    bytes.remove_prefix(piece.size());
    while (std::optional<redis::ParsedCommand> command = parser.Next(&piece)) {
      KV739_FUZZ_CHECK(!command->arguments.empty(), "a command without a name");
      transcript.commands.push_back(command->arguments);
      transcript.errors.push_back(command->error);
    }
    KV739_FUZZ_CHECK(piece.empty() || !parser.error().empty(), "input is left");
    KV739_FUZZ_CHECK(parser.held_bytes() <=
                         kSmallRedisLimits.command_bytes + redis::kMaxLineBytes,
                     "too much memory");
  }
  transcript.errors.push_back(parser.error());
  return transcript;
}

std::string EncodeRedisCommands(const std::vector<redis::Arguments>& commands) {
  std::string bytes;
  for (const redis::Arguments& command : commands) {
    absl::StrAppend(&bytes, "*", command.size(), "\r\n");
    for (const std::string& word : command) {
      absl::StrAppend(&bytes, "$", word.size(), "\r\n", word, "\r\n");
    }
  }
  return bytes;
}

}  // namespace

KV739_FUZZ_TARGET(redis_commands, 4000) {
  Input in(bytes);
  redis::Parser parser(kSmallRedisLimits);
  parser.set_authenticated(in.Bool());
  const size_t piece_bytes = 1 + in.Below(16);
  const RedisTranscript whole = ParseRedis(parser, in.rest(), bytes.size());
  const RedisTranscript cut = ParseRedis(parser, in.rest(), piece_bytes);
  KV739_FUZZ_CHECK(whole.commands == cut.commands, "other commands when cut");
  KV739_FUZZ_CHECK(whole.errors == cut.errors, "other errors when cut");
  for (const std::string& error : whole.errors) {
    KV739_FUZZ_CHECK(error.find_first_of("\r\n") == std::string::npos,
                     "a line break in an error");
  }
  const std::string again = EncodeRedisCommands(whole.commands);
  KV739_FUZZ_CHECK(ParseRedis(redis::Parser(), again, again.size()).commands ==
                       whole.commands,
                   "other commands when sent again");
}

}  // namespace kv739::fuzz

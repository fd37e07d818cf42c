#include "server/redis/protocol/parser.h"

#include <gtest/gtest.h>

#include <string>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"

namespace kv739::redis {
namespace {

// "a|b;" for each command, with its error in brackets; then a protocol error.
std::string ParseInPieces(Parser parser, absl::string_view bytes, size_t size) {
  std::string text;
  while (!bytes.empty()) {
    absl::string_view piece = bytes.substr(0, size);
    bytes.remove_prefix(piece.size());
    while (const auto command = parser.Next(&piece)) {
      absl::StrAppend(&text, absl::StrJoin(command->arguments, "|"));
      if (!command->error.empty()) {
        absl::StrAppend(&text, "[", command->error, "]");
      }
      text += ';';
    }
  }
  return text + parser.error();
}

std::string Parsed(absl::string_view bytes, const Parser& parser = Parser()) {
  std::string whole = ParseInPieces(parser, bytes, bytes.size());
  for (const size_t size : {1, 2, 7}) {
    EXPECT_EQ(ParseInPieces(parser, bytes, size), whole) << size;
  }
  return whole;
}

TEST(RedisParser, ReadsArraysAndSkipsEmptyCommands) {
  EXPECT_EQ(Parsed("*3\r\n$3\r\nSET\r\n$0\r\n\r\n$4\r\na\r\nb\r\n"
                   "*0\r\n*-1\r\n\r\n \t\n*1\r\n$4\r\nPING\r\n*1\r\n$4\r\nPI"),
            "SET||a\r\nb;PING;");
}

TEST(RedisParser, ReadsPlainLinesWithQuotes) {
  EXPECT_EQ(Parsed("PING\r\n  get \t k\n"), "PING;get|k;");
  EXPECT_EQ(Parsed("a \"b c\" '' x\"y z\"\r\n"), "a|b c||xy z;");
  EXPECT_EQ(Parsed(R"(a "\x41\xzz\n\"\\" 'b\'\n' c\n)"
                   "\n"),
            "a|Axzz\n\"\\|b'\\n|c\\n;");
  for (const char* line : {"a \"b\n", "a 'b\n", "a \"b\"c\n", "a \"b\\\n"}) {
    EXPECT_EQ(Parsed(line), "ERR Protocol error: unbalanced quotes in request");
  }
}

TEST(RedisParser, StopsAtAProtocolError) {
  const auto expect = [](const std::string& bytes, absl::string_view error) {
    EXPECT_EQ(Parsed(absl::StrCat("a\n", bytes, "\r\nb\n")),
              absl::StrCat("a;ERR Protocol error: ", error));
  };
  for (const char* count : {"*", "*x", "*01", "*2147483648"}) {
    expect(count, "invalid multibulk length");
  }
  for (const char* length : {"$", "$-1", "$1 ", "$536870913"}) {
    expect(absl::StrCat("*1\r\n", length), "invalid bulk length");
  }
  expect("*1\r\n:1", "expected '$', got ':'");
  expect("*1\r\n", "expected '$', got ' '");
  const std::string digits(kMaxLineBytes + 1, '1');
  expect(digits, "too big inline request");
  expect("*" + digits, "too big mbulk count string");
  expect("*1\r\n$" + digits, "too big bulk count string");
  for (const char* line : {"POST / HTTP/1.1", "host: x", "*1\r\n$4\r\npost"}) {
    expect(line, "this port speaks the Redis protocol, not HTTP");
  }
}

TEST(RedisParser, SkipsACommandThatIsTooLarge) {
  const Parser parser({.argument_bytes = 4,
                       .arguments = 4,
                       .command_bytes = 3 * sizeof(std::string) + 10});
  EXPECT_EQ(Parsed("*3\r\n$3\r\nSET\r\n$5\r\n12345\r\n$1\r\nx\r\nb\n", parser),
            "SET[ERR argument of 5 bytes is too large; the limit is 4];b;");
  EXPECT_EQ(Parsed("*1\r\n$5\r\n12345\r\n", parser),
            "[ERR argument of 5 bytes is too large; the limit is 4];");
  const std::string word = "$4\r\nabcd\r\n";
  EXPECT_EQ(
      Parsed(absl::StrCat("*5\r\n", word, word, word, word, word), parser),
      "abcd[ERR command with 5 arguments is too large; the limit is 4];");
  EXPECT_EQ(
      Parsed(absl::StrCat("*3\r\n", word, word, word, "*2\r\n", word, word),
             parser),
      absl::StrCat("abcd[ERR command is too large; the limit is ",
                   3 * sizeof(std::string) + 10, " bytes];abcd|abcd;"));
}

TEST(RedisParser, DoesNotKeepWhatItSkips) {
  Parser parser;
  const std::string start =
      "*2\r\n$4\r\nECHO\r\n$100000000\r\n" + std::string(100'000, 'x');
  absl::string_view input = start;
  EXPECT_FALSE(parser.Next(&input).has_value());
  EXPECT_LT(parser.held_bytes(), 100u);
}

TEST(RedisParser, TakesAHundredThousandOfTheLongestKeys) {
  std::string bytes = "*100001\r\n$3\r\nDEL\r\n";
  const std::string key = "$256\r\n" + std::string(256, 'k') + "\r\n";
  for (int i = 0; i < 100'000; ++i) bytes += key;
  absl::string_view input = bytes;
  const ParsedCommand command = Parser().Next(&input).value_or(ParsedCommand());
  EXPECT_EQ(command.error, "");
  EXPECT_EQ(command.arguments.size(), 100'001u);
}

TEST(RedisParser, TakesLittleBeforeAuth) {
  Parser parser;
  parser.set_authenticated(false);
  EXPECT_EQ(Parsed("*10\r\n$16384\r\n", parser), "");
  EXPECT_EQ(Parsed("*11\r\n", parser),
            "ERR Protocol error: unauthenticated multibulk length");
  EXPECT_EQ(Parsed("*1\r\n$16385\r\n", parser),
            "ERR Protocol error: unauthenticated bulk length");
}

}  // namespace
}  // namespace kv739::redis

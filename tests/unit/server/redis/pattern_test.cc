#include "server/redis/protocol/pattern.h"

#include <gtest/gtest.h>

#include <string>

namespace kv739::redis {
namespace {

bool Globs(const std::string& pattern, const std::string& text) {
  return Pattern::Parse(pattern).value().Matches(text);
}

TEST(PatternTest, MatchesAsRedisDoes) {
  struct Row {
    const char* pattern;
    const char* text;
    bool matches;
  };
  for (const Row& row : std::initializer_list<Row>{
           {"*", "", true},        {"", "a", false},      {"a", "ab", false},
           {"a*", "a", true},      {"*b", "abab", true},  {"*b", "aba", false},
           {"a**?c", "abc", true}, {"a*?c", "ac", false}, {"[ab]", "b", true},
           {"[^ab]", "b", false},  {"[c-a]", "b", true},  {"[a-c]", "d", false},
           {"[\\]]", "]", true},   {"[]a", "a", false},   {"[ab", "b", true},
           {"[a-]", "^", true},    {"\\*", "*", true},    {"\\*", "a", false},
           {"a\\", "a\\", true},   {"?", "\xff", true}}) {
    EXPECT_EQ(Globs(row.pattern, row.text), row.matches)
        << row.pattern << " " << row.text;
  }
}

TEST(PatternTest, LongPatternsDoNotBacktrack) {
  std::string pattern;
  for (int n = 0; n < 200; ++n) pattern += "*a";
  pattern += 'b';
  const std::string text(10'000, 'a');
  EXPECT_FALSE(Globs(pattern, text));
  EXPECT_TRUE(Globs(pattern, text + 'b'));
  for (const size_t size : {63, 64, 65, 128}) {
    EXPECT_TRUE(Globs(std::string(size, '?'), std::string(size, 'a')));
    EXPECT_FALSE(Globs(std::string(size, '?'), std::string(size + 1, 'a')));
  }
  EXPECT_FALSE(Pattern::Parse(std::string(Pattern::kMaxBytes + 1, '*')).ok());
}

TEST(PatternTest, TheFixedPrefixEndsAtTheFirstWildcard) {
  EXPECT_EQ(Pattern::Parse("a\\*b?c")->fixed_prefix(), "a*b");
  EXPECT_EQ(Pattern::Parse("a[b]c")->fixed_prefix(), "a");
  EXPECT_EQ(Pattern::Parse("*a")->fixed_prefix(), "");
}

}  // namespace
}  // namespace kv739::redis

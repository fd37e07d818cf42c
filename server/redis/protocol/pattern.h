// Redis's glob patterns, with *, ?, [a-z], [^a] and backslash escapes.
#ifndef KV739_SERVER_REDIS_PROTOCOL_PATTERN_H_
#define KV739_SERVER_REDIS_PROTOCOL_PATTERN_H_

#include <bitset>
#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"

namespace kv739::redis {

// Matching never backtracks: a byte of the text costs one step for every 64
// bytes of the pattern.
class Pattern {
 public:
  static constexpr size_t kMaxBytes = 2048;

  // The message of a failure is the error for the client.
  static absl::StatusOr<Pattern> Parse(absl::string_view text);

  bool Matches(absl::string_view text);
  // What all matching texts start with.
  const std::string& fixed_prefix() const { return fixed_prefix_; }

 private:
  using ByteSet = std::bitset<256>;
  // Bit n stands for "the first n elements have matched".
  using States = std::vector<uint64_t>;

  explicit Pattern(absl::string_view text);
  const States& StatesAfter(uint8_t byte);

  std::vector<ByteSet> elements_;  // all but the stars
  States before_star_;
  std::vector<States> after_byte_;  // filled as the bytes occur
  States current_;
  std::string fixed_prefix_;
  bool matches_empty_ = false;
};

}  // namespace kv739::redis

#endif  // KV739_SERVER_REDIS_PROTOCOL_PATTERN_H_

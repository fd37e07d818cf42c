#include "server/redis/protocol/pattern.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"

namespace kv739::redis {
namespace {

constexpr size_t kStatesPerWord = 64;

void AddPatternState(size_t state, std::vector<uint64_t>& states) {
  states[state / kStatesPerWord] |= uint64_t{1} << state % kStatesPerWord;
}

uint8_t TakePatternByte(absl::string_view& rest) {
  const auto byte = static_cast<uint8_t>(rest.front());
  rest.remove_prefix(1);
  return byte;
}

// What follows a "[". As in Redis, the end of the pattern closes it too.
std::bitset<256> TakeByteClass(absl::string_view& rest) {
  std::bitset<256> bytes;
  const bool negated = absl::ConsumePrefix(&rest, "^");
  while (!rest.empty() && !absl::ConsumePrefix(&rest, "]")) {
    const uint8_t first = TakePatternByte(rest);
    if (first == '\\' && !rest.empty()) {
      bytes.set(TakePatternByte(rest));
    } else if (rest.size() >= 2 && absl::ConsumePrefix(&rest, "-")) {
      const uint8_t last = TakePatternByte(rest);
      const std::bitset<256> all = ~std::bitset<256>();
      bytes |= (all << std::min(first, last)) &
               (all >> (255 - std::max(first, last)));
    } else {
      bytes.set(first);
    }
  }
  return negated ? ~bytes : bytes;
}

}  // namespace

absl::StatusOr<Pattern> Pattern::Parse(absl::string_view text) {
  if (text.size() <= kMaxBytes) return Pattern(text);
  return absl::InvalidArgumentError(absl::StrCat(
      "ERR the pattern has ", text.size(), " bytes; the limit is ", kMaxBytes));
}

Pattern::Pattern(absl::string_view text)
    : before_star_(text.size() / kStatesPerWord + 1),
      matches_empty_(text.empty() || text == "*") {
  bool fixed = true;
  while (!text.empty()) {
    uint8_t byte = TakePatternByte(text);
    fixed = fixed && byte != '*' && byte != '?' && byte != '[';
    if (byte == '*') {
      AddPatternState(elements_.size(), before_star_);
    } else if (byte == '?') {
      elements_.emplace_back().set();
    } else if (byte == '[') {
      elements_.push_back(TakeByteClass(text));
    } else {
      if (byte == '\\' && !text.empty()) byte = TakePatternByte(text);
      elements_.emplace_back().set(byte);
      if (fixed) fixed_prefix_.push_back(static_cast<char>(byte));
    }
  }
  before_star_.resize(elements_.size() / kStatesPerWord + 1);
}

const Pattern::States& Pattern::StatesAfter(uint8_t byte) {
  if (after_byte_.size() <= byte) after_byte_.resize(byte + 1);
  States& states = after_byte_[byte];
  if (!states.empty()) return states;
  states.resize(before_star_.size());
  for (size_t n = 0; n < elements_.size(); ++n) {
    if (elements_[n][byte]) AddPatternState(n + 1, states);
  }
  return states;
}

bool Pattern::Matches(absl::string_view text) {
  if (text.empty()) return matches_empty_;
  if (text.size() < elements_.size()) return false;
  const uint64_t complete = uint64_t{1} << elements_.size() % kStatesPerWord;
  current_.assign(before_star_.size(), 0);
  current_.front() = 1;
  for (const char byte : text) {
    // A star at the end takes the rest.
    if ((current_.back() & before_star_.back() & complete) != 0) return true;
    const States& after = StatesAfter(static_cast<uint8_t>(byte));
    uint64_t carry = 0;
    uint64_t any = 0;
    for (size_t n = 0; n < current_.size(); ++n) {
      const uint64_t word = current_[n];
      current_[n] = ((word << 1 | carry) & after[n]) | (word & before_star_[n]);
      carry = word >> (kStatesPerWord - 1);
      any |= current_[n];
    }
    if (any == 0) return false;
  }
  return (current_.back() & complete) != 0;
}

}  // namespace kv739::redis

#include "server/redis/protocol/parser.h"

#include <algorithm>
#include <limits>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "kv/base/text_encoding.h"

namespace kv739::redis {
namespace {

constexpr size_t kLineEndBytes = 2;
// Redis's own limit. A larger length is not RESP.
constexpr int64_t kMaxBulkLength = 512 << 20;
// What a parser keeps between commands.
constexpr size_t kMaxKeptBytes = 256;

// Removes the escape sequence after a backslash between double quotes.
char TakeEscape(absl::string_view* text) {
  if (const std::optional<char> byte = LeadingHexByte(text->substr(1));
      byte && text->front() == 'x') {
    text->remove_prefix(3);
    return *byte;
  }
  constexpr absl::string_view kLetters = "nrtba";
  constexpr absl::string_view kControls = "\n\r\t\b\a";
  const char letter = text->front();
  text->remove_prefix(1);
  const size_t known = kLetters.find(letter);
  return known == absl::string_view::npos ? letter : kControls[known];
}

// Removes the text up to the closing quote, which must end the word.
bool TakeQuoted(absl::string_view* text, char quote, std::string* word) {
  while (!text->empty()) {
    char c = text->front();
    text->remove_prefix(1);
    if (c == quote) return text->empty() || absl::ascii_isspace(text->front());
    if (c == '\\' && !text->empty() &&
        (quote == '"' || text->front() == quote)) {
      c = TakeEscape(text);
    }
    word->push_back(c);
  }
  return false;
}

bool TakeInlineWord(absl::string_view* text, std::string* word) {
  while (!text->empty()) {
    const char c = text->front();
    text->remove_prefix(1);
    if (c == '"' || c == '\'') return TakeQuoted(text, c, word);
    if (c == ' ' || c == '\t' || c == '\r') break;
    word->push_back(c);
  }
  return true;
}

// A web page can make a browser send a request whose body holds commands.
bool BeginsHttpLine(absl::string_view name) {
  return absl::EqualsIgnoreCase(name, "post") ||
         absl::EqualsIgnoreCase(name, "host:");
}

}  // namespace

std::optional<ParsedCommand> Parser::Next(absl::string_view* input) {
  while (error_.empty() && !input->empty()) {
    Step(input);
    if (state_ == State::kComplete) return Finish();
  }
  return std::nullopt;
}

void Parser::Step(absl::string_view* input) {
  std::optional<absl::string_view> line;
  switch (state_) {
    case State::kStart:
      state_ = input->front() == '*' ? State::kCount : State::kInline;
      return;
    case State::kInline:
      line = TakeLine(input, '\n', "inline request");
      if (!line) return;
      OnInline(*line);
      break;
    case State::kCount:
      line = TakeLine(input, '\r', "mbulk count string");
      if (!line) return;
      OnCount(*line);
      break;
    case State::kLength:
      line = TakeLine(input, '\r', "bulk count string");
      if (!line) return;
      OnLength(*line);
      break;
    case State::kBulk:
      return TakeBulk(input);
    case State::kComplete:
      return;
  }
  line_.clear();
  if (line_.capacity() > kMaxKeptBytes) line_.shrink_to_fit();
}

std::optional<absl::string_view> Parser::TakeLine(absl::string_view* input,
                                                  char end,
                                                  absl::string_view what) {
  const size_t end_bytes = end == '\r' ? kLineEndBytes : 1;
  if (!line_ended_) {
    // Most lines are too short for memchr() to pay.
    const size_t size =
        std::ranges::find_if(*input, [end](char c) { return c == end; }) -
        input->begin();
    if (line_.size() + size > kMaxLineBytes) {
      Fail(absl::StrCat("too big ", what));
      return std::nullopt;
    }
    const absl::string_view part = input->substr(0, size);
    if (line_.empty() && size + end_bytes <= input->size()) {
      input->remove_prefix(size + end_bytes);
      return part;
    }
    line_.append(part.data(), part.size());
    line_ended_ = size < input->size();
    input->remove_prefix(line_ended_ ? size + 1 : size);
    if (!line_ended_) return std::nullopt;
  }
  if (end == '\r') {
    if (input->empty()) return std::nullopt;
    input->remove_prefix(1);  // like Redis, without a look at it
  }
  line_ended_ = false;
  return absl::string_view(line_);
}

void Parser::OnInline(absl::string_view line) {
  absl::string_view rest = line;
  while (!(rest = absl::StripLeadingAsciiWhitespace(rest)).empty()) {
    if (!TakeInlineWord(&rest, &command_.arguments.emplace_back())) {
      return Fail("unbalanced quotes in request");
    }
  }
  state_ = command_.arguments.empty() ? State::kStart : State::kComplete;
}

void Parser::OnCount(absl::string_view line) {
  const std::optional<int64_t> count = ParseInteger(line.substr(1));
  if (!count || *count > std::numeric_limits<int32_t>::max()) {
    return Fail("invalid multibulk length");
  }
  if (*count <= 0) {
    state_ = State::kStart;
    return;
  }
  arguments_left_ = static_cast<size_t>(*count);
  if (!authenticated_ && arguments_left_ > kMaxUnauthenticatedArguments) {
    return Fail("unauthenticated multibulk length");
  }
  command_.arguments.reserve(std::min<size_t>(arguments_left_, 16));
  state_ = State::kLength;
}

void Parser::OnLength(absl::string_view line) {
  if (!absl::StartsWith(line, "$")) {
    const bool printable = !line.empty() && absl::ascii_isprint(line[0]);
    return Fail(absl::StrCat("expected '$', got '",
                             printable ? line.substr(0, 1) : " ", "'"));
  }
  const std::optional<int64_t> length = ParseInteger(line.substr(1));
  if (!length || *length < 0 || *length > kMaxBulkLength) {
    return Fail("invalid bulk length");
  }
  const auto size = static_cast<size_t>(*length);
  if (!authenticated_ && size > kMaxUnauthenticatedBytes) {
    return Fail("unauthenticated bulk length");
  }
  if (command_.error.empty()) BeginArgument(size);
  bulk_left_ = size + kLineEndBytes;
  state_ = State::kBulk;
}

void Parser::BeginArgument(size_t size) {
  const size_t before = command_.arguments.size();
  command_.arguments.emplace_back();
  command_bytes_ += sizeof(std::string);
  if (size > limits_.argument_bytes) {
    SkipRest(absl::StrCat("ERR argument of ", size,
                          " bytes is too large; the limit is ",
                          limits_.argument_bytes));
  } else if (before > 0 && before + arguments_left_ > limits_.arguments) {
    SkipRest(absl::StrCat("ERR command with ", before + arguments_left_,
                          " arguments is too large; the limit is ",
                          limits_.arguments));
  } else if (command_bytes_ + size > limits_.command_bytes) {
    SkipRest(absl::StrCat("ERR command is too large; the limit is ",
                          limits_.command_bytes, " bytes"));
  }
}

void Parser::TakeBulk(absl::string_view* input) {
  const size_t taken = std::min(bulk_left_, input->size());
  if (command_.error.empty() && bulk_left_ > kLineEndBytes) {
    const size_t size = std::min(taken, bulk_left_ - kLineEndBytes);
    command_.arguments.back().append(input->data(), size);
    command_bytes_ += size;
  }
  input->remove_prefix(taken);
  bulk_left_ -= taken;
  if (bulk_left_ > 0) return;
  state_ = --arguments_left_ == 0 ? State::kComplete : State::kLength;
}

bool Parser::Skip(std::string error) {
  if (command_.arguments.empty() || !command_.error.empty()) return false;
  SkipRest(std::move(error));
  return true;
}

void Parser::SkipRest(std::string error) {
  command_ = {Arguments{command_.arguments.front().substr(0, kMaxKeptBytes)},
              std::move(error)};
  command_bytes_ = BytesOf(command_.arguments);
}

std::optional<ParsedCommand> Parser::Finish() {
  state_ = State::kStart;
  command_bytes_ = 0;
  if (BeginsHttpLine(command_.arguments.front())) {
    Fail("this port speaks the Redis protocol, not HTTP");
    return std::nullopt;
  }
  return std::exchange(command_, {});
}

void Parser::Fail(absl::string_view what) {
  error_ = absl::StrCat("ERR Protocol error: ", what);
  command_ = {};
  command_bytes_ = 0;
}

}  // namespace kv739::redis

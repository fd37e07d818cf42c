#include "client/command/transfer/json_splitter.h"

#include <algorithm>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "client/command/transfer/record.h"

namespace kv739::command::transfer {
namespace {

// Of one value. The second counts the bytes outside of strings, and so bounds
// the parsed tree.
constexpr size_t kMaxValueText = 3 * JsonSplitter::kMaxStringBytes;
constexpr size_t kMaxValueSymbols = 4096;

}  // namespace

bool JsonSplitter::AtEnd() {
  while (status_.ok()) {
    const absl::string_view rest = input_.Peek();
    if (rest.empty()) break;
    const absl::string_view text = absl::StripLeadingAsciiWhitespace(rest);
    Advance(rest.size() - text.size());
    if (!text.empty()) return false;
  }
  return true;
}

bool JsonSplitter::Consume(char symbol) {
  if (AtEnd() || input_.Peek().front() != symbol) return false;
  Advance(1);
  return true;
}

void JsonSplitter::Expect(char symbol) {
  if (Consume(symbol)) return;
  if (AtEnd()) return FailAtEnd();
  Fail(absl::StrCat("invalid JSON: expected '", absl::string_view(&symbol, 1),
                    "', found ", Excerpt(input_.Peek())));
}

nlohmann::json JsonSplitter::Value() {
  text_.clear();
  truncated_ = false;
  if (AtEnd()) FailAtEnd();
  CopyValue();
  if (!status_.ok()) return nullptr;
  nlohmann::json value =
      nlohmann::json::parse(text_, nullptr, /*allow_exceptions=*/false);
  // The library takes a NUL byte for the end of its input.
  if (!value.is_discarded() && !absl::StrContains(text_, '\0')) return value;
  Fail("invalid JSON: " + Excerpt(text_.empty() ? input_.Peek() : text_));
  return nullptr;
}

void JsonSplitter::Fail(absl::string_view problem) {
  status_.Update(absl::InvalidArgumentError(
      absl::StrCat("byte ", position_, ": ", problem)));
}

void JsonSplitter::Advance(size_t bytes) {
  input_.Skip(bytes);
  position_ += bytes;
}

void JsonSplitter::FailAtEnd() {
  Fail("the JSON document is incomplete; is the file truncated?");
}

void JsonSplitter::CopyValue() {
  int depth = 0;
  for (size_t symbols = 0; status_.ok(); ++symbols) {
    if (symbols > kMaxValueSymbols || text_.size() > kMaxValueText) {
      return Fail("a JSON value is too large: " + Excerpt(text_));
    }
    const absl::string_view rest = input_.Peek();
    if (rest.empty()) return FailAtEnd();
    const char symbol = rest.front();
    const bool closes = symbol == '}' || symbol == ']';
    if (depth == 0 && (closes || symbol == ',')) return;  // after a number
    text_.push_back(symbol);
    Advance(1);
    if (symbol == '{' || symbol == '[') ++depth;
    if (closes) --depth;
    if (symbol == '"') CopyRestOfString();
    if (depth == 0 && (closes || symbol == '"')) return;
  }
}

void JsonSplitter::CopyRestOfString() {
  const size_t limit = text_.size() + kMaxStringBytes;
  bool escaped = false;
  while (true) {
    const absl::string_view rest = input_.Peek();
    if (rest.empty()) return FailAtEnd();
    size_t length = 0;
    for (; length < rest.size() && (escaped || rest[length] != '"'); ++length) {
      escaped = !escaped && rest[length] == '\\';
    }
    const size_t kept = std::min(length, limit - text_.size());
    text_.append(rest.data(), kept);
    truncated_ = truncated_ || kept < length;
    Advance(length);
    if (length < rest.size()) break;
  }
  text_.push_back('"');
  Advance(1);
}

}  // namespace kv739::command::transfer

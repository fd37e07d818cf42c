#include "server/redis/protocol/reply_reader.h"

#include <optional>

#include "absl/strings/match.h"
#include "absl/strings/strip.h"
#include "server/redis/protocol/arguments.h"

namespace kv739::redis {
namespace {

bool IsOneOf(absl::string_view types, char type) {
  return absl::StrContains(types, type);
}

bool SkipReply(absl::string_view* bytes, Protocol protocol, int depth) {
  ReplyElement element;
  if (!ReadReplyElement(bytes, &element)) return false;
  if (protocol == Protocol::kResp2 && !IsOneOf("+-:$*", element.type)) {
    return false;
  }
  if (!IsOneOf("*~%", element.type)) return true;
  if (depth == 0) return false;
  for (int64_t i = 0; i < element.number; ++i) {
    if (!SkipReply(bytes, protocol, depth - 1)) return false;
    if (element.type == '%' && !SkipReply(bytes, protocol, depth - 1)) {
      return false;
    }
  }
  return true;
}

}  // namespace

bool ReadReplyElement(absl::string_view* bytes, ReplyElement* element) {
  const size_t end = bytes->find('\r');
  if (end == 0 || end == absl::string_view::npos) return false;
  const char type = bytes->front();
  const absl::string_view line = bytes->substr(1, end - 1);
  *element = {.type = type, .text = line};
  bytes->remove_prefix(end);
  if (!absl::ConsumePrefix(bytes, "\r\n")) return false;
  if (IsOneOf("+-,(", type)) return !absl::StrContains(line, '\n');
  if (type == '_') return line.empty();
  if (type == '#') return line == "t" || line == "f";

  const std::optional<int64_t> number = ParseInteger(line);
  if (!number || !IsOneOf(":$=*~%", type)) return false;
  element->number = *number;
  if (type == ':') return true;
  if (*number < 0) return *number == -1 && IsOneOf("$*", type);
  if (IsOneOf("*~%", type)) return true;
  if (static_cast<size_t>(*number) > bytes->size()) return false;
  element->text = bytes->substr(0, *number);
  bytes->remove_prefix(*number);
  if (type == '=' && (*number < 4 || element->text[3] != ':')) return false;
  return absl::ConsumePrefix(bytes, "\r\n");
}

bool IsOneReply(absl::string_view bytes, Protocol protocol, int max_depth) {
  return SkipReply(&bytes, protocol, max_depth) && bytes.empty();
}

}  // namespace kv739::redis

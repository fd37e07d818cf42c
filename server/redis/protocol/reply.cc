#include "server/redis/protocol/reply.h"

#include <algorithm>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"

namespace kv739::redis {

std::string Reply::Take() {
  if (!overflowed()) return std::move(bytes_);
  return EncodeError(absl::StrCat("ERR the reply exceeds the limit of ",
                                  limit_ >> 20, " MiB; read less at once"));
}

void Reply::Bulk(absl::string_view bytes) {
  if (overflowed()) return;
  // Growing by copies would briefly take twice the memory. Pages that are not
  // written take none.
  constexpr size_t kLargeReplyBytes = 2 << 20;
  if (size() > kLargeReplyBytes && size() + bytes.size() > bytes_.capacity()) {
    bytes_.reserve(std::min(limit_, kMaxReplyBytes) + kLargeReplyBytes);
  }
  absl::StrAppend(&bytes_, "$", bytes.size(), "\r\n", bytes, "\r\n");
}

void Reply::Text(absl::string_view text) {
  if (!IsResp3()) return Bulk(text);
  constexpr absl::string_view kFormat = "txt:";
  absl::StrAppend(&bytes_, "=", kFormat.size() + text.size(), "\r\n", kFormat,
                  text, "\r\n");
}

void Reply::Set(size_t size) {
  Header(IsResp3() ? '~' : '*', static_cast<int64_t>(size));
}

void Reply::Push(size_t size) {
  Header(IsResp3() ? '>' : '*', static_cast<int64_t>(size));
}

void Reply::Map(size_t pairs) {
  if (!IsResp3()) return Array(2 * pairs);
  Header('%', static_cast<int64_t>(pairs));
}

void Reply::Encoded(absl::string_view elements) {
  if (!overflowed()) bytes_.append(elements.data(), elements.size());
}

void Reply::Header(char type, int64_t number) {
  bytes_.push_back(type);
  absl::StrAppend(&bytes_, number, "\r\n");
}

void Reply::Line(char type, absl::string_view text) {
  bytes_.push_back(type);
  for (const char c : text) bytes_.push_back(c == '\r' || c == '\n' ? ' ' : c);
  bytes_ += "\r\n";
}

std::string EncodeError(absl::string_view text) {
  Reply reply(Protocol::kResp2);
  reply.Error(text);
  return reply.Take();
}

bool NamesLimit(absl::string_view reply) {
  return absl::StartsWith(reply, "-ERR ") &&
         (absl::StrContains(reply, " the limit") ||
          absl::StrContains(reply, " at most "));
}

std::string Excerpt(absl::string_view word) {
  constexpr size_t kMaxExcerptBytes = 128;
  std::string excerpt(word.substr(0, kMaxExcerptBytes));
  for (char& c : excerpt) {
    if (absl::ascii_iscntrl(c)) c = ' ';
  }
  return excerpt;
}

}  // namespace kv739::redis

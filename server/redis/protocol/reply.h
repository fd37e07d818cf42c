// Encodes the reply to one command in RESP2 or RESP3.
#ifndef KV739_SERVER_REDIS_PROTOCOL_REPLY_H_
#define KV739_SERVER_REDIS_PROTOCOL_REPLY_H_

#include <cstddef>
#include <cstdint>
#include <string>
#include <utility>

#include "absl/strings/string_view.h"

namespace kv739::redis {

enum class Protocol : uint8_t { kResp2 = 2, kResp3 = 3 };

inline constexpr size_t kMaxReplyBytes = 64 << 20;

inline constexpr absl::string_view kSyntaxError = "ERR syntax error";
inline constexpr absl::string_view kNotAnInteger =
    "ERR value is not an integer or out of range";
inline constexpr absl::string_view kNotAFloat =
    "ERR value is not a valid float";
inline constexpr absl::string_view kWrongType =
    "WRONGTYPE Operation against a key holding the wrong kind of value";

class Reply {
 public:
  explicit Reply(Protocol protocol, size_t limit = kMaxReplyBytes)
      : protocol_(protocol), limit_(limit) {}

  Protocol protocol() const { return protocol_; }
  // It has exceeded its limit, and further strings were dropped.
  bool overflowed() const { return size() > limit_; }
  size_t size() const { return bytes_.size(); }
  size_t limit() const { return limit_; }
  absl::string_view bytes() const { return bytes_; }
  // An error instead, if it has overflowed.
  std::string Take();

  // Line breaks in these two become spaces. An error starts with its code.
  void Status(absl::string_view text) { Line('+', text); }
  void Error(absl::string_view text) { Line('-', text); }
  void Ok() { bytes_ += "+OK\r\n"; }
  void Integer(int64_t number) { Header(':', number); }
  void Bulk(absl::string_view bytes);
  // Text for people, such as the reply to INFO.
  void Text(absl::string_view text);
  void Null() { bytes_ += IsResp3() ? "_\r\n" : "$-1\r\n"; }
  void NullArray() { bytes_ += IsResp3() ? "_\r\n" : "*-1\r\n"; }
  // The elements follow.
  void Array(size_t size) { Header('*', static_cast<int64_t>(size)); }
  void Set(size_t size);
  void Map(size_t pairs);
  void Push(size_t size);  // not the reply to a command, in RESP3
  // A number with a fraction.
  void Double(absl::string_view text) {
    IsResp3() ? Line(',', text) : Bulk(text);
  }
  void Count(uint64_t count) { Integer(static_cast<int64_t>(count)); }
  // Complete elements in this protocol.
  void Encoded(absl::string_view elements);
  bool IsResp3() const { return protocol_ == Protocol::kResp3; }

 private:
  void Header(char type, int64_t number);
  void Line(char type, absl::string_view text);

  Protocol protocol_;
  size_t limit_;
  std::string bytes_;
};

std::string EncodeError(absl::string_view text);
// Whether this encoded reply is an error at a limit. Such an error says "the
// limit" or "at most", and no error of Redis does.
bool NamesLimit(absl::string_view reply);
// The start of a client's word, for an error message.
std::string Excerpt(absl::string_view word);

}  // namespace kv739::redis

#endif  // KV739_SERVER_REDIS_PROTOCOL_REPLY_H_

// The requests by which the waiters of a lock take turns
// (docs/internals/data_model.md, "Locks").
#ifndef KV739_KV_REQUEST_QUEUE_H_
#define KV739_KV_REQUEST_QUEUE_H_

#include <cstdint>
#include <optional>
#include <string>

#include "absl/strings/string_view.h"
#include "kv/base/coding.h"

namespace kv739::kv {

// The body of Action::kQueue, and the value of its result. The leader holds a
// request for up to Request::wait_ms while it would return the same value.
struct QueuePlace {
  enum class State : uint8_t { kWaiting = 0, kFirst = 1, kLeft = 2 };
  uint64_t ticket = 0;  // lower ones go first; 0 asks for a new one
  State state = State::kWaiting;
  bool operator==(const QueuePlace&) const = default;

  std::string Encode() const {
    std::string out(1, static_cast<char>(state));
    AppendFixed64(&out, ticket);
    return out;
  }
  static std::optional<QueuePlace> Decode(absl::string_view bytes) {
    Reader in(bytes);
    QueuePlace place;
    const bool valid = in.Enum(State::kLeft, &place.state) &&
                       in.Fixed64(&place.ticket) && in.done() &&
                       place.ticket <= INT64_MAX;
    return valid ? std::optional(place) : std::nullopt;
  }
};
inline std::string EncodeBody(const QueuePlace& place) {
  return place.Encode();
}

}  // namespace kv739::kv

#endif  // KV739_KV_REQUEST_QUEUE_H_

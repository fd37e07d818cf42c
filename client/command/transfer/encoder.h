// Writes keys and values as JSON lines or as CSV (RFC 4180).
#ifndef KV739_CLIENT_COMMAND_TRANSFER_ENCODER_H_
#define KV739_CLIENT_COMMAND_TRANSFER_ENCODER_H_

#include <cstdint>
#include <optional>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "client/command/transfer/record.h"
#include "kv/base/item.h"
#include "kv/collection/elements.h"

namespace kv739::command::transfer {

struct Encoder {
  Format format = Format::kJsonLines;
  bool base64 = false;      // for every key and value, also if it is text
  size_t prefix_bytes = 0;  // that a namespace adds to each key
  uint64_t unix_ms = 0;     // when the items had their `ttl_ms`
  kv::RedisPrefix redis_prefix = kv::RedisPrefix::kShort;  // of their cluster

  bool IsLong(absl::string_view key) const {
    return prefix_bytes + key.size() > kv::kMaxKeyBytes;
  }
  // What the file begins with.
  absl::string_view Header() const;
  // INVALID_ARGUMENT, with `out` unchanged, if CSV without base64 cannot hold
  // the bytes. It also rejects a hash and a long key.
  absl::Status Append(absl::string_view key, const kv::ItemView& item,
                      std::string* out) const;

  // Where the next line of a collection begins.
  struct Position {
    uint64_t written = 0;  // elements
    uint64_t rank = 0;
    std::string order;  // of the element that had this rank
    bool more = true;
    // After a stream's entries: its next record.
    std::optional<std::string> state;
  };
  // Appends at most one line, and returns the position after it. The collection
  // may have changed since the last. INVALID_ARGUMENT for CSV.
  absl::StatusOr<Position> AppendElements(absl::string_view key,
                                          kv::Millis ttl_ms,
                                          kv::Collection& all,
                                          const Position& from,
                                          std::string* out) const;
};

// A JSON string, or {"base64":"..."} if the bytes are not UTF-8.
void AppendJsonBytes(absl::string_view bytes, std::string* out);
// The fields after the value, and the end of the line. With `unix_ms`, a key
// that expires also gets its date.
void EndJsonLine(const kv::ItemView& item, std::string* out,
                 uint64_t unix_ms = 0);

}  // namespace kv739::command::transfer

#endif  // KV739_CLIENT_COMMAND_TRANSFER_ENCODER_H_

#include "kv/watch/cursor.h"

#include <xxhash.h>

#include "absl/strings/escaping.h"
#include "kv/base/coding.h"

namespace kv739::kv {
namespace {

// format | hash of the prefix | generation | arrival | (group serial)* |
// checksum
//
// The pairs of `joined` come first. Release 0.4.0 overwrites them with those of
// `serials`, and is told that a cursor with kNotJoined is gone.
constexpr uint8_t kCursorFormat = 1;
constexpr size_t kCursorChecksumBytes = 4;

uint32_t ShortHash(absl::string_view bytes, uint64_t seed = 0) {
  return static_cast<uint32_t>(
      XXH3_64bits_withSeed(bytes.data(), bytes.size(), seed));
}

}  // namespace

std::string EncodeCursor(const WatchPosition& position,
                         absl::string_view prefix, bool exact) {
  std::string bytes(1, static_cast<char>(kCursorFormat));
  AppendFixed32(&bytes, ShortHash(prefix, exact ? 1 : 0));
  AppendFixed64(&bytes, position.generation);
  AppendVarint(&bytes, position.arrival);
  for (const auto* pairs : {&position.joined, &position.serials}) {
    for (const auto& [group, serial] : *pairs) {
      AppendVarint(&bytes, group.value());
      AppendFixed64(&bytes, serial);
    }
  }
  AppendFixed32(&bytes, ShortHash(bytes));
  return absl::WebSafeBase64Escape(bytes);
}

absl::StatusOr<WatchPosition> DecodeCursor(absl::string_view text,
                                           absl::string_view prefix,
                                           bool exact) {
  const absl::Status damaged = absl::InvalidArgumentError(
      "the cursor is damaged; pass it exactly as the watch returned it");
  std::string bytes;
  if (!absl::WebSafeBase64Unescape(text, &bytes) ||
      bytes.size() < kCursorChecksumBytes) {
    return damaged;
  }
  const absl::string_view all = bytes;
  const absl::string_view body =
      all.substr(0, all.size() - kCursorChecksumBytes);
  Reader in(body);
  uint32_t checksum = 0;
  uint8_t format = 0;
  uint32_t watched = 0;
  WatchPosition position;
  if (!Reader(all.substr(body.size())).Fixed32(&checksum) ||
      checksum != ShortHash(body) || !in.Byte(&format) ||
      format != kCursorFormat || !in.Fixed32(&watched) ||
      !in.Fixed64(&position.generation) || !in.Varint(&position.arrival)) {
    return damaged;
  }
  while (!in.done()) {
    raft::GroupId group;
    Version serial = 0;
    if (!in.Varint(&group) || !in.Fixed64(&serial)) return damaged;
    if (position.serials.contains(group)) {
      position.joined[group] = position.serials[group];
    }
    (serial == kNotJoined ? position.joined : position.serials)[group] = serial;
  }
  if (position.serials.empty()) return damaged;
  if (watched != ShortHash(prefix, exact ? 1 : 0)) {
    return absl::InvalidArgumentError(
        "the cursor belongs to a watch of another key or prefix");
  }
  return position;
}

}  // namespace kv739::kv

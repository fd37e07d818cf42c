// The position of a watch, and the text in which programs keep it.
#ifndef KV739_KV_WATCH_CURSOR_H_
#define KV739_KV_WATCH_CURSOR_H_

#include <cstdint>
#include <map>
#include <string>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "kv/base/types.h"
#include "raft/types.h"

namespace kv739::kv {

inline constexpr Version kNotJoined = UINT64_MAX;

struct WatchPosition {
  uint64_t generation = 0;
  // Events up to these serials were delivered. A watch of one slot has one
  // group. For others, a group that is not listed is read from its beginning.
  std::map<raft::GroupId, Version> serials;
  // Of a watch of one slot: the move that it follows to its group; 0: none.
  uint64_t arrival = 0;
  // The watch started without these groups, which had no slots. Each is read
  // from the serial given here, and is not in `serials` while it is kNotJoined.
  std::map<raft::GroupId, Version> joined = {};

  bool MustJoin(raft::GroupId group) const {
    return joined.contains(group) && joined.at(group) == kNotJoined;
  }
  bool operator==(const WatchPosition&) const = default;
};

// The text has only letters, digits, - and _. It is valid only for the same
// `prefix` and `exact`; otherwise, or if it is damaged, INVALID_ARGUMENT.
std::string EncodeCursor(const WatchPosition& position,
                         absl::string_view prefix, bool exact);
absl::StatusOr<WatchPosition> DecodeCursor(absl::string_view text,
                                           absl::string_view prefix,
                                           bool exact);

}  // namespace kv739::kv

#endif  // KV739_KV_WATCH_CURSOR_H_

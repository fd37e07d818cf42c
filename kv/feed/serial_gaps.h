// The serials that a group skipped when it got a new leader. Serials follow the
// date, so after its data directories are replaced with older copies, the group
// skips all serials of the lost history. A cursor in a gap is from there.
#ifndef KV739_KV_FEED_SERIAL_GAPS_H_
#define KV739_KV_FEED_SERIAL_GAPS_H_

#include <cstddef>
#include <iterator>
#include <map>
#include <tuple>

#include "kv/base/types.h"
#include "raft/types.h"

namespace kv739::kv {

struct SerialGaps {
  static constexpr size_t kMaxGaps = 64;  // the newest are kept

  // `first` follows `last`. Call it for each serial of a new term, up to the
  // first that follows the date.
  void Add(raft::Term new_term, Version last, Version first) {
    term = new_term;
    if (first > last + 1) ends[last] = first;
    if (ends.size() > kMaxGaps) ends.erase(ends.begin());
  }
  // A cursor may be one below an event that it has not passed.
  bool Contains(Version cursor) const {
    const auto next = ends.lower_bound(cursor);
    return next != ends.begin() && cursor < std::prev(next)->second - 1;
  }

  static auto Fields(auto& self) { return std::tie(self.term, self.ends); }

  raft::Term term;                  // of the last serial that followed the date
  std::map<Version, Version> ends;  // by the serial before the gap
};

}  // namespace kv739::kv

#endif  // KV739_KV_FEED_SERIAL_GAPS_H_

#include "kv/store/deleted_ranges.h"

#include <iterator>

namespace kv739::kv {

void DeletedRanges::Add(absl::string_view begin, absl::string_view end,
                        DeletionStamp stamp) {
  if (begin >= end) return;
  const DeletionStamp after = SpanAt(end).stamp;
  const auto last = bounds_.emplace(std::string(end), after).first;
  bounds_.erase(bounds_.lower_bound(begin), last);
  bounds_.emplace_hint(last, std::string(begin), stamp);
  newest_ = stamp;
}

void DeletedRanges::Add(const DeletedRanges& later) {
  if (later.empty()) return;
  for (auto at = later.bounds_.begin(); at != later.bounds_.end(); ++at) {
    if (at->second != 0) Add(at->first, std::next(at)->first, at->second);
  }
  newest_ = later.newest_;
}

void DeletedRanges::DropThrough(DeletionStamp stamp) {
  DeletionStamp before = 0;
  for (auto at = bounds_.begin(); at != bounds_.end();) {
    if (at->second <= stamp) at->second = 0;
    if (at->second == before) {
      at = bounds_.erase(at);
    } else {
      before = at->second;
      ++at;
    }
  }
}

DeletedRanges::Span DeletedRanges::SpanAt(absl::string_view key) const {
  Span span;
  const auto next = bounds_.upper_bound(key);
  if (next != bounds_.begin()) span.stamp = std::prev(next)->second;
  if (next != bounds_.end()) span.end = next->first;
  return span;
}

void DeletedRanges::ForEach(
    absl::FunctionRef<void(absl::string_view begin, absl::string_view end)>
        visit) const {
  const std::string* begin = nullptr;
  for (const auto& [key, stamp] : bounds_) {
    if (stamp != 0) {
      if (begin == nullptr) begin = &key;
    } else if (begin != nullptr) {
      visit(*begin, key);
      begin = nullptr;
    }
  }
}

}  // namespace kv739::kv

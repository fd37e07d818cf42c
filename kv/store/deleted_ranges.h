// Tells quickly whether any of many deleted ranges covers a key.
#ifndef KV739_KV_STORE_DELETED_RANGES_H_
#define KV739_KV_STORE_DELETED_RANGES_H_

#include <algorithm>
#include <iterator>
#include <utility>
#include <vector>

#include "absl/strings/string_view.h"
#include "kv/store/buffer_generation.h"

namespace kv739::kv {

class DeletedRanges {
 public:
  explicit DeletedRanges(std::vector<DeletedRange> ranges) {
    std::sort(ranges.begin(), ranges.end(),
              [](const DeletedRange& a, const DeletedRange& b) {
                return a.begin < b.begin;
              });
    for (DeletedRange& range : ranges) {
      if (range.begin >= range.end) continue;
      if (ranges_.empty() || range.begin > ranges_.back().end) {
        ranges_.push_back(std::move(range));
      } else if (range.end > ranges_.back().end) {
        ranges_.back().end = std::move(range.end);
      }
    }
  }

  bool Covers(absl::string_view key) const {
    const auto after = std::upper_bound(
        ranges_.begin(), ranges_.end(), key,
        [](absl::string_view k, const DeletedRange& r) { return k < r.begin; });
    return after != ranges_.begin() && key < std::prev(after)->end;
  }
  // In order, none empty, and no two of them touch.
  const std::vector<DeletedRange>& ranges() const { return ranges_; }

 private:
  std::vector<DeletedRange> ranges_;
};

}  // namespace kv739::kv

#endif  // KV739_KV_STORE_DELETED_RANGES_H_

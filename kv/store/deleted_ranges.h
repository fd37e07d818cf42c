// Deleted key ranges, and when each was deleted. The write buffer and the value
// cache do not search for the keys of a deleted range: each entry has a stamp,
// and is obsolete if its key was deleted with a later one. All lookups take
// logarithmic time.
//
// Not thread-safe.
#ifndef KV739_KV_STORE_DELETED_RANGES_H_
#define KV739_KV_STORE_DELETED_RANGES_H_

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>

#include "absl/functional/function_ref.h"
#include "absl/strings/string_view.h"

namespace kv739::kv {

// [begin, end)
struct DeletedRange {
  std::string begin;
  std::string end;
};

// Counts the range deletions of one buffer or cache. 0: before the first.
using DeletionStamp = uint32_t;

class DeletedRanges {
 public:
  // Consecutive keys that have the same stamp.
  struct Span {
    DeletionStamp stamp = 0;               // 0: not deleted
    std::optional<absl::string_view> end;  // valid until the next change
  };

  // `stamp` is at least as large as all earlier ones. Ignores an empty range.
  void Add(absl::string_view begin, absl::string_view end, DeletionStamp stamp);
  // Adds deletions that happened after all of these.
  void Add(const DeletedRanges& later);
  // Forgets the deletions with this stamp or an earlier one.
  void DropThrough(DeletionStamp stamp);

  // The span that begins at `key`.
  Span SpanAt(absl::string_view key) const;
  // Whether `key` was deleted after `stamp`.
  bool Covers(absl::string_view key, DeletionStamp stamp = 0) const {
    return stamp < newest_ && stamp < SpanAt(key).stamp;
  }
  // Visits the deleted ranges in key order. No two of them touch.
  void ForEach(
      absl::FunctionRef<void(absl::string_view begin, absl::string_view end)>
          visit) const;

  bool empty() const { return bounds_.empty(); }
  // The number of range bounds.
  size_t size() const { return bounds_.size(); }
  // Approximate memory use.
  uint64_t cost() const { return kBoundCost * size(); }

 private:
  static constexpr uint64_t kBoundCost = 96;

  // Each stamp applies from its key up to the next key. The last one is 0.
  std::map<std::string, DeletionStamp, std::less<>> bounds_;
  DeletionStamp newest_ = 0;
};

}  // namespace kv739::kv

#endif  // KV739_KV_STORE_DELETED_RANGES_H_

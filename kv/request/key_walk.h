// Lists, counts and deletes many keys, one request at a time. The classes only
// compute: the caller sends Next() and passes its result to Add(). Nothing is
// atomic: a key that is written meanwhile may be missed. Not thread-safe.
#ifndef KV739_KV_REQUEST_KEY_WALK_H_
#define KV739_KV_REQUEST_KEY_WALK_H_

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <string>
#include <utility>

#include "absl/strings/string_view.h"
#include "kv/request/range.h"
#include "kv/request/transaction.h"

namespace kv739::kv {

// The pages of one walk that may be deleted concurrently.
inline constexpr size_t kMaxDeletionsInFlight = 64;

// Deletes a queue of keys in transactions, which return no values.
//
// Queue only one page: servers read the values that they delete, and only the
// end of a page bounds their size.
class KeyDeletion {
 public:
  void Push(std::string key) { queue_.push_back(std::move(key)); }
  const std::deque<std::string>& queue() const { return queue_; }
  // For another page. It keeps what this one has learned about their sizes.
  KeyDeletion WithoutKeys() const {
    KeyDeletion next;
    next.max_keys_ = max_keys_;
    return next;
  }

  // Unless the queue is empty.
  Request Next() const;
  // False: the deletion has failed with this result.
  bool Add(const Result& result);

  uint64_t deleted() const { return deleted_; }
  uint64_t unknown() const { return unknown_; }  // keys that may be deleted

 private:
  size_t NextKeys() const { return std::min(queue_.size(), max_keys_); }

  std::deque<std::string> queue_;
  size_t max_keys_ = kMaxTransactionSteps;
  uint64_t deleted_ = 0;
  uint64_t unknown_ = 0;
};

class KeyWalk {
 public:
  // Only a listing reads values, and the pages of a count may lack the keys. A
  // deletion is never stale or in reverse.
  enum class Kind : uint8_t { kList, kCount, kDelete };

  // `first` asks for the first page of a scan or a range. The walk ends after
  // `limit` keys; 0: no limit.
  KeyWalk(Kind kind, Request first, uint64_t limit = 0);
  // Before the first request of a scan: leaves out all other slots. Pages may
  // still have entries of those; see Includes().
  void SelectSlots(SlotFunction function, std::function<bool(Slot)> selected);
  bool Includes(absl::string_view key) const {
    return !selected_ || selected_(SlotOf(function_, key));
  }

  bool done() const {
    return deletion_.queue().empty() && (!more_ || left_ == 0);
  }
  // Unless done().
  Request Next() const;
  // False: the walk has failed with this result.
  bool Add(const Result& result);

  // Listed, counted or deleted so far.
  uint64_t keys() const {
    return kind_ == Kind::kDelete ? deletion_.deleted() : found_;
  }
  uint64_t unknown() const { return deletion_.unknown(); }
  // Keys may follow those that were read, perhaps beyond the limit.
  bool more() const { return more_; }
  // A new walk from here on does what is left.
  const ScanRequest& position() const { return position_; }
  RangeMethod method() const { return method_; }  // the slowest so far

 private:
  void AddPage(const ScanPage& page);
  void MoveTo(uint32_t slot, std::string from);

  const Kind kind_;
  Request request_;
  ScanRequest position_;
  uint64_t left_;  // of the limit
  SlotFunction function_ = SlotFunction::kHash;
  std::function<bool(Slot)> selected_;
  bool more_ = true;
  uint64_t found_ = 0;
  RangeMethod method_ = RangeMethod::kTag;
  KeyDeletion deletion_;  // of the last page's keys
  std::pair<uint32_t, std::string> after_page_;
};

}  // namespace kv739::kv

#endif  // KV739_KV_REQUEST_KEY_WALK_H_

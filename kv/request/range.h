// Ranges in key order, for clients and front ends.
#ifndef KV739_KV_REQUEST_RANGE_H_
#define KV739_KV_REQUEST_RANGE_H_

#include <cstdint>
#include <optional>
#include <string>

#include "absl/strings/string_view.h"
#include "kv/request/request.h"

namespace kv739::kv {

// For one page. The client's engine fills it from all groups, up to its limits
// or the end of the range.
Request RangeRequest(ScanRequest range, bool stale = false);

// The slot of all keys that begin with `prefix`, if a hash tag determines it.
std::optional<Slot> SlotOfPrefix(SlotFunction function,
                                 absl::string_view prefix);

inline bool IsSlow(RangeMethod method) { return method > RangeMethod::kIndex; }
const char* NameOf(RangeMethod method);
// Why the method is slow and how to avoid it; empty for a fast one.
const char* AdviceFor(RangeMethod method);

// Counts or deletes the keys of a range, one request at a time. Neither is
// atomic: a key that is written meanwhile may be missed. Not thread-safe.
class RangeJob {
 public:
  enum class Kind : uint8_t { kCount, kDelete };

  // Only a count can be `stale`.
  RangeJob(Kind kind, std::string from, std::string to, bool stale = false);

  bool done() const { return !more_ && !deletion_; }
  // Unless done().
  Request Next() const;
  // Takes the result of Next(). False: the job has failed with that result.
  bool Add(const Result& result);

  // Counted or deleted so far.
  uint64_t keys() const { return keys_; }
  // A new job from here on does what is left.
  const std::string& position() const { return range_.from; }
  RangeMethod method() const { return method_; }  // the slowest so far

 private:
  void AddPage(const ScanPage& page);
  bool AddDeletion(const Result& result);

  const Kind kind_;
  const bool stale_;
  ScanRequest range_;
  bool more_ = true;
  std::optional<Request> deletion_;  // of the last page's keys
  std::string after_page_;
  uint64_t keys_ = 0;
  RangeMethod method_ = RangeMethod::kTag;
};

}  // namespace kv739::kv

#endif  // KV739_KV_REQUEST_RANGE_H_

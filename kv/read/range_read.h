// Reads one group's part of a page of a range, in steps that are short enough
// for a thread that serves others too. It first finds the keys, in the index or
// in the slots, and then reads their values. A count reads only the index.
//
// Threads: one caller at a time, any thread.
#ifndef KV739_KV_READ_RANGE_READ_H_
#define KV739_KV_READ_RANGE_READ_H_

#include <cstdint>
#include <deque>
#include <memory>
#include <optional>
#include <set>
#include <string>

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "kv/read/page_rules.h"
#include "kv/request/scan_page.h"
#include "kv/slots/slots.h"
#include "kv/store/engine.h"

namespace kv739::kv {

// Counting this many records of the index costs as much as listing one key.
inline constexpr uint32_t kCountedKeysOfWork = 16;

class RangeRead {
 public:
  // `view` is one of `engine`. `table` is the view's, or null if it has none.
  RangeRead(const Engine* engine, std::shared_ptr<const View> view,
            raft::GroupId group, std::shared_ptr<const SlotTable> table,
            ScanRequest request);

  // True: the page is complete. NOT_FOUND if the view has nothing of the group,
  // or the group does not know its slots yet.
  absl::StatusOr<bool> Step(absl::FunctionRef<bool()> out_of_time);
  // Of the last step, as ScanPage::work() counts it.
  uint64_t work() const { return work_; }
  ScanPage TakePage() { return std::move(page_); }

 private:
  // The order of the page.
  struct Order {
    using is_transparent = void;
    bool reverse = false;
    bool operator()(absl::string_view a, absl::string_view b) const {
      return reverse ? b < a : a < b;
    }
  };

  // A key that may belong to the page.
  struct Candidate {
    std::string key;
    std::string data_key;
    PinnableValue record = {};
    bool has_record = false;  // from the engine, so maybe newer than the view
  };

  absl::Status Open();
  absl::Status ChooseMethod();
  void OpenCursor(const std::string& begin, const std::string& end);
  bool InRange(absl::string_view key) const;
  bool IsHidden(absl::string_view key) const;
  void SkipHidden(size_t key_start);
  bool UsesIndex() const { return page_.method == RangeMethod::kIndex; }

  // Adds the first keys of `slot_` to `found_`, and moves on to another slot.
  absl::Status SearchSlot();
  absl::StatusOr<std::optional<std::string>> NextKey();
  size_t KeysToReadAhead() const;
  absl::Status ReadAhead();
  absl::StatusOr<StoredValue> ValueOf(const Candidate& candidate);
  // These return true if the page is complete.
  absl::StatusOr<bool> CountSome();
  absl::StatusOr<bool> Count(absl::string_view key);
  absl::StatusOr<bool> ReadNext();
  absl::StatusOr<bool> Take(const Candidate& candidate);
  void EndBefore(absl::string_view key);

  const Engine& engine_;
  const std::shared_ptr<const View> view_;
  const raft::GroupId group_;
  const ScanRequest request_;
  const Order before_;
  const std::shared_ptr<const SlotTable> table_;
  bool index_is_exact_ = false;
  PageRules rules_;
  std::optional<absl::string_view> first_intent_;
  std::unique_ptr<Cursor> cursor_;  // null until Open()

  // Without the index: the next slot to search, and the best keys so far. They
  // are one more than the page holds, to tell where the next page begins.
  std::optional<uint32_t> slot_;
  std::set<std::string, Order> found_;

  std::deque<Candidate> ahead_;
  uint32_t keys_read_ = 0;
  uint32_t keys_left_ = 0;  // that the page may look at
  std::string last_key_;    // that it has looked at
  uint64_t read_bytes_ = 0;
  uint64_t work_ = 0;
  std::string record_;
  ScanPage page_;
};

}  // namespace kv739::kv

#endif  // KV739_KV_READ_RANGE_READ_H_

// What a page of a scan or range must know of expiry and intents, from the
// state that it reads.
#ifndef KV739_KV_READ_PAGE_RULES_H_
#define KV739_KV_READ_PAGE_RULES_H_

#include <cstdint>
#include <optional>
#include <vector>

#include "absl/status/status.h"
#include "kv/request/scan_page.h"
#include "kv/slots/slots.h"
#include "kv/transaction/open_transactions.h"
#include "kv/transaction/part_read.h"

namespace kv739::kv {

// Expired keys that one page may pass over.
inline constexpr uint32_t kMaxExpiredKeysOfPage = 4096;

class PageRules {
 public:
  // `table` is the view's, may be null, and outlives the rules.
  absl::Status Read(const View& view, raft::GroupId group,
                    const SlotTable* table, const ScanRequest& request);

  // The page must end before each of these keys, even if it does not exist yet.
  const std::vector<absl::string_view>& held_keys() const { return held_keys_; }
  SlotFunction function() const {
    return table_ != nullptr ? table_->function : SlotFunction::kHash;
  }
  Visibility Of(uint32_t slot, absl::string_view key,
                const StoredValue& value) const;
  ScanPage::Entry EntryOf(uint32_t slot, absl::string_view key,
                          const StoredValue& value, bool keys_only) const;
  Millis ClockOf(uint32_t slot) const {
    return SlotClock(table_, static_cast<Slot>(slot), time_.now);
  }

 private:
  Millis clock_ = 0;
  bool in_view_ = false;
  ReadTime time_;
  std::optional<OpenTransactions> open_;
  const SlotTable* table_ = nullptr;
  std::vector<absl::string_view> held_keys_;
};

}  // namespace kv739::kv

#endif  // KV739_KV_READ_PAGE_RULES_H_

// The scan at the start of a watch. It remembers the serial of each page, so
// that events which a page already reflects are dropped.
#ifndef KV739_KV_WATCH_LISTING_H_
#define KV739_KV_WATCH_LISTING_H_

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "absl/strings/string_view.h"
#include "kv/request/request.h"
#include "kv/watch/page_pool.h"

namespace kv739::kv {

class Listing {
 public:
  // `pool` may be null. Shorter keys than `min_key_bytes` are skipped.
  Listing(std::string prefix, bool exact, SlotFunction function,
          size_t min_key_bytes, PagePool* pool);

  bool scanned() const { return scanned_; }
  Request NextRequest() const;
  void Add(const std::shared_ptr<const ScanPage>& page);
  bool HasEntry() const { return owner_ != nullptr; }
  // Requires HasEntry(). Nothing if the page was evicted: the scan then
  // continues at this entry.
  std::optional<ScanPage::Entry> TakeEntry();

  // Whether the pages already reflect this change.
  bool Reflects(absl::string_view key, Version serial) const;
  // The watch has read a group's feed up to `serial`.
  void Passed(raft::GroupId group, Version serial);
  bool Awaits(raft::GroupId group) const { return newest_.contains(group); }
  // No later event can be older than a page.
  bool complete() const { return scanned_ && newest_.empty(); }

 private:
  using Place = std::pair<uint32_t, std::string>;  // slot and key

  void SeekEntry(const ScanPage& page, size_t from);

  const std::string prefix_;
  const bool exact_;
  const SlotFunction function_;
  const std::optional<Slot> slot_;
  const size_t min_key_bytes_;
  PagePool* const pool_;
  std::weak_ptr<const ScanPage> page_;
  std::shared_ptr<const void> owner_;
  size_t entry_ = 0;  // the next one of `page_`
  std::string entry_key_;
  Place next_;
  bool scanned_ = false;
  std::map<Place, Version> pages_;           // by where they start
  std::map<raft::GroupId, Version> newest_;  // of pages that are not passed
};

}  // namespace kv739::kv

#endif  // KV739_KV_WATCH_LISTING_H_

#include "kv/watch/listing.h"

#include <algorithm>
#include <iterator>
#include <memory>

#include "kv/request/feed.h"
#include "kv/request/range.h"

namespace kv739::kv {

Listing::Listing(std::string prefix, bool exact, SlotFunction function,
                 size_t min_key_bytes, PagePool* pool)
    : prefix_(std::move(prefix)),
      exact_(exact),
      function_(function),
      slot_(OnlySlotOf(function, prefix_, exact)),
      min_key_bytes_(min_key_bytes),
      pool_(pool),
      next_(slot_.value_or(0), "") {}

Request Listing::NextRequest() const {
  // A key is the first of those that have it as their prefix.
  return ScanPageRequest({.slot = next_.first,
                          .from = next_.second,
                          .prefix = prefix_,
                          .max_keys = exact_ ? 1U : 0U,
                          .one_slot = slot_.has_value()});
}

void Listing::Add(const std::shared_ptr<const ScanPage>& page) {
  pages_[next_] = page->serial;
  Version& newest = newest_[page->group];
  newest = std::max(newest, page->serial);
  next_ = {page->next_slot, page->next_from};
  scanned_ = !page->more || (slot_ && page->next_slot != *slot_) ||
             (exact_ && page->next_from > prefix_);
  size_t bytes = 0;
  for (const ScanPage::Entry& entry : page->entries) {
    bytes += sizeof entry + entry.bytes();
  }
  page_ = page;
  owner_ = pool_ == nullptr ? page : pool_->Hold(page, bytes);
  SeekEntry(*page, 0);
}

void Listing::SeekEntry(const ScanPage& page, size_t from) {
  for (entry_ = from; entry_ < page.entries.size(); ++entry_) {
    entry_key_ = page.entries[entry_].key;
    if (entry_key_.size() >= min_key_bytes_ &&
        (!exact_ || entry_key_ == prefix_)) {
      return;
    }
  }
  owner_ = nullptr;
}

std::optional<ScanPage::Entry> Listing::TakeEntry() {
  if (const auto page = page_.lock()) {
    const size_t taken = entry_;
    SeekEntry(*page, taken + 1);
    return page->entries[taken];
  }
  owner_ = nullptr;
  next_ = {SlotOf(function_, entry_key_), entry_key_};
  scanned_ = false;
  return std::nullopt;
}

bool Listing::Reflects(absl::string_view key, Version serial) const {
  const auto after =
      pages_.upper_bound({SlotOf(function_, key), std::string(key)});
  return after != pages_.begin() && serial <= std::prev(after)->second;
}

void Listing::Passed(raft::GroupId group, Version serial) {
  const auto found = newest_.find(group);
  if (found != newest_.end() && serial >= found->second) newest_.erase(found);
}

}  // namespace kv739::kv

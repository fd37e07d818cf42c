#include "kv/watch/listing.h"

#include <algorithm>
#include <iterator>
#include <memory>

#include "absl/algorithm/container.h"
#include "kv/request/feed.h"
#include "kv/request/range.h"

namespace kv739::kv {

Listing::Listing(std::string prefix, bool exact, SlotFunction function,
                 size_t groups, size_t min_key_bytes, PagePool* pool)
    : prefix_(std::move(prefix)),
      exact_(exact),
      function_(function),
      slot_(OnlySlotOf(function, prefix_, exact)),
      min_key_bytes_(min_key_bytes),
      pool_(pool) {
  constexpr size_t kMaxParts = 16;
  if (slot_) {
    parts_.push_back({.next = {*slot_, ""}, .end_slot = *slot_ + 1U});
    return;
  }
  const auto count =
      static_cast<uint32_t>(std::clamp<size_t>(groups / 2, 1, kMaxParts));
  for (uint32_t n = 0; n < count; ++n) {
    parts_.push_back({.next = {n * kSlotCount / count, ""},
                      .end_slot = (n + 1) * kSlotCount / count});
  }
}

bool Listing::scanned() const {
  return absl::c_all_of(parts_, [](const Part& part) { return part.scanned; });
}

bool Listing::HasEntry() const {
  return absl::c_any_of(parts_,
                        [](const Part& part) { return part.owner != nullptr; });
}

void Listing::RequestPages(absl::FunctionRef<uint64_t(Request)> send,
                           absl::FunctionRef<bool(uint64_t)> in_flight) {
  // Together, the parts hold as many bytes as one full page.
  const auto max_bytes = static_cast<uint32_t>(kMaxScanBytes / parts_.size());
  for (Part& part : parts_) {
    if (part.scanned || part.owner != nullptr || in_flight(part.call)) continue;
    // A key is the first of those that have it as their prefix.
    part.call = send(ScanPageRequest({.slot = part.next.first,
                                      .from = part.next.second,
                                      .prefix = prefix_,
                                      .max_keys = exact_ ? 1U : 0U,
                                      .max_bytes = max_bytes,
                                      .one_slot = slot_.has_value(),
                                      .of_one_group = true}));
  }
}

void Listing::Add(uint64_t call, const std::shared_ptr<const ScanPage>& page) {
  Part& part = *std::ranges::find(parts_, call, &Part::call);
  pages_[part.next] = page->serial;
  Version& newest = newest_[page->group];
  newest = std::max(newest, page->serial);
  part.next = {page->next_slot, page->next_from};
  part.scanned = !page->more || page->next_slot >= part.end_slot ||
                 (exact_ && page->next_from > prefix_);
  size_t bytes = 0;
  for (const ScanPage::Entry& entry : page->entries) {
    bytes += sizeof entry + entry.bytes();
  }
  part.page = page;
  part.owner = pool_ == nullptr ? page : pool_->Hold(page, bytes);
  SeekEntry(*page, 0, &part);
}

void Listing::SeekEntry(const ScanPage& page, size_t from, Part* part) const {
  for (part->entry = from; part->entry < page.entries.size(); ++part->entry) {
    const std::string& key = page.entries[part->entry].key;
    if (SlotOf(function_, key) >= part->end_slot) break;
    if (key.size() >= min_key_bytes_ && (!exact_ || key == prefix_)) {
      part->entry_key = key;
      return;
    }
  }
  part->owner = nullptr;
}

std::optional<ScanPage::Entry> Listing::TakeEntry() {
  for (Part& part : parts_) {
    if (part.owner == nullptr) continue;
    if (const auto page = part.page.lock()) {
      const size_t taken = part.entry;
      SeekEntry(*page, taken + 1, &part);
      return page->entries[taken];
    }
    part.owner = nullptr;
    part.next = {SlotOf(function_, part.entry_key), part.entry_key};
    part.scanned = false;
  }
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

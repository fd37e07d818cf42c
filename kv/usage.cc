#include "kv/usage.h"

#include <algorithm>
#include <optional>

#include "kv/base/page_key.h"
#include "kv/format/records.h"
#include "kv/format/stored_value.h"

namespace kv739::kv {
namespace {

Usage UsageOf(absl::string_view key, std::optional<size_t> value_bytes) {
  if (!value_bytes || IsTransientKey(key)) return {};
  return IsPageKey(key) ? Usage{0, *value_bytes}
                        : Usage{1, key.size() + *value_bytes};
}

}  // namespace

UsageCount::UsageCount(std::unique_ptr<View> view, raft::GroupId group,
                       std::shared_ptr<const SlotTable> table,
                       std::vector<PrefixUsage> prefixes)
    : view_(std::move(view)),
      group_(group),
      table_(std::move(table)),
      prefixes_(std::move(prefixes)),
      next_(SlotBegin(group, 0)) {
  for (const PrefixUsage& one : prefixes_) {
    starts_.push_back(one.prefix);
    starts_.push_back(absl::StrCat(kPagePrefix, one.prefix));
  }
  std::ranges::sort(starts_);
}

std::string UsageCount::SkipFrom(uint32_t slot, absl::string_view key) const {
  const auto next = std::ranges::upper_bound(starts_, key);
  if (next != starts_.end() && table_->served[slot]) {
    return SlotBegin(group_, slot) + *next;
  }
  return SlotBegin(group_, slot + 1) + starts_.front();
}

// Each step has a cursor of its own, because a cursor keeps files on the disk.
absl::StatusOr<bool> UsageCount::Step(uint64_t work) {
  const std::unique_ptr<Cursor> at =
      view_->NewCursor(next_, SlotBegin(group_, kSlotCount), CacheUse::kLeave);
  at->Seek(next_);
  for (uint64_t done = 0; at->Valid(); ++done) {
    if (done >= work) {
      next_ = std::string(at->key());
      return false;
    }
    uint32_t slot = 0;
    absl::string_view key;
    if (!ParseDataKey(at->key(), &slot, &key) || slot >= kSlotCount) {
      return Damaged(group_, "key");
    }
    PrefixUsage* const counted = FindByPrefix(prefixes_, OwnerOfKey(key));
    if (counted == nullptr || !table_->served[slot]) {
      // A page's id may complete a prefix that its owner lacks.
      const bool is_among_counted =
          IsPageKey(key) &&
          FindByPrefix(prefixes_, key.substr(kPagePrefix.size())) != nullptr;
      is_among_counted && table_->served[slot] ? at->Next()
                                               : at->Seek(SkipFrom(slot, key));
      continue;
    }
    StoredValue value;
    if (!DecodeValueRecord(at->key(), at->value(), &value)) {
      return Damaged(group_, "value");
    }
    counted->usage = counted->usage + UsageOf(key, value.bytes.size());
    done += value.bytes.size() / 1024;
    at->Next();
  }
  if (!at->status().ok()) return at->status();
  return true;
}

void UsageTracker::Track(std::vector<PrefixUsage> prefixes) {
  prefixes_ = std::move(prefixes);
  changes_ = {};
}

void UsageTracker::AddBatch(const Engine& engine, const PendingWrites& writes) {
  if (prefixes_.empty()) return;
  writes.ForEachChanged([&](const PendingWrites::Item& item) {
    const absl::string_view key = item.key();
    const PrefixUsage* const tracked = FindByPrefix(prefixes_, OwnerOfKey(key));
    if (tracked == nullptr) return;
    const auto before = PendingWrites::SizeBefore(engine, item);
    if (!before.ok()) {
      changes_.complete = false;
      return;
    }
    const Usage after =
        item.found() ? UsageOf(key, item.value().size()) : Usage();
    batch_.emplace_back(tracked - prefixes_.data(),
                        after - UsageOf(key, *before));
  });
}

void UsageTracker::Commit() {
  for (const auto& [position, change] : batch_) {
    Usage& sum = changes_.by_prefix[position];
    sum = sum + change;
  }
  batch_.clear();
}

}  // namespace kv739::kv

#include "kv/apply/usage.h"

namespace kv739::kv {

Usage UsageOf(absl::string_view key, std::optional<size_t> value_bytes) {
  if (!value_bytes || IsTransientKey(key)) return {};
  return IsPageKey(key) ? Usage{0, *value_bytes}
                        : Usage{1, key.size() + *value_bytes};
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

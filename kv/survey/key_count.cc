#include "kv/survey/key_count.h"

#include <algorithm>
#include <utility>

#include "kv/base/page_key.h"

namespace kv739::kv {
namespace {

// Adds the prefixes of their keys' pages. A page's id can complete a prefix
// that its owner lacks, so the reader must still check the owner.
std::vector<std::string> WithPagePrefixes(std::vector<std::string> prefixes) {
  for (size_t n = prefixes.size(); n-- > 0;) {
    prefixes.push_back(absl::StrCat(kPagePrefix, prefixes[n]));
  }
  std::ranges::sort(prefixes);
  std::vector<std::string> disjoint;
  for (std::string& prefix : prefixes) {
    if (disjoint.empty() || !absl::StartsWith(prefix, disjoint.back())) {
      disjoint.push_back(std::move(prefix));
    }
  }
  return disjoint;
}

}  // namespace

SteppedSum<StateChecksum> SumChecksum(std::unique_ptr<View> view,
                                      raft::GroupId group,
                                      std::shared_ptr<const SlotTable> table,
                                      const CountKeys& request) {
  const ChecksumScope& scope = request.scope;
  KeyRange range{group, table->served, WithPagePrefixes({scope.prefix})};
  for (uint32_t slot = 0; slot < kSlotCount && !scope.slots.empty(); ++slot) {
    if (!std::ranges::binary_search(scope.slots, slot))
      range.slots[slot] = false;
  }
  auto add = [table = std::move(table), request](const KeyCursor& at,
                                                 StateChecksum* sum) {
    const Millis now = SlotClock(table.get(), at.slot(), request.now);
    if (absl::StartsWith(OwnerOfKey(at.key()), request.scope.prefix) &&
        !IsTransientKey(at.key()) && !at.value().IsDue(now)) {
      sum->Add(at.key(), at.value().ItemAt(now));
    }
  };
  return SumKeys(std::move(view), std::move(range), StateChecksum(), add);
}

SteppedSum<std::vector<PrefixUsage>> SumUsage(
    std::unique_ptr<View> view, raft::GroupId group, const SlotTable& table,
    const std::vector<std::string>& prefixes) {
  std::vector<PrefixUsage> zero;
  zero.reserve(prefixes.size());
  for (const std::string& prefix : prefixes) zero.push_back({prefix});
  auto add = [](const KeyCursor& at, std::vector<PrefixUsage>* sums) {
    if (PrefixUsage* sum = FindByPrefix(*sums, OwnerOfKey(at.key()))) {
      sum->usage = sum->usage + UsageOf(at.key(), at.value().bytes.size());
    }
  };
  return SumKeys(std::move(view),
                 {group, table.served, WithPagePrefixes(prefixes)},
                 std::move(zero), add);
}

}  // namespace kv739::kv

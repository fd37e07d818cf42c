#include "kv/store/buffer_generation.h"

#include <algorithm>
#include <utility>

#include "kv/base/coding.h"
#include "raft/planted.h"

namespace kv739::kv {
namespace {

// Sorted without looking at most of the records: the first bytes in which they
// may differ decide.
struct SortItem {
  uint64_t first;
  uint64_t second;
  uint64_t third;
  const BufferRecord* record;
};

uint64_t BigEndian(absl::string_view bytes, size_t at) {
  uint64_t number = 0;
  if (Reader(absl::ClippedSubstr(bytes, at)).BigEndian64(&number))
    return number;
  for (size_t i = at; i < at + 8; ++i) {
    number = number << 8 |
             (i < bytes.size() ? static_cast<unsigned char>(bytes[i]) : 0);
  }
  return number;
}

bool Before(const SortItem& a, const SortItem& b) {
  if (a.first != b.first) return a.first < b.first;
  if (a.second != b.second) return a.second < b.second;
  if (a.third != b.third) return a.third < b.third;
  return a.record->key() < b.record->key();
}

absl::string_view KeyInWalk(const std::vector<RecordRef>& records, size_t i) {
  constexpr size_t kUsualKey = 48;
  const size_t ahead = i + BufferRecord::kPrefetchAhead;
  if (ahead < records.size()) records[ahead]->Prefetch(kUsualKey);
  return records[i]->key();
}

// Bytes that all keys begin with: those of one group have its number.
size_t CommonPrefix(const std::vector<RecordRef>& records) {
  if (records.empty()) return 0;
  const absl::string_view first = records.front()->key();
  size_t common = first.size();
  for (size_t i = 0; i < records.size(); ++i) {
    const absl::string_view key = KeyInWalk(records, i);
    const auto end = first.begin() + std::min(common, key.size());
    common = static_cast<size_t>(
        std::mismatch(first.begin(), end, key.begin()).first - first.begin());
  }
  return common;
}

BufferGeneration::Sequence InOrder(const std::vector<RecordRef>& records) {
  const size_t skip = CommonPrefix(records);
  std::vector<SortItem> items;
  items.reserve(records.size());
  for (size_t i = 0; i < records.size(); ++i) {
    const absl::string_view key = KeyInWalk(records, i);
    items.push_back({BigEndian(key, skip), BigEndian(key, skip + 8),
                     BigEndian(key, skip + 16), records[i].get()});
  }
  std::sort(items.begin(), items.end(),
            [](const SortItem& a, const SortItem& b) { return Before(a, b); });
  BufferGeneration::Sequence sorted;
  sorted.reserve(items.size());
  for (const SortItem& item : items) sorted.push_back(item.record);
  return sorted;
}

}  // namespace

const BufferGeneration::Sequence& BufferGeneration::Sorted() const {
  std::call_once(sorted_once_, [this] { sorted_ = InOrder(records); });
  return sorted_;
}

std::shared_ptr<const BufferGeneration> BufferGeneration::Merge(
    const BufferGeneration& older, const BufferGeneration& newer) {
  auto merged = std::make_shared<BufferGeneration>();
  merged->merged = true;
  merged->number = newer.number;
  merged->stamp = newer.stamp;
  merged->ranges = older.ranges;
  if (!KV739_PLANTED(U2_merge_drops_a_deleted_range)) {
    merged->ranges.Add(newer.ranges);
  }
  merged->cost = merged->ranges.cost();
  const Sequence& old = older.Sorted();
  const Sequence& young = newer.Sorted();
  Sequence sorted;
  sorted.reserve(old.size() + young.size());
  const auto add = [&](const BufferRecord* record) {
    merged->cost += record->cost();
    sorted.push_back(record);
  };
  auto a = old.begin();
  for (const BufferRecord* record : young) {
    while (a != old.end() && (*a)->key() < record->key()) add(*a++);
    if (a != old.end() && (*a)->key() == record->key()) ++a;
    add(record);
  }
  while (a != old.end()) add(*a++);
  merged->records.reserve(sorted.size());
  for (const BufferRecord* record : sorted) {
    merged->records.push_back(RecordRef::Share(record));
  }
  std::call_once(merged->sorted_once_,
                 [&] { merged->sorted_ = std::move(sorted); });
  return merged;
}

}  // namespace kv739::kv

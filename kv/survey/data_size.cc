#include "kv/survey/data_size.h"

#include <algorithm>
#include <cmath>
#include <string>
#include <vector>

#include "kv/base/page_key.h"
#include "kv/format/records.h"
#include "kv/survey/key_cursor.h"

namespace kv739::kv {
namespace {

// The keys at the beginning of a range of slots.
struct SizeSample {
  DataSize all;  // exact: the range has no other keys
  // Where it ends, unless it is exact.
  std::string next_key;
  uint32_t next_slot = 0;
  DataSize whole_slots;  // the part of `all` before `next_slot`
};

uint64_t WorkOf(const DataSize& size) { return size.keys + size.bytes / 1024; }

// count * numerator / denominator
uint64_t ScaleCount(uint64_t count, uint64_t numerator, uint64_t denominator) {
  return static_cast<uint64_t>(
      std::llround(static_cast<double>(count) * static_cast<double>(numerator) /
                   static_cast<double>(std::max<uint64_t>(denominator, 1))));
}

class SizeSampler {
 public:
  SizeSampler(const View& view, raft::GroupId group, const SlotTable* table)
      : view_(view),
        group_(group),
        table_(table),
        served_(table != nullptr ? table->served
                                 : std::vector(kSlotCount, true)) {
    if (table == nullptr) return;
    for (const SlotImport& move : table->imports) AddMoving(move.slots);
    for (const SlotExport& move : table->exports) AddMoving(move.slots);
  }

  absl::StatusOr<DataSize> Measure(uint64_t work) const {
    const absl::StatusOr<SizeSample> sample = Sample(0, kSlotCount, work);
    if (!sample.ok()) return sample.status();
    if (sample->all.exact) return sample->all;
    if (!IsTypical(*sample)) return EstimateByParts(work);
    const uint32_t read = ServedBefore(sample->next_slot);
    const uint32_t all = ServedBefore(kSlotCount);
    const DataSize& part = sample->whole_slots;
    return DataSize{
        std::max(sample->all.keys, ScaleCount(part.keys, all, read)),
        std::max(sample->all.bytes, ScaleCount(part.bytes, all, read)), false};
  }

 private:
  static constexpr uint32_t kParts = 32;

  uint32_t ServedBefore(uint32_t end) const {
    return std::count(served_.begin(), served_.begin() + end, true);
  }
  void AddMoving(const std::vector<Slot>& slots) {
    for (const Slot slot : slots) {
      if (!served_[slot]) foreign_.push_back(slot);
    }
  }

  // Of the slots [first, end).
  absl::StatusOr<SizeSample> Sample(uint32_t first, uint32_t end,
                                    uint64_t work) const {
    KeyRange rest{.group = group_, .slots = served_};
    rest.next.slot = static_cast<Slot>(first);
    rest.slots.resize(end);
    KeyCursor at(view_, &rest);
    SizeSample sample;
    while (at.Next()) {
      if (at.slot() != sample.next_slot) sample.whole_slots = sample.all;
      sample.next_slot = at.slot();
      if (WorkOf(sample.all) > work) break;
      if (!IsPageKey(at.key())) ++sample.all.keys;
      sample.all.bytes += at.key().size() + at.value().bytes.size();
    }
    const absl::StatusOr<bool> done = at.Finish();
    if (!done.ok()) return done.status();
    sample.all.exact = *done;
    sample.next_key = SlotBegin(group_, rest.next.slot) + rest.next.key;
    return sample;
  }

  // The store's own estimate for the served slots. It includes overwritten and
  // deleted data, so it is only good for comparing one range with another.
  RangeEstimate Stored(const std::string& begin, const std::string& end) const {
    RangeEstimate stored = view_.Estimate(begin, end);
    for (const uint32_t slot : foreign_) {
      const std::string from = SlotBegin(group_, slot);
      if (from < begin || from >= end) continue;
      const RangeEstimate part =
          view_.Estimate(from, SlotBegin(group_, slot + 1));
      stored.keys -= std::min(stored.keys, part.keys);
      stored.bytes -= std::min(stored.bytes, part.bytes);
    }
    return stored;
  }

  // Whether the other slots are like those of the sample. Hashing sees to that,
  // but not with hash tags or during a restore.
  bool IsTypical(const SizeSample& sample) const {
    const bool has_tags =
        table_ != nullptr && table_->function == SlotFunction::kTag;
    if (has_tags || sample.whole_slots.keys == 0) return false;
    const std::string begin = SlotBegin(group_, 0);
    const uint64_t expected =
        ScaleCount(Stored(begin, SlotBegin(group_, sample.next_slot)).bytes,
                   ServedBefore(kSlotCount), ServedBefore(sample.next_slot));
    const uint64_t stored = Stored(begin, SlotBegin(group_, kSlotCount)).bytes;
    return 4 * std::max(expected, stored) <= 5 * std::min(expected, stored);
  }

  // Samples each part of the slots, and scales the sample by the part's size in
  // the store.
  absl::StatusOr<DataSize> EstimateByParts(uint64_t work) const {
    constexpr uint32_t kSlotsEach = kSlotCount / kParts;
    DataSize size = {.exact = false};
    for (uint32_t first = 0; first < kSlotCount; first += kSlotsEach) {
      const uint32_t end = first + kSlotsEach;
      const auto sample = Sample(first, end, work / kParts);
      if (!sample.ok()) return sample.status();
      const DataSize& live = sample->all;
      size.keys += live.keys;
      size.bytes += live.bytes;
      if (live.exact) continue;
      const RangeEstimate read =
          Stored(SlotBegin(group_, first), sample->next_key);
      const RangeEstimate rest =
          Stored(sample->next_key, SlotBegin(group_, end));
      size.keys +=
          ScaleCount(live.keys, rest.keys, std::max(read.keys, live.keys));
      size.bytes +=
          ScaleCount(live.bytes, rest.bytes, std::max(read.bytes, live.bytes));
    }
    return size;
  }

  const View& view_;
  const raft::GroupId group_;
  const SlotTable* const table_;
  const std::vector<bool> served_;
  std::vector<uint32_t> foreign_;  // slots that have data but are not served
};

}  // namespace

uint64_t SizeWorkWhileWritten(const DataSize& last) {
  constexpr uint64_t kSampleKeys = 5000;  // a standard error of 1.4 %
  const uint64_t all = WorkOf(last);
  if (all <= kSizeWork + kSizeWork / 4) return kSizeWork;
  return std::min(kSizeWork, ScaleCount(all, kSampleKeys, last.keys));
}

absl::StatusOr<DataSize> MeasureDataSize(const View& view, raft::GroupId group,
                                         const SlotTable* table,
                                         uint64_t work) {
  return SizeSampler(view, group, table).Measure(work);
}

}  // namespace kv739::kv

#include "client/engine/range_merge.h"

#include <algorithm>
#include <cmath>
#include <iterator>
#include <map>
#include <optional>

#include "kv/request/range.h"
#include "raft/planted.h"

namespace kv739::client {
namespace {

// How many slots of the range each group may serve.
std::map<raft::GroupId, uint32_t> SlotsByGroup(const kv::ClusterMap& map,
                                               std::optional<kv::Slot> only) {
  std::map<raft::GroupId, uint32_t> slots;
  if (only) slots[map.OwnerOf(*only)] = kv::kSlotCount;
  for (auto run = map.slots.begin(); !only && run != map.slots.end();) {
    const auto end =
        std::find_if(run, map.slots.end(),
                     [run](raft::GroupId owner) { return owner != *run; });
    slots[*run] += static_cast<uint32_t>(end - run);
    run = end;
  }
  for (const kv::SlotMove& move : map.moves) {
    if (!only) {
      slots[move.to] += static_cast<uint32_t>(move.slots.size());
    } else if (std::ranges::binary_search(move.slots, *only)) {
      slots[move.to] = kv::kSlotCount;
    }
  }
  return slots;
}

// A group's expected part of `wanted` keys, and three standard deviations more,
// so that a second round is rare.
uint32_t KeysToAsk(uint32_t wanted, uint32_t slots) {
  const double mean = static_cast<double>(wanted) * slots / kv::kSlotCount;
  return std::min(wanted,
                  static_cast<uint32_t>(mean + 3 * std::sqrt(mean)) + 2);
}

}  // namespace

std::vector<kv::Request> RangeMerge::BeginRound(const kv::ClusterMap& map) {
  round_.clear();
  const auto groups = SlotsByGroup(
      map, kv::SlotOfPrefix(map.slot_function, rest_.range_prefix()));
  const auto keys =
      static_cast<uint32_t>(rest_.key_limit() - page_.entries.size());
  const uint64_t bytes = rest_.byte_limit() - page_.bytes;
  std::vector<kv::Request> parts;
  parts.reserve(groups.size());
  for (const auto& [group, slots] : groups) {
    kv::Request& part = parts.emplace_back(kv::RangeRequest(rest_, stale_));
    part.extension = extension_;
    part.to_group = true;
    part.group = group;
    // Hash tags can put all keys into one group, which a second round shows.
    if (page_.method && map.slot_function == kv::SlotFunction::kTag) {
      part.scan->max_keys = keys;
      continue;
    }
    part.scan->max_keys = KeysToAsk(keys, slots);
    part.scan->max_bytes = static_cast<uint32_t>(
        std::min(bytes, 2 * bytes * part.scan->max_keys / keys + 1));
  }
  return parts;
}

bool RangeMerge::IsCovered() const {
  constexpr size_t kBytes = kv::kSlotCount / 8;
  std::vector<uint8_t> once(kBytes);
  std::vector<uint8_t> twice(kBytes);
  for (const kv::ScanPage& page : round_) {
    if (page.served_slots.size() != kBytes) return false;
    for (size_t n = 0; n < kBytes; ++n) {
      const auto bits = static_cast<uint8_t>(page.served_slots[n]);
      twice[n] |= once[n] & bits;
      once[n] |= bits;
    }
  }
  if (KV739_PLANTED(N2_cover_not_checked)) return true;
  for (size_t n = 0; n < kBytes; ++n) once[n] &= ~twice[n];
  // The servers say whether tags count here: the client's map may be a guess.
  if (!round_.empty() && round_.front().method == kv::RangeMethod::kTag) {
    const kv::Slot slot = kv::TagSlotOf(rest_.range_prefix());
    return (once[slot / 8] >> slot % 8 & 1) != 0;
  }
  return std::ranges::all_of(once, [](uint8_t bits) { return bits == 0xff; });
}

bool RangeMerge::HasSpaceFor(const kv::ScanPage::Entry& entry) const {
  return page_.entries.empty() ||
         (page_.entries.size() < rest_.key_limit() &&
          page_.bytes + entry.bytes() <= rest_.byte_limit());
}

RangeMerge::Outcome RangeMerge::EndRound() {
  if (!IsCovered()) return Outcome::kNotCovered;
  std::optional<std::string> reached;
  std::vector<kv::ScanPage::Entry> entries;
  for (kv::ScanPage& part : round_) {
    page_.method = std::max(page_.method, part.method);
    if (part.more && (!reached || Before(part.next_from, *reached) !=
                                      KV739_PLANTED(N2_merge_runs_ahead))) {
      reached = part.next_from;
    }
    std::ranges::move(part.entries, std::back_inserter(entries));
  }
  std::ranges::sort(entries, [this](const auto& a, const auto& b) {
    return Before(a.key, b.key);
  });
  bool full = false;
  for (kv::ScanPage::Entry& entry : entries) {
    if (reached &&
        (rest_.reverse ? entry.key < *reached : entry.key >= *reached)) {
      break;
    }
    full = !HasSpaceFor(entry);
    if (full) {
      reached = rest_.reverse ? page_.entries.back().key : entry.key;
      break;
    }
    page_.bytes += entry.bytes();
    page_.entries.push_back(std::move(entry));
  }
  page_.more = reached.has_value();
  page_.next_slot = page_.more ? 0 : kv::kSlotCount;
  page_.next_from = reached.value_or("");
  if (!reached || full || page_.entries.size() == rest_.key_limit() ||
      page_.bytes >= rest_.byte_limit()) {
    return Outcome::kComplete;
  }
  rest_.ContinueAt(*std::move(reached));
  return Outcome::kPartial;
}

}  // namespace kv739::client

#include "client/engine/range_merge.h"

#include <algorithm>
#include <bit>
#include <cmath>
#include <functional>
#include <iterator>
#include <map>
#include <optional>

#include "kv/request/range.h"
#include "raft/planted.h"

namespace kv739::client {
namespace {

// Of a page of a count, before it lowers its bound. The interval doubles, so
// that the groups that count again get there first.
constexpr uint32_t kCountRounds = 4;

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

bool RangeMerge::Applies(const kv::Request& request,
                         const kv::ClusterMap& map) {
  if (request.IsRange()) return !request.to_group;
  if (!request.IsScan()) return false;
  const kv::ScanRequest& scan = *request.scan;
  return scan.slot == 0 && scan.from.empty() && !scan.prefix.empty() &&
         !scan.one_slot && !scan.of_one_group && request.restore == 0 &&
         request.key_kinds() <= kv::KeyKinds::kLong &&
         std::ranges::adjacent_find(map.slots, std::not_equal_to()) !=
             map.slots.end();
}

RangeMerge::RangeMerge(const kv::Request& request)
    : rest_(*request.scan),
      stale_(request.stale),
      extension_(request.extension),
      is_scan_(request.IsScan()) {
  if (!is_scan_) return;
  rest_.to = kv::PrefixEnd(rest_.prefix);
  rest_.from = std::exchange(rest_.prefix, "");
  rest_.short_position = false;
}

kv::Request RangeMerge::PartFor(raft::GroupId group) const {
  kv::Request part = kv::RangeRequest(rest_, stale_);
  part.extension = extension_;
  part.to_group = true;
  part.group = group;
  return part;
}

std::vector<kv::Request> RangeMerge::BeginRound(const kv::ClusterMap& map) {
  function_ = map.slot_function;
  const auto groups =
      SlotsByGroup(map, kv::SlotOfPrefix(function_, rest_.range_prefix()));
  if (rest_.counts) return BeginCountRound(groups);
  round_.clear();
  const auto keys =
      static_cast<uint32_t>(rest_.key_limit() - page_.entries.size());
  const uint64_t bytes = rest_.byte_limit() - page_.bytes;
  std::vector<kv::Request> parts;
  parts.reserve(groups.size());
  for (const auto& [group, slots] : groups) {
    kv::Request& part = parts.emplace_back(PartFor(group));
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

std::vector<kv::Request> RangeMerge::BeginCountRound(
    const std::map<raft::GroupId, uint32_t>& groups) {
  const auto is_known = [&groups](const kv::ScanPage& sum) {
    return groups.contains(sum.group);
  };
  if (!std::ranges::all_of(round_, is_known)) round_.clear();
  continued_.clear();
  std::vector<kv::Request> parts;
  for (const auto& [group, slots] : groups) {
    const auto sum = std::ranges::find(round_, group, &kv::ScanPage::group);
    if (sum != round_.end() && !sum->more) continue;
    parts.push_back(PartFor(group));
    if (sum == round_.end()) continue;
    parts.back().scan->from = sum->next_from;
    continued_[group] = std::move(*sum);
    round_.erase(sum);
  }
  // Those that are missing have been closed, and are no longer in the map.
  if (!parts.empty() || round_.empty()) return parts;
  round_.clear();
  return BeginCountRound(groups);
}

void RangeMerge::Add(kv::ScanPage page) {
  page_.seeks += page.seeks;
  if (const auto sum = continued_.extract(page.group); sum && page.count) {
    *page.count += *sum.mapped().count;
    page.method = sum.mapped().method;
    // The sum is then of no one set of slots.
    if (page.served_slots != sum.mapped().served_slots)
      page.served_slots.clear();
  }
  round_.push_back(std::move(page));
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
  if (rest_.counts) return EndCountRound();
  const Outcome outcome = IsCovered() ? EndListRound() : Outcome::kNotCovered;
  if (!is_scan_) return outcome;
  if (outcome != Outcome::kComplete || page_.more) return Outcome::kScan;
  page_.method.reset();
  std::ranges::stable_sort(page_.entries, {}, [this](const auto& entry) {
    return kv::SlotOf(function_, entry.key);
  });
  return outcome;
}

RangeMerge::Outcome RangeMerge::EndCountRound() {
  if (!std::ranges::all_of(round_,
                           [](const auto& sum) { return !!sum.count; })) {
    rest_.counts = false;  // the caller counts the keys of a page instead
    if (page_.more) rest_.to = std::move(end_);
    return Outcome::kPartial;
  }
  if (!IsCovered()) {
    round_.clear();
    return Outcome::kNotCovered;
  }
  std::optional<std::string> reached;
  for (const kv::ScanPage& sum : round_) {
    if (sum.more && (!reached || sum.next_from < *reached))
      reached = sum.next_from;
  }
  ++count_rounds_;
  if (reached && (round_.size() == 1 || (count_rounds_ >= kCountRounds &&
                                         std::has_single_bit(count_rounds_)))) {
    if (!std::exchange(page_.more, true)) end_ = std::move(rest_.to);
    rest_.to = page_.next_from = *reached;
    page_.next_slot = 0;
    const size_t beyond = std::erase_if(round_, [&](const kv::ScanPage& sum) {
      return sum.count != 0 && (!sum.more || sum.next_from != *reached);
    });
    for (kv::ScanPage& sum : round_) sum.more = false;
    if (beyond > 0) return Outcome::kPartial;
  } else if (reached) {
    return Outcome::kPartial;
  }
  page_.count = 0;
  for (const kv::ScanPage& sum : round_) {
    page_.method = std::max(page_.method, sum.method);
    *page_.count += *sum.count;
  }
  return Outcome::kComplete;
}

RangeMerge::Outcome RangeMerge::EndListRound() {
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

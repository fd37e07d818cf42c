// The request for one page of a scan or of a range, and the page.
#ifndef KV739_KV_REQUEST_SCAN_PAGE_H_
#define KV739_KV_REQUEST_SCAN_PAGE_H_

#include <algorithm>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "kv/base/item.h"
#include "kv/base/key_prefix.h"
#include "kv/base/page_key.h"
#include "kv/base/types.h"

namespace kv739::kv {

// Of one page: entries,
inline constexpr uint32_t kMaxScanKeys = 1000;
// ... and their bytes (one entry always fits); together with what else a
// message holds they stay below gRPC's 4 MiB.
inline constexpr uint32_t kMaxScanBytes = 1 << 20;
// What an entry takes beside its key and value.
inline constexpr uint64_t kScanEntryOverhead = 16;

struct ScanRequest {
  // Keys of `slot` from `from` on; empty: from its first.
  uint32_t slot = 0;
  std::string from;
  std::string prefix;
  // 0, or more than the limits above, means those limits.
  uint32_t max_keys = 0;
  uint32_t max_bytes = 0;
  bool keys_only = false;
  bool one_slot = false;  // the page ends with `slot`
  // A range has the keys of [from, to), and uses neither `slot` nor `prefix`.
  std::string to;  // empty: no upper bound
  bool reverse = false;
  // Of a range that is not in reverse: the page has a count instead of entries.
  bool counts = false;
  // For the client only: the page must be of one group, and have its serial.
  bool of_one_group = false;
  // For the client only: the next position must have at most kMaxKeyBytes.
  bool short_position = false;
  // The server sets the rest.
  // The first slot behind `slot` that is not the group's.
  uint32_t end_slot = kSlotCount;
  Millis now = 0;  // the group's clock, as far as this replica knows
  bool passes_intents = false;
  bool in_view = false;  // a client's view, which no later entry changes
  KeyKinds kinds = KeyKinds::kShort;
  // If set, asked before each seek but the first: one may read a block of every
  // file from the disk. True ends the page.
  std::function<bool()> out_of_time;

  uint32_t key_limit() const {
    return max_keys == 0 ? kMaxScanKeys : std::min(max_keys, kMaxScanKeys);
  }
  uint32_t byte_limit() const {
    return max_bytes == 0 ? kMaxScanBytes : std::min(max_bytes, kMaxScanBytes);
  }
  // Of a range: what all of its keys begin with.
  absl::string_view range_prefix() const { return PrefixOfRange(from, to); }
  // Of a range: leaves what follows a page, given its ScanPage::next_from.
  void ContinueAt(std::string next) { (reverse ? to : from) = std::move(next); }
};

// How the keys of a range were found, the cheapest first. The numbers are on
// the wire.
enum class RangeMethod : uint8_t {
  kTag = 0,              // in the one slot of a hash tag
  kIndex = 1,            // in the index
  kIndexIncomplete = 2,  // in all slots, because the index is being built
  kAllSlots = 3,
  kLast = kAllSlots,
};

struct ScanPage {
  struct Entry : Item {  // with keys_only, only the value is missing
    std::string key;

    uint64_t bytes() const {
      return key.size() + value.size() + kScanEntryOverhead;
    }
  };
  std::vector<Entry> entries;
  // See ScanRequest::counts. A group that lacks the index sends an empty page
  // without it.
  std::optional<uint64_t> count;
  uint64_t bytes = 0;        // of the entries
  uint32_t seeks = 0;        // one for each slot that was searched
  bool sends_seeks = false;  // in its frame; only for ClientHello::uncounted
  // False: the group does not serve the first slot, and the page is empty. One
  // whose later slots are not served ends before them.
  bool served = true;
  // Set if the page is empty because its first key has an intent or is due.
  std::string blocked_by;
  // The group that was read, and its last serial at that instant.
  raft::GroupId group = raft::kNoGroup;
  Version serial = 0;
  // False: the last slot is done.
  bool more = false;
  uint32_t next_slot = kSlotCount;
  // Of a range: the next page's `from`, or in reverse its `to`.
  std::string next_from;
  std::optional<RangeMethod> method;  // of a range
  // Of one group's part of a range: the slots that it served, one bit each.
  std::string served_slots;

  // False if a server has named a position that does not exist.
  bool HasValidNext() const {
    return !more ||
           (next_slot < kSlotCount && next_from.size() <= kMaxStoredKeyBytes);
  }
  // What it cost, in small keys or their like.
  uint64_t work() const { return entries.size() + seeks + bytes / 1024; }
};

}  // namespace kv739::kv

#endif  // KV739_KV_REQUEST_SCAN_PAGE_H_

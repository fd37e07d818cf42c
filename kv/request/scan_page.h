// The request for one page of a scan, and the page.
#ifndef KV739_KV_REQUEST_SCAN_PAGE_H_
#define KV739_KV_REQUEST_SCAN_PAGE_H_

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "kv/base/types.h"

namespace kv739::kv {

struct ScanRequest {
  // Keys of `slot` from `from` on; empty: from its first.
  uint32_t slot = 0;
  std::string from;
  std::string prefix;
  // 0, or more than the limits of kv/scan.h, means those limits.
  uint32_t max_keys = 0;
  uint32_t max_bytes = 0;
  bool keys_only = false;
  bool one_slot = false;  // the page ends with `slot`; from feature level 5
  // The server sets the rest.
  // The first slot behind `slot` that is not the group's.
  uint32_t end_slot = kSlotCount;
  Millis now = 0;  // the group's clock, as far as this replica knows
  bool passes_intents = false;
  // If set, asked before each seek but the first: one may read a block of every
  // file from the disk. True ends the page.
  std::function<bool()> out_of_time;
};

struct ScanPage {
  struct Entry {
    std::string key;
    std::string value;
    Version version = 0;
    Millis ttl_ms = 0;  // as in Result
    Millis expiry = 0;
  };
  std::vector<Entry> entries;
  uint64_t bytes = 0;  // of the entries
  uint32_t seeks = 0;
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
  std::string next_from;

  // False if a server has named a position that does not exist.
  bool HasValidNext() const {
    return !more ||
           (next_slot < kSlotCount && next_from.size() <= kMaxKeyBytes);
  }
  // What it cost, in small keys or their like.
  uint64_t work() const { return entries.size() + seeks + bytes / 1024; }
};

}  // namespace kv739::kv

#endif  // KV739_KV_REQUEST_SCAN_PAGE_H_

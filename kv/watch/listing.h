// The scan at the start of a watch. It remembers the serial of each page, so
// that events which a page already reflects are dropped.
//
// A page ends at the first slot of another group, so a large cluster needs
// thousands. The slots are therefore split into parts that are read in
// parallel.
#ifndef KV739_KV_WATCH_LISTING_H_
#define KV739_KV_WATCH_LISTING_H_

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/strings/string_view.h"
#include "kv/request/request.h"
#include "kv/watch/page_pool.h"

namespace kv739::kv {

class Listing {
 public:
  // `pool` may be null. Shorter keys than `min_key_bytes` are skipped.
  Listing(std::string prefix, bool exact, SlotFunction function, size_t groups,
          size_t min_key_bytes, PagePool* pool);

  bool scanned() const;
  // For each part that needs a page and has no request in flight. `send`
  // returns the id of the call.
  void RequestPages(absl::FunctionRef<uint64_t(Request)> send,
                    absl::FunctionRef<bool(uint64_t)> in_flight);
  void Add(uint64_t call, const std::shared_ptr<const ScanPage>& page);
  bool HasEntry() const;
  // Nothing if the pages were evicted: the scan then continues at their first
  // unread entries.
  std::optional<ScanPage::Entry> TakeEntry();

  // Whether the pages already reflect this change.
  bool Reflects(absl::string_view key, Version serial) const;
  // The watch has read a group's feed up to `serial`.
  void Passed(raft::GroupId group, Version serial);
  bool Awaits(raft::GroupId group) const { return newest_.contains(group); }
  // No later event can be older than a page.
  bool complete() const { return scanned() && newest_.empty(); }

 private:
  using Place = std::pair<uint32_t, std::string>;  // slot and key

  struct Part {
    Place next;
    uint32_t end_slot = 0;  // the first one of the next part
    bool scanned = false;
    uint64_t call = 0;  // the latest
    std::weak_ptr<const ScanPage> page;
    std::shared_ptr<const void> owner;  // set while `page` has entries left
    size_t entry = 0;                   // the next one
    std::string entry_key;
  };

  void SeekEntry(const ScanPage& page, size_t from, Part* part) const;

  const std::string prefix_;
  const bool exact_;
  const SlotFunction function_;
  const std::optional<Slot> slot_;
  const size_t min_key_bytes_;
  PagePool* const pool_;
  std::vector<Part> parts_;
  std::map<Place, Version> pages_;           // by where they start
  std::map<raft::GroupId, Version> newest_;  // of pages that are not passed
};

}  // namespace kv739::kv

#endif  // KV739_KV_WATCH_LISTING_H_

// Finds the pages that no root refers to, for a CollectPages entry.
#ifndef KV739_KV_SURVEY_PAGE_SEARCH_H_
#define KV739_KV_SURVEY_PAGE_SEARCH_H_

#include <string>

#include "absl/status/statusor.h"
#include "kv/base/page_key.h"
#include "kv/format/control.h"
#include "kv/slots/slots.h"
#include "kv/store/engine.h"

namespace kv739::kv {

// The pages that remain to be examined; by default, all of the group.
struct PageSearch {
  // `start` is one of CollectionChanges::dropped.
  static PageSearch OfCollection(SlotFunction function,
                                 const std::string& start);

  std::string prefix{kPagePrefix};
  DataPosition next = {};
  uint32_t end_slot = kSlotCount;
  bool done = false;
};

// Does a bounded amount of work, and advances the search. It costs one seek for
// each slot and each collection that is in use. Slots that are moving are
// skipped.
absl::StatusOr<CollectPages> FindUnusedPages(const View& view,
                                             raft::GroupId group,
                                             const SlotTable& table,
                                             PageSearch* search);

}  // namespace kv739::kv

#endif  // KV739_KV_SURVEY_PAGE_SEARCH_H_

// Finds the pages that no root refers to, for a CollectPages entry.
#ifndef KV739_KV_PAGE_SEARCH_H_
#define KV739_KV_PAGE_SEARCH_H_

#include <optional>
#include <string>

#include "absl/status/statusor.h"
#include "kv/format/control.h"
#include "kv/slots/slots.h"
#include "kv/store/engine.h"

namespace kv739::kv {

// A part of a group's records.
struct PageSearch {
  std::string from;
  std::string to;

  static PageSearch OfGroup(raft::GroupId group);
  // `start` is one of CollectionChanges::dropped.
  static PageSearch OfCollection(raft::GroupId group, SlotFunction function,
                                 const std::string& start);
  bool done() const { return from >= to; }
};

// Does a bounded amount of work, and advances the search. It costs one seek for
// each slot and each collection that is in use. Slots that are moving are
// skipped.
absl::StatusOr<CollectPages> FindUnusedPages(const View& view,
                                             raft::GroupId group,
                                             const SlotTable& table,
                                             PageSearch* search);

}  // namespace kv739::kv

#endif  // KV739_KV_PAGE_SEARCH_H_

// Which group owns a key, in a cluster without hash tags.
#ifndef KV739_TESTS_FAULT_MODEL_PLACEMENT_H_
#define KV739_TESTS_FAULT_MODEL_PLACEMENT_H_

#include <cstdint>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "kv/base/types.h"
#include "kv739/v1/cluster.pb.h"

namespace kv739::test {

// The group of each slot.
using SlotOwners = std::vector<uint64_t>;

inline SlotOwners OwnersIn(const v1::GetMapResponse& map) {
  SlotOwners owners;
  for (const v1::SlotRange& range : map.slots()) {
    owners.resize(range.last() + 1, range.group());
  }
  return owners;
}

// Starts with `prefix`. The group must own a slot.
inline std::string KeyInGroup(const SlotOwners& owners, uint64_t group,
                              const std::string& prefix) {
  for (int i = 0;; ++i) {
    std::string key = absl::StrCat(prefix, i);
    if (owners[kv::SlotOf(kv::SlotFunction::kTag, key)] == group) return key;
  }
}

}  // namespace kv739::test

#endif  // KV739_TESTS_FAULT_MODEL_PLACEMENT_H_

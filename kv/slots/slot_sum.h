// What keys come to, with their versions and values, in whatever order they are
// counted. Of the slots of a move it tells whether the group that gets them has
// all that the other one had.
#ifndef KV739_KV_SLOT_SUM_H_
#define KV739_KV_SLOT_SUM_H_

#include <cstdint>

#include "absl/strings/string_view.h"
#include "kv/format/stored_value.h"

namespace kv739::kv {

struct SlotSum {
  uint64_t keys = 0;
  uint64_t hash = 0;  // the sum of theirs
  bool operator==(const SlotSum&) const = default;

  // Both ignore a value that does not exist.
  void Add(absl::string_view key, const StoredValue& value) {
    if (!value.exists()) return;
    ++keys;
    hash += HashValue(key, value);
  }
  void Remove(absl::string_view key, const StoredValue& value) {
    if (!value.exists()) return;
    --keys;
    hash -= HashValue(key, value);
  }
};

}  // namespace kv739::kv

#endif  // KV739_KV_SLOT_SUM_H_

// What a key holds. Results, entries of pages, events, records of backups and
// exported lines derive from it, and pass it on as a whole.
#ifndef KV739_KV_BASE_ITEM_H_
#define KV739_KV_BASE_ITEM_H_

#include <string>
#include <utility>

#include "absl/strings/string_view.h"
#include "kv/base/types.h"

namespace kv739::kv {

template <typename Bytes>
struct BasicItem {
  Bytes value;
  Version version = 0;
  // Both are 0 if the key does not expire. `expiry` is on the clock of the
  // key's slot, so it is not a date: clients can only compare it.
  Millis ttl_ms = 0;
  Millis expiry = 0;
  ValueType type = ValueType::kBytes;

  bool operator==(const BasicItem&) const = default;

  // These are the item of a derived struct.
  BasicItem& item() { return *this; }
  const BasicItem& item() const { return *this; }

  template <typename Other>
  BasicItem<Other> WithValue(Other other) const {
    return {std::move(other), version, ttl_ms, expiry, type};
  }
  BasicItem<std::string> Copy() const { return WithValue(std::string(value)); }
  BasicItem<absl::string_view> View() const {
    return WithValue(absl::string_view(value));
  }
  bool is_hash() const { return type == ValueType::kHash; }
};

using Item = BasicItem<std::string>;
using ItemView = BasicItem<absl::string_view>;

}  // namespace kv739::kv

#endif  // KV739_KV_BASE_ITEM_H_

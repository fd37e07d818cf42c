#include "client/api/key_order.h"

#include "absl/container/flat_hash_map.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/string_view.h"

namespace kv739::client {
namespace {

// Operations of one batch that are in flight at once.
constexpr size_t kBatchWindow = 4096;

}  // namespace

KeyOrder::KeyOrder(size_t count,
                   absl::FunctionRef<kv739_operation(size_t)> operation)
    : items_(count) {
  absl::flat_hash_map<absl::string_view, size_t> index;
  index.reserve(count);
  keys_.reserve(count);
  released_.reserve(count);
  for (size_t i = 0; i < count; ++i) {
    const kv739_operation from = operation(i);
    Item& item = items_[i];
    item.is_read = from.kind == KV739_GET || from.kind == KV739_GET_STALE;
    item.key = keys_.size();
    // An invalid key is not read; its operation is rejected when it starts.
    if (from.key.data != nullptr && from.key.length <= KV739_MAX_KEY) {
      const absl::string_view key(static_cast<const char*>(from.key.data),
                                  from.key.length);
      item.key = index.try_emplace(key, item.key).first->second;
    }
    if (item.key == keys_.size()) {
      keys_.push_back({.waiting = i});
    } else {
      items_[keys_[item.key].last].next = i;
    }
    keys_[item.key].last = i;
  }
  for (Key& key : keys_) Release(&key);
}

std::optional<size_t> KeyOrder::Next() {
  if (started_ == released_.size() || started_ - ended_ == kBatchWindow) {
    return std::nullopt;
  }
  return released_[started_++];
}

std::optional<Outcome> KeyOrder::Cancellation(size_t i) const {
  const Key& key = keys_[items_[i].key];
  if (!key.cancelled) return std::nullopt;
  const bool unknown = key.error == KV739_E_UNKNOWN;
  Outcome outcome;
  outcome.code = unknown ? KV739_E_TIMEOUT : key.error;
  outcome.message =
      absl::StrCat("not sent, because item ", key.failed, " on the same key ",
                   unknown ? "has an unknown outcome" : "failed");
  return outcome;
}

void KeyOrder::End(size_t i, int code) {
  ++ended_;
  Key& key = keys_[items_[i].key];
  if (key.failed == kNone && kv739_is_retryable(code) != 0) {
    key.failed = i;
    key.error = code;
  }
  if (--key.open == 0) Release(&key);
}

// One write, or all reads up to the next write.
void KeyOrder::Release(Key* key) {
  key->cancelled = key->failed != kNone;
  while (key->waiting != kNone) {
    const Item& item = items_[key->waiting];
    if (key->open > 0 && !item.is_read) return;
    released_.push_back(key->waiting);
    key->waiting = item.next;
    ++key->open;
    if (!item.is_read) return;
  }
}

}  // namespace kv739::client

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
                   absl::FunctionRef<kv739_request(size_t)> operation)
    : items_(count) {
  absl::flat_hash_map<absl::string_view, size_t> index;
  index.reserve(count);
  keys_.reserve(count);
  released_.reserve(count);
  for (size_t i = 0; i < count; ++i) {
    const kv739_request from = operation(i);
    Item& item = items_[i];
    const std::optional<kv::Action> action = kv::ActionFromWire(from.action);
    item.is_read = action && kv::Label{*action}.IsRead();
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

std::optional<kv::Result> KeyOrder::Cancellation(size_t i) const {
  const Key& key = keys_[items_[i].key];
  if (!key.cancelled) return std::nullopt;
  const bool unknown = key.error == kv::Code::kUnknown;
  return kv::Failure(
      unknown ? kv::Code::kTimeout : key.error,
      absl::StrCat("not sent, because item ", key.failed, " on the same key ",
                   unknown ? "has an unknown outcome" : "failed"));
}

void KeyOrder::End(size_t i, kv::Code code) {
  ++ended_;
  Key& key = keys_[items_[i].key];
  if (key.failed == kNone && kv739_is_retryable(ErrorOf(code)) != 0) {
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

// How much a group holds under some prefixes. This is no part of the replicated
// state: a leader counts one view, and adds the changes that it applies later.
// Only slots that the group serves count.
#ifndef KV739_KV_APPLY_USAGE_H_
#define KV739_KV_APPLY_USAGE_H_

#include <cstddef>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "kv/apply/pending_writes.h"
#include "kv/base/page_key.h"
#include "kv/cluster/namespaces.h"
#include "kv/slots/slots.h"
#include "kv/store/engine.h"

namespace kv739::kv {

struct PrefixUsage {
  std::string prefix;
  Usage usage = {};
};

// What one key adds to the usage. Without a size, the key does not exist.
Usage UsageOf(absl::string_view key, std::optional<size_t> value_bytes);

struct UsageChanges {
  // By the position of the prefix; a decrease wraps around.
  absl::flat_hash_map<size_t, Usage> by_prefix;
  bool complete = true;  // false: an old value could not be read
};

// Sums up what applied batches change. Not thread-safe.
class UsageTracker {
 public:
  // Replaces the prefixes, which are sorted and do not overlap.
  void Track(std::vector<PrefixUsage> prefixes);
  // Whether AddBatch() needs the old size of this key.
  bool Tracks(absl::string_view key) const {
    return !prefixes_.empty() && FindByPrefix(prefixes_, OwnerOfKey(key));
  }
  // Before the batch reaches the engine.
  void AddBatch(const Engine& engine, const PendingWrites& writes);
  void Commit();
  void Rollback() { batch_.clear(); }
  UsageChanges Take() { return std::exchange(changes_, {}); }

 private:
  std::vector<PrefixUsage> prefixes_;
  std::vector<std::pair<size_t, Usage>> batch_;
  UsageChanges changes_;
};

}  // namespace kv739::kv

#endif  // KV739_KV_APPLY_USAGE_H_

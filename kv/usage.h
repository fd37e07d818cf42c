// How much a group holds under some prefixes. This is no part of the replicated
// state: a leader counts one view, and adds the changes that it applies later.
// Only slots that the group serves count.
#ifndef KV739_KV_USAGE_H_
#define KV739_KV_USAGE_H_

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/status/statusor.h"
#include "kv/cluster/namespaces.h"
#include "kv/pending_writes.h"
#include "kv/slots/slots.h"
#include "kv/store/engine.h"

namespace kv739::kv {

struct PrefixUsage {
  std::string prefix;
  Usage usage = {};
};

// Counts one view in steps. One caller at a time, on any thread.
class UsageCount {
 public:
  // `table` is that of the view. The prefixes are sorted, and no two overlap.
  UsageCount(std::unique_ptr<View> view, raft::GroupId group,
             std::shared_ptr<const SlotTable> table,
             std::vector<PrefixUsage> prefixes);

  // `work` is in seeks, keys and KiB. True: all keys are counted.
  absl::StatusOr<bool> Step(uint64_t work);
  const std::vector<PrefixUsage>& prefixes() const { return prefixes_; }

 private:
  // Where the next key may be that counts, after one that does not.
  std::string SkipFrom(uint32_t slot, absl::string_view key) const;

  const std::unique_ptr<View> view_;
  const raft::GroupId group_;
  const std::shared_ptr<const SlotTable> table_;
  std::vector<PrefixUsage> prefixes_;
  std::vector<std::string> starts_;  // of their keys and pages, sorted
  std::string next_;
};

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

#endif  // KV739_KV_USAGE_H_

// The one place where a group's log changes a key, together with all that goes
// with it: both indexes, the event, and the change record of a move. It owns
// the group's clock, feed and key index.
//
// The changes of a batch end with Commit() or Rollback(). Not thread-safe.
#ifndef KV739_KV_APPLY_KEY_WRITER_H_
#define KV739_KV_APPLY_KEY_WRITER_H_

#include <algorithm>
#include <cstdint>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "kv/apply/pending_writes.h"
#include "kv/apply/usage.h"
#include "kv/base/page_key.h"
#include "kv/expiry/expiry_index.h"
#include "kv/feed/feed_writer.h"
#include "kv/format/mutation.h"
#include "kv/format/records.h"
#include "kv/index/key_index.h"
#include "kv/slots/slots.h"

namespace kv739::kv {

// The earliest expiry that each slot's index has got, on the slot's clock.
using NewExpiries = absl::flat_hash_map<Slot, Millis>;

// What the leader learns of collections while it applies entries. It is not
// replicated, and may name changes that were rolled back.
struct CollectionChanges {
  std::vector<std::string> written;  // roots
  // The start of the keys of pages whose root was deleted or replaced.
  std::vector<std::string> dropped;
};

// Keys that must be fetched from the disk (docs/internals/threads.md).
struct ColdKeys {
  std::vector<std::string> keys;
  bool joins_hashes = false;  // so the pages of large hashes are needed too
};

class KeyWriter {
 public:
  using Item = PendingWrites::Item;

  // One write of a request or of a transaction.
  struct Write {
    Action action = Action::kPut;
    const Options& options;
    absl::string_view operand;  // must live until the batch ends
    Version serial = 0;
    Version version = 0;     // of the new value
    bool continues = false;  // as in FeedEvent
  };

  // The state machine owns what the pointers refer to.
  KeyWriter(const Engine* engine, raft::GroupId group, Batch* batch, Meta* meta,
            const std::shared_ptr<const SlotTable>* slots)
      : engine_(*engine),
        group_(group),
        batch_(batch),
        meta_(*meta),
        slots_(*slots),
        pending_(group),
        feed_(group),
        index_(group, batch) {}

  absl::Status Restore(const View& view, raft::Index applied);
  void WriteTo();
  void Commit();
  void Rollback();

  PendingWrites& pending() { return pending_; }
  FeedWriter& feed() { return feed_; }
  const FeedWriter& feed() const { return feed_; }
  KeyIndex& index() { return index_; }
  const KeyIndex& index() const { return index_; }
  UsageTracker& usage() { return usage_; }
  const ClockState& clock() const { return clock_; }
  const Engine& engine() const { return engine_; }
  const SlotTable* slots() const { return slots_.get(); }
  Version last_version() const { return meta_.last_version; }
  uint64_t map_floor() const { return map_floor_; }
  uint64_t level() const { return level_; }
  uint64_t expired_keys() const { return expired_keys_; }
  // No touch after this serial has made a key expire sooner.
  Version last_shortened() const { return last_shortened_; }
  // No key was removed after this serial, here or while its slot was elsewhere.
  Version last_removed() const { return last_removed_; }
  NewExpiries TakeNewExpiries() { return std::exchange(new_expiries_, {}); }

  // Null: they are not wanted.
  void NoteCollectionsIn(std::shared_ptr<CollectionChanges> changes) {
    collection_changes_ = std::move(changes);
  }

  void SetClock(Millis now, raft::Index index);
  // The state was replaced, or a batch was rolled back.
  void ForgetHistory() { last_shortened_ = last_removed_ = meta_.last_version; }
  void NoteImportedExpiries() { clock_.has_expiries = true; }
  // The versions up to `least` may have been used in another group.
  void RaiseLastVersion(Version least);
  void Apply(const RaiseFloor& floor);
  void Apply(const RaiseGroupLevel& raise);
  absl::Status Apply(const SweepExpiries& sweep);
  // The clocks of the slots have skipped the downtime already.
  absl::Status Apply(const SetDate& date, Version stamp);
  // Returns the first of `count` new versions.
  Version TakeVersions(Version stamp, uint64_t count = 1);
  Version NextVersion(Version stamp) const;

  bool Serves(const Item& item) const {
    return slots_ == nullptr || slots_->served[item.slot()];
  }
  // If MayDefer(), an uncached key appears to be missing and goes to cold(), so
  // the batch must be rolled back. An entry is deferred only once.
  absl::Status Read(Item* item);
  void DeferColdKeys() { deferred_ = {}; }
  bool MayDefer() const {
    return !cold_.keys.empty() || meta_.applied.index >= deferred_;
  }
  void Defer(absl::string_view key) {
    deferred_ = meta_.applied.index + 1;
    cold_.keys.emplace_back(key);
  }
  ColdKeys& cold() { return cold_; }
  void Spill(Item* item) { pending_.Spill(batch_, item); }
  // The item was read.
  bool IsDue(const Item& item) const {
    return item.stored().expiry != 0 && item.stored().IsDue(ClockOf(item));
  }
  Millis ClockOf(const Item& item) const {
    return SlotClock(slots_.get(), item.slot(), clock_.now);
  }
  // Whether every write that reads its key removes the old index record.
  bool RemovesOldExpiries() const {
    return clock_.has_expiries && level_ >= kGroupLevel;
  }
  // Whether the events of a put or delete depend on the key's old value.
  bool EventNeedsOldValue(absl::string_view key, bool deletes) const {
    return feed_.subscribed() && (deletes || clock_.has_expiries) &&
           feed_.table().Covers(OwnerOfKey(key));
  }

  // `read`: every replica has read the item. What is written must not depend on
  // it otherwise. The mutation changes something.
  void Store(Item* item, bool read, const Write& write, Mutation mutation);
  // Removes a key that is due.
  void RemoveExpired(Item* item, Version stamp);
  // One key of an Expire entry. `has_intent` postpones it.
  absl::Status Expire(const Expire::Key& due, bool has_intent, Version stamp);
  // One page of a CollectPages entry. `is_held` says whether a key has an
  // intent.
  absl::Status CollectPage(const std::string& key,
                           absl::FunctionRef<bool(absl::string_view)> is_held,
                           Version stamp);
  // Makes the key index agree with the values of these keys.
  absl::Status Reindex(const std::vector<std::string>& keys);

 private:
  // The versions from `first` to `last` are new. `stamped`: they are not below
  // the leader's date.
  void SetLastVersion(Version first, Version last, bool stamped);
  // Follows the TakeVersions() of the removal.
  void Remove(Item* item);
  void Record(const Item& item, Version serial, FeedEvent event,
              bool has_event);
  void NoteExpiry(Slot slot, Millis expiry);
  void NoteCollection(absl::string_view key, const StoredValue& old,
                      const StoredValue& value);

  const Engine& engine_;
  const raft::GroupId group_;
  Batch* const batch_;
  Meta& meta_;
  const std::shared_ptr<const SlotTable>& slots_;
  PendingWrites pending_;
  FeedWriter feed_;
  KeyIndex index_;
  UsageTracker usage_;
  ColdKeys cold_;
  raft::Index deferred_{UINT64_MAX};  // the last entry that was deferred
  ClockState clock_;
  ClockState clock_before_;
  NewExpiries new_expiries_;
  std::shared_ptr<CollectionChanges> collection_changes_;
  uint64_t expired_keys_ = 0;  // since the process started
  uint64_t expired_keys_before_ = 0;
  Version last_shortened_ = 0;
  uint64_t map_floor_ = 0;
  uint64_t map_floor_before_ = 0;
  uint64_t level_ = 0;
  uint64_t level_before_ = 0;
  Version last_removed_ = 0;
};

}  // namespace kv739::kv

#endif  // KV739_KV_APPLY_KEY_WRITER_H_

// Reads the keys of one group, on any thread, while its state machine applies
// entries.
#ifndef KV739_KV_READ_STATE_READER_H_
#define KV739_KV_READ_STATE_READER_H_

#include <atomic>
#include <cstdint>
#include <string>

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/types/span.h"
#include "kv/base/item.h"
#include "kv/format/stored_value.h"
#include "kv/read/scan.h"
#include "kv/read/slot_table_cache.h"
#include "kv/slots/slots.h"
#include "kv/store/engine.h"
#include "raft/types.h"

namespace kv739::kv {

// If it has an expiry, the reader must check that the key's time is not up, and
// set `ttl_ms`.
struct Value : Item {
  // The group serves the key's slot. False: nothing else is said.
  bool served = true;
  bool found = false;
};

// Why StateMachine::GetCached() has not read a key.
enum class Deferral {
  kNotCached,  // or something else that only Get() can handle
  kHugeValue,
};
// From this size on, values count against the budget of GetCached().
inline constexpr size_t kHugeValueBytes = 64 << 10;

class StateReader {
 public:
  absl::StatusOr<Value> Get(absl::string_view key) const;
  // With a large hash as one value, if it fits (kv/read/joined_hash.h).
  absl::StatusOr<Value> GetJoined(absl::string_view key) const;
  // JoinEarlierHash() for an item of a write's result. It stays on an error.
  void JoinReturned(absl::string_view key, bool replaced, Item* item) const;
  // Get() of up to kMaxReadTogether keys, whose cache misses overlap. `take`
  // is called once for each, in their order.
  void GetTogether(absl::Span<const absl::string_view> keys,
                   absl::FunctionRef<void(absl::StatusOr<Value>)> take) const;
  // The same, but quick: it never waits for the disk, and copies huge values
  // only while they fit into `*huge_budget`, which it lowers by their bytes.
  // For the other keys it calls `defer` instead of `take`.
  void GetCached(absl::Span<const absl::string_view> keys,
                 absl::FunctionRef<void(absl::StatusOr<Value>)> take,
                 absl::FunctionRef<void(Deferral)> defer,
                 size_t* huge_budget = nullptr) const;
  // Quicker still: it neither copies nor verifies a value, so nothing of one
  // may be passed on. `visit` gets null for a key that is not cached.
  void PeekAtCached(absl::Span<const absl::string_view> keys,
                    absl::FunctionRef<void(const StoredValue*)> visit) const;
  // Of the state that the engine has now, so no lower than that of any Get()
  // that has returned.
  absl::StatusOr<Version> StoredLastVersion() const;
  // One page as the view has it; `page` is empty before. Several pages, of
  // several groups of the engine too, may share a view. NOT_FOUND when the
  // view has nothing of the group.
  absl::Status Scan(const View& view, const ScanRequest& request,
                    ScanPage* page) const;
  // The group's table as the view has it; null if it has none.
  absl::StatusOr<std::shared_ptr<const SlotTable>> SlotsIn(
      const View& view) const {
    return tables_.Read(view, group_);
  }

  // Applied position that a crash now would leave behind. NOT_FOUND when it
  // would leave nothing: Create() has not been flushed.
  absl::StatusOr<raft::LogPosition> durable() const;
  // Counts StateMachine::ExpectReload() and Reload(). A read during which it
  // has changed may have seen an older state, or none.
  uint64_t reloads() const { return reloads_; }
  // A large transaction is open, so the pages of a collection may be newer than
  // its root.
  bool has_pieces() const { return has_pieces_; }

 protected:
  // Fewer keys are read sooner than prefetched.
  static constexpr size_t kMinPrefetched = 4;

  StateReader(Engine* engine, raft::GroupId group);
  ~StateReader() = default;

  Engine* const engine_;
  const raft::GroupId group_;
  const std::string meta_key_;
  // The thread that applies changes these.
  ServedSlots served_;
  std::atomic<uint64_t> reloads_{0};
  std::atomic<bool> has_pieces_{false};

 private:
  template <typename Decode, typename Visit>
  void ReadMany(absl::Span<const absl::string_view> keys,
                void (Engine::*read)(absl::Span<KeyRead>) const, Decode decode,
                Visit visit) const;
  absl::StatusOr<Value> GetAsServed(absl::string_view key,
                                    bool joins_hash) const;
  template <typename Store>
  absl::StatusOr<Value> GetFrom(const Store& store, SlotFunction function,
                                absl::string_view key) const;

  mutable SlotTableCache tables_;
};

}  // namespace kv739::kv

#endif  // KV739_KV_READ_STATE_READER_H_

// The transactions across groups that a group's state still holds: prepared
// parts, and decisions that a participant may not have heard of.
//
// The changes of a batch end with Commit() or Rollback(). Not thread-safe.
#ifndef KV739_KV_TRANSACTION_OPEN_TRANSACTIONS_H_
#define KV739_KV_TRANSACTION_OPEN_TRANSACTIONS_H_

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "kv/store/engine.h"
#include "kv/transaction/intents.h"

namespace kv739::kv {

// Of one group, for those that it coordinates and for those that it prepares.
inline constexpr size_t kMaxOpenTransactions = 8192;

struct Decision {
  TransactionId id;
  Branch branch = kThen;
  std::vector<Participant> writers;
};
std::optional<Decision> DecodeDecision(absl::string_view record);

class OpenTransactions {
 public:
  using PreparedByIndex =
      std::map<raft::Index, std::shared_ptr<const Prepared>>;

  explicit OpenTransactions(raft::GroupId group) : group_(group) {}

  // Only on a new object. DATA_LOSS for a corrupt record.
  absl::Status Restore(const View& view);

  const Intents& intents() const { return intents_; }
  const PreparedByIndex& prepared() const { return prepared_; }
  // The pieces of large transactions count apart from the other parts.
  uint64_t prepared_bytes() const { return prepared_bytes_; }
  uint64_t piece_bytes() const { return piece_bytes_; }
  uint64_t finish_bytes() const { return finish_bytes_; }
  // By the index of their Decide entries.
  const std::map<raft::Index, Decision>& decisions() const {
    return decisions_;
  }
  const Decision* FindDecision(const TransactionId& id) const;
  // Whether a key of the sorted `slots` has an intent.
  bool HasIntentsIn(const std::vector<Slot>& slots,
                    SlotFunction function) const {
    return OldestPreparedIn(slots, function) != raft::Index();
  }
  // Zero if there is none.
  raft::Index OldestPreparedIn(const std::vector<Slot>& slots,
                               SlotFunction function) const;

  void Add(std::shared_ptr<Prepared> prepared, Batch* batch);
  // The part stays valid until the batch ends.
  void RemovePrepared(raft::Index index, Batch* batch);
  void Add(raft::Index index, Decision decision, Batch* batch);
  void RemoveDecision(raft::Index index, Batch* batch);

  void WriteTo(Batch* batch) const;
  void Commit() { undo_.clear(); }
  void Rollback();

 private:
  void Insert(std::shared_ptr<const Prepared> prepared);
  void Insert(raft::Index index, Decision decision);
  std::shared_ptr<const Prepared> ErasePrepared(raft::Index index);
  Decision EraseDecision(raft::Index index);

  const raft::GroupId group_;
  PreparedByIndex prepared_;
  uint64_t prepared_bytes_ = 0;
  uint64_t piece_bytes_ = 0;
  uint64_t finish_bytes_ = 0;
  Intents intents_;
  std::map<raft::Index, Decision> decisions_;
  std::map<TransactionId, raft::Index> decided_at_;
  std::vector<absl::AnyInvocable<void()>> undo_;  // of the batch
};

}  // namespace kv739::kv

#endif  // KV739_KV_TRANSACTION_OPEN_TRANSACTIONS_H_

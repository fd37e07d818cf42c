// A leader's part in transactions whose home is another group: it prepares,
// finishes, and asks home about what stays prepared. Not thread-safe.
#ifndef KV739_SERVER_REPLICA_TRANSACTION_PARTICIPANT_H_
#define KV739_SERVER_REPLICA_TRANSACTION_PARTICIPANT_H_

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>

#include "server/replica/transaction/part_reader.h"
#include "server/replica/transaction/reservations.h"
#include "server/replica/transaction/transaction_context.h"

namespace kv739::server {

class TransactionParticipant {
 public:
  TransactionParticipant(TransactionContext* context, PartReader* reader,
                         Reservations* reservations)
      : context_(*context), reader_(*reader), reservations_(*reservations) {}

  void OnRequest(raft::NodeId from, PartRequest request);
  void OnFinish(raft::NodeId from, const kv::Finish& finish);
  // About ten times per second.
  void Sweep();
  // The term has ended.
  void Reset();

  bool IsStuck(const kv::Prepared& prepared) const;
  // Prepare entries that were requested and are not applied yet.
  bool IsPreparing(const std::vector<kv::Slot>& slots,
                   kv::SlotFunction function) const;
  bool busy() const { return !calls_.empty(); }
  std::optional<OldestIntent> Oldest() const;

 private:
  // A PartRequest that is not answered yet.
  struct Call {
    raft::NodeId from;
    std::unique_ptr<const kv::Prepared> part;  // null for a read
    size_t bytes = 0;
    bool adds_data = false;
    bool joins_hashes = false;
    uint64_t deadline_nanos = 0;
    bool proposed = false;
    bool aborted = false;
  };
  using CallPointer = std::shared_ptr<Call>;

  void Begin(const CallPointer& call, PartRequest request);
  void Read(const CallPointer& call, PartRequest request, uint64_t since,
            uint64_t deadline);
  void OnClaimed(const CallPointer& call, LockQueue::Outcome outcome,
                 std::string why);
  void Reply(const CallPointer& call, PartReply reply);
  void Finish(const kv::Finish& finish, raft::NodeId confirm_to);

  TransactionContext& context_;
  PartReader& reader_;
  Reservations& reservations_;
  std::map<kv::TransactionId, CallPointer> calls_;
  uint64_t call_bytes_ = 0;
  std::set<raft::Index> finishing_;
  std::map<raft::Index, uint64_t> seen_nanos_;  // of prepared parts, by Sweep()
  uint64_t swept_nanos_ = 0;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_REPLICA_TRANSACTION_PARTICIPANT_H_

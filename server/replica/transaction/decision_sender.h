// Home's leader tells participants its decisions until they confirm them, and
// then lets the group forget them. A group finishes the pieces of a large
// transaction one at a time, in their order. Not thread-safe.
#ifndef KV739_SERVER_REPLICA_TRANSACTION_DECISION_SENDER_H_
#define KV739_SERVER_REPLICA_TRANSACTION_DECISION_SENDER_H_

#include <cstdint>
#include <map>
#include <vector>

#include "server/replica/transaction/transaction_context.h"

namespace kv739::server {

class DecisionSender {
 public:
  explicit DecisionSender(TransactionContext* context) : context_(*context) {}

  // Sends the decisions that were applied since the last call.
  void SendNew();
  void OnFinished(raft::GroupId from, const kv::TransactionId& id);
  void Tick();
  // All participants have confirmed every decision that is applied.
  bool AllFinished() const;
  // The term has ended.
  void Reset();

 private:
  struct Writer {
    std::vector<raft::Index> prepared;
    size_t finished = 0;  // of those; its messages have this as their piece
  };
  struct Unconfirmed {
    raft::Index decided_at;
    kv::Branch branch = kv::kThen;
    std::map<raft::GroupId, Writer> writers;
    uint64_t sent_nanos = 0;
  };

  void Send(const kv::TransactionId& id, Unconfirmed* decision);
  void Send(const kv::TransactionId& id, kv::Branch branch, raft::GroupId group,
            const Writer& writer);

  TransactionContext& context_;
  raft::Index newest_;
  std::map<kv::TransactionId, Unconfirmed> unconfirmed_;
  std::vector<raft::Index> confirmed_;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_REPLICA_TRANSACTION_DECISION_SENDER_H_

// Home's leader tells participants its decisions until they confirm them, and
// then lets the group forget them. Not thread-safe.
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
  struct Unconfirmed {
    raft::Index decided_at;
    kv::Branch branch = kv::kThen;
    std::vector<kv::Participant> writers;
    uint64_t sent_nanos = 0;
  };

  void Send(const kv::TransactionId& id, Unconfirmed* decision);

  TransactionContext& context_;
  raft::Index newest_;
  std::map<kv::TransactionId, Unconfirmed> unconfirmed_;
  std::vector<raft::Index> confirmed_;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_REPLICA_TRANSACTION_DECISION_SENDER_H_

// A replica's reads, until its state may answer them. A linearizable read waits
// for a round that confirms the leader, and then for the entries before it.
// A get whose client asks the voters itself needs no round.
#ifndef KV739_SERVER_REPLICA_READ_QUEUE_H_
#define KV739_SERVER_REPLICA_READ_QUEUE_H_

#include <deque>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "kv/request/witness.h"
#include "server/replica/operation_queue.h"
#include "server/replica/replica_context.h"

namespace kv739::server {

class ReadQueue {
 public:
  explicit ReadQueue(const ReplicaContext* replica) : replica_(*replica) {}

  // Whether this replica may answer a session read from its own state.
  bool HasReached(const Operation& get) const;
  void Add(Operation&& read, Turn& turn);
  // For tasks, without a limit.
  void AddUnconfirmed(Operation read) { requested_.Add(std::move(read)); }
  void AddConfirmed(Operation read) { readable_.Add(std::move(read)); }

  void StartRound(Turn& turn);
  void OnReady(const raft::Ready& ready, Turn& turn);
  void OnApplied(Turn& turn);
  // Hands the turn its share of the reads. No key expires before `next_expiry`.
  void Release(kv::Millis next_expiry, Turn& turn);
  // Those that wait for a round or for entries.
  void RejectUnready(const std::string& why, Turn& turn);
  void RejectAll(const std::string& why, Turn& turn);

  bool has_readable() const { return !readable_.empty(); }
  bool idle() const {
    return requested_.empty() && unconfirmed_.empty() && confirmed_.empty() &&
           readable_.empty();
  }
  size_t size() const;

 private:
  // False if the read needs a round.
  bool LeaveToWitnesses(Operation& read, const Turn& turn);

  const ReplicaContext& replica_;
  // The last one that was given, and its encoding.
  kv::ReadCondition condition_;
  std::vector<raft::NodeId> condition_voters_;
  std::shared_ptr<const std::string> encoded_condition_;
  OperationQueue requested_;  // of this turn
  raft::ReadId next_round_ = 1;
  absl::flat_hash_map<raft::ReadId, std::vector<Operation>> unconfirmed_;
  // Confirmed, waiting for the index to be applied.
  std::deque<std::pair<raft::Index, std::vector<Operation>>> confirmed_;
  OperationQueue readable_;  // waiting for nothing but a turn
};

}  // namespace kv739::server

#endif  // KV739_SERVER_REPLICA_READ_QUEUE_H_

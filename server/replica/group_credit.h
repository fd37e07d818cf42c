// The disk space that a leader may still promise for its group: that of its own
// server, and of enough followers for a majority. A write holds its worst case
// until it is applied, and then counts by what it really took.
//
// Owned by the replica, with the loop.
#ifndef KV739_SERVER_REPLICA_GROUP_CREDIT_H_
#define KV739_SERVER_REPLICA_GROUP_CREDIT_H_

#include <cstdint>
#include <deque>
#include <utility>
#include <vector>

#include "kv/store/space_ledger.h"
#include "server/base/operation.h"
#include "server/membership/room_reports.h"
#include "server/replica/replica_context.h"

namespace kv739::server {

class GroupCredit {
 public:
  enum class Verdict : uint8_t {
    kHeld,
    kAfterOthers,  // it may fit once the group has nothing unapplied
    kNoRoom,
  };

  explicit GroupCredit(const ReplicaContext* replica);

  // Holds `write->most_bytes`, or the exact figure that replaces it.
  Verdict TryHold(const kv::Command& command, Operation* write);
  // Holds for writes that are now proposed or rejected.
  void Settle(int64_t bytes);
  void OnApplied(uint64_t logged_bytes);
  void OnDeposed();
  // What the write lacks, after kNoRoom.
  int64_t Deficit(const Operation& write) const;

 private:
  struct Follower {
    raft::NodeId id;
    RoomReports::Credit credit;
    int64_t paid_before = 0;  // Paid() when its report came
  };
  struct Limits {
    int64_t floor;  // for any write
    int64_t full;   // a write that adds data needs some of it
  };

  raft::Index LastIndex() const { return replica_.core->last_index(); }
  int64_t Paid() const;
  void UpdateHold();
  void ReadReports();
  // Beside other writes, a group gets a share. A write that is `alone` in its
  // group may take all, so that none is too large for ever.
  Limits Available(bool alone) const;

  const ReplicaContext& replica_;
  kv::SpaceLedger::Hold hold_;
  int64_t unapplied_ = 0;  // the holds of writes
  // Those that end when an index is applied.
  std::deque<std::pair<raft::Index, int64_t>> proposed_;
  uint64_t logged_bytes_ = 0;
  std::vector<Follower> followers_;  // that are not ample
  int64_t dispensable_ = 0;          // of these, for a majority
  uint64_t read_at_ = UINT64_MAX;    // in ticks
};

}  // namespace kv739::server

#endif  // KV739_SERVER_REPLICA_GROUP_CREDIT_H_

// What a recovery forbids on this server, by its barrier and by the cluster map
// (docs/internals/recovery.md).
//
// Threads: any.
#ifndef KV739_SERVER_MEMBERSHIP_RECOVERY_GUARD_H_
#define KV739_SERVER_MEMBERSHIP_RECOVERY_GUARD_H_

#include <atomic>
#include <memory>
#include <mutex>
#include <optional>
#include <vector>

#include "kv/cluster/recovery_state.h"
#include "raft/message.h"
#include "raft/types.h"
#include "server/membership/map_holder.h"

namespace kv739::server {

struct RecoveryRules {
  kv::RecoveryOrder order;  // the newer one of barrier and map
  bool running = false;     // no slots move
  std::vector<raft::GroupId> closed;

  bool IsClosed(raft::GroupId group) const;
  // A replica whose state is of a term before the recovery of its group takes
  // part in no election, and hears only the new leader.
  bool Admits(raft::GroupId group, raft::Term state,
              const raft::Message& message) const;
};

class RecoveryGuard {
 public:
  using Rules = std::shared_ptr<const RecoveryRules>;

  explicit RecoveryGuard(const MapHolder* maps) : maps_(maps) {}

  // Null if the cluster has never had a recovery.
  Rules Get() const;
  bool Rejects(raft::NodeId peer) const;
  bool HoldsMoves() const;
  bool IsClosed(raft::GroupId group) const;

  void SetBarrier(std::optional<kv::RecoveryOrder> order);
  void OnNewMap();

 private:
  void Update();

  const MapHolder* const maps_;
  std::atomic<bool> any_{false};
  mutable std::mutex mutex_;  // guards the rest
  std::optional<kv::RecoveryOrder> barrier_;
  Rules rules_;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_MEMBERSHIP_RECOVERY_GUARD_H_

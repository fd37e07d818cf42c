// Admits incoming snapshots to this server's disk, by the rule of
// server/membership/disk_space.h. A snapshot that does not fit is rejected
// before its first chunk, and one that runs short is stopped. The receiver
// retries both.
//
// Threads: any.
#ifndef KV739_SERVER_REPLICA_SNAPSHOT_SPACE_H_
#define KV739_SERVER_REPLICA_SNAPSHOT_SPACE_H_

#include <cstdint>
#include <map>
#include <mutex>

#include "absl/status/status.h"
#include "kv/store/space_ledger.h"
#include "raft/types.h"
#include "server/membership/room_reports.h"

namespace kv739::server {

class SnapshotSpace {
 public:
  // Both must outlive it. Without `disk` everything fits.
  SnapshotSpace(raft::NodeId self, kv::SpaceLedger* disk,
                const RoomReports* reports)
      : self_(self), disk_(disk), reports_(reports) {}

  // OK, and the ledger owes the space to the group until Release(); or
  // RESOURCE_EXHAUSTED with the figures. `raw_bytes` is the sender's estimate,
  // before compression.
  absl::Status Admit(raft::GroupId group, uint64_t raw_bytes);
  // Before each chunk: OK, or RESOURCE_EXHAUSTED.
  absl::Status MayContinue(raft::GroupId group);
  void Release(raft::GroupId group);
  // The snapshot would fit if the group's present replica were deleted first.
  bool FitsInstead(raft::GroupId group, uint64_t raw_bytes) const;

 private:
  struct Admitted {
    int64_t owed = 0;
    int64_t free = 0;  // on the disk, at the last chunk
    kv::SpaceLedger::Line line = kv::SpaceLedger::Line::kFull;
  };

  const raft::NodeId self_;
  kv::SpaceLedger* const disk_;
  const RoomReports* const reports_;
  std::mutex mutex_;  // guards admitted_
  std::map<raft::GroupId, Admitted> admitted_;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_REPLICA_SNAPSHOT_SPACE_H_

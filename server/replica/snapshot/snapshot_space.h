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
#include "raft/types.h"
#include "server/membership/room_reports.h"
#include "server/os/disk_monitor.h"

namespace kv739::server {

class SnapshotSpace {
 public:
  // Both must outlive it. Without `disk` everything fits.
  SnapshotSpace(raft::NodeId self, const DiskMonitor* disk,
                const RoomReports* reports)
      : self_(self), disk_(disk), reports_(reports) {}

  // OK, and the space is promised to the group until Release(); or
  // RESOURCE_EXHAUSTED with the figures. `raw_bytes` is the sender's estimate,
  // before compression.
  absl::Status Admit(raft::GroupId group, uint64_t raw_bytes);
  // Before each chunk: OK, or RESOURCE_EXHAUSTED.
  absl::Status MayContinue(raft::GroupId group) const;
  void Release(raft::GroupId group);
  // The snapshot would fit if the group's present replica were deleted first.
  bool FitsInstead(raft::GroupId group, uint64_t raw_bytes) const;

 private:
  struct Admitted {
    int64_t bytes = 0;
    int64_t stop_below = 0;  // free bytes, the reserve included
  };

  const raft::NodeId self_;
  const DiskMonitor* const disk_;
  const RoomReports* const reports_;
  mutable std::mutex mutex_;  // guards admitted_
  std::map<raft::GroupId, Admitted> admitted_;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_REPLICA_SNAPSHOT_SPACE_H_

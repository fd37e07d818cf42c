// What this node tells those who may lead group 0, every ten seconds: its free
// disk space and the sizes of its groups, and how much the groups that it leads
// have to do. Disk space is also reported when it has changed much, every
// second unless it is ample, and to the other servers that decide by it
// (server/membership/room_reports.h).
//
// Threads: one caller at a time; it reads the store.
#ifndef KV739_SERVER_NODE_REPORTS_H_
#define KV739_SERVER_NODE_REPORTS_H_

#include <cstdint>
#include <optional>
#include <vector>

#include "server/host/host.h"
#include "server/membership/directory_client.h"
#include "server/membership/load_reports.h"
#include "server/peer/transport.h"
#include "server/replica/stats.h"

namespace kv739::server {

// Slots or a new replica are on their way to the node.
bool ReceivesData(const kv::ClusterMap& map, raft::NodeId node);

class NodeReports {
 public:
  static constexpr uint64_t kReportTicks = 500;

  // Both must outlive it.
  NodeReports(raft::NodeId self, const HostParts& parts,
              DirectoryClient* directory)
      : self_(self), parts_(parts), directory_(directory) {}

  // After each check of the disk; `now` is in ticks. Sends what is due.
  void TellRoom(uint64_t now);
  // Makes a report due: a peer that has restarted has lost the last one.
  void RepeatDiskReport() { told_to_.clear(); }
  // Whether there are groups that work could be spread over.
  bool LoadMatters() const;
  void TellLoad(const HostStats& stats);

 private:
  // Fill in the groups and, if they are due, the slots.
  void MeasureGroups(const kv::ClusterMap& map, uint64_t now,
                     RoomReport* report);
  bool SlotsAreDue(const kv::ClusterMap& map, uint64_t held, uint64_t now);
  // The connected servers that need our disk space, sorted.
  std::vector<raft::NodeId> Audience(const kv::ClusterMap& map);
  // Since the last call.
  uint64_t ProcessorPermille();

  const raft::NodeId self_;
  const HostParts& parts_;
  DirectoryClient* const directory_;
  RoomReport newest_;  // without slots, like told_
  RoomReport told_;
  std::vector<raft::NodeId> told_to_;
  std::optional<uint64_t> told_at_;
  uint64_t told_epoch_ = 0;
  uint64_t measured_at_ = 0;
  uint64_t pruned_at_ = 0;
  // When the slots were measured, and the data and moves that this explains.
  std::optional<uint64_t> sized_at_;
  uint64_t sized_bytes_ = 0;
  uint64_t sized_moves_ = 0;
  std::vector<raft::NodeId> audience_;  // connected or not
  uint64_t audience_epoch_ = 0;
  uint64_t used_nanos_ = 0;  // of processors, at asked_at_
  uint64_t asked_at_ = 0;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_NODE_REPORTS_H_

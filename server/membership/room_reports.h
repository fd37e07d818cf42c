// The servers' reports of their free disk space and of the sizes of their
// groups and slots: the input of disk_space.h. The members of group 0 get all
// reports; other servers get those of their fellow members and of spares.
//
// Reports are soft: a lost one is replaced by the next.
//
// Threads: any.
#ifndef KV739_SERVER_ROOM_REPORTS_H_
#define KV739_SERVER_ROOM_REPORTS_H_

#include <atomic>
#include <cstdint>
#include <mutex>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "kv/cluster/cluster_map.h"
#include "raft/types.h"
#include "server/membership/disk_space.h"

namespace kv739::server {

struct RoomReport {
  // A server with less data reports no slots: they count as equally large.
  static constexpr uint64_t kLeastBytesForSlots = 1 << 20;

  uint64_t free_bytes = 0;  // the node's room above its full line
  // Those that the node has: keys and values before compression, about.
  std::vector<std::pair<raft::GroupId, uint64_t>> groups;
  // Of those with several groups to go to, now and then: slots of the node's
  // groups and their bytes, by slot. Empty ones are left out.
  std::vector<std::pair<kv::Slot, uint64_t>> slots;
  uint64_t epoch = 0;  // of the node's map
  uint64_t reserve_bytes = 0;
  uint64_t stored_permille = 1000;  // of its data, after compression
  int64_t credit_bytes = 0;         // kv::SpaceLedger::Credit()

  bool operator==(const RoomReport&) const = default;
};
std::string EncodeRoomReport(const RoomReport& report);
// INVALID_ARGUMENT for anything that Encode does not make.
absl::StatusOr<RoomReport> DecodeRoomReport(absl::string_view bytes);
ServerSpace SpaceOf(const RoomReport& report);

class RoomReports {
 public:
  struct Credit {
    int64_t above_floor = 0;
    int64_t above_full = 0;
    int64_t groups = 1;   // that share it
    uint64_t report = 0;  // differs for each one
  };

  // This server watches its disk, so the others are expected to report theirs.
  void ExpectReports() { expected_ = true; }
  bool expected() const { return expected_; }

  void Said(raft::NodeId node, RoomReport report);
  // To be called with every new map. A slot that has moved keeps its size, and
  // is charged to its new servers until they report again.
  void Observe(const kv::ClusterMap& map);
  void ForgetUnreachable(absl::FunctionRef<bool(raft::NodeId)> is_there);

  ClusterSpace Space(const kv::ClusterMap& map) const;
  // CheckSpace() with what is known here. `before` is the current map.
  absl::Status CheckPlan(const kv::ClusterMap& before,
                         const kv::ClusterMap& after) const;
  // A member or target member that is short of disk space, or none.
  raft::NodeId ShortMember(const kv::GroupInfo& group) const;
  // Bytes on disk of the largest replica of the group; 0 if unknown.
  uint64_t GroupBytes(raft::GroupId group) const;
  // What `raw_bytes` of the group's data take on disk, after compression.
  uint64_t OnDisk(raft::GroupId group, uint64_t raw_bytes) const;
  // None if it is ample or unknown.
  std::optional<Credit> CreditOf(raft::NodeId node) const;
  bool IsAtFloor(raft::NodeId node) const {
    return CreditOf(node).value_or(Credit{1}).above_floor <= 0;
  }
  // All zero if unknown.
  ClusterSpace::Server ServerOf(raft::NodeId node) const;
  // Bytes of each slot before compression; empty while no member of some group
  // has reported them.
  std::vector<uint64_t> SlotSizes(const kv::ClusterMap& map) const;

 private:
  struct Known {
    RoomReport report;  // the newest, with the slots of the newest that had any
    uint64_t slots_epoch = 0;
    uint64_t shortages = 0;
    uint64_t reports = 0;
  };
  struct Arrival {
    uint64_t epoch = 0;  // in which the slot got its owner; 0: before our start
    int64_t bytes = 0;   // at that time; 0 once the owner has measured it
  };

  // mutex_ is held.
  std::vector<int64_t> SlotBytes(
      const kv::ClusterMap& map,
      const std::vector<raft::GroupId>& owners) const;

  std::atomic<bool> expected_{false};
  mutable std::mutex mutex_;  // guards what follows
  // Bounded by the nodes of the map, as only those are let in.
  absl::flat_hash_map<raft::NodeId, Known> known_;
  uint64_t epoch_ = 0;
  std::vector<raft::GroupId> owners_;  // in that epoch
  std::vector<Arrival> arrivals_ = std::vector<Arrival>(kv::kSlotCount);
};

}  // namespace kv739::server

#endif  // KV739_SERVER_ROOM_REPORTS_H_

// What operators ask of groups' members and slots, as changes of the directory:
// made by the leader of group 0, which knows who is there, and refused where
// the directory could not know better (kv/directory/directory.h has the other
// rules).
#ifndef KV739_SERVER_MEMBER_CHANGES_H_
#define KV739_SERVER_MEMBER_CHANGES_H_

#include <functional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/types/span.h"
#include "kv/cluster/cluster_map.h"
#include "kv/directory/directory.h"
#include "raft/types.h"
#include "server/membership/directory_client.h"
#include "server/membership/disk_space.h"
#include "server/membership/live_majority.h"
#include "server/membership/removal_plan.h"

namespace kv739::server {

// The node is there: this one, or one with a stream to this one.
using IsThere = std::function<bool(raft::NodeId)>;

// NOT_FOUND for a server that the map does not have.
absl::StatusOr<const kv::NodeInfo*> FindServer(const kv::ClusterMap& map,
                                               absl::string_view server);

// Removes one server, as in removal_plan.h, but changes only that server's
// groups. NOT_FOUND for an unknown server.
absl::StatusOr<kv::DirectoryChange> PlanRemoval(const kv::ClusterMap& map,
                                                absl::string_view server,
                                                const IsThere& is_there,
                                                RemovalOptions options = {});
// `expected` empty: whatever the target is now. NOT_FOUND for an unknown
// server; FAILED_PRECONDITION without a live majority, before or after.
absl::StatusOr<kv::SetTarget> PlanMembers(
    const kv::ClusterMap& map, raft::GroupId group,
    const std::vector<std::string>& servers,
    const std::vector<std::string>& expected, const IsThere& is_there);

struct PlannedMoves {
  kv::StartMove change;
  std::vector<uint64_t> ids;  // of the slots' moves, open or new
};
// The slots in any order. INVALID_ARGUMENT for none, an unknown one or one that
// is there twice; FAILED_PRECONDITION, naming the group, when one that gives or
// gets slots has no majority that is there; what the directory would say.
absl::StatusOr<PlannedMoves> PlanMoves(const kv::ClusterMap& map,
                                       absl::Span<const uint32_t> slots,
                                       raft::GroupId to,
                                       const IsThere& is_there);

// What it takes to change the directory from a node.
struct DirectoryParts {
  IsThere is_there;
  std::function<void(const kv::DirectoryChange&, DirectoryDone)> propose;
  // The disk space that the servers have reported; may be left out.
  std::function<ClusterSpace(const kv::ClusterMap&)> space;
  // OK, or why the data that a change sends does not fit, given the maps before
  // and after it (RoomReports::CheckPlan); may be left out.
  std::function<absl::Status(const kv::ClusterMap&, const kv::ClusterMap&)>
      check_plan;
  // The estimated size of one replica of a group; may be left out.
  std::function<uint64_t(raft::GroupId)> group_bytes;
  // Unlike `is_there`, false for a server that hangs; may be left out.
  IsThere responds;
};

// OK, or why the data that the change sends does not fit: that of drained
// groups, moved slots or new replicas.
absl::Status CheckDrained(const kv::ClusterMap& map,
                          const kv::DirectoryChange& change,
                          const DirectoryParts& parts);

}  // namespace kv739::server

#endif  // KV739_SERVER_MEMBER_CHANGES_H_

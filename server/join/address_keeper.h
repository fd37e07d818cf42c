// Brings the cluster map to the address that a server runs at. The cluster
// metadata changes first (kv::SetAddress); the files `cluster_map` and
// `identity` follow. They are compared for as long as the server runs, so the
// next start repairs a crash between any two steps. See
// docs/internals/identity.md, "Changing an address".
//
// A directory that moves may be an old copy, so its replicas are in doubt
// (raft/doubt.cc). The old address in `identity` is the durable record of that.
//
// Threads: any.
#ifndef KV739_SERVER_JOIN_ADDRESS_KEEPER_H_
#define KV739_SERVER_JOIN_ADDRESS_KEEPER_H_

#include <atomic>
#include <cstddef>
#include <functional>
#include <mutex>
#include <optional>
#include <set>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "kv/cluster/cluster_map.h"
#include "kv/directory/directory.h"
#include "server/base/notification.h"
#include "server/join/data_directory.h"
#include "server/membership/map_holder.h"

namespace kv739::server {

// Tells an operator why a group may have no leader during a move.
inline constexpr char kQuorumOfMove[] =
    "its data could be an old copy, so a group needs a majority of servers "
    "that are not moving, or else all of its servers";

// What the servers that responded to an announcement of a move have said.
struct MoveReplies {
  size_t following = 0;
  std::string objector;  // one that does not follow it yet; empty: none
};

class AddressKeeper {
 public:
  // The pointers must outlive the keeper, and the map must have `self`.
  struct Parts {
    kv::NodeInfo self;
    const MapHolder* maps = nullptr;
    DataDirectory* directory = nullptr;
    std::function<void(const kv::DirectoryChange&)> propose;
    std::function<bool()> save_map;  // durably; false: it has failed
  };

  explicit AddressKeeper(Parts parts);

  // Whether the map still has the address that this server is leaving. The move
  // has to be announced for so long.
  bool IsMoving() const;
  void OnAnnounced(MoveReplies replies);
  // For HostOptions::is_in_doubt and HostOptions::end_doubt.
  bool IsInDoubt(raft::GroupId group) const;
  void EndDoubt(raft::GroupId group);
  // For the status; empty unless the server is moving.
  std::string Problem() const;

  // Takes the next step, and may block for the disk. True when none is left.
  // An error, with its exit code: the server must not run at this address.
  absl::StatusOr<bool> Step();
  // Until no step is left, `cancel` (may be null) is notified, or a minute has
  // passed.
  absl::Status Await(const Notification* cancel);

 private:
  MoveReplies replies() const;
  // One of this server's groups, even if it has no replica of it yet.
  std::optional<raft::GroupId> GroupInDoubt(const kv::ClusterMap& map) const;
  absl::Status SaveAddress();

  const Parts parts_;
  const kv::Address from_;  // in the map at the start
  std::atomic<bool> arrived_{false};
  std::atomic<bool> saved_;   // `identity` has the address, or is being written
  mutable std::mutex mutex_;  // guards the two below
  MoveReplies replies_;
  std::set<raft::GroupId> caught_up_;
};

// Why a server must not run at `own`, with the exit code.
absl::Status MovedAwayError(const kv::Address& own, const kv::Address& mapped);
// The same when another member has joined at its address.
absl::Status ReplacedError(const kv::Address& own, const std::string& data_dir);

}  // namespace kv739::server

#endif  // KV739_SERVER_JOIN_ADDRESS_KEEPER_H_

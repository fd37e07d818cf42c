// A server that is started without peers. With an empty data directory it
// creates a cluster of one voter, with a random id. Otherwise it resumes as
// what the directory says, also when the cluster has grown.
//
// While the server is alone, its address and ports follow the command line. The
// cluster metadata changes first (kv::SetAddress); the files `cluster_map` and
// `identity` follow. AddressKeeper compares them for as long as the server
// runs, so the next start repairs a crash between any two steps.
#ifndef KV739_SERVER_JOIN_SINGLE_SERVER_H_
#define KV739_SERVER_JOIN_SINGLE_SERVER_H_

#include <atomic>
#include <functional>
#include <utility>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "kv/cluster/cluster_map.h"
#include "kv/directory/directory.h"
#include "server/base/notification.h"
#include "server/join/data_directory.h"
#include "server/join/joining.h"
#include "server/membership/map_holder.h"

namespace kv739::server {

// BeginMembership() for `config.single`. `config.cluster` has one line, with
// the ports that the server uses while it is alone. Asks no other server.
absl::StatusOr<Membership> BeginSingle(const MembershipConfig& config);

// Every other server has left.
bool IsAlone(const kv::ClusterMap& map, raft::NodeId self);
// No other server is a voter, so none could rebuild this server's store.
bool IsOnlyVoter(const kv::ClusterMap& map, raft::NodeId self);

// Any thread.
class AddressKeeper {
 public:
  using Propose = std::function<void(const kv::DirectoryChange&)>;

  // The pointers must outlive it.
  AddressKeeper(kv::NodeInfo self, const MapHolder* maps,
                DataDirectory* directory, Propose propose)
      : self_(std::move(self)),
        maps_(maps),
        directory_(directory),
        propose_(std::move(propose)) {}

  // Takes the next step, and may block for the disk. True when none is left.
  // An error, with its exit code: the server must not run at this address.
  absl::StatusOr<bool> Step();
  // Until no step is left, `cancel` (may be null) is notified, or a minute has
  // passed.
  absl::Status Await(const Notification* cancel);

 private:
  const kv::NodeInfo self_;
  const MapHolder* const maps_;
  DataDirectory* const directory_;
  const Propose propose_;
  std::atomic<bool> saved_{false};
};

}  // namespace kv739::server

#endif  // KV739_SERVER_JOIN_SINGLE_SERVER_H_

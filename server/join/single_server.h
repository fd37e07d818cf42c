// A server that is started without peers. With an empty data directory it
// creates a cluster of one voter, with a random id. Otherwise it resumes as
// what the directory says, also when the cluster has grown.
//
// While the server is alone, its address and ports follow the command line
// (address_keeper.h).
#ifndef KV739_SERVER_JOIN_SINGLE_SERVER_H_
#define KV739_SERVER_JOIN_SINGLE_SERVER_H_

#include "absl/status/statusor.h"
#include "kv/cluster/cluster_map.h"
#include "server/join/joining.h"

namespace kv739::server {

// BeginMembership() for `config.single`. `config.cluster` has one line, with
// the ports that the server uses while it is alone. Asks no other server.
absl::StatusOr<Membership> BeginSingle(const MembershipConfig& config);

// Every other server has left.
bool IsAlone(const kv::ClusterMap& map, raft::NodeId self);
// No other server is a voter, so none could rebuild this server's store.
bool IsOnlyVoter(const kv::ClusterMap& map, raft::NodeId self);

}  // namespace kv739::server

#endif  // KV739_SERVER_JOIN_SINGLE_SERVER_H_

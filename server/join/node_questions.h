// joining.h over the network: both ends of raft.v1.Raft/Inquire and Join.
#ifndef KV739_SERVER_NODE_QUESTIONS_H_
#define KV739_SERVER_NODE_QUESTIONS_H_

#include <functional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "server/join/address_keeper.h"
#include "server/join/data_directory.h"
#include "server/join/joining.h"
#include "server/membership/map_holder.h"
#include "server/peer/strangers.h"
#include "server/rpc/credentials.h"
#include "server/rpc/node_service.h"

namespace kv739::server {

// The side of the one that asks; see node_client.h for the errors. `listen_at`
// gives what ListenOn() takes, for a server that waits.
ServerQuestions OverTheNetwork(
    std::function<absl::StatusOr<std::string>()> listen_at,
    const Credentials& credentials);

// For a server that misses the others (map_seeker.h). Its log says it when
// these have met another life of its data directory. The maps of strangers are
// not returned. `maps` outlives the function.
std::function<absl::StatusOr<kv::ClusterMap>(const kv::Address& to,
                                             absl::Duration timeout)>
InquireForMaps(const Identity& own, const MapHolder* maps,
               const std::string& data_dir, const Credentials& credentials);

// Sends `map` to a server, which may not be running, or be a stranger. Blocks
// up to the timeout.
void OfferMap(const kv::Address& to, const kv::ClusterMap& map,
              const DataDirectory& own, const Credentials& credentials,
              absl::Duration timeout, uint64_t process, Strangers* strangers);

// Tells `servers` that this one, which `map` has at its old address, is now at
// `address`. Blocks for their replies.
MoveReplies AnnounceMove(const std::vector<kv::Address>& servers,
                         const kv::Address& address, const kv::ClusterMap& map,
                         const DataDirectory& own,
                         const Credentials& credentials, uint64_t process);

// What the side that is asked needs of its connections to the members.
struct MemberConnections {
  std::function<bool(raft::NodeId)> is_connected;  // true for itself too
  // See TcpTransport::FollowMove().
  std::function<bool(raft::NodeId, const InquireCall&)> follow_move;
};

// The side of the one that is asked. All must outlive the service.
NodeService::Rules AnswerOverTheNetwork(
    MapHolder* maps, DataDirectory* directory, Strangers* strangers,
    MemberConnections members,
    std::function<void(const kv::DirectoryChange&, DirectoryDone)> propose);

}  // namespace kv739::server

#endif  // KV739_SERVER_NODE_QUESTIONS_H_

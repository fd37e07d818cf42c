// How nodes' messages travel. Messages may be lost, and are then sent again
// by Raft itself; they are never changed, and keep their order on one stream.
#ifndef KV739_SERVER_TRANSPORT_H_
#define KV739_SERVER_TRANSPORT_H_

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "raft/message.h"
#include "raft/types.h"

namespace kv739::server {

// A message of one group; sender and receiver are those of the stream.
struct GroupMessage {
  raft::GroupId group;
  raft::Message message;
};

// A message of no group. The transport does not look into the payload.
struct NodeMessage {
  enum class Kind : uint8_t {  // the numbers are on the wire
    kMap = 1,                  // kv::EncodeClusterMap: a newer map
    kDirectoryChange = 2,      // kv::EncodeDirectoryChange: please propose it
    kAudit = 3,                // server/replica/audit/audit.h
    kDiskLow = 4,              // no payload: the sender is short of space
    kPulse = 5,  // server/membership/node_pulse.h: the sender lives
    kSlots = 6,  // server/replica/move/slot_message.h: slots that move
    kRoom = 7,   // server/membership/room_reports.h: what is free and taken
    kLoad = 8,   // server/membership/load_reports.h: who has how much to do
    kWaits =
        9,  // server/membership/wait_times.h: how long conditions have held
    kTransaction = 10,  // server/replica/transaction/transaction_message.h
    kBackup = 11,       // server/replica/backup/checksum_message.h
    kUsage = 12,        // server/replica/namespace/usage_message.h
    kWaiter = 13,       // server/replica/lock/queue_task.cc
    kBacklog = 14,      // no payload: kv::Engine::backlog()
    kRoster = 16,       // server/membership/neighbors.h
    // See server/membership/server_health.h.
    kUnreachable = 17,  // the sender cannot connect to the receiver
    kObstacle = 18,     // the sender recently had to hand over
    kHealth = 19,       // the sender's ailment, and whom it can connect to
    kLinkRate = 20,     // what the sender has committed over a full link
    kDate = 21,         // server/replica/expiry/date_task.cc
  };
  Kind kind = Kind::kMap;
  std::string payload;
};
// Larger ones are dropped by the sender and end the stream at the receiver.
// It holds the largest transaction with its results.
inline constexpr uint64_t kMaxNodeMessageBytes = 24 << 20;

class Transport {
 public:
  virtual ~Transport() = default;
  // Never blocks; drops when there is no connection or when more than a
  // bounded number of bytes wait for the peer. Any thread. All messages of
  // one call travel together.
  virtual void Send(raft::NodeId to, std::vector<GroupMessage> messages) = 0;
  // The same for messages of no group.
  virtual void SendToNode(raft::NodeId to, NodeMessage message) = 0;
  // A stream to the peer is up, and both sides have checked each other. Any
  // thread.
  virtual bool Connected(raft::NodeId peer) const = 0;
  // Numeric, of the latest connection; empty if it is unknown. Any thread.
  virtual std::string RemoteHost(raft::NodeId /*peer*/) const { return ""; }
  // From now on connections are opened only to these peers, which are sorted;
  // none: to all, as at first. Never blocks, and calls no PeerHandler. Any
  // thread.
  virtual void SetNeighbors(
      std::optional<std::vector<raft::NodeId>> /*peers*/) {}
  // What batches say of our map from now on.
  virtual void SetMapEpoch(uint64_t epoch) = 0;
  // Opens a connection to a connected peer as a client would, and checks that
  // the same process answers. `done` is called later, on any thread, unless the
  // transport stops first. Any thread.
  using ProbeDone = absl::AnyInvocable<void(absl::Status)>;
  virtual void Probe(raft::NodeId /*peer*/, ProbeDone /*done*/) {}
  // Whether messages to or from the peer now queue in the network; see
  // IsPathCongested(). Any thread.
  virtual bool IsCongested(raft::NodeId /*peer*/, bool /*slightly*/) const {
    return false;
  }
  // Ends the connection, and discards what has not arrived. Never blocks, and
  // calls no PeerHandler. Any thread.
  virtual void Reset(raft::NodeId /*peer*/) {}
};

class PeerHandler {
 public:
  virtual ~PeerHandler() = default;
  // Messages from a peer whose identity was checked. Any thread.
  virtual void OnPeerMessages(raft::NodeId from,
                              std::vector<GroupMessage> messages) = 0;
  virtual void OnNodeMessage(raft::NodeId from, NodeMessage message) = 0;
  // A stream came up, or the peer's map has another epoch than it last said.
  virtual void OnPeerEpoch(raft::NodeId peer, uint64_t map_epoch) = 0;
  // What the peer's program knows (kv/base/types.h): 0 just before a stream
  // comes up, and then what it says.
  virtual void OnPeerLevel(raft::NodeId /*peer*/, uint32_t /*level*/) {}
  // The stream ended and no newer one has taken its place.
  virtual void OnPeerGone(raft::NodeId peer) = 0;
  // For one heartbeat interval, the stream has carried a backlog instead of the
  // heartbeats that wait behind it, in either direction.
  virtual void OnPeerBacklog(raft::NodeId /*peer*/) {}
};

}  // namespace kv739::server

#endif  // KV739_SERVER_TRANSPORT_H_

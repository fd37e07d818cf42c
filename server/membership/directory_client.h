// Changes of the directory on their way to the leader of group 0: proposed here
// when that is this node, sent to the members of group 0 otherwise. The answers
// are for requests that came to this node; what a node wants by itself (the
// keeper of a group) it asks again and again until its map shows it.
//
// Threads: any.
#ifndef KV739_SERVER_DIRECTORY_CLIENT_H_
#define KV739_SERVER_DIRECTORY_CLIENT_H_

#include <atomic>
#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "kv/directory/directory.h"
#include "server/base/clock.h"
#include "server/base/operation.h"
#include "server/membership/load_reports.h"
#include "server/membership/map_holder.h"
#include "server/membership/neighbors.h"
#include "server/membership/peer_levels.h"
#include "server/membership/room_reports.h"
#include "server/membership/wait_times.h"
#include "server/peer/transport.h"

namespace kv739::server {

struct DirectoryAnswer {
  // OK, and the map has the change from `epoch` on. FAILED_PRECONDITION,
  // ABORTED, NOT_FOUND, INVALID_ARGUMENT: the directory refuses it, the message
  // says why. UNAVAILABLE: not the leader
  // (`leader` is who is, host:port, when known), or not now. UNKNOWN: it may
  // have been done.
  absl::Status status;
  uint64_t epoch = 0;
  std::string leader;
};
using DirectoryDone = absl::AnyInvocable<void(DirectoryAnswer)>;

class DirectoryClient {
 public:
  using Submit = std::function<void(std::vector<Operation>)>;

  // All must outlive it.
  DirectoryClient(raft::NodeId self, MapHolder* maps, Transport* transport,
                  Clock* clock, Submit submit, uint64_t tick_ms = 20,
                  size_t full_mesh_servers = SIZE_MAX, bool vouched = true)
      : self_(self),
        maps_(maps),
        transport_(transport),
        clock_(clock),
        submit_(std::move(submit)),
        neighbors_({self, full_mesh_servers, tick_ms, vouched}, maps,
                   transport),
        levels_(self, transport),
        waits_(tick_ms) {}

  // Proposes it here. `done` is called once, on some thread, perhaps before
  // this returns.
  void Propose(const kv::DirectoryChange& change, DirectoryDone done);
  // Sees to it that the leader of the directory gets it, if it can be reached.
  void Send(const kv::DirectoryChange& change);
  // One that another node has sent.
  void OnReceived(const std::string& encoded);
  bool IsThere(raft::NodeId node) const { return neighbors_.IsThere(node); }
  Neighbors& neighbors() { return neighbors_; }
  PeerLevels& levels() { return levels_; }
  RoomReports& rooms() { return rooms_; }
  LoadReports& loads() { return loads_; }
  WaitTimes& waits() { return waits_; }
  // Once a tick: keeps neighbors() and waits() current.
  void Tick();
  // The payload of NodeMessage::Kind::kWaits.
  void OnWaits(raft::NodeId from, const std::string& payload);

 private:
  void ProposeEncoded(std::string encoded, DirectoryDone done);

  const raft::NodeId self_;
  MapHolder* const maps_;
  Transport* const transport_;
  Clock* const clock_;
  const Submit submit_;
  Neighbors neighbors_;
  PeerLevels levels_;
  RoomReports rooms_;
  LoadReports loads_;
  WaitTimes waits_;
  std::atomic<uint64_t> ticks_{0};
};

}  // namespace kv739::server

#endif  // KV739_SERVER_DIRECTORY_CLIENT_H_

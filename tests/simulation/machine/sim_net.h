// The network between servers, and between clients and servers.
//
// Endpoints are numbers: servers first, then clients. Between two servers there
// is a connection that comes up after a handshake in which both check each
// other (as the streams of kv739d do), keeps the order of messages, and breaks;
// faults let messages be lost, doubled and reordered on top, which Raft has to
// bear. What is blocked is one direction between two endpoints.
#ifndef KV739_TESTS_SIMULATION_MACHINE_SIM_NET_H_
#define KV739_TESTS_SIMULATION_MACHINE_SIM_NET_H_

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "kv/cluster/cluster_map.h"
#include "raft/types.h"
#include "server/peer/transport.h"
#include "tests/simulation/world_queue.h"
#include "tests/support/raft/sim_random.h"

namespace kv739::world {

class World;

// What travels together, with the epoch of the sender's map.
struct PeerBatch {
  std::vector<server::GroupMessage> messages;
  std::optional<server::NodeMessage> of_node;  // instead
  uint64_t epoch = 0;
  uint32_t level = 0;
  uint64_t bytes() const;
};

class SimNet {
 public:
  // Bytes that may wait for one peer; what is beyond is dropped.
  static constexpr uint64_t kMaxQueueBytes = 4 << 20;

  SimNet(World* world, int servers, int clients);

  int client(int number) const { return servers_ + number; }

  // ---- between servers ----
  void Send(int from, raft::NodeId to, PeerBatch batch);
  bool Connected(int from, raft::NodeId to);
  void ServerUp(int server);
  void SetNeighbors(int server, std::optional<std::vector<raft::NodeId>> peers);
  // As server::MapSeeker, for a server that connects only to its neighbors.
  void SeekMap(int server, uint64_t turn);
  // `silent`: the peers are not told by the connection's end.
  void ServerDown(int server, bool silent);

  // ---- single messages: questions, streams, clients ----
  // Runs `task` (for the receiver's side) after the way there; false when the
  // message is lost.
  bool Carry(int from, int to, uint64_t bytes, Task task);
  bool blocked(int from, int to) const { return LinkOf(from, to).blocks > 0; }
  // Whether a new connection would get through.
  bool CanOpen(int from, int to) const {
    if (CutOff(from, to)) return false;
    return calm_ || (addresses_[to].refusals == 0 &&
                     (from >= servers_ || addresses_[from].opens));
  }
  // How long a message that is sent now waits behind others.
  uint64_t Backlog(int from, int to) const;
  // As server::Transport has them.
  bool IsCongested(int a, int b) const;
  void Reset(int a, int b);
  // A probe takes two round trips.
  uint64_t ProbeNanos(int from, int to) const {
    return kMillisecond + 2 * (LinkOf(from, to).slow + Backlog(from, to) +
                               LinkOf(to, from).slow + Backlog(to, from));
  }
  // The map of another cluster's server at that address; null: there is none.
  std::shared_ptr<const kv::ClusterMap> StrangerAt(int server) const;

  // ---- faults ----
  // Counted: as many Block(false) as Block(true).
  void Block(int from, int to, bool block);
  void Slow(int from, int to, uint64_t nanos) { LinkOf(from, to).slow = nanos; }
  void Break(int a, int b);
  // A stranger has the address of a server that is down, until that is back.
  void Occupy(int server, std::shared_ptr<const kv::ClusterMap> stranger) {
    addresses_[server].stranger = std::move(stranger);
  }
  // New connections fail, and open ones work. Counted, like Block().
  void Refuse(int server, bool refuse) {
    addresses_[server].refusals += refuse ? 1 : -1;
  }
  void StopOpening(int server) { addresses_[server].opens = false; }
  void Limit(int from, int to, uint64_t bytes_per_s, uint64_t nanos);
  void LimitAll(uint64_t bytes_per_s, uint64_t nanos);  // between servers
  // A clone of the server `original` calls `peer` from another host.
  void CallAsCopy(int original, int peer);
  void EndFaults();

 private:
  struct Link {
    int blocks = 0;
    uint64_t slow = 0;         // more delay
    uint64_t last = 0;         // when the newest message arrives
    uint64_t free = 0;         // when the wire is free
    uint64_t bytes_per_s = 0;  // in the place of the profile's limit
    // The last entry sent, by group. A loss or a rejection erases it.
    std::map<raft::GroupId, raft::LogPosition> sent;
  };
  struct Address {
    int refusals = 0;
    bool opens = true;  // new connections
    std::shared_ptr<const kv::ClusterMap> stranger;
  };
  struct Connection {
    bool up = false;
    bool trying = false;
    uint64_t number = 0;
    uint64_t known_epoch[2] = {0, 0};  // last told, of the one to the other
    uint32_t known_level[2] = {0, 0};
    uint64_t broke_at = 0;
    int opener = 0;
    int copy = -1;  // the server whose clone has taken its end
  };

  Link& LinkOf(int from, int to) { return links_[from * endpoints_ + to]; }
  const Link& LinkOf(int from, int to) const {
    return links_[from * endpoints_ + to];
  }
  Connection& ConnectionOf(int a, int b);
  bool CutOff(int a, int b) const { return blocked(a, b) || blocked(b, a); }
  // None when the queue is full.
  std::optional<uint64_t> Arrival(int from, int to, uint64_t bytes);
  void Arrive(int from, int to, raft::NodeId sender, raft::NodeId receiver,
              uint64_t number, PeerBatch batch);
  // Sends a copy of a message about transactions much later, at times.
  void RepeatLate(int from, int to, const PeerBatch& batch);
  bool Wants(int server, int peer) const;
  void TryLater(int a, int b);
  void Try(int a, int b);
  // Sends a connection's first batch, which has the feature level. TCP cannot
  // lose it and keep the connection, so it is repeated until a batch arrives.
  void Announce(int from, int to);
  void Lose(int a, int b);
  // In sim_net_faults.cc.
  void WatchBacklog(int from, int to, uint64_t until);
  void CheckSentOnce(int from, int to, const PeerBatch& batch);
  void AnswerAsCopy(int copy, int peer, const PeerBatch& batch);

  World* const world_;
  const int servers_;
  const int endpoints_;
  sim::SimRandom random_;
  std::vector<Link> links_;
  std::vector<Address> addresses_;       // by server
  std::vector<Connection> connections_;  // by lower, then higher server
  std::vector<std::optional<std::vector<raft::NodeId>>>
      neighbors_;  // by server
  bool calm_ = false;
  // Messages of one period are repeated after the same delay; 0: not at all.
  uint64_t repeat_period_ends_ = 0;
  uint64_t repeat_after_ = 0;
};

}  // namespace kv739::world

#endif  // KV739_TESTS_SIMULATION_MACHINE_SIM_NET_H_

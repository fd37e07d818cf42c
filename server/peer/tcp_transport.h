// One TCP connection for each pair of nodes, opened by the one with the smaller
// id, for the messages of all groups in both directions. See
// server/peer/peer_connection.h for what a connection does and
// server/peer/peer_frame.h for its bytes.
//
// After SetNeighbors(), a node opens connections only to its neighbors,
// whatever their ids, and closes them when they cease to be. If both nodes try
// to open one, the smaller id rejects the other's, unless its own attempt is
// waiting for other handshakes.
//
// A connection whose hello does not name this cluster, this node and a known
// peer with the incarnation it is known by is refused: counted per
// reason, logged at most every kRefusalLogInterval per reason. A newer
// connection from a peer takes the place of the older one, if it comes from the
// member itself (server/peer/member_check.h). What ended is opened
// again after kFirstRetry to kLastRetry, for as long as the peer is known. A
// node that is not known yet is refused like any stranger, and tries again.
//
// Threads: what Transport declares, SetPeers(), States(), refusals() and
// CheckCaller() any; the rest in the poller's thread, or before it runs (Start)
// or after it has ended (Release).
#ifndef KV739_SERVER_TCP_TRANSPORT_H_
#define KV739_SERVER_TCP_TRANSPORT_H_

#include <array>
#include <atomic>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/container/flat_hash_set.h"
#include "absl/random/random.h"
#include "absl/time/time.h"
#include "kv/net/address_resolver.h"
#include "server/auth/access.h"
#include "server/net/poller.h"
#include "server/peer/hello_probe.h"
#include "server/peer/peer_connection.h"
#include "server/peer/strangers.h"
#include "server/peer/transport.h"

namespace kv739::server {

// kOpening: bytes that make no sense, or another version of the protocol.
enum class RefusalReason {
  kCluster,
  kReceiver,
  kSender,
  kIncarnation,
  kOpening
};
inline constexpr int kRefusalReasons = 5;

class TcpTransport final : public Transport, public PeerConnection::Owner {
 public:
  static constexpr absl::Duration kFirstRetry = absl::Milliseconds(20);
  static constexpr absl::Duration kLastRetry = absl::Milliseconds(250);
  static constexpr absl::Duration kCostlyRetry = absl::Seconds(4);
  // Of TLS, doubling after each timeout; for TCP, see
  // server/peer/connect_timeouts.h.
  static constexpr absl::Duration kHandshakeTimeout = absl::Seconds(1);
  static constexpr absl::Duration kLastHandshakeTimeout = absl::Seconds(8);
  // Outgoing ones at a time, if this node opens many connections.
  static constexpr size_t kMaxHandshakes = 4;
  static constexpr absl::Duration kRefusalLogInterval = absl::Seconds(10);
  // How long a move is followed without an announcement or a connection.
  static constexpr absl::Duration kMoveLease = absl::Seconds(10);
  // Between two looks at who is silent or gone.
  static constexpr absl::Duration kLookInterval = absl::Milliseconds(500);

  struct Options {
    uint64_t cluster_id = 0;
    raft::NodeId self;
    uint64_t incarnation = 0;
    // See DataDirectory::CheckPeer. Called at each hello.
    std::function<absl::Status(raft::NodeId, uint64_t)> check_peer;
    uint64_t max_queue_bytes = 64 << 20;  // per peer
    std::shared_ptr<const Access> access = std::make_shared<Access>();
    uint64_t process = 0;  // a random number
    absl::Duration heartbeat_interval = absl::Milliseconds(100);
    std::shared_ptr<Strangers> strangers = std::make_shared<Strangers>();
  };
  struct Peer {
    raft::NodeId id;
    std::string address;  // host:port
    // A connection is opened (by the smaller id); otherwise only accepted, for
    // those who come to hear that they are no longer wanted.
    bool connect = true;
    bool in_own_group = false;  // exempt from kMaxHandshakes
  };

  // `map_epoch` is the newest known here, for all to read.
  TcpTransport(Poller* poller, std::atomic<uint64_t>* map_epoch,
               Options options);
  ~TcpTransport() override;

  // Any thread. Before it, peers are turned away.
  void Start(PeerHandler* handler, const std::vector<Peer>& peers);
  // Takes the place of all that was said before: who is new is connected to,
  // the connections of those who are gone end, and so do those of who has
  // another address or lost `connect`. Takes effect soon, in the poller's
  // thread; the last one counts. Nothing before Start().
  void SetPeers(std::vector<Peer> peers);
  // Ends all connections and opens none any more. After the poller's end.
  void Stop();

  // A connection whose hello was read; of nobody's before Start().
  void Accept(Stream stream, const PeerIdentity& identity);
  // One that makes no sense: tells why, and counts.
  void RefuseOpening(int fd, const absl::Status& why);
  // Whether a connected socket's other end is on the host of a peer that is
  // connected.
  bool ComesFromPeer(int fd) const;
  // Hands over what came in this turn.
  void EndTurn();

  void Send(raft::NodeId to, std::vector<GroupMessage> messages) override;
  void SendToNode(raft::NodeId to, NodeMessage message) override;
  bool Connected(raft::NodeId peer) const override;
  std::string RemoteHost(raft::NodeId peer) const override;
  void SetNeighbors(std::optional<std::vector<raft::NodeId>> peers) override;
  void SetMapEpoch(uint64_t epoch) override;
  void Probe(raft::NodeId peer, ProbeDone done) override;
  bool IsCongested(raft::NodeId peer, bool slightly) const override;
  void Reset(raft::NodeId peer) override;
  // Reports a clone that has offered its map from `host`. The member with the
  // highest id opens no connections, so nothing else shows its clone. Any
  // thread.
  void CheckOffer(std::string address, uint64_t process, std::string host);
  // A process announces that the peer, which SetPeers() has at `from`, is now
  // at `to`. Returns whether that address is in use. If not, it will be once a
  // probe has found the process there. Any thread.
  bool FollowMove(raft::NodeId peer, std::string from, std::string to,
                  uint64_t process);
  // The address that is in use; empty for an unknown peer. Any thread.
  std::string AddressOf(raft::NodeId peer) const;
  // Of the neighbors and the other connected peers, by id.
  std::vector<PeerState> States() const;
  std::array<uint64_t, kRefusalReasons> refusals() const;
  // Whether a gRPC call comes from a node that may have one:
  // FAILED_PRECONDITION as for a connection, UNAVAILABLE for a node that is not
  // known (yet).
  absl::Status CheckCaller(const PeerIdentity& identity);

 private:
  // Opens the connection to one peer again and again.
  class Connector;

  Poller* poller() override { return poller_; }
  const std::atomic<uint64_t>* map_epoch() const override { return map_epoch_; }
  PeerIdentity OwnIdentity() const override;
  uint64_t max_queue_bytes() const override { return options_.max_queue_bytes; }
  absl::StatusOr<std::shared_ptr<PeerLink>> Admit(
      const PeerIdentity& identity, raft::NodeId expected,
      absl::string_view remote_host) override;
  uint64_t process() const override { return options_.process; }
  absl::Duration heartbeat_interval() const override {
    return options_.heartbeat_interval;
  }
  bool Verify(std::shared_ptr<PeerConnection> connection) override;
  void OnBacklog(raft::NodeId from) override {
    handler_.load()->OnPeerBacklog(from);
  }
  void AddMessages(raft::NodeId from,
                   std::vector<GroupMessage> messages) override;
  void OnNodeMessage(raft::NodeId from, NodeMessage message) override;
  void OnEpoch(raft::NodeId from, uint64_t map_epoch) override;
  void OnLevel(raft::NodeId from, uint32_t feature_level) override;
  absl::Status CheckNotRevoked(const Principal& peer) override {
    return options_.access->tls()->CheckNotRevoked(peer);
  }
  void OnGone(raft::NodeId from) override;
  void OnEnded(PeerConnection* connection, const absl::Status& status) override;

  struct Known {
    std::shared_ptr<PeerLink> link;
    bool connect = true;
    bool in_own_group = false;
  };

  struct Move {
    std::string from;
    std::string to;
    absl::Time announced;
  };

  std::shared_ptr<PeerLink> Find(raft::NodeId id) const;
  // Whether the caller is the member; reports a stranger if it is not.
  void CheckProcess(std::shared_ptr<PeerLink> link, uint64_t process,
                    std::string host, bool with_tls, ProbeDone done);
  // Calls back in the poller's thread, with what a probe of the peer needs.
  void FindTarget(const PeerLink& link, bool with_tls,
                  absl::AnyInvocable<void(ProbeTarget)> done);
  void CheckMove(raft::NodeId peer, Move move, uint64_t process);
  void ExpireMoves();
  // What SetPeers() left, with the addresses of the moves.
  void ApplyPeers();
  void Know(const Peer& peer);  // mutex_ is held
  // Starts and stops connectors, to match the peers and the neighbors.
  void UpdateConnectors();
  bool IsLarge() const;
  void StopConnector(raft::NodeId id);
  bool IsNeighbor(raft::NodeId id) const;  // mutex_ is held
  void RemovePeer(raft::NodeId id);
  void LookForSilent();

  // Cluster and receiver; then, when all else fits, the incarnation.
  absl::Status CheckAim(const PeerIdentity& identity, absl::string_view sender,
                        PeerLink* link);
  absl::Status CheckIncarnation(const PeerIdentity& identity, PeerLink* link);
  // `peer` is none if it has not identified itself.
  absl::Status Refused(RefusalReason reason, raft::NodeId peer, PeerLink* link,
                       std::string message);

  Poller* const poller_;
  std::atomic<uint64_t>* const map_epoch_;
  const Options options_;

  mutable std::mutex mutex_;  // guards these four
  // Changed by Start(), then in the poller's thread only.
  absl::flat_hash_map<raft::NodeId, Known> peers_;
  std::vector<Peer> mapped_peers_;
  absl::flat_hash_map<raft::NodeId, Move> moves_;
  std::optional<std::vector<raft::NodeId>> neighbors_;
  std::atomic<bool> started_{false};
  std::array<std::atomic<uint64_t>, kRefusalReasons> refusals_{};
  std::mutex log_mutex_;  // guards it
  std::array<absl::Time, kRefusalReasons> last_logged_;

  AddressResolver resolver_;
  std::atomic<PeerHandler*> handler_{nullptr};
  // Poller's thread.
  absl::flat_hash_map<raft::NodeId, std::shared_ptr<Connector>> connectors_;
  size_t handshakes_ = 0;  // outgoing TLS handshakes in progress
  absl::flat_hash_set<std::shared_ptr<PeerConnection>> connections_;
  std::vector<std::pair<raft::NodeId, std::vector<GroupMessage>>> arrived_;
  std::vector<raft::NodeId> gone_;  // told of after what they have said
  bool warned_of_address_ = false;
  std::set<raft::NodeId> checking_offers_;
  std::set<raft::NodeId> checking_moves_;
  absl::BitGen random_;
  bool stopping_ = false;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_TCP_TRANSPORT_H_

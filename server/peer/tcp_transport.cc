#include "server/peer/tcp_transport.h"

#include <sys/epoll.h>
#include <sys/socket.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <utility>

#include "absl/strings/str_cat.h"
#include "kv/base/types.h"
#include "kv/net/dialer.h"
#include "server/base/identity_file.h"
#include "server/log/logging.h"
#include "server/net/congestion.h"
#include "server/net/tcp_options.h"
#include "server/os/local_address.h"
#include "server/peer/connect_timeouts.h"
#include "server/peer/member_check.h"

namespace kv739::server {
namespace {

constexpr char kNotAtItsAddress[] = "its address does not lead to its process";

}  // namespace

class TcpTransport::Connector : public Poller::Watcher,
                                public std::enable_shared_from_this<Connector> {
 public:
  Connector(TcpTransport* transport, const Peer& peer)
      : transport_(transport),
        peer_(peer),
        with_tls_(transport->options_.access->mode() != TlsMode::kOff) {}

  void Open() {
    if (stopped_) return;
    if (MustWaitForHandshakes()) return Retry();
    transport_->resolver_.Resolve(
        peer_.address,
        [self = weak_from_this(), poller = transport_->poller_](
            absl::StatusOr<AddressResolver::Addresses> addresses) {
          poller->Post([self, addresses = std::move(addresses)]() mutable {
            if (auto there = self.lock()) there->OnAddresses(addresses);
          });
        });
  }
  // Opens another one some time after its connection has ended.
  void OnEnded(const PeerConnection* connection) {
    if (connection == replaced_) replaced_ = nullptr;
    if (connection != connection_) return;
    connection_ = nullptr;
    if (std::exchange(gone_deferred_, false) && !connection->came_up()) {
      transport_->OnGone(peer_.id);
    }
    if (connection->came_up()) {
      delay_ = kFirstRetry;
      handshake_timeout_ = kHandshakeTimeout;
    } else {
      TryOtherWay();
    }
    // A peer that has yet to start takes a whole TLS handshake to say so. In a
    // large cluster those would use up the CPU that it needs.
    Retry(/*costly=*/!connection->came_up() && peer_principal_ != nullptr);
  }
  bool IsHeldBack() const { return is_pausing_ && MustWaitForHandshakes(); }
  // The peer has asked for a connection.
  void Hurry() {
    if (!is_pausing_) return;
    delay_ = kFirstRetry;
    Retry();
  }
  // After a reload, opens a new connection if this server's certificate has
  // changed or the peer's is no longer accepted. The old connection, which is
  // returned, works until the new one takes its place; closing it first would
  // cause an election. Null: nothing to do.
  const PeerConnection* ReplaceIfOutdated() {
    if (connection_ == nullptr || !connection_->came_up() ||
        peer_principal_ == nullptr) {
      return nullptr;
    }
    const TlsContext& tls = *transport_->options_.access->tls();
    const uint64_t generation = tls.generation();
    if (std::exchange(tls_generation_, generation) == generation ||
        (tls.texts().certificate == own_certificate_ &&
         tls.CheckNotRevoked(*peer_principal_).ok())) {
      return nullptr;
    }
    replaced_ = std::exchange(connection_, nullptr);
    Open();
    return replaced_;
  }
  // The peer closes the old connection when it accepts the new one, and that
  // may be seen before its hello. It is gone only if the new one fails, too.
  bool DefersGone() {
    gone_deferred_ = replaced_ != nullptr && connection_ != nullptr;
    return gone_deferred_;
  }
  // The connection that the peer had opened has ended.
  void Resume() {
    if (std::exchange(idle_, false)) Retry();
  }
  // For good. Its connection ends; it may be freed.
  void Stop() {
    stopped_ = true;
    transport_->poller_->Cancel(&timer_);
    CloseSocket();
    if (PeerConnection* const old = std::exchange(replaced_, nullptr)) {
      old->End(absl::CancelledError("connection no longer needed"));
    }
    if (connection_ != nullptr) {
      connection_->End(absl::CancelledError("connection no longer needed"));
    }
  }
  // The attempt under way has come to something.
  void OnReady(uint32_t) override {
    if (dialer_.pending()) {
      if (!dialer_.Poll()) return;
      transport_->poller_->Unwatch(watch_, dialer_.fd());
      stream_ = Stream(dialer_.Finish());
      addresses_ = dialer_.others();
      if (!stream_) return TryNext();
      SetTcpOptions(stream_.fd());
      watch_ = transport_->poller_->Watch(stream_.fd(), EPOLLOUT,
                                          shared_from_this());
      timeouts_.Connected(MonotonicTime() - attempt_began_);
      if (MustWaitForHandshakes()) {
        CloseSocket();
        return Retry();
      }
      // A member of group 0 may have a handshake with every server to do.
      LimitAttempt(transport_->IsLarge() ? kLastHandshakeTimeout
                                         : handshake_timeout_);
      if (with_tls_ && !BeginTls()) return;
    }
    if (stream_.has_tls() && !Shake()) return;
    transport_->poller_->Cancel(&timer_);
    transport_->poller_->Unwatch(watch_, stream_.fd());
    watch_ = 0;
    if (stream_.has_tls()) --transport_->handshakes_;
    peer_principal_ = stream_.principal();
    auto connection = std::make_shared<PeerConnection>(
        transport_, std::move(stream_), peer_.id);
    connection_ = connection.get();
    transport_->connections_.insert(connection);
    connection->Open();
  }

 private:
  // On a busy host, many handshakes at once would all time out together.
  bool MustWaitForHandshakes() const {
    return transport_->handshakes_ >= kMaxHandshakes && replaced_ == nullptr &&
           !peer_.in_own_group &&
           transport_->connectors_.size() > kv::kMostServersOfFullMesh;
  }
  bool BeginTls() {
    const iovec magic = {const_cast<char*>(kTlsMagic.data()), kTlsMagic.size()};
    if (stream_.Write({&magic, 1}) != static_cast<ssize_t>(kTlsMagic.size())) {
      TryNext();
      return false;
    }
    const Access& access = *transport_->options_.access;
    tls_generation_ = access.tls()->generation();
    own_certificate_ = access.tls()->texts().certificate;
    stream_.BeginTls(*access.tls(), /*as_server=*/false, access.encrypter());
    ++transport_->handshakes_;
    return true;
  }
  // Whether the handshake is over, and it is a server of the cluster.
  bool Shake() {
    const Stream::Handshake step = stream_.Shake();
    if (step == Stream::Handshake::kReads ||
        step == Stream::Handshake::kWrites) {
      transport_->poller_->Change(
          watch_, stream_.fd(),
          step == Stream::Handshake::kReads ? EPOLLIN : EPOLLOUT);
      return false;
    }
    const absl::Status known = step == Stream::Handshake::kFailed
                                   ? stream_.status()
                                   : transport_->options_.access->Check(
                                         stream_.principal(), Role::kNode);
    if (known.ok()) return true;
    (void)transport_->Refused(
        RefusalReason::kOpening, peer_.id, transport_->Find(peer_.id).get(),
        absl::StrCat(peer_.address, ": ", known.message()));
    TryOtherWay();
    TryNext();
    return false;
  }
  // While a cluster is on its way to TLS, some of its servers do not know it.
  void TryOtherWay() {
    if (transport_->options_.access->mode() == TlsMode::kAllow &&
        replaced_ == nullptr) {
      with_tls_ = !with_tls_;
    }
  }
  void OnAddresses(const absl::StatusOr<AddressResolver::Addresses>& found) {
    if (stopped_) return;
    const std::shared_ptr<PeerLink> link = transport_->Find(peer_.id);
    idle_ = replaced_ == nullptr && link->Connection() != nullptr;
    if (idle_) return;
    addresses_.clear();
    if (found.ok()) addresses_ = *found;
    TryNext();
  }
  void TryNext() {
    const bool costly = stream_ && stream_.has_tls();
    CloseSocket();
    const size_t count = addresses_.size();
    dialer_ = Dialer(peer_.address, std::exchange(addresses_, {}));
    if (!dialer_.pending()) return Retry(costly);
    attempt_began_ = MonotonicTime();
    LimitAttempt(timeouts_.Next() +
                 absl::FromChrono(Dialer::kAttemptDelay) * (count - 1));
    watch_ = transport_->poller_->Watch(dialer_.fd(), EPOLLIN | EPOLLOUT,
                                        shared_from_this());
  }
  void LimitAttempt(absl::Duration timeout) {
    transport_->poller_->Cancel(&timer_);
    timer_ = transport_->poller_->After(timeout, [this] {
      timer_ = {};
      // The timeout has been the pause between two attempts.
      delay_ = kFirstRetry;
      if (stream_.has_tls()) {
        handshake_timeout_ =
            std::min(2 * handshake_timeout_, kLastHandshakeTimeout);
      }
      TryNext();
    });
  }
  void CloseSocket() {
    if (dialer_.pending()) transport_->poller_->Unwatch(watch_, dialer_.fd());
    dialer_ = Dialer();
    if (!stream_) return;
    transport_->poller_->Unwatch(watch_, stream_.fd());
    if (stream_.has_tls()) --transport_->handshakes_;
    stream_ = Stream();
  }
  void Retry(bool costly = false) {
    transport_->poller_->Cancel(&timer_);
    if (stopped_) return;
    if (replaced_ != nullptr) {
      // The old connection stays, and the next reload tries again.
      connection_ = std::exchange(replaced_, nullptr);
      own_certificate_.clear();
      return;
    }
    const absl::Duration least =
        costly && transport_->IsLarge() ? kCostlyRetry : absl::ZeroDuration();
    const absl::Duration delay =
        std::max(delay_, least) * absl::Uniform(transport_->random_, 0.8, 1.2);
    // So the attempts per second have a bound, however many peers are down.
    constexpr size_t kPeersPerStep = 32;
    delay_ = std::min(
        2 * delay_,
        kLastRetry * (1 + transport_->connectors_.size() / kPeersPerStep));
    is_pausing_ = true;
    timer_ = transport_->poller_->After(delay, [this] {
      timer_ = {};
      is_pausing_ = false;
      Open();
    });
  }

  TcpTransport* const transport_;
  const Peer peer_;
  AddressResolver::Addresses addresses_;  // that are left to try
  Dialer dialer_;
  Stream stream_;  // on the way
  bool with_tls_;
  bool is_pausing_ = false;
  Poller::WatchId watch_ = 0;
  Poller::TimerId timer_;
  PeerConnection* connection_ = nullptr;
  PeerConnection* replaced_ = nullptr;  // see ReplaceIfOutdated()
  bool gone_deferred_ = false;
  // Of the last handshake.
  uint64_t tls_generation_ = 0;
  std::string own_certificate_;
  Caller peer_principal_;
  bool idle_ = false;  // the peer has opened the connection
  bool stopped_ = false;
  absl::Duration handshake_timeout_ = kHandshakeTimeout;
  absl::Duration delay_ = kFirstRetry;
  ConnectTimeouts timeouts_;
  absl::Time attempt_began_;
};

TcpTransport::TcpTransport(Poller* poller, std::atomic<uint64_t>* map_epoch,
                           Options options)
    : poller_(poller), map_epoch_(map_epoch), options_(std::move(options)) {
  last_logged_.fill(absl::InfinitePast());
}

TcpTransport::~TcpTransport() = default;

void TcpTransport::Start(PeerHandler* handler, const std::vector<Peer>& peers) {
  {
    const std::lock_guard lock(mutex_);
    mapped_peers_ = peers;
    for (const Peer& peer : peers) Know(peer);
  }
  handler_.store(handler);
  poller_->Post([this] {
    UpdateConnectors();
    LookForSilent();
  });
  started_.store(true);
}

void TcpTransport::SetPeers(std::vector<Peer> peers) {
  if (!started_.load()) return;
  {
    const std::lock_guard lock(mutex_);
    mapped_peers_ = std::move(peers);
  }
  poller_->Post([this] { ApplyPeers(); });
}

void TcpTransport::ApplyPeers() {
  std::vector<Peer> peers;
  std::vector<raft::NodeId> gone;
  {
    const std::lock_guard lock(mutex_);
    peers = mapped_peers_;
    for (Peer& peer : peers) {
      const auto move = moves_.find(peer.id);
      if (move == moves_.end()) continue;
      if (move->second.from == peer.address) {
        peer.address = move->second.to;
      } else {
        moves_.erase(move);  // the map has caught up
      }
    }
    absl::flat_hash_map<raft::NodeId, const Peer*> wanted;
    for (const Peer& peer : peers) wanted[peer.id] = &peer;
    for (const auto& [id, known] : peers_) {
      auto it = wanted.find(id);
      if (it == wanted.end() || it->second->connect != known.connect ||
          it->second->address != known.link->address()) {
        gone.push_back(id);
      }
    }
  }
  for (raft::NodeId id : gone) RemovePeer(id);
  {
    const std::lock_guard lock(mutex_);
    for (const Peer& peer : peers) {
      if (!peers_.contains(peer.id)) Know(peer);
    }
  }
  UpdateConnectors();
}

void TcpTransport::Know(const Peer& peer) {
  if (peer.id == options_.self) return;
  peers_[peer.id] = {std::make_shared<PeerLink>(peer.id, peer.address),
                     peer.connect, peer.in_own_group};
}

void TcpTransport::SetNeighbors(
    std::optional<std::vector<raft::NodeId>> peers) {
  {
    const std::lock_guard lock(mutex_);
    neighbors_ = std::move(peers);
  }
  poller_->Post([this] { UpdateConnectors(); });
}

bool TcpTransport::IsNeighbor(raft::NodeId id) const {
  return !neighbors_ || std::ranges::binary_search(*neighbors_, id);
}

void TcpTransport::UpdateConnectors() {
  if (handler_.load() == nullptr) return;
  std::vector<Peer> added;
  std::vector<raft::NodeId> removed;
  {
    const std::lock_guard lock(mutex_);
    for (const auto& [id, known] : peers_) {
      const bool wanted = known.connect && IsNeighbor(id);
      if (connectors_.contains(id)) {
        if (!wanted) removed.push_back(id);
      } else if (wanted && (neighbors_ || id > options_.self)) {
        added.push_back({id, known.link->address(), true, known.in_own_group});
      }
    }
  }
  for (const raft::NodeId id : removed) StopConnector(id);
  for (const Peer& peer : added) {
    auto connector = std::make_shared<Connector>(this, peer);
    connectors_[peer.id] = connector;
    connector->Open();
  }
}

bool TcpTransport::IsLarge() const {
  const std::lock_guard lock(mutex_);
  return peers_.size() > kv::kMostServersOfFullMesh;
}

void TcpTransport::StopConnector(raft::NodeId id) {
  if (const auto node = connectors_.extract(id)) node.mapped()->Stop();
}

void TcpTransport::RemovePeer(raft::NodeId id) {
  std::shared_ptr<PeerLink> link;
  {
    const std::lock_guard lock(mutex_);
    auto it = peers_.find(id);
    link = std::move(it->second.link);
    peers_.erase(it);
  }
  StopConnector(id);
  const std::shared_ptr<PeerConnection> connection = link->Connection();
  if (connection != nullptr) {
    connection->End(absl::CancelledError("connection no longer needed"));
  }
}

void TcpTransport::Stop() {
  resolver_.Stop();
  stopping_ = true;
  for (auto& [id, connector] : connectors_) connector->Stop();
  const auto connections = std::exchange(connections_, {});
  for (const std::shared_ptr<PeerConnection>& connection : connections) {
    connection->End(absl::CancelledError("the server is shutting down"));
  }
  connectors_.clear();
  arrived_.clear();
}

void TcpTransport::Accept(Stream stream, const PeerIdentity& identity) {
  if (handler_.load() == nullptr) return;
  auto connection =
      std::make_shared<PeerConnection>(this, std::move(stream), raft::NodeId());
  connections_.insert(connection);
  connection->Accept(identity);
}

void TcpTransport::RefuseOpening(int fd, const absl::Status& why) {
  const absl::Status refused =
      Refused(RefusalReason::kOpening, raft::NodeId(), nullptr,
              absl::StrCat("invalid peer handshake: ", why.message()));
  const std::string frame =
      EncodeFrame({FrameType::kRefusal, map_epoch_->load(), refused.message()});
  (void)!send(fd, frame.data(), frame.size(), MSG_NOSIGNAL | MSG_DONTWAIT);
}

bool TcpTransport::ComesFromPeer(int fd) const {
  return std::any_of(connections_.begin(), connections_.end(),
                     [fd](const std::shared_ptr<PeerConnection>& connection) {
                       return connection->came_up() &&
                              ComeFromOneHost(fd, connection->fd());
                     });
}

void TcpTransport::LookForSilent() {
  const uint64_t now = Poller::NowNanos();
  // These have until the next look to be replaced before they are checked.
  absl::flat_hash_set<const PeerConnection*> replaced;
  for (const auto& [id, connector] : connectors_) {
    replaced.insert(connector->ReplaceIfOutdated());
  }
  const std::vector<std::shared_ptr<PeerConnection>> connections(
      connections_.begin(), connections_.end());
  for (const auto& connection : connections) {
    if (!replaced.contains(connection.get())) connection->CheckTime(now);
  }
  ExpireMoves();
  poller_->After(kLookInterval, [this] { LookForSilent(); });
}

void TcpTransport::EndTurn() {
  for (auto& [from, messages] : arrived_) {
    handler_.load()->OnPeerMessages(from, std::move(messages));
  }
  arrived_.clear();
  for (raft::NodeId peer : gone_) {
    // The end of a replaced connection may be seen before its successor.
    if (!Connected(peer)) handler_.load()->OnPeerGone(peer);
  }
  gone_.clear();
}

void TcpTransport::AddMessages(raft::NodeId from,
                               std::vector<GroupMessage> messages) {
  arrived_.emplace_back(from, std::move(messages));
}

void TcpTransport::OnNodeMessage(raft::NodeId from, NodeMessage message) {
  handler_.load()->OnNodeMessage(from, std::move(message));
}

void TcpTransport::OnEpoch(raft::NodeId from, uint64_t map_epoch) {
  handler_.load()->OnPeerEpoch(from, map_epoch);
}

void TcpTransport::OnLevel(raft::NodeId from, uint32_t feature_level) {
  handler_.load()->OnPeerLevel(from, feature_level);
}

void TcpTransport::OnGone(raft::NodeId from) {
  const auto it = connectors_.find(from);
  if (stopping_ || (it != connectors_.end() && it->second->DefersGone()))
    return;
  if (it != connectors_.end()) it->second->Resume();
  gone_.push_back(from);
}

void TcpTransport::OnEnded(PeerConnection* connection,
                           const absl::Status& status) {
  const raft::NodeId peer = connection->expected();
  const std::shared_ptr<PeerConnection> self = connection->shared_from_this();
  connections_.erase(self);
  if (!peer || stopping_) return;
  LogDebug("connection to ", peer, " ended: ", status.message());
  if (status.message() == kNotAtItsAddress &&
      !std::exchange(warned_of_address_, true)) {
    LogWarn(EventType::kSecurity, "server ", peer,
            " rejects this one: ", status.message(),
            ". If this server has moved, correct its DNS record; if it is a "
            "copy, stop it");
  }
  if (auto it = connectors_.find(peer); it != connectors_.end()) {
    const std::shared_ptr<Connector> connector = it->second;
    connector->OnEnded(connection);
  }
}

std::shared_ptr<PeerLink> TcpTransport::Find(raft::NodeId id) const {
  const std::lock_guard lock(mutex_);
  auto it = peers_.find(id);
  return it != peers_.end() ? it->second.link : nullptr;
}

void TcpTransport::Send(raft::NodeId to, std::vector<GroupMessage> messages) {
  const std::shared_ptr<PeerLink> link = Find(to);
  if (link == nullptr) return;
  link->Send(std::move(messages));
}

void TcpTransport::SendToNode(raft::NodeId to, NodeMessage message) {
  const std::shared_ptr<PeerLink> link = Find(to);
  if (link == nullptr) return;
  link->SendToNode(std::move(message));
}

bool TcpTransport::Connected(raft::NodeId peer) const {
  const std::shared_ptr<PeerLink> link = Find(peer);
  return link != nullptr && link->Connected();
}

std::string TcpTransport::RemoteHost(raft::NodeId peer) const {
  const std::shared_ptr<PeerLink> link = Find(peer);
  return link != nullptr ? link->State().remote_host : "";
}

void TcpTransport::SetMapEpoch(uint64_t epoch) {
  std::atomic<uint64_t>& newest = *map_epoch_;
  uint64_t known = newest.load();
  do {
    if (known >= epoch) return;
  } while (!newest.compare_exchange_weak(known, epoch));
  std::vector<std::shared_ptr<PeerLink>> links;
  {
    const std::lock_guard lock(mutex_);
    for (const auto& [id, known_peer] : peers_) {
      links.push_back(known_peer.link);
    }
  }
  for (const std::shared_ptr<PeerLink>& link : links) link->Announce();
}

std::vector<PeerState> TcpTransport::States() const {
  std::vector<PeerState> states;
  {
    const std::lock_guard lock(mutex_);
    for (const auto& [id, known] : peers_) {
      if (known.connect && (IsNeighbor(id) || known.link->Connected())) {
        states.push_back(known.link->State());
      }
    }
  }
  std::sort(states.begin(), states.end(),
            [](const PeerState& a, const PeerState& b) { return a.id < b.id; });
  return states;
}

std::array<uint64_t, kRefusalReasons> TcpTransport::refusals() const {
  std::array<uint64_t, kRefusalReasons> counts;
  for (int i = 0; i < kRefusalReasons; ++i) counts[i] = refusals_[i].load();
  return counts;
}

PeerIdentity TcpTransport::OwnIdentity() const {
  return {options_.cluster_id, options_.self, raft::NodeId(),
          options_.incarnation};
}

absl::StatusOr<std::shared_ptr<PeerLink>> TcpTransport::Admit(
    const PeerIdentity& identity, raft::NodeId expected,
    absl::string_view remote_host) {
  std::shared_ptr<PeerLink> link = Find(identity.from);
  // The cluster map has no address for a stranger.
  const std::string sender = absl::StrCat(
      ServerNameAndId(identity.from),
      link == nullptr ? absl::StrCat(" on host ", remote_host) : "");
  if (identity.cluster_id != options_.cluster_id) {
    options_.strangers->Note(
        std::string(remote_host),
        "belongs to another cluster, " + FormatId(identity.cluster_id));
  }
  absl::Status status = CheckAim(identity, sender, link.get());
  if (!status.ok()) return status;
  if (expected && identity.from != expected) {
    return Refused(RefusalReason::kSender, identity.from, link.get(),
                   absl::StrCat("expected ", ServerNameAndId(expected),
                                ", but ", sender, " responded"));
  }
  if (link == nullptr) {
    return Refused(
        RefusalReason::kSender, identity.from, nullptr,
        absl::StrCat(sender, " may not open a connection: not in the map of ",
                     ServerNameAndId(options_.self)));
  }
  if (!expected && identity.from > options_.self &&
      connectors_.contains(identity.from) &&
      !connectors_.at(identity.from)->IsHeldBack()) {
    connectors_.at(identity.from)->Hurry();
    return absl::FailedPreconditionError(
        absl::StrCat(sender, " may not open a connection, because ",
                     ServerNameAndId(options_.self), " opens it"));
  }
  status = CheckIncarnation(identity, link.get());
  if (status.ok()) {
    if (expected) link->at_its_address = true;
    return link;
  }
  options_.strangers->Note(std::string(remote_host),
                           absl::StrCat("claims to be ", link->address(),
                                        ", but has another data directory"));
  return status;
}

void TcpTransport::FindTarget(const PeerLink& link, bool with_tls,
                              absl::AnyInvocable<void(ProbeTarget)> done) {
  ProbeTarget target{.tls = with_tls ? options_.access->tls() : nullptr,
                     .cluster_id = options_.cluster_id,
                     .node = link.id(),
                     .name = link.address()};
  resolver_.Resolve(
      link.address(),
      [poller = poller_, target = std::move(target), done = std::move(done)](
          absl::StatusOr<AddressResolver::Addresses> found) mutable {
        if (found.ok()) target.addresses = *std::move(found);
        poller->Post(
            [target = std::move(target), done = std::move(done)]() mutable {
              done(std::move(target));
            });
      });
}

bool TcpTransport::Verify(std::shared_ptr<PeerConnection> connection) {
  const std::shared_ptr<PeerLink> link = connection->claimed();
  if (!NeedsProbe({connection->process()}, link->process) &&
      Find(link->id()) == link)
    return true;
  const std::string host = RemoteHostOf(connection->fd());
  CheckProcess(
      link, connection->process(), host, connection->has_tls(),
      [this, connection, link, host](const absl::Status& found) {
        if (Find(link->id()) != link) {
          return connection->End(
              absl::CancelledError("connection no longer needed"));
        }
        if (found.ok()) {
          options_.strangers->Forget(host);
          return connection->Resume();
        }
        // It would call again at once. A member that has moved does so later.
        poller_->After(kLookInterval, [connection] {
          connection->Reject(absl::FailedPreconditionError(kNotAtItsAddress));
        });
      });
  return false;
}

void TcpTransport::CheckProcess(std::shared_ptr<PeerLink> link,
                                uint64_t process, std::string host,
                                bool with_tls, ProbeDone done) {
  FindTarget(*link, with_tls,
             [=, this, done = std::move(done)](ProbeTarget target) mutable {
               target.process = process;
               const bool on_members_host = std::ranges::any_of(
                   target.addresses, [&](const SocketAddress& address) {
                     return NumericHost(address.storage) == host;
                   });
               if (!link->Connected()) link->at_its_address = on_members_host;
               if (!NeedsProbe({process, on_members_host}, link->process))
                 return done(absl::OkStatus());
               ProbeHello(
                   poller_, std::move(target),
                   [=, this,
                    done = std::move(done)](const absl::Status& found) mutable {
                     if (!found.ok()) {
                       options_.strangers->Note(
                           host,
                           absl::StrCat("claims to be ", link->address(),
                                        ", but is not found at that address (",
                                        found.message(), ")"));
                     }
                     done(found);
                   });
             });
}

void TcpTransport::CheckOffer(std::string address, uint64_t process,
                              std::string host) {
  poller_->Post([this, address = std::move(address), process,
                 host = std::move(host)] {
    std::shared_ptr<PeerLink> link;
    {
      const std::lock_guard lock(mutex_);
      for (const auto& [id, known] : peers_) {
        if (known.link->address() == address) link = known.link;
      }
    }
    // Without a connection to the member, the caller may be the member itself,
    // whose name does not lead to it yet.
    const auto connection = link == nullptr ? nullptr : link->Connection();
    if (connection == nullptr || !checking_offers_.insert(link->id()).second)
      return;
    CheckProcess(link, process, host, connection->has_tls(),
                 [this, id = link->id()](const absl::Status&) {
                   checking_offers_.erase(id);
                 });
  });
}

bool TcpTransport::FollowMove(raft::NodeId peer, std::string from,
                              std::string to, uint64_t process) {
  Move move = {std::move(from), std::move(to), MonotonicTime()};
  {
    const std::lock_guard lock(mutex_);
    const auto known = moves_.find(peer);
    if (known != moves_.end() && known->second.to == move.to) {
      known->second.announced = move.announced;
      return true;
    }
  }
  poller_->Post([this, peer, move = std::move(move), process] {
    CheckMove(peer, move, process);
  });
  return false;
}

void TcpTransport::CheckMove(raft::NodeId peer, Move move, uint64_t process) {
  const auto may_move = [this, peer, process] {
    const std::shared_ptr<PeerLink> link = Find(peer);
    return link != nullptr &&
           MayMove(process, link->Connected() ? link->process : 0);
  };
  if (!may_move() || !checking_moves_.insert(peer).second) return;
  const auto follow = [=, this](const absl::Status& found) {
    checking_moves_.erase(peer);
    if (!found.ok() || !may_move()) return;
    LogInfo(EventType::kMembership, "server ", peer, " is now at ", move.to);
    {
      const std::lock_guard lock(mutex_);
      moves_[peer] = {move.from, move.to, MonotonicTime()};
    }
    ApplyPeers();
  };
  FindTarget(PeerLink(peer, move.to), options_.access->mode() != TlsMode::kOff,
             [this, process, follow](ProbeTarget target) {
               target.process = process;
               ProbeHello(poller_, std::move(target), follow);
             });
}

void TcpTransport::ExpireMoves() {
  {
    const std::lock_guard lock(mutex_);
    const auto has_expired = [this](const auto& item) {
      const auto known = peers_.find(item.first);
      return MonotonicTime() - item.second.announced > kMoveLease &&
             (known == peers_.end() || !known->second.link->Connected());
    };
    if (absl::erase_if(moves_, has_expired) == 0) return;
  }
  ApplyPeers();
}

std::string TcpTransport::AddressOf(raft::NodeId peer) const {
  const std::shared_ptr<PeerLink> link = Find(peer);
  return link != nullptr ? link->address() : "";
}

bool TcpTransport::IsCongested(raft::NodeId peer, bool slightly) const {
  const std::shared_ptr<PeerLink> link = Find(peer);
  const auto connection = link == nullptr ? nullptr : link->Connection();
  return connection != nullptr && connection->IsCongested(slightly);
}

void TcpTransport::Reset(raft::NodeId peer) {
  poller_->Post([this, peer] {
    const std::shared_ptr<PeerLink> link = Find(peer);
    const auto connection = link == nullptr ? nullptr : link->Connection();
    if (connection == nullptr) return;
    ResetOnClose(connection->fd());
    connection->End(absl::AbortedError("its backlog would delay an election"));
  });
}

void TcpTransport::Probe(raft::NodeId peer, ProbeDone done) {
  poller_->Post([this, peer, done = std::move(done)]() mutable {
    const std::shared_ptr<PeerLink> link = Find(peer);
    const auto connection = link == nullptr ? nullptr : link->Connection();
    if (connection == nullptr)
      return done(absl::UnavailableError("not connected"));
    FindTarget(*link, connection->has_tls(),
               [this, process = link->process,
                done = std::move(done)](ProbeTarget target) mutable {
                 target.process = process;
                 ProbeHello(poller_, std::move(target), std::move(done));
               });
  });
}

absl::Status TcpTransport::CheckCaller(const PeerIdentity& identity) {
  std::shared_ptr<PeerLink> link;
  bool wanted = false;
  {
    const std::lock_guard lock(mutex_);
    auto it = peers_.find(identity.from);
    if (it != peers_.end()) {
      link = it->second.link;
      wanted = it->second.connect;
    }
  }
  absl::Status status =
      CheckAim(identity, ServerNameAndId(identity.from), link.get());
  if (!status.ok()) return status;
  if (link == nullptr) {
    return absl::UnavailableError(
        Refused(RefusalReason::kSender, identity.from, nullptr,
                absl::StrCat(ServerNameAndId(identity.from),
                             " is not in the map of ",
                             ServerNameAndId(options_.self)))
            .message());
  }
  if (!wanted) {
    return Refused(
        RefusalReason::kSender, identity.from, link.get(),
        absl::StrCat(ServerNameAndId(identity.from), " has left the cluster"));
  }
  return CheckIncarnation(identity, link.get());
}

absl::Status TcpTransport::CheckAim(const PeerIdentity& identity,
                                    absl::string_view sender, PeerLink* link) {
  if (identity.cluster_id != options_.cluster_id) {
    return Refused(RefusalReason::kCluster, identity.from, link,
                   absl::StrCat(sender, " belongs to cluster ",
                                FormatId(identity.cluster_id), ", ",
                                ServerNameAndId(options_.self), " to cluster ",
                                FormatId(options_.cluster_id)));
  }
  if (identity.to != options_.self) {
    return Refused(
        RefusalReason::kReceiver, identity.from, link,
        absl::StrCat(sender, " tried to reach ", ServerNameAndId(identity.to),
                     ", but this is ", ServerNameAndId(options_.self)));
  }
  return absl::OkStatus();
}

absl::Status TcpTransport::CheckIncarnation(const PeerIdentity& identity,
                                            PeerLink* link) {
  const absl::Status known =
      options_.check_peer(identity.from, identity.incarnation);
  if (known.ok()) return known;
  return Refused(RefusalReason::kIncarnation, identity.from, link,
                 std::string(known.message()));
}

absl::Status TcpTransport::Refused(RefusalReason reason, raft::NodeId peer,
                                   PeerLink* link, std::string message) {
  const size_t i = static_cast<size_t>(reason);
  const uint64_t count = ++refusals_[i];
  if (link != nullptr) ++link->refused;
  const absl::Time now = MonotonicTime();
  const std::lock_guard lock(log_mutex_);
  if (now - last_logged_[i] >= kRefusalLogInterval || now < last_logged_[i]) {
    last_logged_[i] = now;
    // A node that has just joined is a stranger until the map comes.
    const bool expected = reason == RefusalReason::kSender;
    LogRecord line;
    line.Add(expected ? EventType::kMembership : EventType::kSecurity,
             "peer rejected: ", message, " (", count,
             " so far for this reason)");
    if (peer) line.Add(LogField("peer", ServerName(peer)));
    line.Write(expected ? LogLevel::kInfo : LogLevel::kWarn);
  }
  return absl::FailedPreconditionError(message);
}

}  // namespace kv739::server

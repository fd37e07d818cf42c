#include "client/link/server_link.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/epoll.h>
#include <sys/socket.h>

#include <cerrno>
#include <cstring>
#include <utility>

#include "absl/strings/str_cat.h"
#include "client/link/frame_codec.h"
#include "client/link/send_gate.h"
#include "client/link/wire.h"
#include "client/runtime/now.h"
#include "kv/cluster/cluster_file.h"
#include "kv/net/dialer.h"
#include "kv/net/frame.h"
#include "kv/net/frame_writer.h"
#include "kv739/v1/kv.pb.h"
#include "kv739/version.h"

namespace kv739::client {
namespace {

constexpr int kConnectTimeoutMs = 1000;
constexpr Instant kConnectTimeout = kConnectTimeoutMs * kMillisecond;
// Repeating a slow TLS handshake would add to the load that slows it. So it
// continues for this many timeouts, each of which only sends requests
// elsewhere.
constexpr int kMaxHandshakeTimeouts = 8;
constexpr Instant kSpareLifetime = 500 * kMillisecond;
// How long a connection that is being replaced waits for its answers.
constexpr Instant kDrainTimeout = 500 * kMillisecond;
// Reads of one event.
constexpr int kReads = 16;
// Buffers that were larger are not kept for the next message.
constexpr size_t kMaxKeptBytes = 2 << 20;
// Once this much has been read, callers get their results before more is read.
constexpr size_t kMaxReadBytes = 256 << 10;
// Of a host that is gone: it is asked when nothing was said for so long, and
// given up when it takes nothing for so long.
constexpr int kAskAfterSeconds = 10;
constexpr int kMaxUntakenMs = 10'000;
constexpr char kEnded[] = "the connection was closed";

void Set(int fd, int level, int option, int value) {
  (void)setsockopt(fd, level, option, &value, sizeof value);
}

void SetOptions(int fd) {
  Set(fd, IPPROTO_TCP, TCP_NODELAY, 1);
  Set(fd, IPPROTO_TCP, TCP_USER_TIMEOUT, kMaxUntakenMs);
  Set(fd, IPPROTO_TCP, TCP_KEEPIDLE, kAskAfterSeconds);
  Set(fd, IPPROTO_TCP, TCP_KEEPINTVL, 1);
  Set(fd, SOL_SOCKET, SO_KEEPALIVE, 1);
}

std::string Opening(const std::string& token, bool uncounted,
                    std::optional<raft::GroupId> group) {
  v1::ClientHello hello;
  if (group) hello.add_groups(group->value());
  if (!token.empty()) hello.set_token(token);
  hello.set_uncounted(uncounted);
  hello.set_feature_level(kv::kFeatureLevel);
  hello.set_program(absl::StrCat("lib739kv ", kVersion));
  const std::string payload = hello.SerializeAsString();
  return absl::StrCat(kClientMagic,
                      EncodeFrame({FrameType::kHello, 0, payload}));
}

}  // namespace

struct ServerLink::Connection : SendGate {
  // Returns false if it has passed that state, because it was closed meanwhile.
  bool Enter(State later, Instant until) {
    if (state > later) return false;
    state = later;
    deadline = until;
    return true;
  }
  void Need() {
    used = true;
    if (state == kOpen) deadline = kNever;
    if (state <= kOpen) spare = false;
  }
  // Returns whether the caller may send. If not, another thread sends later, or
  // the owner hears that the connection has ended.
  bool BeginWriting(bool hold, size_t waiting) {
    more |= writing;
    if (writing || state != kOpen) return false;
    held = hold && Full(waiting);
    writing = !held;
    return writing;
  }
  bool IsIdle() const { return out_operations == 0 && !writing; }

  // Guarded by the link's mutex.
  State state = kResolving;
  Instant deadline = kNever;  // of that state
  bool spare = false;         // nothing needs it
  bool used = true;           // since the last CloseIfUnused()
  bool taking = false;        // one thread takes what has come
  bool keeps = false;  // `writer` has a rest that the socket did not take
  int timeouts = 0;    // of its TLS handshake
  int watched = -1;    // the dialer's descriptor, and then the stream's
  uint64_t tls_generation = 0;  // of the TlsContext at the handshake; 0: no TLS
  // Set by Close().
  State closed_in = kResolving;
  LinkFailure failure = LinkFailure::kLost;
  std::string why;

  // Of the thread that connects, then only read.
  ServerHealth health;  // when the attempt began
  Dialer dialer;
  std::string peer;  // the IP address that has accepted it
  Stream stream;

  // Of the thread that takes.
  FrameParser parser{kMaxFirstPayload};
  std::optional<raft::GroupId> group;  // whose leader the hello asks for
  std::string server_name;
  uint32_t server_level = 0;  // set before the connection is open

  // Of the thread that sends.
  FrameWriter writer{kMaxKeptBytes};
};

// What was read, for those who are told of it.
struct ServerLink::Arrived {
  bool greeted = false;
  kv::ClusterIdentity cluster;
  std::string leader;
  bool has_results = false;
  std::vector<kv::Result> answers;
  uint64_t map_epoch = 0;
  bool has_map = false;
  std::unique_ptr<kv::ClusterMap> map;
  absl::Status status;
  bool before_hello = false;  // of `status`
};

ServerLink::ServerLink(NodeIndex node, std::string address, Owner* owner,
                       SocketLoop* loop, AddressResolver* resolver,
                       const Security* security)
    : node_(node),
      address_(std::move(address)),
      owner_(owner),
      loop_(loop),
      resolver_(resolver),
      security_(security),
      with_tls_(security->tls != nullptr) {}

ServerLink::~ServerLink() = default;

// ---- sending ----

void ServerLink::Pump(bool hold) {
  while (true) {
    const size_t waiting = hold ? owner_->Waiting(node_) : 0;
    ConnectionPtr connection;
    std::unique_lock lock(mutex_);
    if (stopped_) return;
    if (!has_connection_) {
      connection = NewConnection();
      lock.unlock();
      return Connect(connection);
    }
    if (connection_ == nullptr) return;
    if (waiting > 0 || asks_map_) connection_->Need();
    if (!connection_->BeginWriting(hold, waiting)) return;
    const bool ask_map = std::exchange(asks_map_, false);
    connection = connection_;
    lock.unlock();
    if (!SendBatch(connection.get(), ask_map)) return;
  }
}

bool ServerLink::SendBatch(Connection* connection, bool ask_map) {
  bool sent = !ask_map || Send(connection, FrameType::kAskMap);
  std::vector<Outgoing> batch =
      sent ? owner_->TakeBatch(node_) : std::vector<Outgoing>();
  const bool took_any = !batch.empty();
  if (std::vector<kv::Result> unsupported =
          RemoveUnsupported(connection->server_level, &batch);
      !unsupported.empty()) {
    owner_->OnAnswers(node_, std::move(unsupported), 0);
  }
  if (!batch.empty()) {
    {
      const std::lock_guard lock(mutex_);
      connection->Need();
      connection->OnSent(batch);
    }
    uint8_t flags = 0;
    for (const Outgoing& out : batch) flags |= out.flags;
    EncodeOperations(batch, Now(), connection->writer.payload()->own());
    sent = Send(connection, FrameType::kRequests, flags);
  }
  if (took_any) owner_->OnSent();
  if (!sent) return false;  // SendRest() continues
  const std::lock_guard lock(mutex_);
  connection->writing = false;
  return std::exchange(connection->more, false) || took_any;
}

bool ServerLink::Send(Connection* connection, FrameType type, uint8_t flags) {
  switch (connection->writer.Send(&connection->stream, type, flags)) {
    case FrameWriter::Sent::kAll:
      return true;
    case FrameWriter::Sent::kBroken:
      Close(connection, strerror(errno));
      return false;
    case FrameWriter::Sent::kPart:
      break;
  }
  const std::lock_guard lock(mutex_);
  connection->keeps = true;
  loop_->Change(connection->stream.fd(), EPOLLIN | EPOLLOUT, this);
  return false;
}

void ServerLink::SendRest(Connection* connection) {
  {
    const std::lock_guard lock(mutex_);
    if (!connection->keeps) return;
  }
  // Nobody else sends meanwhile. Read() finds out what is broken.
  if (connection->writer.GoOn(&connection->stream) != FrameWriter::Sent::kAll) {
    return;
  }
  {
    const std::lock_guard lock(mutex_);
    connection->keeps = false;
    connection->writing = false;
    connection->more = false;
    loop_->Change(connection->stream.fd(), EPOLLIN, this);
  }
  Pump();
}

void ServerLink::Tick(Instant now) {
  const ConnectionPtr connection = Current();
  if (connection != nullptr) CheckDeadline(connection.get(), now);
  bool held = false;
  bool map_late = false;
  {
    const std::lock_guard lock(mutex_);
    held = connection_ != nullptr && connection_->held;
    map_late = now >= map_by_;
    if (map_late) map_by_ = kNever;
  }
  if (map_late) owner_->OnMap(nullptr, "");
  if (held) Pump(false);
}

void ServerLink::CheckDeadline(Connection* connection, Instant now) {
  auto state = kClosed;
  int timeouts = 0;
  {
    const std::lock_guard lock(mutex_);
    const bool has_tls = connection->tls_generation != 0;
    if (connection->state == kOpen && has_tls &&
        connection->tls_generation != security_->tls->generation()) {
      connection->Enter(kDraining, now + kDrainTimeout);
    }
    state = connection->state;
    const bool drained =
        state == kDraining && connection->IsIdle() && map_by_ == kNever;
    if ((now < connection->deadline && !drained) || state == kClosed ||
        std::exchange(connection->taking, true)) {
      return;
    }
    if (state == kOpen) connection->state = kDraining;  // Only a spare expires.
    if (state < kOpen && has_tls && !connection->health.rejected()) {
      timeouts = ++connection->timeouts;
      connection->deadline = now + kConnectTimeout;
    }
  }
  const std::string silence =
      absl::StrCat("no response within ",
                   kConnectTimeoutMs *
                       (timeouts > 0 ? timeouts : connection->health.backoff()),
                   " ms");
  if (state == kConnecting) {
    Close(connection,
          absl::StrCat("no connection within ", kConnectTimeoutMs, " ms"));
  } else if (state >= kOpen) {
    Close(connection,
          state == kOpen ? kEnded : "the connection is being replaced");
  } else if (timeouts == 0) {
    Close(connection, silence, LinkFailure::kSilent);
  } else if (timeouts < kMaxHandshakeTimeouts) {
    // Nothing was sent on it, and `taking` keeps it from opening meanwhile.
    owner_->OnFailure(node_, LinkFailure::kSlowHandshake, silence);
  } else {
    Close(connection, silence);
  }
  const std::lock_guard lock(mutex_);
  connection->taking = false;
}

// ---- the map ----

void ServerLink::AskMap(Instant now) {
  {
    const std::lock_guard lock(mutex_);
    if (stopped_) return;
    asks_map_ = true;
    map_by_ = now + kMapTimeout;
  }
  Pump(false);
}

// ---- the beginning ----

ServerLink::ConnectionPtr ServerLink::NewConnection() {
  connection_ = ConnectionPtr(new Connection, [this](Connection* ended) {
    OnEnded(std::unique_ptr<Connection>(ended));
  });
  has_connection_ = true;
  return connection_;
}

ServerLink::ConnectionPtr ServerLink::Current() {
  const std::lock_guard lock(mutex_);
  return connection_;
}

void ServerLink::ConnectAhead() {
  ConnectionPtr connection;
  {
    const std::lock_guard lock(mutex_);
    if (stopped_ || has_connection_) return;
    connection = NewConnection();
    connection->spare = true;
  }
  Connect(connection);
}

void ServerLink::Connect(const ConnectionPtr& connection) {
  connection->health = owner_->Health(node_);
  if (const Instant now = Now(); connection->health.IsPaused(now)) {
    const std::lock_guard lock(mutex_);
    connection->Enter(kPaused, now);
    return loop_->Wake();
  }
  resolver_->Resolve(
      address_,
      [this, connection](absl::StatusOr<AddressResolver::Addresses> addresses) {
        if (!addresses.ok()) {
          return Close(connection.get(), addresses.status().message());
        }
        Dial(connection.get(), *std::move(addresses));
      });
}

void ServerLink::Dial(Connection* connection,
                      AddressResolver::Addresses addresses) {
  std::unique_lock lock(mutex_);
  const std::string avoided = std::exchange(avoided_, "");
  lock.unlock();
  Dialer dialer(address_, std::move(addresses), avoided);
  if (!dialer.pending()) return Close(connection, strerror(dialer.error()));
  lock.lock();
  if (!connection->Enter(kConnecting, Now() + kConnectTimeout)) return;
  connection->dialer = std::move(dialer);
  connection->watched = connection->dialer.fd();
  loop_->Watch(connection->watched, EPOLLIN | EPOLLOUT, this);
}

void ServerLink::OnConnected(Connection* connection) {
  if (!connection->dialer.Poll()) return;
  {
    const std::lock_guard lock(mutex_);
    if (connection->state == kClosed) return;
    loop_->Unwatch(std::exchange(connection->watched, -1));
  }
  Socket socket = connection->dialer.Finish();
  if (!socket) return Close(connection, strerror(connection->dialer.error()));
  SetOptions(socket.fd());
  std::string peer = PeerAddress(socket.fd());
  bool with_tls = false;
  {
    const std::lock_guard lock(mutex_);
    if (connection->state == kClosed) return;
    connection->peer = std::move(peer);
    connection->watched = socket.fd();
    connection->stream = Stream(std::move(socket));
    loop_->Watch(connection->watched, EPOLLIN, this);
    with_tls = with_tls_;
    if (with_tls) connection->tls_generation = security_->tls->generation();
    connection->Enter(with_tls ? kSecuring : kGreeting,
                      connection->deadline +
                          kConnectTimeout * (connection->health.backoff() - 1));
  }
  if (!with_tls) return Greet(connection);
  owner_->OnHandshake(node_);
  // A socket that is new takes it.
  const iovec magic = {const_cast<char*>(kTlsMagic.data()), kTlsMagic.size()};
  connection->stream.Write({&magic, 1});
  connection->stream.BeginTls(*security_->tls, /*as_server=*/false);
  Secure(connection);
}

void ServerLink::Secure(Connection* connection) {
  const Stream::Handshake step = connection->stream.Shake();
  if (step == Stream::Handshake::kReads || step == Stream::Handshake::kWrites) {
    return loop_->Change(connection->stream.fd(),
                         step == Stream::Handshake::kReads ? EPOLLIN : EPOLLOUT,
                         this);
  }
  const absl::Status known =
      step == Stream::Handshake::kFailed
          ? connection->stream.status()
          : security_->tls->CheckServer(connection->stream.principal().get());
  if (known.ok()) return Greet(connection);
  const absl::string_view why = known.message();
  if (step == Stream::Handshake::kFailed && !IsTlsRejection(known)) {
    return Close(connection, why);
  }
  CloseAsRejected(
      connection,
      absl::StrContains(why, "alert handshake failure") ? Rejected::kTls
      : absl::StrContains(why, " alert ") ? Rejected::kClientCertificate
                                          : Rejected::kServerCertificate,
      why);
}

void ServerLink::Greet(Connection* connection) {
  {
    const std::lock_guard lock(mutex_);
    connection->Enter(kGreeting, connection->deadline);
  }
  connection->group = owner_->FirstGroup(node_);
  // Nobody else may read the token.
  std::string opening =
      Opening(connection->stream.has_tls() ? security_->token : "",
              security_->uncounted, connection->group);
  const iovec bytes = {opening.data(), opening.size()};
  if (connection->stream.Write({&bytes, 1}) !=
      static_cast<ssize_t>(opening.size())) {
    return Close(connection, kEnded);
  }
  loop_->Change(connection->stream.fd(), EPOLLIN, this);
}

// ---- receiving ----

void ServerLink::OnReady() {
  ConnectionPtr connection;
  auto state = kClosed;
  {
    const std::lock_guard lock(mutex_);
    if (!connection_ || std::exchange(connection_->taking, true)) return;
    connection = connection_;
    state = connection->state;
  }
  Arrived arrived;
  if (state == kConnecting) {
    OnConnected(connection.get());
  } else if (state == kSecuring) {
    Secure(connection.get());
  } else if (state >= kGreeting) {
    SendRest(connection.get());
    arrived = Read(connection.get());
  }
  {
    const std::lock_guard lock(mutex_);
    connection->taking = false;
    if (arrived.greeted) connection->deadline = kNever;  // It opens next.
  }
  Tell(connection.get(), std::move(arrived));
}

ServerLink::Arrived ServerLink::Read(Connection* connection) {
  Arrived arrived;
  size_t bytes = 0;
  const auto enough = [&](int reads) {
    return reads >= kReads || (arrived.has_results && bytes >= kMaxReadBytes);
  };
  for (int i = 0;
       (!enough(i) || connection->stream.HasMore()) && arrived.status.ok();
       ++i) {
    const absl::Span<char> room = connection->parser.Room();
    const ssize_t n = connection->stream.Read(room);
    if (n == 0) {
      arrived.status = absl::UnavailableError(kEnded);
    } else if (n < 0) {
      if (errno == EAGAIN) break;
      if (errno != EINTR) {
        // Whose certificate is refused hears of it only now.
        arrived.status = errno == EPROTO && connection->stream.has_tls()
                             ? connection->stream.status()
                             : absl::UnavailableError(strerror(errno));
      }
    } else {
      bytes += static_cast<size_t>(n);
      connection->parser.Filled(static_cast<size_t>(n));
      arrived.status = TakeFrames(connection, &arrived);
      // Most likely there is no more; the loop says so if there is.
      if (static_cast<size_t>(n) < room.size()) break;
    }
  }
  arrived.before_hello = connection->server_name.empty();
  return arrived;
}

absl::Status ServerLink::TakeFrames(Connection* connection, Arrived* arrived) {
  while (true) {
    const absl::StatusOr<std::optional<Frame>> frame =
        connection->parser.Next();
    if (!frame.ok()) return frame.status();
    if (!frame->has_value()) return absl::OkStatus();
    absl::Status status = OnFrame(connection, **frame, arrived);
    if (!status.ok()) return status;
  }
}

absl::Status ServerLink::OnFrame(Connection* connection, const Frame& frame,
                                 Arrived* arrived) {
  const auto size = static_cast<int>(frame.payload.size());
  switch (frame.type) {
    case FrameType::kHello: {
      v1::ServerHello hello;
      if (!hello.ParseFromArray(frame.payload.data(), size) ||
          hello.address().empty()) {
        return absl::DataLossError("malformed server greeting");
      }
      if (hello.feature_level() < kv::kOldestLevel) {
        return absl::UnimplementedError(absl::StrCat(
            "the server is too old for this client: upgrade it to ",
            kv::kOldestRelease, " or later"));
      }
      connection->server_name = std::move(*hello.mutable_address());
      connection->parser.set_max_payload(kMaxFramePayload);
      connection->parser.KeepLargeBuffer();
      connection->server_level = hello.feature_level();
      arrived->greeted = true;
      arrived->cluster = {hello.cluster_id(), hello.generation()};
      arrived->leader = std::move(*hello.mutable_leader());
      return absl::OkStatus();
    }
    case FrameType::kResults:
      if (!DecodeAnswers(frame.payload, &arrived->answers)) {
        return absl::DataLossError("malformed results frame");
      }
      arrived->has_results = true;
      arrived->map_epoch = frame.map_epoch;
      return absl::OkStatus();
    case FrameType::kMap: {
      v1::GetMapResponse map;
      arrived->has_map = true;
      if (map.ParseFromArray(frame.payload.data(), size)) {
        arrived->map = ReadMap(map);
      }
      return absl::OkStatus();
    }
    case FrameType::kRefusal:
      return absl::FailedPreconditionError(frame.payload);
    default:
      return absl::DataLossError("unexpected frame type");
  }
}

void ServerLink::Tell(Connection* connection, Arrived arrived) {
  if (arrived.greeted) {
    owner_->OnHello(node_, arrived.cluster, connection->group, arrived.leader);
    {
      const std::lock_guard lock(mutex_);
      connection->Enter(kOpen,
                        connection->spare ? Now() + kSpareLifetime : kNever);
    }
    Pump();
    owner_->OnConnected(node_);
  }
  if (arrived.has_results) {
    bool held = false;
    {
      const std::lock_guard lock(mutex_);
      held = connection->OnAnswers(arrived.answers.size());
    }
    owner_->OnAnswers(node_, std::move(arrived.answers), arrived.map_epoch);
    if (held) Pump();
  }
  if (arrived.has_map) {
    bool awaited = false;
    {
      const std::lock_guard lock(mutex_);
      awaited = std::exchange(map_by_, kNever) != kNever;
    }
    std::string name;
    const auto address = kv::Address::Parse(address_);
    if (arrived.map != nullptr && address.ok() &&
        arrived.map->FindNode(*address) == nullptr) {
      name = connection->server_name;
    }
    if (awaited) owner_->OnMap(std::move(arrived.map), name);
  }
  if (arrived.status.ok()) return;
  const absl::string_view why = arrived.status.message();
  if (arrived.before_hello && IsTlsRejection(arrived.status)) {
    CloseAsRejected(connection, Rejected::kClientCertificate, why);
  } else if (arrived.before_hello &&
             absl::IsFailedPrecondition(arrived.status)) {
    CloseAsRejected(connection, RejectedByServer(*connection), why);
  } else {
    Close(connection, why);
  }
}

// ---- the end ----

void ServerLink::Close(Connection* connection, absl::string_view why,
                       LinkFailure failure) {
  int fd = -1;
  {
    const std::lock_guard lock(mutex_);
    const auto state = std::exchange(connection->state, kClosed);
    if (state == kClosed) return;
    connection->closed_in = state;
    connection->failure = state == kPaused       ? LinkFailure::kPaused
                          : state <= kConnecting ? LinkFailure::kUnreachable
                          : state >= kOpen       ? LinkFailure::kLost
                                                 : failure;
    connection->why = std::string(why);
    fd = connection->watched;
    if (connection->failure == LinkFailure::kSilent)
      avoided_ = connection->peer;
    connection_.reset();  // The caller holds another pointer.
  }
  if (fd < 0) return;
  loop_->Unwatch(fd);
  shutdown(fd, SHUT_RDWR);
}

Rejected ServerLink::RejectedByServer(const Connection& connection) const {
  if (!connection.stream.has_tls()) return Rejected::kPlaintext;
  if (!security_->token.empty()) return Rejected::kToken;
  return security_->tls->texts().certificate.empty()
             ? Rejected::kAnonymous
             : Rejected::kClientCertificate;
}

void ServerLink::CloseAsRejected(Connection* connection, Rejected what,
                                 absl::string_view reason) {
  // An attempt the other way follows, and has the reason that matters.
  if (security_->prefer && security_->tls != nullptr &&
      (what == Rejected::kPlaintext || what == Rejected::kTls)) {
    return Close(connection, reason);
  }
  Close(connection, ExplainRejection(what, reason), LinkFailure::kRejected);
}

void ServerLink::OnEnded(std::unique_ptr<Connection> ended) {
  // The owner is not told if nothing was lost. But it awaits the outcome of a
  // spare connection, which was opened for a hello.
  const bool quiet =
      ended->IsIdle() && (ended->closed_in == kDraining ||
                          (ended->spare && ended->closed_in == kOpen));
  bool map_due = false;
  {
    const std::lock_guard lock(mutex_);
    has_connection_ = false;
    asks_map_ = false;
    map_due = std::exchange(map_by_, kNever) != kNever;
    if (security_->prefer && !quiet &&
        (ended->closed_in == kSecuring || ended->closed_in == kGreeting)) {
      with_tls_ = !with_tls_;
    }
  }
  if (!quiet) {
    owner_->OnFailure(node_, ended->failure, ended->why);
  } else if (!ended->spare || owner_->Waiting(node_) > 0) {
    Pump();
  }
  if (map_due) owner_->OnMap(nullptr, "");
}

void ServerLink::CloseQuietly(bool only_if_unused) {
  ConnectionPtr connection;
  {
    const std::lock_guard lock(mutex_);
    if (!connection_ || connection_->state != kOpen ||
        (only_if_unused &&
         (std::exchange(connection_->used, false) || !connection_->IsIdle()))) {
      return;
    }
    // It sends nothing more, and is replaced only if a request is waiting.
    connection = connection_;
    connection->Enter(kDraining, kNever);
    connection->spare = true;
    if (!only_if_unused) avoided_ = connection->peer;
  }
  Close(connection.get(), kEnded);
}

void ServerLink::Reconnect() {
  ConnectAhead();
  const std::lock_guard lock(mutex_);
  if (connection_ == nullptr || connection_->state != kOpen) return;
  avoided_ = connection_->peer;
  connection_->Enter(kDraining, Now() + kDrainTimeout);
}

void ServerLink::Stop() {
  {
    const std::lock_guard lock(mutex_);
    stopped_ = true;
  }
  if (const auto connection = Current()) Close(connection.get(), kEnded);
}

bool ServerLink::IsOpen() {
  const std::lock_guard lock(mutex_);
  return has_connection_;
}

}  // namespace kv739::client

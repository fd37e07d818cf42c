#include "client/link/server_link.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sys/epoll.h>
#include <sys/socket.h>

#include <cerrno>
#include <cstring>
#include <utility>

#include "absl/hash/hash.h"
#include "absl/strings/str_cat.h"
#include "client/fork.h"
#include "client/link/frame_codec.h"
#include "client/link/grpc_map_call.h"
#include "client/link/send_gate.h"
#include "client/now.h"
#include "client/wire.h"
#include "kv/cluster/cluster_file.h"
#include "kv/net/frame.h"
#include "kv/net/frame_writer.h"
#include "kv739/version.h"

namespace kv739::client {
namespace {

constexpr Instant kConnectTimeout = kConnectTimeoutMs * kMillisecond;
constexpr Instant kReconnectPause = kReconnectMs * kMillisecond;
constexpr int kMaxSlowness = 8;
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

bool IsConnecting(int fd) {
  pollfd waiting = {fd, POLLOUT, 0};
  return poll(&waiting, 1, 0) == 0;
}

int ErrorOf(int fd) {
  int error = 0;
  socklen_t size = sizeof error;
  (void)getsockopt(fd, SOL_SOCKET, SO_ERROR, &error, &size);
  return error;
}

// Between half of `pause` and all of it. The clock's last digits differ enough
// between clients.
Instant WithJitter(Instant pause, Instant now) {
  return pause - static_cast<Instant>(absl::HashOf(now) % (pause / 2));
}

std::string Opening(const std::string& token,
                    std::optional<raft::GroupId> group) {
  v1::ClientHello hello;
  if (group) hello.add_groups(group->value());
  if (!token.empty()) hello.set_token(token);
  hello.set_feature_level(kv::kFeatureLevel);
  hello.set_program(absl::StrCat("lib739kv ", kVersion));
  const std::string payload = hello.SerializeAsString();
  return absl::StrCat(kClientMagic,
                      EncodeFrame({FrameType::kHello, 0, payload}));
}

}  // namespace

struct ServerLink::Connection : SendGate {
  enum class State { kFinding, kConnecting, kSecuring, kGreeting, kOpen };

  void Need() {
    used = true;
    if (!broken && std::exchange(spare, false) && state == State::kOpen) {
      give_up_at = kNever;
    }
  }

  // Guarded by the link's mutex.
  State state = State::kFinding;
  int holders = 1;  // threads that are inside, and itself until it breaks
  bool broken = false;
  bool no_frames = false;  // the server does not know them
  bool tried = false;      // to connect
  bool spare = false;      // nothing has needed it yet
  bool used = true;        // since the last CloseIfUnused()
  bool taking = false;     // one thread takes what has come
  bool wants_map = false;  // to be asked for
  bool keeps = false;      // `writer` has a rest that the socket did not take
  std::string why;
  int timeouts = 0;             // of its TLS handshake
  Instant give_up_at = kNever;  // unless there is a connection by then
  Instant map_by = kNever;      // asked for, and an answer is due
  // Of the TlsContext at the handshake; 0: no TLS. After a reload the
  // connection sends nothing more, and is replaced once it has its answers.
  uint64_t tls_generation = 0;
  Instant drain_by = kNever;
  bool drained = false;

  // Of the thread that connects, then only read.
  std::vector<SocketAddress> addresses;
  size_t next = 0;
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
  bool no_frames = false;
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
    if (NodeStream* const grpc = Grpc()) {
      if (hold) {
        grpc->Pump();
      } else {
        grpc->PumpHeld();
      }
      return;
    }
    const size_t waiting = hold ? owner_->Waiting(node_) : 0;
    Connection* connection = nullptr;
    bool connect = false;
    {
      const std::lock_guard lock(mutex_);
      if (stopped_) return;
      if (connection_ == nullptr) {
        connection_ = std::make_unique<Connection>();
        connect = true;
      } else if (!MaySend(connection_.get(), hold, waiting)) {
        return;
      }
      connection = connection_.get();
      ++connection->holders;
    }
    if (connect) {
      Connect(connection);
      Release(connection);
      return;
    }
    const bool more = SendBatch(connection);
    Release(connection);
    if (!more) return;
  }
}

bool ServerLink::MaySend(Connection* connection, bool hold, size_t waiting) {
  if (waiting > 0) connection->Need();
  if (connection->writing) {
    connection->more = true;
    return false;
  }
  if (connection->state != Connection::State::kOpen || connection->broken ||
      connection->drain_by != kNever) {
    return false;  // served when it opens, or told that it broke
  }
  connection->held = hold && connection->Full(waiting);
  connection->writing = !connection->held;
  return connection->writing;
}

bool ServerLink::SendBatch(Connection* connection) {
  bool ask_map = false;
  {
    const std::lock_guard lock(mutex_);
    ask_map = std::exchange(connection->wants_map, false);
  }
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
    sent =
        Send(connection,
             EncodeOperations(batch, Now(), connection->writer.payload()->own(),
                              connection->server_level));
  }
  if (!sent) return false;  // whoever sends the rest goes on
  const std::lock_guard lock(mutex_);
  connection->writing = false;
  return std::exchange(connection->more, false) || took_any;
}

bool ServerLink::Send(Connection* connection, FrameType type) {
  switch (connection->writer.Send(&connection->stream, type, 0)) {
    case FrameWriter::Sent::kAll:
      return true;
    case FrameWriter::Sent::kBroken:
      Break(connection, strerror(errno));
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

void ServerLink::ReplaceIfOutdated(Instant now) {
  Connection* connection = nullptr;
  {
    const std::lock_guard lock(mutex_);
    connection = connection_.get();
    if (connection == nullptr || connection->broken ||
        connection->state != Connection::State::kOpen ||
        connection->tls_generation == 0 ||
        connection->tls_generation == security_->tls->generation()) {
      return;
    }
    if (connection->drain_by == kNever) {
      connection->drain_by = now + kDrainTimeout;
    }
    connection->drained = connection->out_operations == 0 &&
                          !connection->writing && connection->map_by == kNever;
    if (!connection->drained && now < connection->drain_by) return;
    ++connection->holders;
  }
  Break(connection, "reconnecting with the reloaded TLS files");
  Release(connection);
}

void ServerLink::Tick(Instant now) {
  if (security_->tls != nullptr) ReplaceIfOutdated(now);
  Connection* late = nullptr;
  bool held = false;
  bool next = false;
  bool map_late = false;
  bool continues = false;
  int silent_ms = 0;
  {
    const std::lock_guard lock(mutex_);
    Connection* const connection = connection_.get();
    if (connection != nullptr && !connection->broken) {
      held = connection->held;
      if (now >= connection->map_by) {
        connection->map_by = kNever;
        map_late = true;
      }
      if (now >= connection->give_up_at && !connection->taking) {
        late = connection;
        next = connection->state == Connection::State::kConnecting;
        if (late->state == Connection::State::kOpen) {
          late->drain_by = now;  // a spare one, which must not send any more
          late->drained = true;
        } else if (late->tls_generation != 0 && rejection_.empty()) {
          silent_ms = kConnectTimeoutMs * ++late->timeouts;
          continues = late->timeouts < kMaxHandshakeTimeouts;
        } else if (!next && late->why.empty()) {
          silent_ms = kConnectTimeoutMs * slowness_;
          slowness_ = std::min(2 * slowness_, kMaxSlowness);
        }
        late->taking = true;
        late->give_up_at = continues ? now + kConnectTimeout : kNever;
        ++late->holders;
      }
    } else if (connection == nullptr && uses_grpc_) {
      held = true;
    }
  }
  if (late != nullptr) {
    const std::string silence =
        absl::StrCat("no response within ", silent_ms, " ms");
    if (next) {
      TryNext(late);
    } else if (continues) {
      owner_->OnBroken(node_, silence);  // `taking` keeps it from opening
    } else if (silent_ms != 0) {
      Break(late, silence);
    } else {
      Break(late, late->why);
    }
    {
      const std::lock_guard lock(mutex_);
      late->taking = false;
    }
    Release(late);
  }
  if (map_late) owner_->OnMap(nullptr, "");
  if (held) Pump(false);
}

// ---- the map ----

void ServerLink::AskMap(Instant now) {
  if (Grpc() != nullptr) {
    AskMapByGrpc();
    return;
  }
  bool connect = false;
  Connection* connection = nullptr;
  {
    const std::lock_guard lock(mutex_);
    if (stopped_) return;
    if (connection_ == nullptr) {
      connection_ = std::make_unique<Connection>();
      connect = true;
    }
    connection = connection_.get();
    connection->Need();
    connection->wants_map = true;
    connection->map_by = now + kMapTimeout;
    ++connection->holders;
  }
  if (connect) {
    Connect(connection);
  } else {
    Pump(false);
  }
  Release(connection);
}

void ServerLink::AskMapByGrpc() {
  GrpcMapCall* fetch = nullptr;
  {
    const std::lock_guard lock(mutex_);
    if (stopped_) return;
    map_fetch_ = std::make_unique<GrpcMapCall>(
        address_, grpc_->channel(), owner_->Grpc()->queue(), [this] {
          std::unique_ptr<GrpcMapCall> done;
          {
            const std::lock_guard inner(mutex_);
            done = std::move(map_fetch_);
          }
          owner_->OnMap(done->TakeMap(), done->name());
        });
    fetch = map_fetch_.get();
  }
  fetch->Start();
}

// ---- the beginning ----

void ServerLink::ConnectAhead() {
  Connection* connection = nullptr;
  {
    const std::lock_guard lock(mutex_);
    if (stopped_ || connection_ != nullptr || uses_grpc_) return;
    connection_ = std::make_unique<Connection>();
    connection = connection_.get();
    connection->spare = true;
    ++connection->holders;
  }
  Connect(connection);
  Release(connection);
}

void ServerLink::Connect(Connection* connection) {
  bool too_soon = false;
  {
    const std::lock_guard lock(mutex_);
    const Instant now = Now();
    too_soon = now < next_connect_;
    if (too_soon) {
      connection->why = problem_;
      connection->give_up_at = now;
    } else {
      connection->tried = true;
      ++connection->holders;
    }
  }
  if (too_soon) {
    // Told from another thread than the one that asks.
    loop_->Wake();
    return;
  }
  // Lets go also when the answer is dropped.
  struct Hold {
    Hold(ServerLink* l, Connection* c) : link(l), connection(c) {}
    Hold(Hold&& other) noexcept
        : link(std::exchange(other.link, nullptr)),
          connection(other.connection) {}
    ~Hold() {
      if (link != nullptr) link->Release(connection);
    }
    ServerLink* link;
    Connection* connection;
  };
  resolver_->Resolve(
      address_, [hold = Hold(this, connection)](
                    absl::StatusOr<AddressResolver::Addresses> addresses) {
        if (!addresses.ok()) {
          hold.link->Break(hold.connection,
                           std::string(addresses.status().message()));
          return;
        }
        hold.connection->addresses = *std::move(addresses);
        hold.link->TryNext(hold.connection);
      });
}

void ServerLink::TryNext(Connection* connection) {
  std::string why = connection->why;
  Stream before;
  {
    const std::lock_guard lock(mutex_);
    if (connection->broken) return;
    std::swap(before, connection->stream);
  }
  if (before) loop_->Unwatch(before.fd());
  while (connection->next < connection->addresses.size()) {
    Socket socket = StartConnecting(connection->addresses[connection->next++]);
    if (!socket) {
      why = strerror(errno);
      continue;
    }
    SetOptions(socket.fd());
    const int fd = socket.fd();
    {
      const std::lock_guard lock(mutex_);
      if (connection->broken) return;
      connection->stream = Stream(std::move(socket));
      connection->state = Connection::State::kConnecting;
      connection->give_up_at = Now() + kConnectTimeout;
    }
    loop_->Watch(fd, EPOLLIN | EPOLLOUT, this);
    return;
  }
  if (why.empty()) {
    why = absl::StrCat("no connection within ", kConnectTimeoutMs, " ms");
  }
  Break(connection, std::move(why));
}

void ServerLink::OnConnected(Connection* connection) {
  const int fd = connection->stream.fd();
  if (IsConnecting(fd)) return;
  if (const int error = ErrorOf(fd)) {
    connection->why = strerror(error);
    TryNext(connection);
    return;
  }
  bool with_tls = false;
  {
    const std::lock_guard lock(mutex_);
    connection->give_up_at += kConnectTimeout * (slowness_ - 1);
    with_tls = with_tls_;
    if (with_tls) connection->tls_generation = security_->tls->generation();
    connection->state =
        with_tls ? Connection::State::kSecuring : Connection::State::kGreeting;
  }
  if (!with_tls) {
    Greet(connection);
    return;
  }
  // A socket that is new takes it.
  const iovec magic = {const_cast<char*>(kTlsMagic.data()), kTlsMagic.size()};
  connection->stream.Write({&magic, 1});
  connection->stream.BeginTls(*security_->tls, /*as_server=*/false);
  if (Secure(connection)) Greet(connection);
}

bool ServerLink::Secure(Connection* connection) {
  const Stream::Handshake step = connection->stream.Shake();
  if (step == Stream::Handshake::kReads || step == Stream::Handshake::kWrites) {
    loop_->Change(connection->stream.fd(),
                  step == Stream::Handshake::kReads ? EPOLLIN : EPOLLOUT, this);
    return false;
  }
  const absl::Status known =
      step == Stream::Handshake::kFailed
          ? connection->stream.status()
          : security_->tls->CheckServer(connection->stream.principal().get());
  if (!known.ok()) {
    if (step != Stream::Handshake::kFailed || IsTlsRejection(known)) {
      const absl::string_view why = known.message();
      NoteRejection(
          absl::StrContains(why, "alert handshake failure") ? Rejected::kTls
          : absl::StrContains(why, " alert ") ? Rejected::kClientCertificate
                                              : Rejected::kServerCertificate,
          why);
    }
    Break(connection, std::string(known.message()));
    return false;
  }
  const std::lock_guard lock(mutex_);
  connection->state = Connection::State::kGreeting;
  return true;
}

void ServerLink::Greet(Connection* connection) {
  connection->group = owner_->FirstGroup(node_);
  // Nobody else may read the token.
  std::string opening = Opening(
      connection->stream.has_tls() ? security_->token : "", connection->group);
  const iovec bytes = {opening.data(), opening.size()};
  if (connection->stream.Write({&bytes, 1}) !=
      static_cast<ssize_t>(opening.size())) {
    Break(connection, kEnded);
    return;
  }
  connection->why.clear();
  loop_->Change(connection->stream.fd(), EPOLLIN, this);
}

// ---- receiving ----

void ServerLink::OnReady() {
  Connection* connection = nullptr;
  auto state = Connection::State::kFinding;
  {
    const std::lock_guard lock(mutex_);
    connection = connection_.get();
    if (connection == nullptr || connection->broken || connection->taking) {
      return;
    }
    connection->taking = true;
    ++connection->holders;
    state = connection->state;
  }
  Arrived arrived;
  if (state == Connection::State::kConnecting) {
    OnConnected(connection);
  } else if (state == Connection::State::kSecuring) {
    if (Secure(connection)) Greet(connection);
  } else if (state != Connection::State::kFinding) {
    SendRest(connection);
    arrived = Read(connection);
  }
  {
    const std::lock_guard lock(mutex_);
    connection->taking = false;
  }
  Tell(connection, std::move(arrived));
  Release(connection);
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
  if (connection->server_name.empty() &&
      (absl::IsFailedPrecondition(arrived.status) ||
       IsTlsRejection(arrived.status))) {
    NoteRejection(IsTlsRejection(arrived.status)
                      ? Rejected::kClientCertificate
                      : RejectedByServer(*connection),
                  arrived.status.message());
  }
  // gRPC ends a connection that begins with what it does not know.
  // One with TLS knows them.
  arrived.no_frames = !arrived.status.ok() && connection->server_name.empty() &&
                      !absl::IsFailedPrecondition(arrived.status) &&
                      !connection->stream.has_tls();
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
    owner_->OnHello(node_, arrived.cluster);
    if (connection->group && !arrived.leader.empty()) {
      owner_->OnOtherLeader(node_, *connection->group, arrived.leader);
    }
    {
      const std::lock_guard lock(mutex_);
      connection->state = Connection::State::kOpen;
      connection->give_up_at =
          connection->spare ? Now() + kSpareLifetime : kNever;
      next_connect_ = 0;
      slowness_ = 1;
      rejection_.clear();
      if (grpc_ != nullptr) grpc_->OnFramesWork();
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
      awaited = std::exchange(connection->map_by, kNever) != kNever;
    }
    std::string name;
    const auto address = kv::Address::Parse(address_);
    if (arrived.map != nullptr && address.ok() &&
        arrived.map->FindNode(*address) == nullptr) {
      name = connection->server_name;
    }
    if (awaited) owner_->OnMap(std::move(arrived.map), name);
  }
  if (!arrived.status.ok()) {
    Break(connection, std::string(arrived.status.message()), arrived.no_frames);
  }
}

// ---- the end ----

void ServerLink::Break(Connection* connection, std::string why,
                       bool no_frames) {
  int fd = -1;
  {
    const std::lock_guard lock(mutex_);
    if (connection->broken) return;
    connection->broken = true;
    connection->no_frames = no_frames;
    connection->why = std::move(why);
    fd = connection->stream.fd();
  }
  if (fd >= 0) {
    loop_->Unwatch(fd);
    shutdown(fd, SHUT_RDWR);
  }
  Release(connection);
}

Rejected ServerLink::RejectedByServer(const Connection& connection) const {
  if (!connection.stream.has_tls()) return Rejected::kPlaintext;
  if (!security_->token.empty()) return Rejected::kToken;
  return security_->tls->files().certificate.empty()
             ? Rejected::kAnonymous
             : Rejected::kClientCertificate;
}

void ServerLink::NoteRejection(Rejected what, absl::string_view reason) {
  // An attempt the other way follows, and has the reason that matters.
  if (security_->prefer && security_->tls != nullptr &&
      (what == Rejected::kPlaintext || what == Rejected::kTls)) {
    return;
  }
  const std::lock_guard lock(mutex_);
  rejection_ = ExplainRejection(what, reason);
}

void ServerLink::Release(Connection* connection) {
  std::unique_ptr<Connection> ended;
  std::string rejection;
  bool use_grpc = false;
  {
    const std::lock_guard lock(mutex_);
    if (--connection->holders > 0) return;
    ended = std::move(connection_);
    // The owner awaits the outcome of a connection that is only for a hello.
    ended->drained |=
        ended->spare && ended->out_operations == 0 &&
        (ended->state == Connection::State::kOpen || ended->no_frames);
    use_grpc =
        ended->no_frames && !ended->drained && !stopped_ && !GrpcIsInherited();
    if (!use_grpc && !ended->drained && ended->tried &&
        ended->state != Connection::State::kOpen) {
      if (ended->state == Connection::State::kFinding ||
          ended->state == Connection::State::kConnecting) {
        rejection_.clear();
      } else if (security_->prefer) {
        with_tls_ = !with_tls_;
      }
      const Instant now = Now();
      next_connect_ = now + WithJitter(kReconnectPause * slowness_, now);
      problem_ = ended->why;
    }
    if (use_grpc) rejection_.clear();
    rejection = rejection_;
  }
  const bool map_due = ended->map_by != kNever;
  if (ended->no_frames) owner_->OnHello(node_, std::nullopt);
  if (use_grpc) {
    UseGrpc(map_due);
    return;
  }
  if (ended->drained) {
    // Nothing was lost, and what is waiting takes a new connection.
    if (!ended->spare || owner_->Waiting(node_) > 0) Pump();
  } else if (rejection.empty()) {
    owner_->OnBroken(node_, ended->why);
  } else {
    owner_->OnRejected(node_, rejection);
  }
  if (map_due) owner_->OnMap(nullptr, "");
}

void ServerLink::CloseQuietly(bool only_if_unused) {
  Connection* connection = nullptr;
  {
    const std::lock_guard lock(mutex_);
    connection = connection_.get();
    if (connection == nullptr || connection->broken ||
        connection->state != Connection::State::kOpen ||
        (only_if_unused &&
         (std::exchange(connection->used, false) || connection->writing ||
          connection->out_operations > 0))) {
      return;
    }
    // It sends nothing more, and is replaced only if a request is waiting.
    connection->drain_by = Now();
    connection->spare = true;
    connection->drained = connection->out_operations == 0;
    ++connection->holders;
  }
  Break(connection, kEnded);
  Release(connection);
}

void ServerLink::Stop() {
  Connection* connection = nullptr;
  NodeStream* grpc = nullptr;
  {
    const std::lock_guard lock(mutex_);
    stopped_ = true;
    connection = connection_.get();
    if (connection != nullptr) ++connection->holders;
    grpc = grpc_.get();
    if (map_fetch_ != nullptr) map_fetch_->Cancel();
  }
  if (grpc != nullptr) grpc->Stop();
  if (connection != nullptr) {
    Break(connection, kEnded);
    Release(connection);
  }
}

bool ServerLink::IsOpen() {
  const std::lock_guard lock(mutex_);
  return connection_ != nullptr || map_fetch_ != nullptr ||
         (grpc_ != nullptr && grpc_->HasCall());
}

bool ServerLink::InHandshake(bool or_spare) {
  const std::lock_guard lock(mutex_);
  return connection_ != nullptr && connection_->tls_generation != 0 &&
         (or_spare || !connection_->spare) &&
         connection_->state != Connection::State::kOpen;
}

// ---- servers without frames ----

NodeStream* ServerLink::Grpc() {
  const std::lock_guard lock(mutex_);
  if (!uses_grpc_) return nullptr;
  if (!grpc_starts_ && !grpc_->HasCall()) {
    uses_grpc_ = false;
    return nullptr;
  }
  return grpc_.get();
}

void ServerLink::UseGrpc(bool ask_map) {
  GrpcQueue* const queue = owner_->Grpc();
  NodeStream* grpc = nullptr;
  {
    const std::lock_guard lock(mutex_);
    if (stopped_) return;
    if (grpc_ == nullptr) {
      grpc_ =
          std::make_unique<NodeStream>(node_, address_, owner_, queue->queue());
    }
    uses_grpc_ = true;
    grpc_starts_ = true;
    grpc = grpc_.get();
  }
  grpc->Pump();
  {
    const std::lock_guard lock(mutex_);
    grpc_starts_ = false;
  }
  if (ask_map) AskMapByGrpc();
}

}  // namespace kv739::client

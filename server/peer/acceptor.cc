#include "server/peer/acceptor.h"

#include <sys/epoll.h>
#include <sys/socket.h>

#include <algorithm>
#include <cerrno>
#include <utility>

#include "absl/strings/string_view.h"
#include "server/net/tcp_options.h"
#include "server/net/tls_opening.h"

namespace kv739::server {
namespace {

bool IsUndecided(const absl::StatusOr<Opening>& opening) {
  return opening.ok() && opening->kind == Opening::Kind::kUndecided;
}

}  // namespace

class Acceptor::Waiting : public Poller::Watcher {
 public:
  Waiting(Acceptor* acceptor, Socket socket, int listener)
      : acceptor_(acceptor), stream_(std::move(socket)), listener_(listener) {}

  void Watch(std::shared_ptr<Waiting> self, uint64_t number) {
    number_ = number;
    // Edges: its bytes stay in the socket.
    watch_ = acceptor_->poller_->Watch(
        stream_.fd(), EPOLLIN | EPOLLOUT | EPOLLRDHUP | EPOLLET,
        std::move(self));
    timer_ = acceptor_->poller_->After(acceptor_->options_.patience,
                                       [this] { acceptor_->Remove(number_); });
  }
  void Unwatch() {
    acceptor_->poller_->Unwatch(watch_, stream_.fd());
    acceptor_->poller_->Cancel(&timer_);
  }
  int fd() const { return stream_.fd(); }
  Stream TakeStream() { return std::move(stream_); }

  // What has come so far, which stays there; UNAVAILABLE when the other side
  // has gone or its handshake has failed.
  absl::StatusOr<Opening> Look() {
    if (!is_open_) {
      // IsWelcome() applies the mode, because gRPC has its own TLS.
      const Options& options = acceptor_->options_;
      const TlsOpening::Step step = TlsOpening{.has_magic = true}.Advance(
          *options.access, &stream_, [&](const absl::Status& why) {
            options.on_stranger(PeerAddress(fd()), why);
          });
      if (step == TlsOpening::Step::kClose)
        return absl::UnavailableError("closed");
      if (step != TlsOpening::Step::kOpen) return Opening();
      is_open_ = true;
    }
    char first[kOpeningBytes];
    const ssize_t n = stream_.Peek(absl::MakeSpan(first));
    if (n < 0 && (errno == EAGAIN || errno == EINTR)) return Opening();
    if (n <= 0) return absl::UnavailableError("closed");
    absl::StatusOr<Opening> opening =
        ReadOpening(absl::string_view(first, static_cast<size_t>(n)));
    const bool of_grpc =
        opening.ok() && opening->kind == Opening::Kind::kOtherTls;
    if (of_grpc && CallerHasClosed(fd()))
      return absl::UnavailableError("closed");
    return opening;
  }

  void OnReady(uint32_t events) override {
    const auto opening = Look();
    const bool ended = (events & (EPOLLERR | EPOLLHUP | EPOLLRDHUP)) != 0;
    if (IsUndecided(opening) && !ended) return;
    // Out of the set of sockets before anybody else gets it.
    acceptor_->Remove(number_);
    if (!IsUndecided(opening))
      acceptor_->HandOn(TakeStream(), listener_, opening);
  }

 private:
  Acceptor* const acceptor_;
  Stream stream_;
  bool is_open_ = false;  // TlsOpening is done
  const int listener_;
  uint64_t number_ = 0;
  Poller::WatchId watch_ = 0;
  Poller::TimerId timer_;
};

Acceptor::Acceptor(Poller* poller, Options options)
    : poller_(poller),
      options_(std::move(options)),
      listener_(poller, {.serve =
                             [this](Socket socket, size_t index) {
                               Accept(std::move(socket), listener_.fd(index));
                             },
                         .refuse = [this](const Socket&) { CountRefused(); }}) {
}

void Acceptor::Stop() {
  listener_.Stop();
  while (!undecided_.empty()) Remove(undecided_.begin()->first);
}

void Acceptor::Accept(Socket socket, int listener) {
  SetTcpOptions(socket.fd());
  auto waiting = std::make_shared<Waiting>(this, std::move(socket), listener);
  // Mostly its first bytes are here already.
  const auto opening = waiting->Look();
  if (!IsUndecided(opening)) {
    return HandOn(waiting->TakeStream(), listener, opening);
  }
  const size_t room =
      options_.descriptors->HasRoomFor(waiting->fd())
          ? options_.max_undecided
          : std::min(options_.max_undecided, kMaxUndecidedWhenFull);
  while (undecided_.size() >= room) Remove(undecided_.begin()->first);
  undecided_.emplace(++last_number_, waiting);
  waiting->Watch(waiting, last_number_);
}

void Acceptor::HandOn(Stream stream, int listener,
                      const absl::StatusOr<Opening>& opening) {
  if (absl::IsUnavailable(opening.status())) return;
  if (!opening.ok()) {
    options_.on_bad_peer(stream.fd(), opening.status());
    return;
  }
  if (!IsWelcome(stream, *opening)) return;
  const int fd = stream.fd();
  switch (opening->kind) {
    case Opening::Kind::kPeer: {
      // They are there.
      char first[kOpeningBytes];
      if (stream.Read(absl::MakeSpan(first)) ==
          static_cast<ssize_t>(sizeof first)) {
        options_.on_peer(std::move(stream), opening->identity);
      }
      return;
    }
    case Opening::Kind::kClient:
      options_.on_client(std::move(stream), PlaceFor(fd));
      return;
    case Opening::Kind::kOther:
    case Opening::Kind::kOtherTls:
      options_.on_other(stream.TakeSocket(), listener,
                        opening->kind == Opening::Kind::kOtherTls,
                        PlaceFor(fd));
      return;
    case Opening::Kind::kTls:
    case Opening::Kind::kUndecided:
      return;  // TLS in TLS
  }
}

bool Acceptor::IsWelcome(const Stream& stream, const Opening& opening) {
  const bool is_peer = opening.kind == Opening::Kind::kPeer;
  const Access& access = *options_.access;
  absl::Status welcome;
  if (opening.kind == Opening::Kind::kOtherTls) {
    if (access.tls() == nullptr) {
      welcome = absl::UnauthenticatedError("TLS is off on this server");
    }
  } else if (access.mode() == TlsMode::kRequire && !stream.has_tls()) {
    welcome = absl::UnauthenticatedError("this server requires TLS");
    if (opening.kind != Opening::Kind::kOther) {
      const std::string refusal =
          EncodeFrame({FrameType::kRefusal, 0, welcome.message()});
      (void)!send(stream.fd(), refusal.data(), refusal.size(),
                  MSG_NOSIGNAL | MSG_DONTWAIT);
    }
  } else if (is_peer) {
    welcome = access.Check(stream.principal(), Role::kNode);
  }
  if (!welcome.ok()) options_.on_stranger(PeerAddress(stream.fd()), welcome);
  return welcome.ok();
}

SharedPool::Place Acceptor::PlaceFor(int fd) const {
  ClientDescriptors& descriptors = *options_.descriptors;
  const bool has_room =
      descriptors.HasRoomFor(fd) ||
      (descriptors.HasRoomForCluster(fd) && options_.is_of_cluster != nullptr &&
       options_.is_of_cluster(fd));
  return descriptors.Add(fd, SocketMember(fd, poller_), has_room);
}

void Acceptor::CountRefused() {
  refusal_log_.Log(LogLevel::kWarn, EventType::kServer,
                   "too many open files: connection refused (",
                   ++refused_clients_,
                   " so far); raise the open file limit (ulimit -n), which is ",
                   CurrentOpenFiles().limit);
}

void Acceptor::Remove(uint64_t number) {
  undecided_.extract(number).mapped()->Unwatch();
}

}  // namespace kv739::server

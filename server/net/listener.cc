#include "server/net/listener.h"

#include <fcntl.h>
#include <sys/epoll.h>
#include <sys/socket.h>

#include <cerrno>

namespace kv739::server {
namespace {

constexpr absl::Duration kAcceptPause = absl::Milliseconds(100);

Socket AcceptFrom(int fd) {
  return Socket(accept4(fd, nullptr, nullptr, SOCK_CLOEXEC | SOCK_NONBLOCK));
}

// The other errors of accept() concern one connection, which is gone.
bool IsShortage(int error) {
  return error == EMFILE || error == ENFILE || error == ENOBUFS ||
         error == ENOMEM;
}

}  // namespace

class Listener::Watcher : public Poller::Watcher {
 public:
  Watcher(Listener* owner, size_t index) : owner_(owner), index_(index) {}
  void OnReady(uint32_t /*events*/) override { owner_->Accept(index_); }

 private:
  Listener* const owner_;
  const size_t index_;
};

void Listener::Start(std::vector<Socket> sockets) {
  sockets_ = std::move(sockets);
  Listen();
}

void Listener::Stop() {
  Pause();
  poller_->Cancel(&pause_timer_);
  sockets_.clear();
}

void Listener::Listen() {
  KeepSpares();
  for (size_t i = 0; i < sockets_.size(); ++i) {
    watches_.push_back(
        poller_->Watch(fd(i), EPOLLIN, std::make_shared<Watcher>(this, i)));
  }
}

void Listener::Pause() {
  for (size_t i = 0; i < watches_.size(); ++i) {
    poller_->Unwatch(watches_[i], fd(i));
  }
  watches_.clear();
}

void Listener::Accept(size_t index) {
  for (int i = 0; i < protocol_.accepts_per_turn; ++i) {
    if (Socket socket = AcceptFrom(fd(index))) {
      protocol_.serve(std::move(socket), index);
      continue;
    }
    // The kernel reports a shortage even if nobody waits, and only the first
    // client is known to. The poller calls again for any others.
    if (i == 0 && IsShortage(errno)) AcceptWithSpare(index);
    return;
  }
}

void Listener::AcceptWithSpare(size_t index) {
  if (spares_.empty()) protocol_.make_room();
  spares_.clear();
  Socket socket = AcceptFrom(fd(index));
  if (!socket) {
    Pause();
    pause_timer_ = poller_->After(kAcceptPause, [this] { Listen(); });
  } else if (protocol_.refuse == nullptr) {
    protocol_.serve(std::move(socket), index);
  } else {
    protocol_.refuse(socket);
    socket.Close();
    KeepSpares();
  }
}

void Listener::KeepSpares() {
  while (spares_.size() < protocol_.spares) {
    Socket spare(open("/dev/null", O_RDONLY | O_CLOEXEC));
    if (!spare) return;
    spares_.push_back(std::move(spare));
  }
}

}  // namespace kv739::server

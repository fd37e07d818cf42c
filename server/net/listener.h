// Accepts the connections of a port, for any protocol.
//
// It keeps spare descriptors, so that a client gets a response even when the
// process has no other descriptor left. If those are gone too, it pauses.
//
// Threads: the poller's, or any one while that does not run.
#ifndef KV739_SERVER_NET_LISTENER_H_
#define KV739_SERVER_NET_LISTENER_H_

#include <cstddef>
#include <functional>
#include <utility>
#include <vector>

#include "kv/net/socket.h"
#include "server/net/poller.h"

namespace kv739::server {

class Listener {
 public:
  struct Protocol {
    // `socket` is non-blocking, and came through the listening socket `index`.
    std::function<void(Socket socket, size_t index)> serve;
    // For a connection that needed a spare descriptor; it is closed afterwards.
    // Without this it is served, and the protocol calls KeepSpares() later.
    std::function<void(const Socket&)> refuse = nullptr;
    // May close a connection, when the spare descriptors are in use.
    std::function<void()> make_room = [] {};
    size_t spares = 1;
    int accepts_per_turn = 64;
  };

  Listener(Poller* poller, Protocol protocol)
      : poller_(poller), protocol_(std::move(protocol)) {}

  // `sockets` are listening and non-blocking.
  void Start(std::vector<Socket> sockets);
  // Closes them. Required if the poller runs after the listener is destroyed.
  void Stop();
  void KeepSpares();
  int fd(size_t index) const { return sockets_[index].fd(); }

 private:
  class Watcher;

  void Listen();
  void Pause();
  void Accept(size_t index);
  void AcceptWithSpare(size_t index);

  Poller* const poller_;
  const Protocol protocol_;
  std::vector<Socket> sockets_;
  std::vector<Poller::WatchId> watches_;  // of each, or none while paused
  Poller::TimerId pause_timer_;
  std::vector<Socket> spares_;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_NET_LISTENER_H_

// Waits for sockets. Other threads may look beside the one that waits; an event
// comes again as long as nobody has done what it is for.
#ifndef KV739_CLIENT_LINK_SOCKET_LOOP_H_
#define KV739_CLIENT_LINK_SOCKET_LOOP_H_

#include <cstdint>
#include <mutex>

#include "kv/net/socket.h"

namespace kv739::client {

class SocketLoop {
 public:
  class Watcher {
   public:
    virtual ~Watcher() = default;
    // Perhaps for a socket that it does not watch any more.
    virtual void OnReady() = 0;
  };

  SocketLoop() = default;
  SocketLoop(const SocketLoop&) = delete;
  SocketLoop& operator=(const SocketLoop&) = delete;

  // Any thread, these four. The watcher outlives all threads that wait.
  void Watch(int fd, uint32_t events, Watcher* watcher);
  void Change(int fd, uint32_t events, Watcher* watcher);
  // Before the socket is closed.
  void Unwatch(int fd);
  // Ends the Wait() under way, or the next one.
  void Wake() { own_.Wake(); }

  // Waits for at most so long, -1: for ever, and calls watchers. One thread at
  // a time: it is the one that Wake() is for.
  void Wait(int milliseconds) { own_.Turn(milliseconds, true); }
  // Calls watchers whose sockets are ready by now.
  void Look() { own_.Turn(0, false); }
  // Wait() that sockets do not end: a caller waits for them meanwhile.
  void Rest(int milliseconds);

  // Wait() and Wake() for a second thread, one of the program.
  void WaitAsCaller(int milliseconds) { callers_.Turn(milliseconds, true); }
  void WakeCaller() { callers_.Wake(); }
  // False when the process had no descriptors for these two.
  bool TakesCallers() const { return callers_.epoll && callers_.wake; }

 private:
  // Where one thread waits. Each has all sockets.
  struct Place {
    Place();
    void Wake() const;
    void Turn(int milliseconds, bool takes_wake) const;

    Socket epoll;
    Socket wake;  // an eventfd
  };
  void ControlBoth(int operation, int fd, uint32_t events, Watcher* watcher);

  // Or a change that an event in one place leads to overtakes the Watch() in
  // the other.
  std::mutex control_mutex_;
  Place own_;
  Place callers_;
};

}  // namespace kv739::client

#endif  // KV739_CLIENT_LINK_SOCKET_LOOP_H_

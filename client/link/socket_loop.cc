#include "client/link/socket_loop.h"

#include <poll.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include <array>

namespace kv739::client {
namespace {

constexpr int kMaxEvents = 64;  // of one turn

// Without descriptors there are no connections either: then only time passes.
void Control(int epoll, int operation, int fd, uint32_t events,
             SocketLoop::Watcher* watcher) {
  epoll_event event = {};
  event.events = events;
  event.data.ptr = watcher;
  (void)epoll_ctl(epoll, operation, fd, &event);
}

void TakeWake(int fd) {
  uint64_t ignored = 0;
  (void)!read(fd, &ignored, sizeof ignored);
}

}  // namespace

SocketLoop::Place::Place()
    : epoll(epoll_create1(EPOLL_CLOEXEC)),
      wake(eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)) {
  Control(epoll.fd(), EPOLL_CTL_ADD, wake.fd(), EPOLLIN, nullptr);
}

void SocketLoop::Watch(int fd, uint32_t events, Watcher* watcher) {
  ControlBoth(EPOLL_CTL_ADD, fd, events, watcher);
}

void SocketLoop::Change(int fd, uint32_t events, Watcher* watcher) {
  ControlBoth(EPOLL_CTL_MOD, fd, events, watcher);
}

void SocketLoop::Unwatch(int fd) { ControlBoth(EPOLL_CTL_DEL, fd, 0, nullptr); }

void SocketLoop::ControlBoth(int operation, int fd, uint32_t events,
                             Watcher* watcher) {
  const std::lock_guard lock(control_mutex_);
  for (const Place* place : {&own_, &callers_}) {
    Control(place->epoll.fd(), operation, fd, events, watcher);
  }
}

void SocketLoop::Rest(int milliseconds) {
  pollfd wake = {own_.wake.fd(), POLLIN, 0};
  if (poll(&wake, 1, milliseconds) == 1) TakeWake(wake.fd);
}

void SocketLoop::Place::Wake() const {
  const uint64_t one = 1;
  (void)!write(wake.fd(), &one, sizeof one);
}

void SocketLoop::Place::Turn(int milliseconds, bool takes_wake) const {
  std::array<epoll_event, kMaxEvents> events;
  const int count =
      epoll_wait(epoll.fd(), events.data(), kMaxEvents, milliseconds);
  for (int i = 0; i < count; ++i) {
    auto* const watcher =
        static_cast<Watcher*>(events[static_cast<size_t>(i)].data.ptr);
    if (watcher != nullptr) {
      watcher->OnReady();
      continue;
    }
    if (takes_wake) TakeWake(wake.fd());
  }
}

}  // namespace kv739::client

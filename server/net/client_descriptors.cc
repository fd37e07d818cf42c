#include "server/net/client_descriptors.h"

#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>

#include <algorithm>
#include <utility>

#include "kv/net/socket.h"
#include "raft/planted.h"
#include "server/os/local_address.h"

namespace kv739::server {
namespace {

// The kernel's record costs a request nothing, and includes gRPC's streams.
SharedPool::Idleness IdlenessOfSocket(int fd) {
  tcp_info info = {};
  socklen_t size = sizeof info;
  getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &size);
  return {SharedPool::Activity::kIdle,
          absl::Milliseconds(
              std::min(info.tcpi_last_data_recv, info.tcpi_last_data_sent))};
}

}  // namespace

uint64_t SocketCookie(int fd) {
  uint64_t cookie = 0;
  socklen_t size = sizeof cookie;
  return getsockopt(fd, SOL_SOCKET, SO_COOKIE, &cookie, &size) == 0 ? cookie
                                                                    : 0;
}

void ShutDownSocket(int fd, uint64_t cookie) {
  // The duplicate cannot become another socket after it has been checked.
  const Socket socket(fcntl(fd, F_DUPFD_CLOEXEC, 0));
  if (socket && cookie != 0 && SocketCookie(socket.fd()) == cookie) {
    shutdown(socket.fd(), SHUT_RDWR);
  }
}

SharedPool::Member SocketMember(int fd, Poller* poller) {
  return {.address = RemoteHostOf(fd),
          .idle = std::bind_front(IdlenessOfSocket, fd),
          .close = std::bind_front(ShutDownSocket, fd, SocketCookie(fd)),
          .poller = poller};
}

ClientDescriptors::ClientDescriptors(std::shared_ptr<const Access> access,
                                     std::function<OpenFiles()> open_files)
    : access_(std::move(access)),
      open_files_(std::move(open_files)),
      pool_(std::make_shared<SharedPool>(SharedPool::Options{
          .access = access_.get(),
          .members = "client connections",
          .remedy = "raise the server's open file limit (ulimit -n)"})) {}

bool ClientDescriptors::HasRoomFor(int fd) const {
  return FitsBelow(fd, open_files_().for_clients);
}

bool ClientDescriptors::HasRoomForCluster(int fd) const {
  const OpenFiles files = open_files_();
  return FitsBelow(fd,
                   files.for_clients + (files.limit - files.for_clients) / 8);
}

// The kernel gives the lowest number that is free. But a connection that has
// taken another's place keeps its own, higher number, so one number below the
// bound must stay free for each of those. There are few, because the next
// newcomer gets such a free number.
bool ClientDescriptors::FitsBelow(int fd, uint64_t bound) const {
  if (KV739_PLANTED(O9_freed_descriptor_is_given_away))
    return std::cmp_less(fd, bound);
  int last = fd;
  for (size_t owed = pool_->overflowing();
       owed > 0 && last >= 0 && std::cmp_less(last, bound); --owed) {
    last = Socket(fcntl(fd, F_DUPFD_CLOEXEC, last + 1)).fd();
  }
  return last >= 0 && std::cmp_less(last, bound);
}

SharedPool::Place ClientDescriptors::Add(int fd, SharedPool::Member member,
                                         bool has_room) {
  member.overflows =
      !has_room && std::cmp_greater_equal(fd, open_files_().for_clients);
  return pool_->Add(std::move(member), has_room);
}

}  // namespace kv739::server

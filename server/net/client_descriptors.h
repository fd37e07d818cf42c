// The pool of the file descriptors that a server's clients may have
// (server/os/open_files.h), for all protocols.
//
// Threads: any.
#ifndef KV739_SERVER_NET_CLIENT_DESCRIPTORS_H_
#define KV739_SERVER_NET_CLIENT_DESCRIPTORS_H_

#include <cstdint>
#include <functional>
#include <memory>

#include "server/auth/access.h"
#include "server/net/poller.h"
#include "server/net/shared_pool.h"
#include "server/os/open_files.h"

namespace kv739::server {

// Identifies a socket even after its descriptor is reused; 0 if there is none.
uint64_t SocketCookie(int fd);
// Ends the connection, unless `fd` is another socket by now. Its owner sees the
// end as it would see the client's.
void ShutDownSocket(int fd, uint64_t cookie);
// A connected socket as a member that any thread can examine and close.
SharedPool::Member SocketMember(int fd, Poller* poller);

class ClientDescriptors {
 public:
  explicit ClientDescriptors(
      std::shared_ptr<const Access> access = std::make_shared<Access>(),
      std::function<OpenFiles()> open_files = CurrentOpenFiles);

  // Whether the new connection `fd` is within the clients' part.
  bool HasRoomFor(int fd) const;
  // The same for a host of the cluster, which gets a few more: its calls look
  // like those of clients, and may be a snapshot's.
  bool HasRoomForCluster(int fd) const;
  SharedPool::Place Add(int fd, SharedPool::Member member, bool has_room);

  SharedPool& pool() const { return *pool_; }

 private:
  bool FitsBelow(int fd, uint64_t bound) const;

  const std::shared_ptr<const Access> access_;
  const std::function<OpenFiles()> open_files_;
  const std::shared_ptr<SharedPool> pool_;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_NET_CLIENT_DESCRIPTORS_H_

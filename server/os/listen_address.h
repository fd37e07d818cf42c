// The sockets that a server listens on: one for every address of a name, or
// none at all.
#ifndef KV739_SERVER_LISTEN_ADDRESS_H_
#define KV739_SERVER_LISTEN_ADDRESS_H_

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "kv/net/socket.h"

namespace kv739::server {

struct Listening {
  std::vector<Socket> sockets;  // non-blocking
  int port = 0;
  std::vector<std::string> addresses;  // of the sockets
};

// 0, or the errno why the address cannot be listened on. "::" takes IPv4 in,
// too, where it is `alone`. Sets `bound`, which has the port chosen for port 0.
int TryListen(const SocketAddress& address, bool alone, Socket* out,
              sockaddr_storage* bound);

// Listens on every address of the host that this machine has ("localhost" has
// both loopbacks). With port 0 on the first one only.
//   INVALID_ARGUMENT     not host:port, or the host is not known
//   FAILED_PRECONDITION  the port is in use, or may not be used; says why
// An unknown name and an address that the host lacks are IsPassing().
absl::StatusOr<Listening> ListenOn(absl::string_view host_port);

// While the result is open, the kernel gives the port to no outgoing
// connection. It can still be listened on. Empty if it is in use.
Socket ReserveListenPort(uint16_t port);

// For ports beside the one that a server is known by: `host`, but "::", which
// is IPv6 too, for "0.0.0.0" where the server at `host_port` has no IPv4
// address.
std::string HostToListenOn(const std::string& host,
                           const std::string& host_port);

// The addresses at which a server gives out keys over HTTP or Redis.
class HttpAddresses {
 public:
  HttpAddresses() = default;  // all
  // `setting` is http.host. With "auto" these are the addresses of `binds`, the
  // host:port pairs that the server itself listens on, and the loopback
  // address. `self` is the server's name in the cluster. May block to resolve
  // names.
  HttpAddresses(const std::string& setting, const std::string& self,
                const std::vector<std::string>& binds);

  // To listen on.
  const std::vector<std::string>& hosts() const { return hosts_; }

 private:
  std::vector<std::string> hosts_ = {"::"};
};

// Of a numeric address: 127.x.x.x and ::1.
bool IsLoopbackHost(absl::string_view host);

}  // namespace kv739::server

#endif  // KV739_SERVER_LISTEN_ADDRESS_H_

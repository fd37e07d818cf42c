// Sockets and the addresses that they are connected to, for clients and
// servers.
#ifndef KV739_KV_NET_SOCKET_H_
#define KV739_KV_NET_SOCKET_H_

#include <sys/socket.h>

#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"

namespace kv739 {

// A descriptor and whoever closes it.
class Socket {
 public:
  explicit Socket(int fd = -1) : fd_(fd) {}
  ~Socket() { Close(); }
  Socket(Socket&& other) noexcept : fd_(std::exchange(other.fd_, -1)) {}
  Socket& operator=(Socket&& other) noexcept {
    std::swap(fd_, other.fd_);
    return *this;
  }
  int fd() const { return fd_; }
  explicit operator bool() const { return fd_ >= 0; }
  int Release() { return std::exchange(fd_, -1); }
  void Close();

 private:
  int fd_;
};

struct SocketAddress {
  sockaddr_storage storage = {};
  socklen_t size = 0;
};

// As a host: all addresses of this machine, of IPv4 and IPv6.
inline constexpr char kEveryAddress[] = "*";

// All addresses of "host:port", IPv4 and IPv6; asks the network for a name that
// is not numeric, and waits for it, unless `numeric_only`.
//   INVALID_ARGUMENT  not host:port, or the host is not known
absl::StatusOr<std::vector<SocketAddress>> ResolveHostPort(
    absl::string_view host_port, bool numeric_only = false);

// All names on the lines of a hosts file that have `host`, in lower case. The C
// library cannot do this: its lookups may ask DNS, and gethostent() skips IPv6.
std::vector<std::string> NamesInHostsFile(absl::string_view host,
                                          const char* path = "/etc/hosts");

// "10.0.0.1:4711", "[::1]:4711"
std::string FormatAddress(const sockaddr_storage& address);
uint16_t PortOf(const sockaddr_storage& address);
// Of the other end of a connected socket; "" when it has gone.
std::string PeerAddress(int fd);

// Begins to connect; the socket does not block, and is ready to write when that
// has come to an end. None, and errno, when it has failed already.
Socket StartConnecting(const SocketAddress& address);

}  // namespace kv739

#endif  // KV739_KV_NET_SOCKET_H_

#include "server/os/listen_address.h"

#include <netinet/in.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "server/os/exit_code.h"
#include "server/os/local_address.h"

namespace kv739::server {
namespace {

// As many as wait while the thread is busy; the kernel's own limit is lower on
// some machines.
constexpr int kBacklog = 4096;

std::vector<std::string> NumericHostsOf(absl::string_view host_port) {
  std::vector<std::string> hosts;
  const auto addresses = ResolveHostPort(host_port);
  if (!addresses.ok()) return hosts;
  for (const SocketAddress& address : *addresses) {
    hosts.push_back(NumericHost(address.storage));
  }
  return hosts;
}

}  // namespace

int TryListen(const SocketAddress& address, bool alone, Socket* out,
              sockaddr_storage* bound) {
  const int family = address.storage.ss_family;
  Socket fd(socket(family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0));
  if (!fd) return errno;
  const int on = 1;
  // Connections of a server that just ended do not matter.
  setsockopt(fd.fd(), SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
  if (family == AF_INET6) {
    const auto* v6 = reinterpret_cast<const sockaddr_in6*>(&address.storage);
    const int only = alone && IN6_IS_ADDR_UNSPECIFIED(&v6->sin6_addr) ? 0 : 1;
    setsockopt(fd.fd(), IPPROTO_IPV6, IPV6_V6ONLY, &only, sizeof only);
  }
  if (bind(fd.fd(), reinterpret_cast<const sockaddr*>(&address.storage),
           address.size) != 0 ||
      listen(fd.fd(), kBacklog) != 0) {
    return errno;
  }
  socklen_t size = sizeof *bound;
  getsockname(fd.fd(), reinterpret_cast<sockaddr*>(bound), &size);
  *out = std::move(fd);
  return 0;
}

absl::StatusOr<Listening> ListenOn(absl::string_view host_port) {
  absl::StatusOr<std::vector<SocketAddress>> addresses =
      ResolveHostPort(host_port);
  if (!addresses.ok()) return AsPassing(addresses.status());
  Listening listening;
  int unusable = 0;
  for (const SocketAddress& address : *addresses) {
    Socket fd;
    sockaddr_storage bound = {};
    const int error = TryListen(address, addresses->size() == 1, &fd, &bound);
    if (error == EADDRNOTAVAIL || error == EAFNOSUPPORT) {
      unusable = error;  // a machine without IPv6
      continue;
    }
    const absl::string_view port = host_port.substr(host_port.rfind(':') + 1);
    if (error == EADDRINUSE) {
      return absl::FailedPreconditionError(
          absl::StrCat("port ", port, " in use (", host_port, ")"));
    }
    if (error != 0) {
      return absl::FailedPreconditionError(absl::StrCat(
          "cannot listen on ", host_port, ": ", std::strerror(error)));
    }
    listening.port = PortOf(bound);
    listening.addresses.push_back(FormatAddress(bound));
    listening.sockets.push_back(std::move(fd));
    if (port == "0") break;
  }
  if (listening.sockets.empty()) {
    const std::string why = absl::StrCat("cannot listen on ", host_port, ": ",
                                         std::strerror(unusable));
    if (unusable != EADDRNOTAVAIL) return absl::FailedPreconditionError(why);
    return AsPassing(absl::FailedPreconditionError(
        why +
        " (not an address of this host; use --bind to set the listen "
        "address)"));
  }
  return listening;
}

Socket ReserveListenPort(uint16_t port) {
  const sockaddr_in6 v6 = {.sin6_family = AF_INET6, .sin6_port = htons(port)};
  const sockaddr_in v4 = {.sin_family = AF_INET, .sin_port = htons(port)};
  Socket fd(socket(AF_INET6, SOCK_STREAM | SOCK_CLOEXEC, 0));
  const bool has_ipv6 = static_cast<bool>(fd);
  if (!has_ipv6) fd = Socket(socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0));
  const int on = 1;
  const int off = 0;
  setsockopt(fd.fd(), SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
  setsockopt(fd.fd(), IPPROTO_IPV6, IPV6_V6ONLY, &off, sizeof off);
  const int failed =
      has_ipv6
          ? bind(fd.fd(), reinterpret_cast<const sockaddr*>(&v6), sizeof v6)
          : bind(fd.fd(), reinterpret_cast<const sockaddr*>(&v4), sizeof v4);
  return failed == 0 ? std::move(fd) : Socket();
}

std::string HostToListenOn(const std::string& host,
                           const std::string& host_port) {
  if (host != "0.0.0.0") return host;
  const auto addresses = ResolveHostPort(host_port);
  const bool only_ipv6 =
      addresses.ok() && !addresses->empty() &&
      std::all_of(addresses->begin(), addresses->end(),
                  [](const SocketAddress& address) {
                    return address.storage.ss_family == AF_INET6;
                  });
  return only_ipv6 ? "::" : host;
}

HttpAddresses::HttpAddresses(const std::string& setting,
                             const std::string& self,
                             const std::vector<std::string>& binds) {
  if (setting != "auto") {
    hosts_ = NumericHostsOf(absl::StrCat(HostToListenOn(setting, self), ":0"));
    if (hosts_.empty()) hosts_ = {setting};  // listening says what is wrong
    return;
  }
  hosts_ = {"127.0.0.1"};
  for (const std::string& bind : binds) {
    for (const std::string& host : NumericHostsOf(bind)) {
      if (host == "0.0.0.0" || host == "::") {
        hosts_ = {HostToListenOn("0.0.0.0", self)};
        return;
      }
      hosts_.push_back(host);
      if (absl::StrContains(host, ':')) hosts_.emplace_back("::1");
    }
  }
  std::sort(hosts_.begin(), hosts_.end());
  hosts_.erase(std::unique(hosts_.begin(), hosts_.end()), hosts_.end());
}

bool IsLoopbackHost(absl::string_view host) {
  return absl::StartsWith(host, "127.") || host == "::1";
}

}  // namespace kv739::server

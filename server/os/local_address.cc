#include "server/os/local_address.h"

#include <arpa/inet.h>
#include <ifaddrs.h>
#include <netdb.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cstring>
#include <memory>

#include "absl/strings/match.h"

namespace kv739::server {
namespace {

bool SameAddress(const sockaddr* a, const sockaddr* b) {
  if (a == nullptr || b == nullptr || a->sa_family != b->sa_family) {
    return false;
  }
  if (a->sa_family == AF_INET) {
    return reinterpret_cast<const sockaddr_in*>(a)->sin_addr.s_addr ==
           reinterpret_cast<const sockaddr_in*>(b)->sin_addr.s_addr;
  }
  const auto* a6 = reinterpret_cast<const sockaddr_in6*>(a);
  const auto* b6 = reinterpret_cast<const sockaddr_in6*>(b);
  return a->sa_family == AF_INET6 && a6->sin6_scope_id == b6->sin6_scope_id &&
         std::memcmp(&a6->sin6_addr, &b6->sin6_addr, sizeof(in6_addr)) == 0;
}

// An IPv4 address within IPv6 (::ffff:10.0.0.1) as what it is.
void Unmap(sockaddr* address) {
  if (address->sa_family != AF_INET6) return;
  const auto* v6 = reinterpret_cast<const sockaddr_in6*>(address);
  if (!IN6_IS_ADDR_V4MAPPED(&v6->sin6_addr)) return;
  sockaddr_in v4 = {};
  v4.sin_family = AF_INET;
  std::memcpy(&v4.sin_addr, v6->sin6_addr.s6_addr + 12, sizeof v4.sin_addr);
  std::memcpy(address, &v4, sizeof v4);
}

// Whether one of the addresses that a host has is this one's.
bool AnyIsLocal(const char* host, int flags) {
  addrinfo hints = {};
  hints.ai_socktype = SOCK_STREAM;
  hints.ai_flags = flags;
  addrinfo* resolved = nullptr;
  if (::getaddrinfo(host, nullptr, &hints, &resolved) != 0) return false;
  const std::unique_ptr<addrinfo, void (*)(addrinfo*)> owner(resolved,
                                                             ::freeaddrinfo);
  ifaddrs* listed = nullptr;
  if (::getifaddrs(&listed) != 0) listed = nullptr;
  const std::unique_ptr<ifaddrs, void (*)(ifaddrs*)> interfaces(listed,
                                                                ::freeifaddrs);
  for (const addrinfo* a = resolved; a != nullptr; a = a->ai_next) {
    Unmap(a->ai_addr);
    if (IsLoopback(a->ai_addr)) return true;
    for (const ifaddrs* i = listed; i != nullptr; i = i->ifa_next) {
      if (SameAddress(a->ai_addr, i->ifa_addr)) return true;
    }
  }
  return false;
}

// Of one end of a connected socket, which `get` (getsockname, getpeername)
// chooses; of no family when there is none.
sockaddr_storage AddressOf(int fd, decltype(&::getsockname) get) {
  sockaddr_storage address = {};
  auto* generic = reinterpret_cast<sockaddr*>(&address);
  socklen_t size = sizeof address;
  if (get(fd, generic, &size) != 0) return {};
  Unmap(generic);
  return address;
}

bool SameAddress(const sockaddr_storage& a, const sockaddr_storage& b) {
  return SameAddress(reinterpret_cast<const sockaddr*>(&a),
                     reinterpret_cast<const sockaddr*>(&b));
}

}  // namespace

std::string NumericHost(sockaddr_storage address) {
  auto* const generic = reinterpret_cast<sockaddr*>(&address);
  Unmap(generic);
  if (address.ss_family != AF_INET && address.ss_family != AF_INET6) return "";
  char host[NI_MAXHOST];
  return ::getnameinfo(generic, sizeof address, host, sizeof host, nullptr, 0,
                       NI_NUMERICHOST) == 0
             ? host
             : "";
}

std::vector<std::string> NamesAndAddressesOfThisHost() {
  char name[NI_MAXHOST] = {};
  ::gethostname(name, sizeof name - 1);
  std::vector<std::string> all = {name, "localhost"};
  ifaddrs* listed = nullptr;
  if (::getifaddrs(&listed) != 0) return all;
  for (const ifaddrs* i = listed; i != nullptr; i = i->ifa_next) {
    if (i->ifa_addr != nullptr &&
        ::getnameinfo(i->ifa_addr, sizeof(sockaddr_storage), name, sizeof name,
                      nullptr, 0, NI_NUMERICHOST) == 0) {
      all.emplace_back(name);
    }
  }
  ::freeifaddrs(listed);
  return all;
}

std::string LocalHostOf(int fd) {
  return NumericHost(AddressOf(fd, ::getsockname));
}

std::string RemoteHostOf(int fd) {
  return NumericHost(AddressOf(fd, ::getpeername));
}

bool ComesFromThisHost(int fd) {
  const sockaddr_storage from = AddressOf(fd, ::getpeername);
  // The kernel gives a connection to an address of the host that address as
  // its source.
  return IsLoopback(reinterpret_cast<const sockaddr*>(&from)) ||
         SameAddress(from, AddressOf(fd, ::getsockname));
}

bool ComeFromOneHost(int fd, int other_fd) {
  return SameAddress(AddressOf(fd, ::getpeername),
                     AddressOf(other_fd, ::getpeername));
}

bool IsLoopback(const sockaddr* address) {
  if (address->sa_family == AF_INET) {
    return ntohl(reinterpret_cast<const sockaddr_in*>(address)
                     ->sin_addr.s_addr) >>
               24 ==
           127;
  }
  return address->sa_family == AF_INET6 &&
         IN6_IS_ADDR_LOOPBACK(
             &reinterpret_cast<const sockaddr_in6*>(address)->sin6_addr);
}

bool IsLocalHost(const std::string& host) {
  if (absl::EqualsIgnoreCase(host, "localhost")) return true;
  return AnyIsLocal(host.c_str(), 0);
}

bool IsLocalAddress(const std::string& address) {
  return AnyIsLocal(address.c_str(), AI_NUMERICHOST);
}

}  // namespace kv739::server

#include "kv/net/socket.h"

#include <netdb.h>
#include <netinet/in.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <fstream>
#include <memory>

#include "absl/strings/ascii.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"

namespace kv739 {
namespace {

struct HostPort {
  std::string host;
  std::string port;
};

absl::StatusOr<HostPort> Split(absl::string_view text) {
  const size_t colon = text.rfind(':');
  uint32_t port = 0;
  if (colon == absl::string_view::npos || colon == 0 ||
      !absl::SimpleAtoi(text.substr(colon + 1), &port) || port > 65535) {
    return absl::InvalidArgumentError(
        absl::StrCat("\"", text, "\" is not host:port"));
  }
  absl::string_view host = text.substr(0, colon);
  if (host.size() > 2 && host.front() == '[' && host.back() == ']') {
    host = host.substr(1, host.size() - 2);
  }
  return HostPort{std::string(host), std::to_string(port)};
}

bool operator==(const SocketAddress& a, const SocketAddress& b) {
  return a.size == b.size && std::memcmp(&a.storage, &b.storage, a.size) == 0;
}

}  // namespace

uint16_t PortOf(const sockaddr_storage& address) {
  return ntohs(address.ss_family == AF_INET6
                   ? reinterpret_cast<const sockaddr_in6*>(&address)->sin6_port
                   : reinterpret_cast<const sockaddr_in*>(&address)->sin_port);
}

void Socket::Close() {
  if (fd_ >= 0) close(std::exchange(fd_, -1));
}

absl::StatusOr<std::vector<SocketAddress>> ResolveHostPort(
    absl::string_view host_port, bool numeric_only) {
  absl::StatusOr<HostPort> split = Split(host_port);
  if (!split.ok()) return split.status();
  addrinfo hints = {};
  hints.ai_family = AF_UNSPEC;
  hints.ai_socktype = SOCK_STREAM;
  hints.ai_flags = AI_NUMERICSERV | (numeric_only ? AI_NUMERICHOST : 0);
  const bool every = split->host == kEveryAddress;
  if (every) hints.ai_flags |= AI_PASSIVE;
  addrinfo* found = nullptr;
  const int failed = getaddrinfo(every ? nullptr : split->host.c_str(),
                                 split->port.c_str(), &hints, &found);
  if (failed != 0) {
    return absl::InvalidArgumentError(
        absl::StrCat("cannot resolve the host of \"", host_port,
                     "\": ", gai_strerror(failed)));
  }
  const std::unique_ptr<addrinfo, void (*)(addrinfo*)> owner(found,
                                                             freeaddrinfo);
  std::vector<SocketAddress> addresses;
  for (const addrinfo* a = found; a != nullptr; a = a->ai_next) {
    SocketAddress address;
    if (a->ai_addrlen > sizeof address.storage) continue;
    std::memcpy(&address.storage, a->ai_addr, a->ai_addrlen);
    address.size = a->ai_addrlen;
    // A hosts file may name an address twice.
    bool twice = false;
    for (const SocketAddress& known : addresses) {
      twice = twice || known == address;
    }
    if (!twice) addresses.push_back(address);
  }
  return addresses;
}

std::vector<std::string> NamesInHostsFile(absl::string_view host,
                                          const char* path) {
  const std::string wanted = absl::AsciiStrToLower(host);
  std::vector<std::string> names;
  std::ifstream file(path);
  for (std::string line; std::getline(file, line);) {
    const std::vector<std::string> words =
        absl::StrSplit(absl::AsciiStrToLower(line.substr(0, line.find('#'))),
                       absl::ByAnyChar(" \t\r"), absl::SkipEmpty());
    if (std::ranges::count(words, wanted) == 0) continue;
    names.insert(names.end(), words.begin() + 1, words.end());
  }
  return names;
}

std::string FormatAddress(const sockaddr_storage& address) {
  char host[NI_MAXHOST];
  if (getnameinfo(reinterpret_cast<const sockaddr*>(&address),
                  address.ss_family == AF_INET6 ? sizeof(sockaddr_in6)
                                                : sizeof(sockaddr_in),
                  host, sizeof host, nullptr, 0, NI_NUMERICHOST) != 0) {
    return "?";
  }
  return address.ss_family == AF_INET6
             ? absl::StrCat("[", host, "]:", PortOf(address))
             : absl::StrCat(host, ":", PortOf(address));
}

std::string PeerAddress(int fd) {
  sockaddr_storage address = {};
  socklen_t size = sizeof address;
  if (getpeername(fd, reinterpret_cast<sockaddr*>(&address), &size) != 0) {
    return "";
  }
  return FormatAddress(address);
}

Socket StartConnecting(const SocketAddress& address) {
  Socket fd(socket(address.storage.ss_family,
                   SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0));
  if (!fd) return fd;
  // The kernel may choose the port of a server that starts later. With this
  // option that server can listen there all the same. gRPC sets it too.
  const int on = 1;
  setsockopt(fd.fd(), SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
  if (connect(fd.fd(), reinterpret_cast<const sockaddr*>(&address.storage),
              address.size) != 0 &&
      errno != EINPROGRESS) {
    return Socket();
  }
  return fd;
}

}  // namespace kv739

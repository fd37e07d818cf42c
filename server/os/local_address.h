// Which hosts and addresses are this one's.
#ifndef KV739_SERVER_LOCAL_ADDRESS_H_
#define KV739_SERVER_LOCAL_ADDRESS_H_

#include <sys/socket.h>

#include <string>
#include <vector>

namespace kv739::server {

// True for localhost, 127.x.x.x and ::1, and for names and addresses that
// belong to an interface of this host. Asks the resolver and may block.
bool IsLocalHost(const std::string& host);

// The host name, "localhost", and the addresses of the interfaces.
std::vector<std::string> NamesAndAddressesOfThisHost();

// 127.x.x.x and ::1
bool IsLoopback(const sockaddr* address);

// The same as IsLocalHost() for a numeric address; asks the kernel alone. One
// of a link ("fe80::1%2") is this host's only with that link.
bool IsLocalAddress(const std::string& address);

// Numeric and without the port; an IPv4 address within IPv6 as IPv4. Empty for
// other families.
std::string NumericHost(sockaddr_storage address);
// The same for the two ends of a connected socket.
std::string LocalHostOf(int fd);
std::string RemoteHostOf(int fd);

// Of a connected socket: whether its other end is on this host.
bool ComesFromThisHost(int fd);

// Of two connected sockets: whether their other ends have one address.
bool ComeFromOneHost(int fd, int other_fd);

}  // namespace kv739::server

#endif  // KV739_SERVER_LOCAL_ADDRESS_H_

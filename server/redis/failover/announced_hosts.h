// Chooses the IP addresses by which sentinels name this server.
#ifndef KV739_SERVER_REDIS_FAILOVER_ANNOUNCED_HOSTS_H_
#define KV739_SERVER_REDIS_FAILOVER_ANNOUNCED_HOSTS_H_

#include <string>
#include <vector>

namespace kv739::redis {

struct InterfaceAddress {
  std::string interface;
  std::string host;  // numeric
};

// Those of the interfaces that are up, without link-local addresses.
std::vector<InterfaceAddress> InterfaceAddresses();

// Returns the hosts at which a port accepts remote clients, at most one of each
// family and IPv4 first. It has sockets at `listening`, where "::" includes
// IPv4. Other servers know this one as `known`, which is the best choice; the
// next best is an address of the same interface.
std::vector<std::string> AnnouncedHosts(
    const std::vector<std::string>& listening,
    const std::vector<InterfaceAddress>& interfaces, const std::string& known);

}  // namespace kv739::redis

#endif  // KV739_SERVER_REDIS_FAILOVER_ANNOUNCED_HOSTS_H_

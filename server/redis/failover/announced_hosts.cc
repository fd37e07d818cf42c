#include "server/redis/failover/announced_hosts.h"

#include <ifaddrs.h>
#include <net/if.h>
#include <netinet/in.h>

#include <algorithm>
#include <cstring>

#include "server/os/listen_address.h"
#include "server/os/local_address.h"

namespace kv739::redis {

std::vector<InterfaceAddress> InterfaceAddresses() {
  std::vector<InterfaceAddress> all;
  ifaddrs* list = nullptr;
  if (getifaddrs(&list) != 0) return all;
  for (const ifaddrs* one = list; one != nullptr; one = one->ifa_next) {
    if (one->ifa_addr == nullptr || (one->ifa_flags & IFF_UP) == 0) continue;
    const int family = one->ifa_addr->sa_family;
    if (family != AF_INET && family != AF_INET6) continue;
    sockaddr_storage address = {};
    std::memcpy(&address, one->ifa_addr,
                family == AF_INET ? sizeof(sockaddr_in) : sizeof(sockaddr_in6));
    const std::string host = server::NumericHost(address);
    if (!host.starts_with("fe80:")) all.push_back({one->ifa_name, host});
  }
  freeifaddrs(list);
  return all;
}

std::vector<std::string> AnnouncedHosts(
    const std::vector<std::string>& listening,
    const std::vector<InterfaceAddress>& interfaces, const std::string& known) {
  const auto own =
      std::ranges::find(interfaces, known, &InterfaceAddress::host);
  // Behind NAT, `known` is on no interface. Only the listener shows then
  // whether an address is meant for clients.
  std::vector<std::string> candidates = {known};
  for (const auto& [interface, host] : interfaces) {
    if (own != interfaces.end() && interface == own->interface)
      candidates.push_back(host);
  }
  for (const auto& [interface, host] : interfaces) {
    if (std::ranges::contains(listening, host)) candidates.push_back(host);
  }
  std::vector<std::string> hosts;
  for (const bool ipv6 : {false, true}) {
    const bool accepts_all =
        std::ranges::contains(listening, "::") ||
        (!ipv6 && std::ranges::contains(listening, "0.0.0.0"));
    const auto best =
        std::ranges::find_if(candidates, [&](const std::string& host) {
          return host.contains(':') == ipv6 && !server::IsLoopbackHost(host) &&
                 (accepts_all || std::ranges::contains(listening, host));
        });
    if (best != candidates.end()) hosts.push_back(*best);
  }
  return hosts;
}

}  // namespace kv739::redis

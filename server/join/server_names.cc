#include "server/join/server_names.h"

#include <ifaddrs.h>
#include <netinet/in.h>

#include <algorithm>
#include <cstring>
#include <map>
#include <set>
#include <utility>

#include "server/os/listen_address.h"
#include "server/os/local_address.h"

namespace kv739::server {
namespace {

constexpr uint16_t kAnyPort = 1;  // the same for all

void AddOwnAddresses(std::vector<std::string>* addresses) {
  ifaddrs* listed = nullptr;
  if (::getifaddrs(&listed) != 0) return;
  const std::unique_ptr<ifaddrs, void (*)(ifaddrs*)> owner(listed,
                                                           ::freeifaddrs);
  for (const ifaddrs* i = listed; i != nullptr; i = i->ifa_next) {
    if (i->ifa_addr == nullptr) continue;
    sockaddr_storage address = {};
    if (i->ifa_addr->sa_family == AF_INET) {
      std::memcpy(&address, i->ifa_addr, sizeof(sockaddr_in));
      reinterpret_cast<sockaddr_in*>(&address)->sin_port = htons(kAnyPort);
    } else if (i->ifa_addr->sa_family == AF_INET6) {
      std::memcpy(&address, i->ifa_addr, sizeof(sockaddr_in6));
      reinterpret_cast<sockaddr_in6*>(&address)->sin6_port = htons(kAnyPort);
    } else {
      continue;
    }
    addresses->push_back(FormatAddress(address));
  }
}

std::vector<std::string> SortedAddresses(const kv::ClusterMap& map) {
  std::vector<std::string> addresses;
  for (const kv::NodeInfo& node : map.nodes) {
    addresses.push_back(node.address.ToString());
  }
  std::sort(addresses.begin(), addresses.end());
  return addresses;
}

}  // namespace

std::vector<std::string> ResolveHost(const std::string& host) {
  std::vector<std::string> addresses;
  const std::string host_port = kv::Address{host, kAnyPort}.ToString();
  const bool numeric = ResolveHostPort(host_port, /*numeric_only=*/true).ok();
  const auto found = ResolveHostPort(host_port, numeric);
  if (!found.ok()) return addresses;
  for (const SocketAddress& address : *found) {
    addresses.push_back(FormatAddress(address.storage));
  }
  if (!numeric && IsLocalHost(host)) AddOwnAddresses(&addresses);
  return addresses;
}

std::shared_ptr<const kv::ClusterMap> WhoseNames(
    const kv::ClusterMap& own, const kv::Address& listen,
    absl::Span<const Asked> asked) {
  const auto running = NewestMap(asked);
  if (!running.ok()) return nullptr;
  if (*running != nullptr) {
    return (*running)->FindNode(listen) == nullptr ? *running : nullptr;
  }
  std::shared_ptr<const kv::ClusterMap> first;
  std::vector<std::string> names = SortedAddresses(own);
  for (const Asked& other : asked) {
    if (!other.reply.ok() || other.reply->map->nodes == own.nodes) continue;
    std::vector<std::string> theirs = SortedAddresses(*other.reply->map);
    if (theirs >= names) continue;
    names = std::move(theirs);
    first = other.reply->map;
  }
  return first;
}

std::optional<kv::ClusterFile> WithNamesOf(const kv::ClusterMap& map,
                                           kv::ClusterFile file,
                                           const AddressesOf& addresses_of) {
  std::map<std::string, std::vector<std::string>> resolved;
  const auto resolve =
      [&](const std::string& host) -> const std::vector<std::string>& {
    const auto [it, is_new] = resolved.try_emplace(host);
    if (is_new) it->second = addresses_of(host);
    return it->second;
  };
  const auto same = [&](const kv::Address& a, const kv::Address& b) {
    if (a.port != b.port) return false;
    const std::vector<std::string>& here = resolve(a.host);
    const std::vector<std::string>& there = resolve(b.host);
    return std::find_first_of(here.begin(), here.end(), there.begin(),
                              there.end()) != here.end();
  };
  std::set<raft::NodeId> taken;
  for (kv::ServerLine& line : file.servers) {
    const kv::NodeInfo* node = map.FindNode(line.address);
    if (node == nullptr) {
      const auto it = std::find_if(
          map.nodes.begin(), map.nodes.end(), [&](const kv::NodeInfo& other) {
            return other.state != kv::NodeState::kLeft &&
                   same(line.address, other.address);
          });
      if (it == map.nodes.end()) return std::nullopt;
      node = &*it;
    }
    if (!taken.insert(node->id).second) return std::nullopt;
    line.address = node->address;
  }
  return file;
}

}  // namespace kv739::server

#include "server/join/discovery.h"

#include <algorithm>
#include <iterator>
#include <optional>
#include <tuple>
#include <utility>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"

namespace kv739::server {
namespace {

constexpr size_t kMaxListedServers = 8;

std::string ListServers(std::vector<std::string> names) {
  if (names.size() > kMaxListedServers) {
    names.resize(kMaxListedServers);
    names.emplace_back("...");
  }
  return absl::StrJoin(names, ", ");
}

// 3 for db-3.SERVICE..., if the DNS name is SERVICE... or _a._tcp.SERVICE...
std::optional<uint32_t> PodOrdinal(const kv::DnsName& name,
                                   const std::string& host) {
  const std::vector<absl::string_view> labels = absl::StrSplit(name.name, '.');
  const auto service = absl::c_find_if(labels, [](absl::string_view label) {
    return !absl::StartsWith(label, "_");
  });
  const std::vector<absl::string_view> own = absl::StrSplit(host, '.');
  if (service == labels.end() || own.size() < 2 || own[1] != *service) {
    return std::nullopt;
  }
  const size_t dash = own[0].rfind('-');
  uint32_t ordinal = 0;
  if (dash == absl::string_view::npos ||
      !absl::SimpleAtoi(own[0].substr(dash + 1), &ordinal)) {
    return std::nullopt;
  }
  return ordinal;
}

kv::ServerLine LineOfNode(const kv::NodeInfo& node) {
  return {node.address, node.metrics_port, node.http_port};
}

Discovered KeepDiscovering(std::string reason) {
  Discovered wait;
  wait.reason = std::move(reason);
  return wait;
}

Discovered FoundWith(kv::ClusterFile founders) {
  Discovered found;
  found.kind = Discovered::Kind::kFound;
  found.founders = std::move(founders);
  return found;
}

// A founder that is late must take its place: the others may need its vote.
Discovered EnterRunningCluster(const Discovery& discovery,
                               const kv::ClusterFile& own,
                               std::shared_ptr<const kv::ClusterMap> map,
                               absl::Span<const Asked> asked) {
  const kv::Address& self = own.servers.front().address;
  const kv::NodeInfo* known = map->FindNode(self);
  const bool met = absl::c_any_of(asked, [](const Asked& other) {
    return other.reply.ok() && other.reply->met;
  });
  if (known != nullptr && known->state != kv::NodeState::kLeft && !met &&
      discovery.expect > 0 && map->nodes.size() >= discovery.expect) {
    // A map lists its founders first.
    kv::ClusterFile founders = own;
    founders.servers.resize(discovery.expect);
    for (size_t i = 0; i < discovery.expect; ++i) {
      founders.servers[i] = LineOfNode(map->nodes[i]);
    }
    auto first = kv::AsCreated(std::move(founders), map->cluster_id);
    if (first && kv::InitialClusterMap(*first).FindNode(known->id) != nullptr) {
      return FoundWith(*std::move(first));
    }
  }
  Discovered join;
  join.kind = Discovered::Kind::kJoin;
  join.map = std::move(map);
  return join;
}

// This server and the founders that new servers report, sorted.
kv::ClusterFile CollectFounders(kv::ClusterFile file,
                                absl::Span<const Asked> asked) {
  std::vector<kv::ServerLine>& all = file.servers;
  for (const Asked& other : asked) {
    if (!other.reply.ok()) continue;
    const std::vector<kv::NodeInfo>& nodes = other.reply->map->nodes;
    std::transform(nodes.begin(), nodes.end(), std::back_inserter(all),
                   LineOfNode);
  }
  // Shorter names first, so that db-10 follows db-9.
  absl::c_stable_sort(
      all, [](const kv::ServerLine& a, const kv::ServerLine& b) {
        const auto key = [](const kv::Address& at) {
          return std::tuple<size_t, const std::string&, uint16_t>(
              at.host.size(), at.host, at.port);
        };
        return key(a.address) < key(b.address);
      });
  all.erase(std::unique(all.begin(), all.end(),
                        [](const kv::ServerLine& a, const kv::ServerLine& b) {
                          return a.address == b.address;
                        }),
            all.end());
  return file;
}

std::string WhyNotComplete(const Discovery& discovery,
                           const kv::ClusterFile& founders) {
  std::vector<std::string> names;
  names.reserve(founders.servers.size());
  for (const kv::ServerLine& line : founders.servers) {
    names.push_back(line.address.ToString());
  }
  const std::string found = absl::StrCat(" at ", discovery.name.ToUrl(), " (",
                                         ListServers(names), ")");
  if (names.size() < discovery.expect) {
    return absl::StrCat("found ", names.size(), " of ", discovery.expect,
                        " founding servers", found, "; start the others");
  }
  return absl::StrCat("found ", names.size(), " founding servers", found,
                      ", but --expect is ", discovery.expect,
                      "; restart the extra servers without --expect");
}

std::string WhyOnlyJoins(const Discovery& discovery) {
  return absl::StrCat("no server at ", discovery.name.ToUrl(),
                      " has a cluster to join yet; ",
                      discovery.expect == 0
                          ? "only servers with --expect create one"
                          : absl::StrCat("only the servers numbered 0 to ",
                                         discovery.expect - 1, " create one"));
}

}  // namespace

bool MayFound(const Discovery& discovery, const kv::Address& self) {
  return PodOrdinal(discovery.name, self.host).value_or(0) < discovery.expect;
}

Discovered DecideDiscovery(const Discovery& discovery,
                           const kv::ClusterFile& own,
                           absl::Span<const Asked> asked) {
  auto running = NewestMap(asked);
  if (!running.ok()) {
    return KeepDiscovering(absl::StrCat(
        "the servers at ", discovery.name.ToUrl(),
        " belong to different clusters; give each cluster its own DNS name"));
  }
  if (*running != nullptr) {
    return EnterRunningCluster(discovery, own, *std::move(running), asked);
  }
  std::vector<std::string> silent;
  absl::string_view problem;
  for (const Asked& other : asked) {
    if (other.reply.ok() || absl::IsNotFound(other.reply.status())) continue;
    silent.push_back(other.server.ToString());
    problem = other.reply.status().message();
  }
  if (!silent.empty()) {
    return KeepDiscovering(absl::StrCat(
        "waiting for ", ListServers(std::move(silent)), " of ",
        discovery.name.ToUrl(),
        ", which may hold data of this cluster; start each server or remove "
        "its DNS record (",
        problem, ")"));
  }
  if (!MayFound(discovery, own.servers.front().address)) {
    return KeepDiscovering(WhyOnlyJoins(discovery));
  }
  kv::ClusterFile founders = CollectFounders(own, asked);
  if (founders.servers.size() != discovery.expect) {
    return KeepDiscovering(WhyNotComplete(discovery, founders));
  }
  return FoundWith(std::move(founders));
}

kv::ClusterFile WithServersOf(const kv::ClusterMap& map,
                              kv::ClusterFile options) {
  options.servers.clear();
  for (const kv::NodeInfo& node : map.nodes) {
    if (node.state != kv::NodeState::kLeft) {
      options.servers.push_back(LineOfNode(node));
    }
  }
  return options;
}

std::string WhyFounderWaits(const kv::ClusterMap& own,
                            absl::Span<const Asked> asked) {
  std::vector<std::string> names;
  for (const Asked& other : asked) {
    if (!other.reply.ok() || other.reply->map->cluster_id != own.cluster_id) {
      names.push_back(other.server.ToString());
    }
  }
  return absl::StrCat(
      "waiting for ", ListServers(std::move(names)),
      " to confirm the list of founding servers; each needs a "
      "name that resolves, and the same --expect and group_size");
}

}  // namespace kv739::server

#include "server/config/peers.h"

#include <algorithm>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <tuple>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "kv/directory/directory.h"
#include "server/config/yaml_values.h"

namespace kv739::server {
namespace {

constexpr uint32_t kFirstPeerMetricsPort = 9090;
constexpr uint32_t kFirstPeerHttpPort = 8080;

// "--id n1", or "c.yaml:5:3 (n1)" for what stands in a file.
std::string Cite(const Said& said) {
  const std::string text = ShownText(said.text);
  return absl::StartsWith(said.place, "-")
             ? absl::StrCat(said.place, " ", text)
             : absl::StrCat(said.place, " (", text, ")");
}

const Peer* FindPeer(const std::vector<Peer>& peers, const kv::Address& at) {
  const auto found = absl::c_find_if(
      peers, [&](const Peer& peer) { return peer.address == at; });
  return found == peers.end() ? nullptr : &*found;
}

bool HaveIds(const std::vector<Peer>& peers) {
  return !peers.empty() && !peers.front().id.empty();
}

const Peer* FindPeer(const std::vector<Peer>& peers, const std::string& id) {
  uint32_t position = 0;
  if (!HaveIds(peers)) {
    const bool counted = absl::SimpleAtoi(id, &position) && position >= 1 &&
                         position <= peers.size();
    return counted ? &peers[position - 1] : nullptr;
  }
  const auto found =
      absl::c_find_if(peers, [&](const Peer& peer) { return peer.id == id; });
  return found == peers.end() ? nullptr : &*found;
}

std::string HowToSay(const std::vector<Peer>& peers) {
  if (!HaveIds(peers)) {
    return absl::StrCat("--id must be a position in that list, from 1 to ",
                        peers.size());
  }
  return absl::StrCat(
      "its servers are ",
      absl::StrJoin(peers, ", ", [](std::string* out, const Peer& peer) {
        absl::StrAppend(out, peer.id);
      }));
}

// By which name others reach :port of this host. Others on this host have it in
// their addresses; containers are mostly called by their ids.
absl::StatusOr<kv::Address> GuessName(
    const std::vector<Peer>& peers, const std::string& where,
    const SelfSaid& said, uint16_t port,
    absl::FunctionRef<bool(const std::string&)> is_here) {
  std::set<std::string> hosts;
  for (const Peer& peer : peers) hosts.insert(peer.address.host);
  std::erase_if(hosts, [&](const std::string& host) { return !is_here(host); });
  if (hosts.size() == 1) return kv::Address{*hosts.begin(), port};
  const auto by_id = kv::Address::Parse(absl::StrCat(said.id.text, ":", port));
  if (hosts.empty() && by_id.ok() && is_here(by_id->host)) return *by_id;
  return InvalidAt(
      said.addr.place,
      absl::StrCat(ShownText(said.addr.text),
                   " has no host name that other servers can use to "
                   "reach this server: use HOST:",
                   port, ", or list this server in ", where,
                   " and select it with --id"));
}

}  // namespace

absl::StatusOr<std::vector<Peer>> ParsePeers(const Said& peers) {
  std::vector<Peer> all;
  for (absl::string_view entry :
       absl::StrSplit(peers.text, ',', absl::SkipWhitespace())) {
    entry = absl::StripAsciiWhitespace(entry);
    Peer peer;
    if (const size_t at = entry.find('@'); at != absl::string_view::npos) {
      peer.id = std::string(entry.substr(0, at));
      entry.remove_prefix(at + 1);
      if (peer.id.empty()) {
        return InvalidAt(peers.place, absl::StrCat("an id is missing before '@",
                                                   ShownText(entry), "'"));
      }
    }
    auto address = kv::Address::Parse(entry);
    if (!address.ok())
      return InvalidAt(peers.place, address.status().message());
    peer.address = *std::move(address);
    if (FindPeer(all, peer.address) != nullptr) {
      return InvalidAt(peers.place, absl::StrCat(peer.address.ToString(),
                                                 " is listed twice"));
    }
    if (!all.empty() && HaveIds(all) != !peer.id.empty()) {
      return InvalidAt(peers.place,
                       "give an id (ID@HOST:PORT) to all servers or to none");
    }
    if (!peer.id.empty() && FindPeer(all, peer.id) != nullptr) {
      return InvalidAt(peers.place, absl::StrCat("two servers have the id ",
                                                 ShownText(peer.id)));
    }
    all.push_back(std::move(peer));
    if (all.size() > kv::kMaxNodes) {
      return InvalidAt(peers.place,
                       absl::StrCat("more than ", kv::kMaxNodes, " servers"));
    }
  }
  if (all.empty())
    return InvalidAt(peers.place, "the list of servers is empty");
  return all;
}

absl::StatusOr<kv::Address> FindSelf(
    const std::vector<Peer>& peers, const std::string& where,
    const SelfSaid& said, absl::FunctionRef<bool(const std::string&)> is_here) {
  const Peer* by_id = said.id ? FindPeer(peers, said.id.text) : nullptr;
  if (said.name) {
    const auto name = kv::Address::Parse(said.name.text);
    if (!name.ok()) return InvalidAt(said.name.place, name.status().message());
    if (by_id != nullptr && !(by_id->address == *name)) {
      return InvalidAt(
          said.name.place,
          absl::StrCat("this server is ", name->ToString(), " here, but ",
                       by_id->address.ToString(), " according to ",
                       Cite(said.id), " in ", where));
    }
    return *name;
  }
  std::optional<ListenAddress> listen;
  if (said.addr) {
    const auto parsed = ParseListenAddress(said.addr);
    if (!parsed.ok()) return parsed.status();
    listen = *parsed;
  }
  if (by_id != nullptr) {
    if (listen && listen->port != by_id->address.port) {
      return InvalidAt(
          said.addr.place,
          absl::StrCat("this server has port ", listen->port, " here, but is ",
                       by_id->address.ToString(), " according to ",
                       Cite(said.id), " in ", where,
                       "; use --bind to listen on a different address"));
    }
    return by_id->address;
  }
  if (!listen) {
    if (!said.id) {
      return absl::InvalidArgumentError(absl::StrCat(
          where,
          " does not identify this server: add --id or --addr HOST:PORT"));
    }
    return InvalidAt(
        said.id.place,
        absl::StrCat(ShownText(said.id.text), " is not a server in ", where,
                     ": ", HowToSay(peers),
                     ". Alternatively, give this server's address "
                     "with --addr HOST:PORT"));
  }
  if (!listen->host.empty()) return kv::Address{listen->host, listen->port};
  return GuessName(peers, where, said, listen->port, is_here);
}

absl::StatusOr<ListenAddress> ParseListenAddress(const Said& said) {
  // With some host the port is read like that of any server.
  const bool no_host = absl::StartsWith(said.text, ":");
  auto address =
      kv::Address::Parse(absl::StrCat(no_host ? "0.0.0.0" : "", said.text));
  if (!address.ok()) return InvalidAt(said.place, address.status().message());
  const bool every = address->host == "0.0.0.0" || address->host == "::";
  return ListenAddress{every ? "" : address->host, address->port};
}

absl::StatusOr<std::string> BindFor(const Said& addr, const kv::Address& self) {
  const auto listen = ParseListenAddress(addr);
  if (!listen.ok()) return listen.status();
  if (listen->host == self.host && listen->port == self.port) return "";
  const kv::Address at{listen->host.empty() ? "::" : listen->host,
                       listen->port};
  return at.port == self.port ? at.host : at.ToString();
}

absl::StatusOr<kv::ClusterFile> ToClusterFile(const std::vector<Peer>& peers,
                                              const std::string& where,
                                              const kv::Address* self,
                                              size_t least) {
  std::vector<kv::Address> servers;
  servers.reserve(peers.size() + 1);
  for (const Peer& peer : peers) servers.push_back(peer.address);
  const bool added = self != nullptr && FindPeer(peers, *self) == nullptr;
  if (added) {
    servers.push_back(*self);
    std::sort(servers.begin(), servers.end(),
              [](const kv::Address& a, const kv::Address& b) {
                return std::tie(a.host, a.port) < std::tie(b.host, b.port);
              });
  }
  if (servers.size() < least || servers.size() > kv::kMaxNodes) {
    return InvalidAt(
        where, absl::StrCat(
                   servers.size(), servers.size() == 1 ? " server" : " servers",
                   added ? " including this one" : "", "; a cluster needs ",
                   kv::kMinClusterServers, " to ", kv::kMaxNodes));
  }
  std::map<std::string, std::set<uint32_t>> used;
  for (const kv::Address& server : servers) {
    used[server.host].insert(server.port);
  }
  std::map<std::string, uint32_t> position;
  kv::ClusterFile file;
  for (const kv::Address& server : servers) {
    const uint32_t k = position[server.host]++;
    // Far from the last port: there are not so many servers.
    const auto next_free = [&](uint32_t port) {
      while (!used[server.host].insert(port).second) ++port;
      return static_cast<uint16_t>(port);
    };
    kv::ServerLine line;
    line.address = server;
    line.metrics_port = next_free(kFirstPeerMetricsPort + k);
    line.http_port = next_free(kFirstPeerHttpPort + k);
    file.servers.push_back(std::move(line));
  }
  return file;
}

}  // namespace kv739::server

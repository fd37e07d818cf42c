#include "kv/cluster/dns_name.h"

#include <arpa/nameser.h>
#include <netdb.h>
#include <netinet/in.h>
#include <resolv.h>

#include <algorithm>
#include <chrono>
#include <tuple>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "kv/base/thread.h"
#include "kv/net/socket.h"

namespace kv739::kv {
namespace {

constexpr absl::string_view kDnsScheme = "dns://";
constexpr absl::string_view kSrvScheme = "dns+srv://";
constexpr std::chrono::seconds kClientLookupTimeout(2);
// An SRV record has a priority, a weight, a port and a target.
constexpr int kSrvPortOffset = 4;
constexpr int kSrvTargetOffset = 6;

DnsAnswer LookUpSrvRecords(const std::string& name) {
  struct __res_state resolver = {};
  if (res_ninit(&resolver) != 0) {
    return absl::UnavailableError("cannot read the resolver's configuration");
  }
  std::string response(NS_MAXMSG, '\0');
  const int size =
      res_nsearch(&resolver, name.c_str(), ns_c_in, ns_t_srv,
                  reinterpret_cast<unsigned char*>(response.data()), NS_MAXMSG);
  const int error = resolver.res_h_errno;
  res_nclose(&resolver);
  if (size < 0) {
    return absl::UnavailableError(absl::StrCat(
        "cannot resolve the SRV records of ", name, ": ", hstrerror(error)));
  }
  response.resize(std::min(response.size(), static_cast<size_t>(size)));
  return ReadSrvResponse(response);
}

DnsAnswer LookUpAddressRecords(const DnsName& name) {
  const auto found = ResolveHostPort(absl::StrCat(name.name, ":", name.port));
  if (!found.ok()) return absl::UnavailableError(found.status().message());
  std::vector<Address> servers;
  for (const SocketAddress& address : *found) {
    auto server = Address::Parse(FormatAddress(address.storage));
    if (server.ok()) servers.push_back(*std::move(server));
  }
  return servers;
}

DnsAnswer LookUpRecords(const DnsName& name) {
  DnsAnswer servers =
      name.srv ? LookUpSrvRecords(name.name) : LookUpAddressRecords(name);
  if (!servers.ok()) return servers;
  if (servers->empty()) {
    return absl::UnavailableError(
        absl::StrCat(name.name, " has no usable DNS record"));
  }
  std::sort(servers->begin(), servers->end(),
            [](const Address& a, const Address& b) {
              return std::tie(a.host, a.port) < std::tie(b.host, b.port);
            });
  servers->erase(std::unique(servers->begin(), servers->end()), servers->end());
  if (servers->size() > kMaxDnsServers) servers->resize(kMaxDnsServers);
  return servers;
}

}  // namespace

bool DnsName::IsUrl(absl::string_view text) {
  return absl::StartsWith(text, kDnsScheme) ||
         absl::StartsWith(text, kSrvScheme);
}

absl::StatusOr<DnsName> DnsName::Parse(absl::string_view text,
                                       uint16_t default_port) {
  DnsName parsed;
  if (absl::ConsumePrefix(&text, kDnsScheme)) {
    absl::ConsumePrefix(&text, "/");  // gRPC writes dns:///NAME
  } else {
    parsed.srv = absl::ConsumePrefix(&text, kSrvScheme);
  }
  parsed.srv = parsed.srv || absl::StartsWith(text, "_");
  absl::ConsumeSuffix(&text, "/");
  const size_t colon = text.find(':');
  const bool has_port = colon != absl::string_view::npos;
  if (parsed.srv && has_port) {
    return absl::InvalidArgumentError(
        "SRV records contain the ports, so the name must not have one");
  }
  absl::string_view host = text.substr(0, colon);
  const bool absolute = absl::ConsumeSuffix(&host, ".");
  const auto address =
      Address::Parse(has_port ? absl::StrCat(host, text.substr(colon))
                              : absl::StrCat(host, ":", default_port));
  if (!address.ok()) return address.status();
  parsed.name = absl::StrCat(address->host, absolute ? "." : "");
  parsed.port = address->port;
  return parsed;
}

std::optional<DnsName> DnsName::OfUrl(absl::string_view text) {
  if (!IsUrl(text)) return std::nullopt;
  absl::StatusOr<DnsName> parsed = Parse(text);
  if (!parsed.ok()) return std::nullopt;
  return *std::move(parsed);
}

std::string DnsName::ToUrl() const {
  return srv ? absl::StrCat(kSrvScheme, name)
             : absl::StrCat(kDnsScheme, name, ":", port);
}

std::future<DnsAnswer> StartLookup(const DnsName& name) {
  std::packaged_task<DnsAnswer()> lookup(
      [name] { return LookUpRecords(name); });
  std::future<DnsAnswer> answer = lookup.get_future();
  StartThread(std::move(lookup)).detach();
  return answer;
}

std::optional<ClusterFile> LookUpServers(const DnsName& name) {
  std::future<DnsAnswer> lookup = StartLookup(name);
  if (lookup.wait_for(kClientLookupTimeout) != std::future_status::ready) {
    return std::nullopt;
  }
  const DnsAnswer answer = lookup.get();
  if (!answer.ok()) return std::nullopt;
  return FileOfServers(*answer);
}

ClusterFile FileOfServers(const std::vector<Address>& servers) {
  ClusterFile file;
  file.servers.reserve(servers.size());
  for (const Address& server : servers) {
    file.servers.emplace_back().address = server;
  }
  return file;
}

std::vector<Address> ReadSrvResponse(absl::string_view response) {
  std::vector<Address> targets;
  ns_msg message;
  if (ns_initparse(reinterpret_cast<const unsigned char*>(response.data()),
                   static_cast<int>(response.size()), &message) != 0) {
    return targets;
  }
  for (int i = 0; i < ns_msg_count(message, ns_s_an); ++i) {
    ns_rr record;
    if (ns_parserr(&message, ns_s_an, i, &record) != 0) break;
    char host[NS_MAXDNAME];
    if (ns_rr_type(record) != ns_t_srv || record.rdlength <= kSrvTargetOffset ||
        dn_expand(ns_msg_base(message), ns_msg_end(message),
                  record.rdata + kSrvTargetOffset, host, sizeof host) < 0) {
      continue;
    }
    auto target = Address::Parse(
        absl::StrCat(host, ":", ns_get16(record.rdata + kSrvPortOffset)));
    if (target.ok()) targets.push_back(*std::move(target));
  }
  return targets;
}

}  // namespace kv739::kv

// How a server without a cluster map finds its cluster through a DNS name.
//
// DNS responses differ between servers and change over time, so they never
// select the *founders*, whose list determines the cluster's id. A server is a
// founder because of its own configuration (MayFound()), and only --expect
// servers are configured that way. So there is one possible list, and DNS only
// helps to collect it.
//
// A new server sends Inquire to the addresses in DNS, and gets:
//
//   a running server's map   the cluster exists: join it
//   a new server's map       from a founder: itself, or the complete list
//   NOT_FOUND                from a new server that only joins
//   any other error          wait: that server may hold data
//
// A founder that has the complete list keeps it until it exits, and continues
// as with a cluster file (first_start.h), which requires the other founders to
// report the same list. If too many servers are founders by mistake, two lists
// can therefore both succeed only if they have no member in common.
#ifndef KV739_SERVER_JOIN_DISCOVERY_H_
#define KV739_SERVER_JOIN_DISCOVERY_H_

#include <cstdint>
#include <memory>
#include <string>

#include "absl/types/span.h"
#include "kv/cluster/cluster_file.h"
#include "kv/cluster/cluster_map.h"
#include "kv/cluster/dns_name.h"
#include "server/join/first_start.h"

namespace kv739::server {

struct Discovery {
  kv::DnsName name;
  uint32_t expect = 0;  // the number of founders; 0: this server only joins
};

struct Discovered {
  enum class Kind : uint8_t {
    kWait,
    kFound,  // continue as if `founders` were the cluster file
    kJoin,   // as a new server of `map`
  };
  Kind kind = Kind::kWait;
  kv::ClusterFile founders;
  std::shared_ptr<const kv::ClusterMap> map;
  std::string reason;  // for kWait
};

// False without --expect. Also false for a pod of a StatefulSet, named
// SET-ORDINAL.SERVICE, whose ordinal is --expect or more.
bool MayFound(const Discovery& discovery, const kv::Address& self);

// `own` lists only this server, and has the options of a new cluster. `asked`
// has every address in DNS, or any of them if this server is no founder.
Discovered DecideDiscovery(const Discovery& discovery,
                           const kv::ClusterFile& own,
                           absl::Span<const Asked> asked);

// `options` with the servers of `map` that have not left.
kv::ClusterFile WithServersOf(const kv::ClusterMap& map,
                              kv::ClusterFile options);

// Why a founder with the list `own` still waits for those in `asked`.
std::string WhyFounderWaits(const kv::ClusterMap& own,
                            absl::Span<const Asked> asked);

}  // namespace kv739::server

#endif  // KV739_SERVER_JOIN_DISCOVERY_H_

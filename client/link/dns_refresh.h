// Looks up a client's DNS name again after connections have failed: at most one
// lookup at a time, and one per second. Never blocks. Not thread-safe.
#ifndef KV739_CLIENT_LINK_DNS_REFRESH_H_
#define KV739_CLIENT_LINK_DNS_REFRESH_H_

#include <future>
#include <optional>
#include <utility>

#include "client/engine/timer_wheel.h"
#include "kv/cluster/cluster_map.h"
#include "kv/cluster/dns_name.h"

namespace kv739::client {

class DnsRefresh {
 public:
  // Without a name, it does nothing.
  explicit DnsRefresh(std::optional<kv::DnsName> name)
      : name_(std::move(name)) {}

  void Request() { requested_ = name_.has_value(); }
  // Starts a lookup that is due. When one has succeeded, returns the map that a
  // cluster file with its servers would give.
  std::optional<kv::ClusterMap> Poll(Instant now);

 private:
  const std::optional<kv::DnsName> name_;
  bool requested_ = false;
  Instant next_lookup_ = 0;
  std::future<kv::DnsAnswer> lookup_;
};

}  // namespace kv739::client

#endif  // KV739_CLIENT_LINK_DNS_REFRESH_H_

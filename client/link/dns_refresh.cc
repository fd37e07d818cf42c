#include "client/link/dns_refresh.h"

#include <chrono>

namespace kv739::client {
namespace {

constexpr Instant kDnsRefreshPause = 1000 * kMillisecond;

}  // namespace

std::optional<kv::ClusterMap> DnsRefresh::Poll(Instant now) {
  if (!lookup_.valid()) {
    if (name_ && requested_ && now >= next_lookup_) {
      requested_ = false;
      next_lookup_ = now + kDnsRefreshPause;
      lookup_ = kv::StartLookup(*name_);
    }
    return std::nullopt;
  }
  if (lookup_.wait_for(std::chrono::seconds(0)) != std::future_status::ready) {
    return std::nullopt;
  }
  const kv::DnsAnswer answer = lookup_.get();
  if (!answer.ok()) return std::nullopt;
  return kv::InitialClusterMap(kv::FileOfServers(*answer));
}

}  // namespace kv739::client

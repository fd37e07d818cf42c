#include "client/link/list_refresh.h"

#include <chrono>

namespace kv739::client {
namespace {

constexpr Instant kListRefreshPause = 1000 * kMillisecond;

}  // namespace

std::optional<kv::ClusterMap> ListRefresh::Poll(Instant now) {
  if (!reading_.valid()) {
    if (requested_ && now >= next_read_) {
      requested_ = false;
      next_read_ = now + kListRefreshPause;
      reading_ = source_.StartReading();
    }
    return std::nullopt;
  }
  if (reading_.wait_for(std::chrono::seconds(0)) != std::future_status::ready) {
    return std::nullopt;
  }
  return reading_.get().transform(kv::InitialClusterMap);
}

}  // namespace kv739::client

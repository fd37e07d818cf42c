#include "client/admin/report/await_map.h"

#include <algorithm>

#include "absl/time/clock.h"
#include "client/admin/steady_time.h"

namespace kv739::admin {

AwaitedMap AwaitMap(ClusterClient* client, uint64_t epoch) {
  constexpr absl::Duration kLongestWait = absl::Seconds(3);
  constexpr absl::Duration kBetweenLooks = absl::Milliseconds(20);
  for (const absl::Time end = SteadyNow() + kLongestWait;;) {
    const absl::Time asked = SteadyNow();
    AwaitedMap awaited{client->Ask(kPerServer), {}};
    for (const ServerAnswer& server : awaited.answers.servers) {
      if (server.status.ok() && server.response.map_epoch() < epoch) {
        awaited.behind.push_back(server.address);
      }
    }
    if (awaited.behind.empty() || SteadyNow() >= end) return awaited;
    absl::SleepFor(std::max(kBetweenLooks,
                            std::min(SteadyNow() - asked, end - SteadyNow())));
  }
}

}  // namespace kv739::admin

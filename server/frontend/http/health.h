// /livez and /readyz, for those who restart servers and who send clients to
// them.
#ifndef KV739_SERVER_GATEWAY_HEALTH_H_
#define KV739_SERVER_GATEWAY_HEALTH_H_

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "server/http/message.h"
#include "server/http/worker.h"
#include "server/metrics/condition.h"
#include "server/replica/stats.h"

namespace kv739::gateway {

// What another start may mend: the process answers, and its disk writes. Never
// asks other servers: a cluster without a majority would be restarted for it.
std::vector<std::string> WhyNotAlive(const server::Condition& condition);

// Why clients should ask another server; `host` is nothing when the replicas
// have not answered. A fenced move is no reason: its slots fail on every server
// alike, and all other slots work.
std::vector<std::string> WhyNotReady(
    const server::Condition& condition,
    const std::optional<server::HostStats>& host);

// "ok", or 503 with the reasons.
http::Response HealthAnswer(const std::vector<std::string>& reasons);

struct HealthSources {
  std::function<server::Condition()> condition;
  // The answer may come on any thread, late, or never.
  std::function<void(absl::AnyInvocable<void(server::HostStats)>)> host;
};

// Answers within a second, on any thread. The sources outlive `worker`.
void GiveReadiness(const HealthSources& sources,
                   const std::shared_ptr<http::Worker>& worker,
                   http::Reply reply);

}  // namespace kv739::gateway

#endif  // KV739_SERVER_GATEWAY_HEALTH_H_

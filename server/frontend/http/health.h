// /livez, /readyz and /primaryz, for those who restart servers and who send
// clients to them.
#ifndef KV739_SERVER_GATEWAY_HEALTH_H_
#define KV739_SERVER_GATEWAY_HEALTH_H_

#include <memory>
#include <string>
#include <vector>

#include "server/http/message.h"
#include "server/http/worker.h"
#include "server/metrics/condition.h"
#include "server/metrics/readiness.h"

namespace kv739::http_frontend {

// What another start may mend: the process answers, and its disk writes. Never
// asks other servers: a cluster without a majority would be restarted for it.
std::vector<std::string> WhyNotAlive(const server::Condition& condition);

// Why the cluster serves no keys at all, or "". Readiness does not depend on
// it, because a standby must get through its restarts and upgrades too.
std::string WhyNotPrimary(const kv::RestoreState& state);

// "ok", or 503 with the reasons.
http::Response HealthAnswer(const std::vector<std::string>& reasons);

// Answers within a second, on any thread. The sources outlive `worker`.
void GiveReadiness(const server::ReadinessSources& sources,
                   const std::shared_ptr<http::Worker>& worker,
                   http::Reply reply);

}  // namespace kv739::http_frontend

#endif  // KV739_SERVER_GATEWAY_HEALTH_H_

#include "server/frontend/http/health.h"

#include <optional>
#include <utility>

#include "absl/strings/str_join.h"
#include "server/http/error.h"

namespace kv739::http_frontend {

std::vector<std::string> WhyNotAlive(const server::Condition& condition) {
  server::Condition disk = condition;
  disk.disk.reset();  // a full one is as full after a start
  disk.files_for_clients = 0;
  std::vector<std::string> reasons = disk.Problems();
  if (disk.sync_failures > 0) reasons.push_back("a WAL write has failed");
  return reasons;
}

std::string WhyNotPrimary(const kv::RestoreState& state) {
  if (state.standby.follows()) return "the cluster is a standby";
  if (state.standby.demoted) return "the cluster is demoted";
  const bool restores_all = state.running && state.running->prefix.empty() &&
                            state.running->slots.empty();
  return state.awaited || restores_all ? "the cluster is not restored yet" : "";
}

http::Response HealthAnswer(const std::vector<std::string>& reasons) {
  if (!reasons.empty()) {
    return http::Error(503, "not_healthy", absl::StrJoin(reasons, "; "),
                       "see /v1/status and the server log");
  }
  http::Response response;
  response.body = "ok\n";
  return response;
}

void GiveReadiness(const server::ReadinessSources& sources,
                   const std::shared_ptr<http::Worker>& worker,
                   http::Reply reply) {
  // The first of the two answers is told. On the worker's thread alone.
  const auto once = std::make_shared<std::optional<http::Reply>>(
      std::in_place, std::move(reply));
  const auto tell = [once, state = sources.server](
                        const std::optional<server::HostStats>& host) {
    if (!*once) return;
    http::Reply first = *std::exchange(*once, std::nullopt);
    first(HealthAnswer(server::WhyNotReady(state(), host)));
  };
  worker->After(server::kReplicaTimeout, [tell] { tell(std::nullopt); });
  sources.host([tell, worker](server::HostStats stats) {
    worker->Post([tell, stats = std::move(stats)] { tell(stats); });
  });
}

}  // namespace kv739::http_frontend

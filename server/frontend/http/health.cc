#include "server/frontend/http/health.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/time/time.h"
#include "server/http/error.h"

namespace kv739::gateway {
namespace {

constexpr absl::Duration kHostTime = absl::Seconds(1);
// Committed and not applied. What is behind by more serves reads late.
constexpr uint64_t kMaxBehind = 10'000;

bool KnowsLeader(const server::ReplicaStats& replica) {
  return replica.core.soft.leader != raft::NodeId();
}

// A group without slots needs no leader for requests to succeed, unless this
// server may be the one that is cut off (`isolated`).
std::string WhyNotReady(const server::ReplicaStats& replica, bool isolated) {
  const raft::CoreStatus& core = replica.core;
  if (!replica.fault.empty()) return replica.fault;
  const bool has_slots = replica.slots > 0 || !replica.fenced.empty();
  if (!KnowsLeader(replica) && (has_slots || isolated)) {
    return "no leader is known";
  }
  const uint64_t behind = core.commit.value() - core.applied.value();
  if (behind > kMaxBehind) return absl::StrCat(behind, " entries to apply");
  return "";
}

}  // namespace

std::vector<std::string> WhyNotAlive(const server::Condition& condition) {
  server::Condition disk = condition;
  disk.disk.reset();  // a full one is as full after a start
  disk.files_for_clients = 0;
  std::vector<std::string> reasons = disk.Problems();
  if (disk.sync_failures > 0) reasons.push_back("a WAL write has failed");
  return reasons;
}

std::vector<std::string> WhyNotReady(
    const server::Condition& condition,
    const std::optional<server::HostStats>& host) {
  std::vector<std::string> reasons = condition.Problems();
  if (!host) {
    reasons.push_back("the replicas did not respond within 1 s");
    return reasons;
  }
  if (host->stopping) reasons.push_back("this server is stopping");
  const bool isolated =
      std::none_of(host->replicas.begin(), host->replicas.end(), KnowsLeader);
  for (const server::ReplicaStats& replica : host->replicas) {
    const std::string why = WhyNotReady(replica, isolated);
    if (!why.empty()) {
      reasons.push_back(
          absl::StrCat("group ", replica.group.value(), ": ", why));
    }
  }
  return reasons;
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

void GiveReadiness(const HealthSources& sources,
                   const std::shared_ptr<http::Worker>& worker,
                   http::Reply reply) {
  // The first of the two answers is told. On the worker's thread alone.
  const auto once = std::make_shared<std::optional<http::Reply>>(
      std::in_place, std::move(reply));
  const auto tell = [once, condition = sources.condition](
                        const std::optional<server::HostStats>& host) {
    if (!*once) return;
    http::Reply first = *std::exchange(*once, std::nullopt);
    first(HealthAnswer(WhyNotReady(condition(), host)));
  };
  worker->After(kHostTime, [tell] { tell(std::nullopt); });
  sources.host([tell, worker](server::HostStats stats) {
    worker->Post([tell, stats = std::move(stats)] { tell(stats); });
  });
}

}  // namespace kv739::gateway

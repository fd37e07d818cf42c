#include "server/frontend/http/admin/cluster_history.h"

#include <algorithm>
#include <cmath>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "server/base/clock.h"
#include "server/frontend/http/answer.h"
#include "server/http/error.h"
#include "server/http/exceptions.h"

namespace kv739::http_frontend {
namespace {

constexpr int64_t kHistoryIntervalMs = HistoryTable::kIntervalMs;
// Asked for again, so that the intervals which were open become complete.
constexpr int64_t kHistoryOverlapMs = 3 * kHistoryIntervalMs;
constexpr int kHistoryRefreshed = 204;

}  // namespace

ClusterHistory::ClusterHistory(ClusterState* state)
    : state_(state),
      origin_ms_(
          absl::ToInt64Milliseconds(absl::Now() - server::MonotonicTime())),
      question_([this] { return Refresh(); }) {}

int64_t ClusterHistory::NowMillis() const {
  return origin_ms_ + absl::ToUnixMillis(server::MonotonicTime());
}

void ClusterHistory::Get(const RouteRequest& request, http::Reply reply) {
  const size_t seconds =
      request.parameters.Count("seconds").value_or(kMostHistorySeconds);
  HistoryTable::Query query = {static_cast<int64_t>(seconds) * 1000,
                               std::string(request.parameters.Text("server"))};
  question_.Ask([this, query = std::move(query),
                 reply = std::move(reply)](http::Response response) mutable {
    if (response.status != kHistoryRefreshed) return reply(std::move(response));
    response = Failure(kv::Failure(kv::Code::kInternal, "internal error"));
    http::RunCatching([&] { response = Respond(query); });
    reply(std::move(response));
  });
}

http::Response ClusterHistory::Refresh() {
  const auto client = state_->Client();
  if (client == nullptr) return Stopping();
  const int64_t now = NowMillis();
  const std::vector<kv::ServerLine>& servers = client->file().servers;
  std::map<std::string, int64_t> responded;
  for (const kv::ServerLine& line : servers) {
    const std::string address = line.address.ToString();
    responded[address] = responded_ms_[address];
  }
  responded_ms_ = std::move(responded);
  if (now / kHistoryIntervalMs == refreshed_ms_ / kHistoryIntervalMs) {
    return EmptyAnswer(kHistoryRefreshed);
  }
  std::vector<v1::GetStatusRequest> requests(servers.size());
  std::vector<v1::GetStatusResponse> responses(servers.size());
  std::vector<admin::Rpc> calls;
  calls.reserve(servers.size());
  for (const auto& [address, last_ms] : responded_ms_) {
    const size_t i = calls.size();
    requests[i].set_history_seconds(static_cast<uint32_t>(
        std::min(now - last_ms + kHistoryOverlapMs, HistoryTable::kKeptMs) /
        1000));
    calls.push_back({address, &requests[i], &responses[i]});
  }
  client->CallAll(&calls, {admin::kPerServer});
  size_t i = 0;
  for (auto& [address, last_ms] : responded_ms_) {
    if (calls[i].status.ok()) {
      table_.Add(address, responses[i], now);
      last_ms = now;
    }
    ++i;
  }
  table_.DropOld(now);
  refreshed_ms_ = now;
  return EmptyAnswer(kHistoryRefreshed);
}

http::Response ClusterHistory::Respond(const HistoryTable::Query& query) const {
  if (!query.server.empty() && !responded_ms_.contains(query.server) &&
      !table_.Has(query.server)) {
    return http::Error(
        404, "no_such_server",
        absl::StrCat("the cluster has no server '", query.server, "'"),
        "/v1/map lists the servers");
  }
  // Follows a step of the wall clock by whole intervals, so that points keep
  // their times while the clock is not set.
  const auto step_ms =
      static_cast<double>(absl::ToUnixMillis(absl::Now()) - NowMillis());
  const int64_t shift_ms =
      std::llround(step_ms / kHistoryIntervalMs) * kHistoryIntervalMs;
  return JsonAnswer(
      {{"interval_seconds", kHistoryIntervalMs / 1000},
       {"points", table_.Points(query, refreshed_ms_, shift_ms)}});
}

}  // namespace kv739::http_frontend

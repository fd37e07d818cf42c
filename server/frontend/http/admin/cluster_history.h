// /v1/history: the last hour of the cluster, or of one server.
//
// However many callers there are, the servers are asked once per interval, and
// only for the time since their last response.
#ifndef KV739_SERVER_FRONTEND_HTTP_ADMIN_CLUSTER_HISTORY_H_
#define KV739_SERVER_FRONTEND_HTTP_ADMIN_CLUSTER_HISTORY_H_

#include <cstdint>
#include <map>
#include <string>

#include "server/frontend/http/admin/cluster_state.h"
#include "server/frontend/http/admin/history_table.h"
#include "server/frontend/http/request.h"
#include "server/http/message.h"

namespace kv739::http_frontend {

// A caller that was away for more than an hour gets the hour.
inline constexpr size_t kMostHistorySeconds = 1'000'000'000;

class ClusterHistory {
 public:
  // `state` outlives this, and is stopped first.
  explicit ClusterHistory(ClusterState* state);
  ~ClusterHistory() { Stop(); }

  void Get(const RouteRequest& request, http::Reply reply);
  void Stop() { question_.Stop(); }

 private:
  // Monotonic, and equal to the wall clock until that is set.
  int64_t NowMillis() const;
  http::Response Refresh();
  http::Response Respond(const HistoryTable::Query& query) const;

  ClusterState* const state_;
  const int64_t origin_ms_;

  // Of the thread of question_.
  HistoryTable table_;
  int64_t refreshed_ms_ = 0;
  // When each server of the cluster map last responded; 0: never.
  std::map<std::string, int64_t> responded_ms_;

  SharedQuestion question_;
};

}  // namespace kv739::http_frontend

#endif  // KV739_SERVER_FRONTEND_HTTP_ADMIN_CLUSTER_HISTORY_H_

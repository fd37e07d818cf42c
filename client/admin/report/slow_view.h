// The recent slow requests of all servers, in one order.
#ifndef KV739_CLIENT_ADMIN_REPORT_SLOW_VIEW_H_
#define KV739_CLIENT_ADMIN_REPORT_SLOW_VIEW_H_

#include <cstddef>
#include <nlohmann/json.hpp>
#include <string>
#include <vector>

#include "client/admin/cluster_client.h"

namespace kv739::admin {

struct SlowRow {
  std::string server;
  v1::SlowRequest request;
};
struct SlowView {
  size_t servers = 0;                    // that have responded
  std::vector<std::string> unreachable;  // their requests are missing
  std::vector<SlowRow> rows;             // oldest first
};

// From answers to a question with `slow_requests`: the `most` newest.
SlowView BuildSlow(const ClusterAnswers& answers, size_t most);
nlohmann::ordered_json SlowJson(const SlowView& view);

}  // namespace kv739::admin

#endif  // KV739_CLIENT_ADMIN_REPORT_SLOW_VIEW_H_

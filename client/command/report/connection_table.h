// The callers with the most connections, for `kv739 top`.
#ifndef KV739_CLIENT_COMMAND_REPORT_CONNECTION_TABLE_H_
#define KV739_CLIENT_COMMAND_REPORT_CONNECTION_TABLE_H_

#include <cstdint>
#include <nlohmann/json.hpp>
#include <string>
#include <vector>

#include "client/admin/cluster_client.h"

namespace kv739::command {

struct CallerRow {
  std::string caller;
  uint64_t connections = 0;  // at all servers
  std::string busiest_server;
  uint64_t at_busiest = 0;
};

// From responses to a request with `load`; the most connections first.
std::vector<CallerRow> LargestCallers(const admin::ClusterAnswers& answers);
// Starts with an empty line; empty without rows.
std::string CallersText(const std::vector<CallerRow>& rows, bool use_color);
nlohmann::ordered_json CallersJson(const std::vector<CallerRow>& rows);

}  // namespace kv739::command

#endif  // KV739_CLIENT_COMMAND_REPORT_CONNECTION_TABLE_H_

#include "client/command/report/connection_table.h"

#include <algorithm>
#include <functional>
#include <map>
#include <utility>

#include "absl/strings/str_cat.h"
#include "client/command/report/table.h"

namespace kv739::command {
namespace {

constexpr size_t kShownCallers = 5;

}  // namespace

std::vector<CallerRow> LargestCallers(const admin::ClusterAnswers& answers) {
  std::map<std::string, CallerRow> by_caller;
  for (const admin::ServerAnswer& server : answers.servers) {
    for (const v1::CallerConnections& one : server.response.callers()) {
      CallerRow& row = by_caller[one.caller()];
      row.caller = one.caller();
      row.connections += one.connections();
      if (one.connections() <= row.at_busiest) continue;
      row.at_busiest = one.connections();
      row.busiest_server = server.address;
    }
  }
  std::vector<CallerRow> rows;
  rows.reserve(by_caller.size());
  for (auto& [caller, row] : by_caller) rows.push_back(std::move(row));
  std::ranges::stable_sort(rows, std::greater(), &CallerRow::connections);
  if (rows.size() > kShownCallers) rows.resize(kShownCallers);
  return rows;
}

std::string CallersText(const std::vector<CallerRow>& rows, bool use_color) {
  if (rows.empty()) return "";
  Table table(
      {{"CALLER"}, {"CONNECTIONS", Table::Align::kRight}, {"BUSIEST SERVER"}});
  for (const CallerRow& row : rows) {
    table.Add({row.caller, absl::StrCat(row.connections),
               absl::StrCat(row.busiest_server, " (", row.at_busiest, ")")});
  }
  return "\n" + table.Format(use_color);
}

nlohmann::ordered_json CallersJson(const std::vector<CallerRow>& rows) {
  nlohmann::ordered_json json = nlohmann::ordered_json::array();
  for (const CallerRow& row : rows) {
    json.push_back({{"caller", row.caller},
                    {"connections", row.connections},
                    {"busiest_server", row.busiest_server},
                    {"connections_at_busiest_server", row.at_busiest}});
  }
  return json;
}

}  // namespace kv739::command

#include "client/admin/report/slow_view.h"

#include <algorithm>
#include <cstdint>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/time/time.h"
#include "kv/text/value_json.h"

namespace kv739::admin {
namespace {

double MicrosAsMillis(uint64_t micros) {
  return static_cast<double>(micros) / 1000;
}

bool HasLeftCluster(const ClusterAnswers& answers, const std::string& address) {
  return answers.map &&
         absl::c_none_of(answers.map->nodes(), [&](const v1::Node& node) {
           return node.address() == address && node.state() != v1::LEFT;
         });
}

nlohmann::ordered_json SlowRowJson(const SlowRow& row) {
  const v1::SlowRequest& slow = row.request;
  nlohmann::ordered_json json = {
      {"time", absl::FormatTime("%Y-%m-%dT%H:%M:%E3SZ",
                                absl::FromUnixMillis(slow.unix_ms()),
                                absl::UTCTimeZone())},
      {"server", row.server},
      {"action", slow.action()},
      {"group", slow.group()},
      {"key", nullptr},
      {"value_bytes", slow.value_bytes()},
      {"result", slow.result()},
      {"ms", MicrosAsMillis(slow.micros())},
      {"phases", nlohmann::ordered_json::array()}};
  if (!slow.key().empty()) json["key"] = ValueJson(slow.key());
  for (const v1::SlowRequest::Phase& phase : slow.phases()) {
    json["phases"].push_back(
        {{"name", phase.name()}, {"ms", MicrosAsMillis(phase.micros())}});
  }
  return json;
}

}  // namespace

SlowView BuildSlow(const ClusterAnswers& answers, size_t most) {
  SlowView view;
  for (const ServerAnswer& answer : answers.servers) {
    if (!answer.status.ok()) {
      if (!HasLeftCluster(answers, answer.address)) {
        view.unreachable.push_back(answer.address);
      }
      continue;
    }
    ++view.servers;
    for (const v1::SlowRequest& slow : answer.response.slow_requests()) {
      view.rows.push_back({answer.address, slow});
    }
  }
  std::stable_sort(view.rows.begin(), view.rows.end(),
                   [](const SlowRow& a, const SlowRow& b) {
                     return a.request.unix_ms() < b.request.unix_ms();
                   });
  if (view.rows.size() > most) {
    view.rows.erase(view.rows.begin(),
                    view.rows.end() - static_cast<ptrdiff_t>(most));
  }
  return view;
}

nlohmann::ordered_json SlowJson(const SlowView& view) {
  nlohmann::ordered_json requests = nlohmann::ordered_json::array();
  for (const SlowRow& row : view.rows) {
    requests.push_back(SlowRowJson(row));
  }
  return {{"requests", std::move(requests)}, {"unreachable", view.unreachable}};
}

}  // namespace kv739::admin

#include "client/admin/report/event_view.h"

#include <algorithm>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/time/time.h"
#include "kv/base/event_types.h"
#include "kv/text/text.h"

namespace kv739::admin {
namespace {

std::string TimeText(int64_t unix_ms) {
  return absl::FormatTime("%Y-%m-%dT%H:%M:%E3SZ", absl::FromUnixMillis(unix_ms),
                          absl::UTCTimeZone());
}

}  // namespace

EventView BuildEvents(const ClusterAnswers& answers, size_t most,
                      const std::vector<std::string>& types) {
  EventView view;
  for (const ServerAnswer& answer : answers.servers) {
    if (!answer.status.ok()) continue;
    ++view.servers;
    for (const v1::LogLine& line : answer.response.log()) {
      const std::string type =
          line.type().empty() ? std::string(kv::kOtherEvent) : line.type();
      if (!types.empty() && !absl::c_linear_search(types, type)) continue;
      view.events.push_back(
          {line.unix_ms(), answer.address, line.level(), line.text(), type});
    }
  }
  std::stable_sort(
      view.events.begin(), view.events.end(),
      [](const Event& a, const Event& b) { return a.unix_ms < b.unix_ms; });
  if (view.events.size() > most) {
    view.events.erase(view.events.begin(),
                      view.events.end() - static_cast<ptrdiff_t>(most));
  }
  return view;
}

std::string EventText(const EventView& view) {
  std::string text;
  for (const Event& event : view.events) {
    absl::StrAppend(&text, TimeText(event.unix_ms), " ",
                    absl::StrFormat("%-5s", event.level), " ", event.server,
                    " ", Escape(event.text), "\n");
  }
  return text;
}

nlohmann::ordered_json EventJson(const EventView& view) {
  nlohmann::ordered_json events = nlohmann::ordered_json::array();
  for (const Event& event : view.events) {
    events.push_back({{"time", TimeText(event.unix_ms)},
                      {"server", event.server},
                      {"level", event.level},
                      {"message", Escape(event.text)},
                      {"type", event.type}});
  }
  return {{"events", std::move(events)}};
}

}  // namespace kv739::admin

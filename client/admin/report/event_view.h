// What has happened lately, from the logs of all servers in one order.
#ifndef KV739_CLIENT_ADMIN_REPORT_EVENT_VIEW_H_
#define KV739_CLIENT_ADMIN_REPORT_EVENT_VIEW_H_

#include <cstddef>
#include <cstdint>
#include <nlohmann/json.hpp>
#include <string>
#include <vector>

#include "client/admin/cluster_client.h"

namespace kv739::admin {

// That a server can be asked for.
inline constexpr size_t kMostEvents = 200;

struct Event {
  int64_t unix_ms = 0;  // by the clock of the server
  std::string server;
  std::string level;  // "info"
  std::string text;
  std::string type;  // one of kv::kEventTypes, or a newer one
};
struct EventView {
  size_t servers = 0;         // that have answered
  std::vector<Event> events;  // the oldest first
};

// From answers to a question with `log_lines`: the `most` newest of these
// types, or of all types.
EventView BuildEvents(const ClusterAnswers& answers, size_t most,
                      const std::vector<std::string>& types = {});
std::string EventText(const EventView& view);
nlohmann::ordered_json EventJson(const EventView& view);

}  // namespace kv739::admin

#endif  // KV739_CLIENT_ADMIN_REPORT_EVENT_VIEW_H_

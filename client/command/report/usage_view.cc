#include "client/command/report/usage_view.h"

#include <algorithm>
#include <cstdint>
#include <utility>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "client/admin/report/headline.h"
#include "client/admin/report/size_view.h"
#include "client/admin/report/status_json.h"
#include "client/command/report/table.h"
#include "kv/base/plural.h"
#include "kv/text/text.h"

namespace kv739::command {
namespace {

// A larger cluster shows only the servers that need attention.
constexpr size_t kShownServers = 40;

std::string BytesOrDash(uint64_t bytes) {
  return bytes == 0 ? "-" : Bytes(static_cast<double>(bytes));
}

// "20.0 GiB (40 %)"
std::string FreeDiskText(const v1::Resources& used) {
  if (used.disk_total_bytes() == 0) return "-";
  return absl::StrCat(Bytes(static_cast<double>(used.disk_free_bytes())), " (",
                      100 * used.disk_free_bytes() / used.disk_total_bytes(),
                      " %)");
}

std::vector<std::string> UsageCells(const ServerView& server) {
  const v1::Resources used = server.resources.value_or(v1::Resources());
  return {server.address,
          admin::StateOf(server),
          admin::KeysText(server.size),
          admin::BytesText(server.size),
          BytesOrDash(used.data_bytes()),
          FreeDiskText(used),
          BytesOrDash(used.memory_bytes())};
}

// The reporting servers with the least free disk space, and with the most data
// and memory.
std::vector<const ServerView*> Extremes(const ClusterView& view) {
  std::vector<const ServerView*> servers;
  for (const ServerView& server : view.servers) {
    if (server.resources) servers.push_back(&server);
  }
  const auto by = [](uint64_t (v1::Resources::*field)() const) {
    return [field](const ServerView* server) {
      return (*server->resources.*field)();
    };
  };
  return {std::ranges::min(servers, {}, by(&v1::Resources::disk_free_bytes)),
          std::ranges::max(servers, {}, by(&v1::Resources::data_bytes)),
          std::ranges::max(servers, {}, by(&v1::Resources::memory_bytes))};
}

}  // namespace

std::string HeadlineText(const ClusterView& view) {
  std::string text = admin::Headline(view);
  if (!view.size) return text;
  return absl::StrCat(text, " · ", admin::KeysText(view.size),
                      view.size->keys == 1 ? " key · " : " keys · ",
                      admin::BytesText(view.size));
}

std::string UsageText(const ClusterView& view, bool use_color) {
  if (absl::c_none_of(view.servers, [](const ServerView& server) {
        return server.resources.has_value();
      })) {
    return "";
  }
  const bool zones = absl::c_any_of(view.servers, [](const ServerView& server) {
    return !server.zone.empty();
  });
  using Align = Table::Align;
  std::vector<Table::Column> columns = {{"SERVER"},
                                        {"STATE"},
                                        {"KEYS", Align::kRight},
                                        {"SIZE", Align::kRight},
                                        {"FILES", Align::kRight},
                                        {"DISK FREE", Align::kRight},
                                        {"MEMORY", Align::kRight}};
  if (zones) columns.insert(columns.begin() + 1, Table::Column{"ZONE"});
  Table table(std::move(columns));
  const std::vector<const ServerView*> extremes = Extremes(view);
  size_t left_out = 0;
  for (const ServerView& server : view.servers) {
    if (view.servers.size() > kShownServers && server.reachable &&
        server.problems.empty() && !server.spare &&
        server.membership == "active" &&
        !absl::c_linear_search(extremes, &server)) {
      ++left_out;
      continue;
    }
    std::vector<std::string> cells = UsageCells(server);
    if (zones) {
      cells.insert(cells.begin() + 1, server.zone.empty() ? "-" : server.zone);
    }
    const bool fine = server.membership == "left" ||
                      (server.reachable && server.problems.empty());
    table.Add(std::move(cells), fine ? Color::kNone : Color::kRed);
  }
  if (left_out == 0) return table.Format(use_color);
  return absl::StrCat(table.Format(use_color),
                      kv::Counted(left_out, "healthy server"),
                      " with more room not shown (--json lists them)\n");
}

}  // namespace kv739::command

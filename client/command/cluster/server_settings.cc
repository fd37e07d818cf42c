// server settings, server set: the settings of running servers.
#include <algorithm>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "client/command/cluster/server.h"
#include "client/command/cluster/survey.h"
#include "client/command/report/table.h"
#include "kv/text/text.h"

namespace kv739::command {
namespace {

constexpr char kServerSetHelp[] =
    "NAME is log.level or log.slow_request_ms. The change lasts until the "
    "server restarts.";

using SettingsByServer = std::map<std::string, v1::ServerSettingsResponse>;

// Calls the servers concurrently. `out` gets those that succeed, even if others
// fail.
int CallForSettings(Context& context, const std::vector<std::string>& names,
                    const v1::ServerSettingsRequest& request,
                    SettingsByServer* out) {
  Survey cluster;
  if (const int code = FetchMap(context, &cluster)) return code;
  const auto chosen = ChooseServers(cluster, names);
  if (!chosen.ok()) return context.FailUsage(chosen.status());
  std::vector<admin::Rpc> calls;
  for (const ServerAnswer* server : *chosen) {
    calls.push_back({server->address, &request, &(*out)[server->address]});
  }
  cluster.client->CallAll(&calls, {context.Timeout(admin::kPerChange)});
  int exit = kOk;
  for (const admin::Rpc& call : calls) {
    if (call.status.ok()) continue;
    if (absl::IsInvalidArgument(call.status)) {
      out->clear();
      return context.FailUsage(call.status);
    }
    out->erase(call.address);
    const std::string what =
        absl::StrCat(request.name().empty() ? "cannot read" : "cannot change",
                     " the settings of ", call.address);
    exit = std::max(exit,
                    absl::IsUnimplemented(call.status)
                        ? context.Fail(kNo, what + ": its version is too old")
                        : FailRequest(context, what, call.status));
  }
  return exit;
}

// One row for each setting, or for each of its values if the servers differ.
// With `only`, the other settings are left out.
void ShowSettings(Context& context, const SettingsByServer& servers,
                  const std::string& only) {
  using Variant = std::pair<std::string, std::string>;  // value and source
  std::map<std::string, std::map<Variant, std::vector<std::string>>> settings;
  nlohmann::ordered_json json = nlohmann::ordered_json::array();
  for (const auto& [server, response] : servers) {
    nlohmann::ordered_json values;
    for (const v1::ServerSetting& one : response.settings()) {
      if (!only.empty() && one.name() != only) continue;
      const std::string source =
          one.source().empty() ? "default" : one.source();
      settings[one.name()][{one.value(), source}].push_back(server);
      values[one.name()] = {{"value", one.value()}, {"source", source}};
    }
    json.push_back({{"server", server}, {"settings", values}});
  }
  Table table({{"SETTING"},
               {"VALUE"},
               {"SOURCE"},
               {"ONLY ON", Table::Align::kLeft, /*optional=*/true}});
  for (const auto& [name, variants] : settings) {
    for (const auto& [variant, where] : variants) {
      table.Add({name, variant.first, variant.second,
                 where.size() == servers.size() ? "" : JoinSome(where, 8)});
    }
  }
  context.Show(table.Format(context.UseColor()), {{"servers", json}});
}

int ServerSettings(Context& context, const std::vector<std::string>& names,
                   const v1::ServerSettingsRequest& request) {
  SettingsByServer servers;
  const int exit = CallForSettings(context, names, request, &servers);
  if (servers.empty()) return exit;
  if (!request.name().empty()) context.changed = true;
  ShowSettings(context, servers, request.name());
  return exit;
}

}  // namespace

void AddServerSettings(Command* server) {
  auto* const names = server->Keep<std::vector<std::string>>();
  auto* const change = server->Keep<v1::ServerSettingsRequest>();
  Command* show = server->Add(
      "settings", "Show the settings of running servers",
      {"kv739 server settings db1:50051"},
      [names](Context& c) { return ServerSettings(c, *names, {}); });
  Command* set = server->Add(
      "set", "Change a log setting without a restart",
      {"kv739 server set log.level debug db1:50051",
       "kv739 server set log.slow_request_ms 20"},
      [=](Context& c) { return ServerSettings(c, *names, *change); });
  set->add_option("NAME", *change->mutable_name(), "The setting")->required();
  set->add_option("VALUE", *change->mutable_value(), "Its value")->required();
  set->footer(kServerSetHelp);
  for (Command* verb : {show, set}) {
    verb->add_option("ADDRESS", *names, "Servers' host:port (default: all)");
  }
}

}  // namespace kv739::command

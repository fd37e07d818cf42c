#include "client/command/cluster/server.h"

#include <algorithm>

#include "client/admin/report/outages.h"
#include "client/admin/report/status_json.h"
#include "client/command/cluster/survey.h"
#include "client/command/commands.h"
#include "client/command/report/status_view.h"
#include "client/command/report/wait_view.h"

namespace kv739::command {
namespace {

constexpr char kStartHelp[] =
    "Requires a supervisor on the server's host: the service, `kv739d -c` or "
    "`kv739d --listen auto`. Waits up to 120 s (--timeout) for the server to "
    "catch up.";

int ServerList(Context& context) {
  Survey cluster;
  if (const int code =
          AskCluster(context, &cluster, context.Timeout(kPerServer)))
    return code;
  if (const std::string rejection = context.Rejection(cluster.answers.servers);
      !rejection.empty()) {
    return context.Fail(kNo, rejection);
  }
  const ClusterView& view = cluster.view;
  context.Show(ServersText(view, context.UseColor()), ServersJson(view));
  return view.verdict == Verdict::kUnreachable ? kUnreachable : kOk;
}

// A start does not wait for a group that has no majority.
std::string StartedWithoutLeader(const ClusterView& view,
                                 const std::string& address) {
  for (const GroupView& group : view.groups) {
    if (!std::ranges::contains(group.members, address, &MemberView::server)) {
      continue;
    }
    const std::string why = WhyLeaderless(view, group.id);
    if (!why.empty()) return "started; " + why;
  }
  return "";
}

}  // namespace

int ServerDie(Context& context, const std::string& address, bool now) {
  absl::StatusOr<kv739_client*> client = context.Data();
  if (!client.ok()) return context.FailUsage(client.status());
  const int code = kv739_client_die(*client, address.c_str(), now ? 0 : 1,
                                    context.options.timeout_ms);
  if (code != KV739_OK) {
    return context.Fail(ExitOf(code), kv739_last_error());
  }
  context.changed = true;
  context.Confirm(
      address + (now ? " was told to exit immediately" : " stopped"),
      {{"server", address}, {"stopped", true}});
  return kOk;
}

int ServerStart(Context& context, const std::string& address, bool is_new,
                const std::string& zone) {
  if (is_new && zone.empty() &&
      !kv::ReadVariable(context.io.env, "KV739_ZONE").empty()) {
    context.io.err
        << "kv739: note: $KV739_ZONE is the zone of this client, not "
           "of the new server; use `kv739 member add --zone`"
        << std::endl;
  }
  return ChangeServer(
      context, address, is_new ? "started and joined" : "started and caught up",
      [&](kv739_client* client) {
        if (!zone.empty()) {
          return kv739_client_start_in_zone(client, address.c_str(),
                                            zone.c_str(),
                                            context.options.timeout_ms);
        }
        return kv739_client_start(client, address.c_str(), is_new ? 1 : 0,
                                  context.options.timeout_ms);
      },
      [&](ClusterClient* cluster) {
        return WhyNotJoined(FetchView(cluster), cluster->MappedName(address));
      },
      [&](ClusterClient* cluster) {
        return StartedWithoutLeader(FetchView(cluster),
                                    cluster->MappedName(address));
      });
}

void AddAddressArgument(Command* verb, std::string* address) {
  verb->add_option("ADDRESS", *address, "The server's host:port")->required();
}

void AddServer(Command* app) {
  Command* server = app->AddParent(
      "server", "List, start, stop, configure or remove servers");
  auto* const address = app->Keep<std::string>();
  bool* const is_new = app->Keep(false);
  bool* const now = app->Keep(false);
  server->Add("list", "List servers with their state and URLs",
              {"kv739 server list"}, ServerList);
  Command* start = server->Add(
      "start", "Start a server and wait until it has caught up",
      {"kv739 server start db1:50051"}, [address, is_new](Context& c) {
        return ServerStart(c, *address, *is_new);
      });
  start->add_flag("--new", *is_new,
                  "Join the cluster with an empty data directory");
  start->footer(kStartHelp);
  Command* die = server->Add(
      "die", "Stop a server after it transfers leadership",
      {"kv739 server die db1:50051"},
      [address, now](Context& c) { return ServerDie(c, *address, *now); });
  die->add_flag("--now", *now, "Exit immediately, as in a crash");
  Command* stop = server->Add(
      "stop", "Stop a server gracefully (same as `die`)",
      {"kv739 server stop db1:50051"},
      [address](Context& c) { return ServerDie(c, *address, false); });
  Command* kill = server->Add(
      "kill", "Stop a server immediately (same as `die --now`)",
      {"kv739 server kill db1:50051"},
      [address](Context& c) { return ServerDie(c, *address, true); });
  for (Command* verb : {start, die, stop, kill})
    AddAddressArgument(verb, address);
  AddLeave(server, "leave",
           "Remove servers permanently (same as `member remove`)",
           {"kv739 server leave db6:50051"});
  AddServerSettings(server);
}

}  // namespace kv739::command

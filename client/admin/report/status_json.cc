#include "client/admin/report/status_json.h"

#include "client/admin/report/headline.h"
#include "client/admin/report/size_view.h"
#include "client/admin/report/zone_view.h"
#include "kv/text/text.h"
#include "kv/text/value_json.h"

namespace kv739::admin {
namespace {

using Json = nlohmann::ordered_json;

std::string VerdictName(Verdict verdict) {
  switch (verdict) {
    case Verdict::kOk:
      return "ok";
    case Verdict::kDegraded:
      return "degraded";
    case Verdict::kUnreachable:
      return "unreachable";
  }
  return "";
}

Json OutageJson(const Outage& outage) {
  return {{"slots", outage.slots},
          {"group", outage.group},
          {"move", outage.move == 0 ? Json(nullptr) : Json(outage.move)},
          {"reason", outage.reason},
          {"advice", outage.advice}};
}

Json StuckJson(const StuckTransaction& stuck, bool with_keys) {
  const bool named = with_keys && !stuck.key.empty();
  return {{"group", stuck.group},
          {"home", stuck.home},
          {"seconds", stuck.seconds},
          {"keys", stuck.keys},
          {"key", named ? ValueJson(stuck.key) : Json(nullptr)},
          {"other_transactions", stuck.others},
          {"reason", stuck.reason},
          {"advice", stuck.advice}};
}

Json TransferJson(const TransferView& transfer) {
  return {{"peer", transfer.peer},
          {"bytes", transfer.bytes},
          {"keys", transfer.keys},
          {"percent", transfer.percent},
          {"seconds", transfer.seconds}};
}

Json MemberJson(const MemberView& member) {
  Json json = {{"server", member.server}, {"reachable", member.reachable}};
  if (!member.reason.empty()) json["reason"] = member.reason;
  json["state"] = member.state;
  if (member.reachable && member.state != "missing") {
    json["term"] = member.term;
    json["commit"] = member.commit;
    json["applied"] = member.applied;
    json["last_index"] = member.last_index;
  }
  json["lag"] = member.lag.has_value() ? Json(*member.lag) : Json(nullptr);
  json["place"] = member.place;
  json["learner"] = member.learner;
  json["needs_snapshot"] = member.needs_snapshot;
  json["silent_ms"] = member.silent_ms;
  if (member.receiving.has_value()) {
    json["receiving"] = TransferJson(*member.receiving);
  }
  if (!member.fault.empty()) json["fault"] = member.fault;
  if (member.too_slow) json["too_slow"] = true;
  if (!member.behind.empty()) json["behind"] = member.behind;
  return json;
}

Json GroupJson(const GroupView& group) {
  Json json = {
      {"id", group.id},
      {"leader", group.leader.empty() ? Json(nullptr) : Json(group.leader)},
      {"term", group.term},
      {"commit", group.commit},
      {"applied", group.applied},
      {"log_entries", group.log_entries},
      {"log_bytes", group.log_bytes},
      {"slots", group.slots},
      {"state", group.state},
      {"can_lose", group.can_lose},
      {"changing", group.changing},
      {"automatic", group.automatic},
      {"joint", group.joint},
      {"target", group.target},
      {"sending", Json::array()},
      {"members", Json::array()}};
  if (!group.overload.empty()) json["overload"] = group.overload;
  AddSizeJson(group.size, &json);
  for (const TransferView& transfer : group.sending) {
    json["sending"].push_back(TransferJson(transfer));
  }
  for (const MemberView& member : group.members) {
    json["members"].push_back(MemberJson(member));
  }
  return json;
}

}  // namespace

std::string StateOf(const ServerView& server) {
  if (server.membership == "left") return "left";
  if (!server.reachable) return "unreachable";
  if (server.stopping) return "stopping";
  if (!server.healthy) return "unhealthy";
  if (server.membership == "leaving") return "leaving";
  return server.spare ? "spare" : "up";
}

Json StatusJson(const ClusterView& view, bool with_keys) {
  Json json = {{"verdict", VerdictName(view.verdict)},
               {"headline", Headline(view)},
               {"problems", view.problems},
               {"changes", view.changes},
               {"notices", view.notices},
               {"cluster_id", HexId(view.cluster_id)},
               {"generation", HexId(view.generation)},
               {"epoch", view.epoch},
               {"feature_level", view.feature_level},
               {"group_size", view.group_size},
               {"servers", ServersJson(view)},
               {"groups", Json::array()}};
  for (const GroupView& group : view.groups) {
    json["groups"].push_back(GroupJson(group));
  }
  AddSizeJson(view.size, &json);
  json["balancing"] = {{"state", view.balancing},
                       {"note", view.balancing_note}};
  // Without a map, it is unknown.
  json["unserved_slots"] =
      view.groups.empty() ? Json(nullptr) : Json(view.UnservedSlots());
  json["outages"] = Json::array();
  for (const Outage& outage : view.outages) {
    json["outages"].push_back(OutageJson(outage));
  }
  json["stuck_transactions"] = Json::array();
  for (const StuckTransaction& stuck : view.stuck_transactions) {
    json["stuck_transactions"].push_back(StuckJson(stuck, with_keys));
  }
  json["moves"] = Json::array();
  for (const MoveView& move : view.moves) {
    json["moves"].push_back(MoveJson(move));
  }
  if (!view.backups.empty()) {
    json["backups"] = BackupsJson(view.backups, with_keys);
  }
  if (!view.namespaces.empty()) {
    json["namespaces"] = NamespacesJson(view.namespaces, with_keys);
  }
  if (!view.zones.names.empty()) json["zones"] = ZonesJson(view.zones);
  if (view.closed) json["closed"] = ClosedKeysJson(*view.closed, with_keys);
  return json;
}

Json ServersJson(const ClusterView& view) {
  Json json = Json::array();
  for (const ServerView& server : view.servers) {
    Json row = {{"server", server.address},
                {"id", server.id == 0 ? Json(nullptr) : Json(HexId(server.id))},
                {"reachable", server.reachable}};
    if (!server.reason.empty()) row["reason"] = server.reason;
    if (server.heard) row["heard_by_peers"] = true;
    row["state"] = StateOf(server);
    if (!server.zone.empty()) row["zone"] = server.zone;
    row["spare"] = server.spare;
    row["membership"] =
        server.membership.empty() ? Json(nullptr) : Json(server.membership);
    row["metrics"] = server.metrics_url;
    row["console_url"] =
        server.console_url.empty() ? Json(nullptr) : Json(server.console_url);
    AddSizeJson(server.size, &row);
    AddResourcesJson(server.resources, &row);
    if (server.reachable) {
      row["version"] = server.version;
      row["pid"] = server.pid;
      row["uptime_seconds"] = server.uptime_seconds;
      row["map_epoch"] = server.map_epoch;
      row["feature_level"] = server.feature_level;
      row["healthy"] = server.healthy;
      row["stopping"] = server.stopping;
      row["problems"] = server.problems;
    }
    json.push_back(std::move(row));
  }
  return json;
}

}  // namespace kv739::admin

#include "client/admin/report/zone_view.h"

#include <map>
#include <set>
#include <string>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "kv/text/text.h"

namespace kv739::admin {
namespace {

using Json = nlohmann::ordered_json;

constexpr size_t kNamedZoneRisks = 3;

using ZoneByNode = std::map<uint64_t, std::string>;

struct ZoneVoters {
  size_t all = 0;
  size_t working = 0;
};

// Adds the zones that `group` cannot lose. Returns the reason for the first.
std::string AddZoneRisks(const GroupView& group, ZoneByNode& zone_of,
                         ZonesView* zones) {
  ZoneVoters total;
  std::map<std::string, ZoneVoters> by_zone;
  for (const MemberView& member : group.members) {
    if (member.place == "joining") continue;
    const bool works =
        member.reachable && member.state != "missing" && member.fault.empty();
    for (ZoneVoters* voters : {&total, &by_zone[zone_of[member.node]]}) {
      ++voters->all;
      voters->working += works ? 1 : 0;
    }
  }
  std::string sentence;
  for (const auto& [zone, voters] : by_zone) {
    if (zone.empty() || voters.working == 0 ||
        2 * (total.working - voters.working) > total.all) {
      continue;
    }
    zones->at_risk.push_back({group.id, zone});
    if (!sentence.empty()) continue;
    const size_t down = total.all - total.working;
    sentence = absl::StrCat(
        "group ", group.id, " does not survive the loss of zone ", zone, " (",
        voters.working, " of ", Count(total.all, "voter"), " there",
        down == 0 ? "" : absl::StrCat(", ", down, " down"), ")");
  }
  return sentence;
}

// Zones in which no server responds.
std::vector<std::string> ZonesThatAreDown(const ClusterView& view) {
  std::vector<std::string> sentences;
  for (const std::string& zone : view.zones.names) {
    if (absl::c_none_of(view.servers, [&zone](const ServerView& server) {
          return server.zone == zone && server.reachable;
        })) {
      sentences.push_back(absl::StrCat("zone ", zone, " is down"));
    }
  }
  return sentences;
}

}  // namespace

void AddZones(const v1::GetMapResponse& map, ClusterView* view) {
  ZoneByNode zone_of;
  std::set<std::string> names;
  std::vector<std::string> without_zone;
  for (const v1::Node& node : map.nodes()) {
    zone_of[node.id()] = node.zone();
    if (node.state() == v1::LEFT) continue;
    if (node.zone().empty()) {
      without_zone.push_back(node.address() + " has no zone");
    } else {
      names.insert(node.zone());
    }
  }
  for (ServerView& server : view->servers) server.zone = zone_of[server.id];
  ZonesView& zones = view->zones;
  zones.names.assign(names.begin(), names.end());
  zones.leader_zone = map.leader_zone();
  if (names.empty()) return;

  std::vector<std::string> risks;
  bool all_led = true;
  bool all_placed = true;  // every voter has a zone
  for (const GroupView& group : view->groups) {
    if (group.state == "forming") continue;
    all_led = all_led && !group.leader.empty();
    for (const MemberView& member : group.members) {
      all_placed = all_placed && !zone_of[member.node].empty();
    }
    std::string risk = AddZoneRisks(group, zone_of, &zones);
    if (!risk.empty()) risks.push_back(std::move(risk));
  }
  std::vector<std::string> parts = ZonesThatAreDown(*view);
  const bool zone_is_down = !parts.empty();
  for (const auto* sentences : {&risks, &without_zone}) {
    if (sentences->empty()) continue;
    parts.push_back(JoinSome(*sentences, kNamedZoneRisks));
  }
  if (!all_placed) {
    parts.emplace_back("voters are spread only when each has a zone");
  } else if (!risks.empty() && names.size() < 3) {
    parts.emplace_back("surviving the loss of a zone takes three zones");
  }
  if (parts.empty() && !all_led) parts.emplace_back("a group has no leader");
  zones.survives = risks.empty() && all_placed && all_led;
  if (zones.survives) {
    parts.emplace_back(zone_is_down
                           ? "the cluster survives the loss of one more zone"
                           : "the cluster survives the loss of any one zone");
  }
  zones.summary = absl::StrJoin(parts, "; ");
}

nlohmann::ordered_json ZonesJson(const ZonesView& zones) {
  Json at_risk = Json::array();
  for (const ZoneRisk& risk : zones.at_risk) {
    at_risk.push_back({{"group", risk.group}, {"zone", risk.zone}});
  }
  return {{"names", zones.names},
          {"leader_zone",
           zones.leader_zone.empty() ? Json(nullptr) : Json(zones.leader_zone)},
          {"survives_any_zone", zones.survives},
          {"at_risk", std::move(at_risk)},
          {"summary", zones.summary}};
}

}  // namespace kv739::admin

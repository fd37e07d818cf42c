#include "client/command/report/wait_view.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "client/admin/report/outages.h"

namespace kv739::command {
namespace {

constexpr size_t kShownWaits = 2;
constexpr char kNoMapYet[] = "no server has returned the cluster map";

std::string WaitOfGroup(const ClusterView& view, const GroupView& group) {
  if (group.leader.empty()) return WhyLeaderless(view, group.id);
  const std::string name = absl::StrCat("group ", group.id, ": ");
  for (const MemberView& member : group.members) {
    if (member.place != "joining") continue;
    if (!member.reachable) {
      return absl::StrCat(name, member.server, " is unreachable (",
                          member.reason, ")");
    }
    if (member.receiving.has_value()) {
      return absl::StrCat(name, member.server, " is receiving a snapshot (",
                          member.receiving->percent, " %)");
    }
  }
  return name + (group.membership.empty()
                     ? "its leader has not taken the next step yet"
                     : group.membership);
}

}  // namespace

std::string WhyUnsettled(const ClusterView& view) {
  if (view.groups.empty()) return kNoMapYet;
  std::vector<std::string> waits;
  for (const GroupView& group : view.groups) {
    if (group.leader.empty()) waits.push_back(WhyLeaderless(view, group.id));
  }
  if (!waits.empty()) return JoinSome(waits, kShownWaits);
  for (const Outage& outage : view.outages) waits.push_back(outage.reason);
  for (const ServerView& server : view.servers) {
    if (!server.reachable || server.healthy) continue;
    waits.push_back(server.address + " is not ready");
  }
  return JoinSome(waits, kShownWaits);
}

std::string WhyChanging(const ClusterView& view,
                        const std::vector<uint64_t>& groups) {
  if (view.groups.empty()) return kNoMapYet;
  // Every change ends with an entry in the metadata group.
  if (std::string why = WhyLeaderless(view, 0); !why.empty()) return why;
  std::vector<std::string> waits;
  for (const uint64_t id : groups) {
    const GroupView* group = view.FindGroup(id);
    if (group == nullptr) {
      waits.push_back(absl::StrCat("group ", id, " is not in the cluster map"));
    } else if (group->changing || group->state == "forming") {
      waits.push_back(WaitOfGroup(view, *group));
    }
  }
  return waits.empty() ? "the cluster map does not show the change yet"
                       : JoinSome(waits, kShownWaits);
}

std::string WhyNotJoined(const ClusterView& view, const std::string& address) {
  if (view.groups.empty()) return kNoMapYet;
  std::vector<uint64_t> joining;
  for (const GroupView& group : view.groups) {
    for (const MemberView& member : group.members) {
      if (member.server == address && member.place == "joining") {
        joining.push_back(group.id);
      }
    }
  }
  if (!joining.empty()) return WhyChanging(view, joining);
  const auto server =
      std::find_if(view.servers.begin(), view.servers.end(),
                   [&](const ServerView& s) { return s.address == address; });
  if (server == view.servers.end() || server->membership.empty()) {
    const std::string why = WhyLeaderless(view, 0);
    return why.empty() ? address + " has not joined the cluster yet" : why;
  }
  return server->reachable
             ? address + " is catching up"
             : absl::StrCat(address, " is unreachable (", server->reason, ")");
}

}  // namespace kv739::command

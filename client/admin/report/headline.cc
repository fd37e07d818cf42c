#include "client/admin/report/headline.h"

#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "client/admin/report/outages.h"
#include "kv/base/types.h"
#include "kv/text/text.h"

namespace kv739::admin {
namespace {

// Why requests fail; "" if the view shows no reason.
std::string HeadlineOfKeys(const ClusterView& view) {
  const uint32_t unserved = view.UnservedSlots();
  if (unserved >= kv::kSlotCount) return "no keys are served";
  if (unserved > 0) return UnservedText(unserved);
  if (view.closed && !view.closed->has_standby() && !view.closed->demoted()) {
    return view.closed->lost_slots().empty()
               ? "keys are closed for a restore"
               : "the keys of some slots are lost";
  }
  if (!view.stuck_transactions.empty())
    return "keys wait for a stuck transaction";
  std::vector<uint64_t> overloaded;
  for (const GroupView& group : view.groups) {
    if (!group.overload.empty()) overloaded.push_back(group.id);
  }
  if (overloaded.empty()) return "";
  return overloaded.size() == 1
             ? absl::StrCat("group ", overloaded.front(), " is overloaded")
             : absl::StrCat(overloaded.size(), " groups are overloaded");
}

void AddHeadlinesOfServers(const ClusterView& view,
                           std::vector<std::string>* parts) {
  size_t down = 0;
  size_t rejecting = 0;
  size_t hidden = 0;
  size_t strangers = 0;
  size_t stopping = 0;
  size_t troubled = 0;
  for (const ServerView& server : view.servers) {
    if (server.membership == "left") continue;
    if (!server.reachable) {
      ++(server.stranger         ? strangers
         : server.rejects_client ? rejecting
         : server.heard          ? hidden
                                 : down);
    } else if (server.stopping) {
      ++stopping;
    } else if (!server.problems.empty()) {
      ++troubled;
    }
  }
  const auto add = [parts](size_t n, const char* one, const char* many) {
    if (n > 0) parts->push_back(Count(n, "server") + (n == 1 ? one : many));
  };
  add(down, " is down", " are down");
  add(hidden, kOutOfReach, kOutOfReach);
  add(strangers, " belongs to another cluster", " belong to another cluster");
  add(rejecting, " rejects this client", " reject this client");
  add(troubled, " has a problem", " have problems");
  add(stopping, " is stopping", " are stopping");
}

std::string HeadlineIfOk(const ClusterView& view) {
  size_t up = 0;
  for (const ServerView& server : view.servers) {
    if (server.membership != "left") ++up;
  }
  if (up == 1) return "The server is up";
  return up == 2 ? "Both servers are up"
                 : absl::StrCat("All ", up, " servers are up");
}

}  // namespace

std::string Headline(const ClusterView& view) {
  if (view.verdict == Verdict::kOk) return HeadlineIfOk(view);
  std::vector<std::string> parts = {HeadlineOfKeys(view)};
  if (parts.front().empty()) parts.clear();
  AddHeadlinesOfServers(view, &parts);
  std::string text =
      parts.empty() ? JoinSome(view.problems, 1) : absl::StrJoin(parts, "; ");
  // A problem may begin with an address.
  if (!text.empty() &&
      !absl::StrContains(text.substr(0, text.find(' ')), ':')) {
    text[0] = absl::ascii_toupper(static_cast<unsigned char>(text[0]));
  }
  return text;
}

}  // namespace kv739::admin

#include "client/command/cluster/removal_wait.h"

#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "client/command/report/wait_view.h"

namespace kv739::command {
namespace {

constexpr size_t kListedChanges = 3;
// Between two lines in a file or pipe.
constexpr absl::Duration kBetweenNewReasons = absl::Seconds(2);
constexpr absl::Duration kBetweenSameReasons = absl::Seconds(60);

std::string NoLeaderText(const ClusterView& view, uint64_t group) {
  if (view.FindGroup(group) != nullptr && view.FindGroup(group)->out_of_reach)
    return absl::StrCat("group ", group, admin::kOutOfReach);
  return absl::StrCat("group ", group,
                      " has no leader; a majority of its servers must be "
                      "running (see `kv739 status`)");
}

}  // namespace

std::string RemovalWaitsFor(const ClusterView& view,
                            const std::vector<uint64_t>& groups) {
  if (view.epoch == 0) return "no server responds";
  const GroupView* metadata = view.FindGroup(0);
  if (metadata == nullptr || metadata->leader.empty())
    return NoLeaderText(view, 0);
  const GroupView* draining = nullptr;  // the one with the most slots
  for (const uint64_t id : groups) {
    const GroupView* group = view.FindGroup(id);
    if (group == nullptr) continue;
    const bool closes = group->state == "draining";
    if (group->leader.empty() && (!closes || group->slots > 0)) {
      return NoLeaderText(view, id);
    }
    if (closes && (draining == nullptr || group->slots > draining->slots)) {
      draining = group;
    }
  }
  // Slots cannot move to a group while it changes its members.
  const bool joins = absl::c_any_of(groups, [&](uint64_t id) {
    const GroupView* group = view.FindGroup(id);
    return group != nullptr && group->changing &&
           absl::c_any_of(group->members, [](const MemberView& member) {
             return member.place == "joining";
           });
  });
  if (joins) {
    std::vector<uint64_t> open = groups;
    std::erase_if(open,
                  [&](uint64_t id) { return view.FindGroup(id) == nullptr; });
    return WhyChanging(view, open);
  }
  if (draining == nullptr) {
    if (!view.changes.empty()) return JoinSome(view.changes, kListedChanges);
    return view.balancing_note.empty() ? "a change is in progress"
                                       : view.balancing_note;
  }
  if (draining->slots == 0) {
    const std::string empty =
        absl::StrCat("group ", draining->id, " has no slots left");
    // The note has the remaining time, unless it is about something else.
    return (absl::StartsWith(view.balancing_note, empty)
                ? view.balancing_note
                : empty + " and will be closed after a delay") +
           " (membership.retire_after_s)";
  }
  const std::string left = absl::StrCat("group ", draining->id, " still has ",
                                        Count(draining->slots, "slot"));
  if (view.balancing == "paused") {
    return left + ", but balancing is paused; run `kv739 rebalance resume`";
  }
  if (view.balancing == "held") {
    return left +
           ", but balancing is on hold because a move was cancelled; run "
           "`kv739 rebalance resume`";
  }
  return view.balancing_note.empty() ? left : left + "; " + view.balancing_note;
}

WaitReport::WaitReport(const Context& context)
    : context_(context), line_(context, /*wanted=*/true) {}

void WaitReport::Show(const std::string& reason) {
  if (context_.options.json) return;
  if (context_.io.err_terminal) {
    if (line_.Due()) line_.Show(reason);
    return;
  }
  std::string kind = reason;
  std::erase_if(kind, [](char c) { return absl::ascii_isdigit(c); });
  const absl::Time now = SteadyNow();
  if (now - printed_at_ <
      (kind == printed_ ? kBetweenSameReasons : kBetweenNewReasons)) {
    return;
  }
  printed_ = std::move(kind);
  printed_at_ = now;
  context_.io.err << "waiting: " << reason << std::endl;
}

}  // namespace kv739::command

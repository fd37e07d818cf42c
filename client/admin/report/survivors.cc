#include "client/admin/report/survivors.h"

#include <algorithm>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"

namespace kv739::admin {
namespace {

const MemberView* FindMember(const GroupView& group, uint64_t node) {
  for (const MemberView& member : group.members) {
    if (member.node == node) return &member;
  }
  return nullptr;
}

// What the member lacks of what had been committed at the earlier look, if it
// has not moved since. Both looks may be the same one.
std::string Lacks(const GroupView& earlier_group, const MemberView& earlier,
                  const GroupView& group, const MemberView& member) {
  // A new leader does not know yet what the others have.
  if (earlier_group.leader == group.leader &&
      earlier_group.term == group.term) {
    if (earlier.needs_snapshot && member.needs_snapshot) {
      return "it needs a snapshot";
    }
    if (earlier.match == member.match && member.match < earlier_group.commit) {
      return absl::StrCat("its Raft log ends at entry ", member.match, " of ",
                          group.commit);
    }
  }
  // An entry that is just being applied is no sign.
  if (earlier.applied == member.applied &&
      member.applied + 1 < earlier.commit) {
    return absl::StrCat("it has applied only up to entry ", member.applied,
                        " of ", member.commit);
  }
  return "";
}

bool IsHelped(const GroupView& group, const MemberView& member) {
  return member.receiving.has_value() ||
         std::any_of(group.sending.begin(), group.sending.end(),
                     [&](const TransferView& transfer) {
                       return transfer.peer == member.server;
                     });
}

int Margin(const GroupView& group, const std::vector<uint64_t>& voters,
           bool looked_again) {
  const auto living =
      std::count_if(voters.begin(), voters.end(), [&](uint64_t voter) {
        const MemberView* member = FindMember(group, voter);
        return member != nullptr && member->sound && member->heard &&
               member->state != "missing" && member->fault.empty() &&
               !member->lags && (!looked_again || member->behind.empty());
      });
  const auto majority = static_cast<int>(voters.size() / 2 + 1);
  return std::max(0, static_cast<int>(living) - majority);
}

}  // namespace

void FindWhoIsBehind(const GroupView* earlier, GroupView* group) {
  for (MemberView& member : group->members) {
    if (member.too_slow) {
      member.behind = "its link or its disk is too slow for the writes";
      continue;
    }
    // Of the others it is known already that they are not to be counted on.
    if (!member.sound || !member.heard || !member.fault.empty() ||
        member.state == "missing" ||
        !absl::c_linear_search(group->voters, member.node)) {
      continue;
    }
    if (member.lags) {
      member.behind = IsHelped(*group, member) ? "it is receiving a snapshot"
                      : member.needs_snapshot
                          ? "it needs a snapshot"
                          : absl::StrCat("its Raft log ends at entry ",
                                         member.match, " of ", group->commit);
      continue;
    }
    const MemberView* before =
        earlier == nullptr ? &member : FindMember(*earlier, member.node);
    if (before == nullptr || !before->reachable) continue;
    member.behind =
        Lacks(earlier == nullptr ? *group : *earlier, *before, *group, member);
  }
}

void AddWhoIsBehind(const GroupView& group, bool looked_again,
                    std::vector<std::string>* problems) {
  for (const MemberView& member : group.members) {
    const bool stalled = looked_again && !IsHelped(group, member);
    if (member.behind.empty() || (!member.lags && !stalled)) continue;
    problems->push_back(
        absl::StrCat(member.server, member.lags ? " is behind" : " is stalled",
                     " in group ", group.id, ": ", member.behind));
  }
}

int CanLose(const GroupView& group, bool looked_again) {
  const int margin = Margin(group, group.voters, looked_again);
  return group.outgoing.empty()
             ? margin
             : std::min(margin, Margin(group, group.outgoing, looked_again));
}

void AddLackOfMargin(const std::vector<GroupView>& groups,
                     std::vector<std::string>* problems) {
  for (const GroupView& group : groups) {
    if (group.can_lose > 0 || group.state == "forming") continue;
    std::string why;
    for (const MemberView& member : group.members) {
      if (member.behind.empty()) continue;
      absl::StrAppend(&why, why.empty() ? ": " : ", ", member.server,
                      " is receiving a snapshot");
    }
    problems->push_back(absl::StrCat("group ", group.id,
                                     " cannot tolerate a server failure", why));
  }
}

}  // namespace kv739::admin

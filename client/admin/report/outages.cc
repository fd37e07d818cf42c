#include "client/admin/report/outages.h"

#include <algorithm>
#include <map>
#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "kv/base/types.h"
#include "kv/text/text.h"

namespace kv739::admin {
namespace {

struct VoterCount {
  size_t all = 0;
  size_t reachable = 0;

  bool has_majority() const { return 2 * reachable > all; }
};

VoterCount CountVoters(const GroupView& group) {
  VoterCount voters;
  for (const MemberView& member : group.members) {
    if (member.place == "joining") continue;
    ++voters.all;
    if (member.running) ++voters.reachable;
  }
  return voters;
}

std::string DestinationAdvice(const ClusterView& view, const MoveView& move) {
  std::string advice = RestoreAdvice(move.to);
  const GroupView* destination = view.FindGroup(move.to);
  if (move.to != 0 && destination->slots == 0) {
    absl::StrAppend(&advice, "; if they are permanently lost, run `kv739 move ",
                    "cancel ", move.id, " --force`, which loses any writes ",
                    "that group ", move.to, " accepted for these slots");
  }
  return advice;
}

std::string LeaderlessAdvice(const GroupView& group) {
  if (CountVoters(group).has_majority()) return RestoreAdvice(group.id);
  return absl::StrCat(RestoreAdvice(group.id),
                      "; if their data is permanently lost, run `kv739 "
                      "recover plan` with their addresses");
}

// Of a move that is past its fence.
std::optional<Outage> OutageOfMove(const ClusterView& view,
                                   const MoveView& move) {
  const GroupView* to = view.FindGroup(move.to);
  const std::string destination =
      to && to->out_of_reach ? "" : WhyLeaderless(view, move.to);
  if (move.cut_over && destination.empty()) return std::nullopt;
  Outage outage;
  outage.slots = static_cast<uint32_t>(move.slots.size());
  outage.group = move.from;
  outage.move = move.id;
  outage.reason =
      absl::StrCat("move ", move.id, " from group ", move.from, " to group ",
                   move.to, move.cut_over ? " is cut over" : " is fenced");
  if (!move.blocked_by.empty()) {
    absl::StrAppend(&outage.reason, ", and ", move.blocked_by);
  }
  if (!destination.empty()) {
    outage.advice = DestinationAdvice(view, move);
  } else if (move.blocked_by.empty()) {
    outage.advice = NetworkAdvice(move.from, move.to);
  } else {
    outage.advice =
        RestoreAdvice(WhyLeaderless(view, move.from).empty() ? 0 : move.from);
  }
  return outage;
}

// The source lifts the fence of an aborted move only when its own map shows the
// abort. `server` leads the source.
void AddAbortedFences(const ClusterAnswers& answers, const ServerAnswer& server,
                      const v1::ReplicaStatus& source,
                      std::vector<Outage>* outages) {
  const auto& open = answers.map->moves();
  for (const v1::FencedMove& fence : source.fenced()) {
    const auto is_it = [&](const v1::Move& m) { return m.id() == fence.id(); };
    const auto move =
        std::find_if(server.moves.begin(), server.moves.end(), is_it);
    if (!IsLongFence(fence.seconds()) || move == server.moves.end() ||
        move->slots().empty() || move->slots(0) >= kv::kSlotCount ||
        std::any_of(open.begin(), open.end(), is_it) ||
        OwnersOf(*answers.map)[move->slots(0)] != source.group()) {
      continue;
    }
    outages->push_back(
        {static_cast<uint32_t>(move->slots_size()), source.group(), fence.id(),
         absl::StrCat("move ", fence.id(), " was aborted, but group ",
                      source.group(), " has not received the new cluster map"),
         absl::StrCat("check the network between ", server.address,
                      " and the servers of group 0")});
  }
}

}  // namespace

std::string RestoreAdvice(uint64_t group) {
  return absl::StrCat("start a majority of the servers of group ", group,
                      ", and check the network between them");
}

std::string NetworkAdvice(uint64_t group, uint64_t other) {
  return absl::StrCat("check the network between the servers of groups ", group,
                      " and ", other);
}

std::string WhyLeaderless(const ClusterView& view, uint64_t group) {
  const GroupView* found = view.FindGroup(group);
  if (found == nullptr) return "";
  if (found->out_of_reach) return absl::StrCat("group ", group, kOutOfReach);
  const VoterCount voters = CountVoters(*found);
  if (voters.has_majority()) {
    return found->leader.empty()
               ? absl::StrCat("group ", group, " has no leader")
               : "";
  }
  return absl::StrCat("group ", group, " has no majority (", voters.reachable,
                      " of ", Count(voters.all, "voter"), " reachable)");
}

std::string BlockerOf(const ClusterView& view, const MoveView& move) {
  std::vector<uint64_t> needed = {move.to};
  if (!move.cut_over) needed.push_back(move.from);
  if (move.cut_over || move.cancelled) needed.push_back(0);
  for (const uint64_t group : needed) {
    if (std::string why = WhyLeaderless(view, group); !why.empty()) return why;
  }
  return "";
}

std::vector<Outage> FindOutages(const ClusterAnswers& answers,
                                const ClusterView& view) {
  std::vector<Outage> outages;
  std::map<uint64_t, size_t> released;  // slots past a fence, by source
  for (const MoveView& move : view.moves) {
    if (!move.cut_over && !IsUnserved(move)) continue;
    released[move.from] += move.slots.size();
    if (std::optional<Outage> outage = OutageOfMove(view, move)) {
      outages.push_back(*std::move(outage));
    }
  }
  for (const GroupView& group : view.groups) {
    if (!group.leader.empty() || group.slots <= released[group.id]) continue;
    if (group.out_of_reach) continue;
    outages.push_back({static_cast<uint32_t>(group.slots - released[group.id]),
                       group.id, 0, WhyLeaderless(view, group.id),
                       LeaderlessAdvice(group)});
  }
  for (const ServerAnswer& server : answers.servers) {
    for (const v1::ReplicaStatus& replica : server.response.replicas()) {
      const GroupView* group =
          replica.fenced().empty() ? nullptr : view.FindGroup(replica.group());
      if (group != nullptr && group->leader == server.address) {
        AddAbortedFences(answers, server, replica, &outages);
      }
    }
  }
  return outages;
}

std::string UnservedText(uint32_t slots) {
  return absl::StrCat(Count(slots, "slot"), slots == 1 ? " is" : " are",
                      " not served");
}

std::string OutageText(const Outage& outage) {
  return absl::StrCat(UnservedText(outage.slots), ": ", outage.reason, "; ",
                      outage.advice);
}

}  // namespace kv739::admin

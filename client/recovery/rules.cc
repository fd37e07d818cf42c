#include "client/recovery/rules.h"

#include <algorithm>
#include <optional>
#include <set>
#include <tuple>
#include <utility>

#include "absl/algorithm/container.h"

namespace kv739::recovery {
namespace {

using Attempt = kv::GroupHoldings::Attempt;

bool CanWin(const Survey::Replica& candidate,
            const std::vector<Survey::Replica>& replicas) {
  const kv::SurveyedReplica& own = *candidate.state;
  // As in raft/doubt.cc.
  const auto has_majority = [&](const std::vector<raft::NodeId>& voters) {
    size_t granted = 0;
    size_t trusted = 0;
    for (const Survey::Replica& other : replicas) {
      const raft::LogPosition last = other.state->last;
      if (absl::c_linear_search(voters, other.server) &&
          std::tie(last.term, last.index) <=
              std::tie(own.last.term, own.last.index)) {
        ++granted;
        trusted += other.state->in_doubt ? 0 : 1;
      }
    }
    return 2 * trusted > voters.size() ||
           (granted > 0 && granted == voters.size());
  };
  return own.fault.empty() && has_majority(own.voters) &&
         (own.outgoing.empty() || has_majority(own.outgoing));
}

// The group with the newest copy of each slot, if any has one.
std::vector<std::optional<raft::GroupId>> FindHolders(
    const std::vector<raft::GroupId>& expected, const Holdings& holdings) {
  std::vector<std::optional<raft::GroupId>> holders(kv::kSlotCount);
  std::vector<uint64_t> moves(kv::kSlotCount);
  const auto offer = [&](raft::GroupId group, kv::Slot slot, uint64_t move) {
    if (slot >= kv::kSlotCount) return;
    if (!holders[slot] || move > moves[slot] ||
        (move == moves[slot] && group == expected[slot])) {
      holders[slot] = group;
      moves[slot] = move;
    }
  };
  for (const auto& [group, own] : holdings) {
    for (const auto& held : own.slots) offer(group, held.slot, held.move);
    for (kv::Slot slot = 0; !own.has_table && slot < kv::kSlotCount; ++slot) {
      if (expected[slot] == group) offer(group, slot, 0);
    }
  }
  return holders;
}

class HalfDoneSearch {
 public:
  HalfDoneSearch(const Plan& plan, const kv::SurveyedMap& map,
                 const Holdings& holdings)
      : plan_(plan), map_(map), holdings_(holdings) {}

  std::vector<HalfDone> Run() {
    for (const auto& [group, own] : holdings_) {
      for (const auto& intent : own.intents) {
        intents_.insert({KeyOf(intent.attempt), group, intent.index});
      }
      for (const auto& decision : own.decisions) {
        for (const auto& writer : decision.writers) {
          decided_.insert(
              {KeyOf(decision.attempt), writer.group, writer.prepared});
        }
      }
    }
    for (const auto& [group, own] : holdings_) {
      for (const auto& intent : own.intents) Examine(group, intent);
      for (const auto& decision : own.decisions) Examine(decision);
    }
    for (const auto& [group, own] : holdings_) {
      for (const auto& intent : own.intents) AddKeys(intent);
    }
    std::vector<HalfDone> all;
    all.reserve(found_.size());
    for (auto& [key, one] : found_) all.push_back(std::move(one));
    return all;
  }

 private:
  using Key = std::tuple<raft::GroupId, raft::Term, uint64_t>;
  using Part = std::tuple<Key, raft::GroupId, raft::Index>;

  static Key KeyOf(const Attempt& attempt) {
    return {attempt.home, attempt.term, attempt.counter};
  }

  bool WasBroken(raft::GroupId group) const {
    return absl::c_linear_search(map_.recovery.closed, group);
  }

  // The group's real history may differ from its survivor's at this entry.
  bool IsInDoubt(raft::GroupId group, raft::Index index) const {
    for (const GroupPlan& planned : plan_.groups) {
      for (const Survivor& survivor : planned.survivors) {
        if (planned.id == group && survivor.address == planned.chosen) {
          return index > survivor.commit;
        }
      }
    }
    return WasBroken(group);
  }

  void Note(const Attempt& attempt, HalfDone::Cause cause,
            raft::GroupId group) {
    HalfDone& one = found_[KeyOf(attempt)];
    one.cause = std::max(one.cause, cause);
    one.home = attempt.home;
    if (!absl::c_linear_search(one.groups, group)) one.groups.push_back(group);
  }

  void Examine(raft::GroupId group, const kv::GroupHoldings::Intent& intent) {
    if (!WasBroken(group) && !WasBroken(intent.attempt.home)) return;
    const bool keeps_slots = absl::c_all_of(intent.slots, [&](kv::Slot slot) {
      return slot < kv::kSlotCount && map_.owners[slot] == group;
    });
    if (!decided_.contains({KeyOf(intent.attempt), group, intent.index})) {
      Note(intent.attempt, HalfDone::Cause::kDecisionLost, group);
    } else if (!keeps_slots) {
      Note(intent.attempt, HalfDone::Cause::kPrepareLost, group);
    }
  }

  // A writer without the intent has usually finished.
  void Examine(const kv::GroupHoldings::Decided& decision) {
    for (const kv::GroupHoldings::Writer& writer : decision.writers) {
      if (!intents_.contains(
              {KeyOf(decision.attempt), writer.group, writer.prepared}) &&
          (IsInDoubt(writer.group, writer.prepared) ||
           IsInDoubt(decision.attempt.home, decision.index))) {
        Note(decision.attempt, HalfDone::Cause::kPrepareLost, writer.group);
      }
    }
  }

  void AddKeys(const kv::GroupHoldings::Intent& intent) {
    const auto one = found_.find(KeyOf(intent.attempt));
    if (one == found_.end()) return;
    std::vector<std::string>& keys = one->second.keys;
    keys.insert(keys.end(), intent.keys.begin(), intent.keys.end());
  }

  const Plan& plan_;
  const kv::SurveyedMap& map_;
  const Holdings& holdings_;
  std::set<Part> intents_;
  std::set<Part> decided_;
  std::map<Key, HalfDone> found_;
};

}  // namespace

bool IsBroken(const Survey& survey, const kv::SurveyedMap::Group& group) {
  const std::vector<Survey::Replica> replicas = survey.ReplicasOf(group.id);
  const bool unborn = replicas.empty() && !group.settled &&
                      (group.forming || group.draining) &&
                      !absl::c_linear_search(survey.map.owners, group.id);
  if (unborn && !group.members.empty() &&
      survey.live.contains(group.members.front())) {
    return false;
  }
  return absl::c_none_of(replicas, [&](const Survey::Replica& replica) {
    const kv::SurveyedReplica& own = *replica.state;
    const auto has_it = [&](const std::vector<raft::NodeId>& servers) {
      return absl::c_linear_search(servers, replica.server);
    };
    // A server deletes its replica once it sees that the map has dropped it.
    const bool stays = has_it(group.members) || has_it(group.target) ||
                       own.last.index > group.settled;
    return stays && (has_it(own.voters) || has_it(own.outgoing)) &&
           CanWin(replica, replicas);
  });
}

raft::LogPosition NewLogStart(const Survey& survey) {
  constexpr uint64_t kIndexJump = 10'000'000'000;
  raft::LogPosition highest = survey.map.recovery.order.start;
  const auto note = [&highest](raft::Term term, raft::Index index) {
    highest = {std::max(highest.term, term), std::max(highest.index, index)};
  };
  for (const auto& group : survey.map.groups) note({}, group.settled);
  for (const auto& [id, server] : survey.live) {
    if (const auto& barrier = server.report.barrier) {
      note(barrier->order.start.term, barrier->order.start.index);
    }
    for (const kv::SurveyedReplica& replica : server.report.replicas) {
      note(replica.term, replica.last.index);
      note(replica.highest_mentioned.term, replica.highest_mentioned.index);
    }
  }
  return {highest.term + kv::kRecoveryJump, highest.index + kIndexJump};
}

kv::Version VersionFloor(const Survey& survey, uint64_t unix_ms) {
  constexpr uint64_t kDayMs = uint64_t{24} * 3600 * 1000;
  uint64_t highest =
      std::max(unix_ms, survey.map.recovery.floor >> kv::kVersionCounterBits);
  for (const auto& [id, server] : survey.live) {
    highest = std::max(highest, server.report.unix_ms);
    for (const kv::SurveyedReplica& replica : server.report.replicas) {
      highest =
          std::max(highest, replica.last_version >> kv::kVersionCounterBits);
    }
  }
  constexpr uint64_t kLatestMs = uint64_t{1} << (63 - kv::kVersionCounterBits);
  return std::min(highest + kDayMs, kLatestMs) << kv::kVersionCounterBits;
}

Assignment AssignSlots(const kv::SurveyedMap& map,
                       const std::vector<raft::GroupId>& expected,
                       const Holdings& holdings) {
  const auto holders = FindHolders(expected, holdings);
  std::map<raft::GroupId, size_t> takers;  // with their numbers of slots
  for (const kv::SurveyedMap::Group& group : map.groups) {
    if (holdings.contains(group.id) && !group.draining && !group.forming) {
      takers[group.id] = static_cast<size_t>(absl::c_count(holders, group.id));
    }
  }
  Assignment assignment;
  for (kv::Slot slot = 0; slot < kv::kSlotCount; ++slot) {
    if (holders[slot]) {
      assignment.owners.push_back(*holders[slot]);
      continue;
    }
    auto taker = takers.find(expected[slot]);
    if (taker == takers.end()) {
      taker = absl::c_min_element(takers, [](const auto& a, const auto& b) {
        return a.second < b.second;
      });
    }
    ++taker->second;
    assignment.owners.push_back(taker->first);
    assignment.lost.push_back(slot);
  }
  return assignment;
}

std::vector<HalfDone> FindHalfDone(const Plan& plan, const kv::SurveyedMap& map,
                                   const Holdings& holdings) {
  return HalfDoneSearch(plan, map, holdings).Run();
}

}  // namespace kv739::recovery

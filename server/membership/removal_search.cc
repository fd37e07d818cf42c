#include "server/membership/removal_search.h"

#include <algorithm>
#include <cstdint>
#include <map>
#include <string>
#include <tuple>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/container/flat_hash_map.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "kv/directory/directory.h"
#include "raft/planted.h"
#include "server/membership/live_majority.h"

namespace kv739::server {
namespace {

// Every group but group 0 can be closed, so a plan exists exactly if closing
// groups frees enough servers for group 0. The rest is preference, and greedy.
class EndStateSearch {
 public:
  EndStateSearch(const kv::ClusterMap& map,
                 const absl::flat_hash_set<raft::NodeId>& named,
                 absl::FunctionRef<bool(raft::NodeId)> is_there,
                 const RemovalOptions& options);

  absl::StatusOr<std::vector<EndVoters>> Run();

 private:
  struct Server {
    const kv::NodeInfo* info = nullptr;
    bool named = false;
    bool stays = false;
    bool live = false;
    size_t places_now = 0;  // including those that this plan has assigned
    size_t places_end = 0;  // without those in groups that close
    bool chosen = false;    // by this plan
    bool short_of_space = false;
  };
  struct Group {
    const kv::GroupInfo* info = nullptr;
    std::vector<Server*> holders;  // of a place in it
    std::vector<Server*> voters;   // at the end
    size_t slots = 0;
    bool has_majority = false;  // now
    bool touched = false;       // by the removal
    bool closed = false;
    bool waits = false;  // for a server of a group that closes
  };
  // Groups with the same voters, which are closed together.
  struct Siblings {
    std::vector<Group*> groups;
    size_t slots = 0;
  };
  // Which servers a group accepts.
  enum class Pool : uint8_t { kAny, kSpares, kFreed };

  void AddGroup(const kv::GroupInfo& info, size_t slots);
  void FindSiblings();
  absl::Status CheckMajorities();
  absl::Status SecureMetadataGroup();
  absl::Status SecureOtherGroups();
  void Fill();
  void ReopenUnneeded();

  // The servers to add for three voters and a live majority.
  static size_t Need(const Group& group);
  // Need(), less the servers that the group can get.
  size_t Shortage(const Group& group, Pool pool = Pool::kAny) const;
  bool Accepts(const Group& group, const Server& server, Pool pool) const;
  // Adds the best server to the group's voters; false if there is none.
  bool Take(Group* group, Pool pool, bool needed);
  // Those that `group` could get only if `others` were closed.
  std::vector<const Server*> Gain(const Siblings& others,
                                  const Group& group) const;
  // The next groups to close for group 0; null if that cannot be enough.
  const Siblings* ChooseDonor(size_t shortage) const;
  bool CanClose(const Group& group) const;
  void Close(Group* group);
  static EndVoters VotersOf(const Group& group);
  absl::Status Rejection(const Group& group) const;

  const kv::ClusterMap& map_;
  const absl::FunctionRef<bool(raft::NodeId)> is_there_;
  const RemovalOptions& options_;
  std::vector<Server> servers_;  // in the order of the map
  absl::flat_hash_map<raft::NodeId, Server*> by_id_;
  std::vector<Group> groups_;       // in the order of the map
  std::vector<Siblings> siblings_;  // of the groups that can be closed
  bool closes_any_ = false;
};

EndStateSearch::EndStateSearch(const kv::ClusterMap& map,
                               const absl::flat_hash_set<raft::NodeId>& named,
                               absl::FunctionRef<bool(raft::NodeId)> is_there,
                               const RemovalOptions& options)
    : map_(map), is_there_(is_there), options_(options) {
  servers_.reserve(map.nodes.size());
  for (const kv::NodeInfo& node : map.nodes) {
    Server& server = servers_.emplace_back();
    server.info = &node;
    server.named = named.contains(node.id);
    server.stays = node.state == kv::NodeState::kActive && !server.named;
    server.live = is_there(node.id);
    by_id_[node.id] = &server;
  }
  absl::flat_hash_map<raft::GroupId, size_t> slots;
  for (raft::GroupId owner : map.slots) ++slots[owner];
  groups_.reserve(map.groups.size());
  for (const kv::GroupInfo& info : map.groups) AddGroup(info, slots[info.id]);
}

void EndStateSearch::AddGroup(const kv::GroupInfo& info, size_t slots) {
  Group& group = groups_.emplace_back();
  group.info = &info;
  group.slots = slots;
  const size_t live = absl::c_count_if(
      info.members, [&](raft::NodeId id) { return by_id_[id]->live; });
  group.has_majority = 2 * live > info.members.size();
  group.closed = info.state == kv::GroupState::kDraining;
  group.waits = !info.planned.empty();
  // A group that cannot drain frees nothing.
  const bool frees =
      group.closed && options_.may_wait && (group.has_majority || slots == 0);
  for (const auto* list :
       {&info.members, &info.target, &info.withdrawn, &info.planned}) {
    for (raft::NodeId id : *list) {
      Server* server = by_id_[id];
      if (absl::c_linear_search(group.holders, server)) continue;
      group.holders.push_back(server);
      group.touched = group.touched || server->named;
      ++server->places_now;
      if (!frees) ++server->places_end;
    }
  }
  for (raft::NodeId id : kv::FinalVoters(info)) {
    if (by_id_[id]->stays) {
      group.voters.push_back(by_id_[id]);
    } else {
      group.touched = true;
    }
  }
}

absl::StatusOr<std::vector<EndVoters>> EndStateSearch::Run() {
  absl::Status status = CheckMajorities();
  if (!status.ok()) return status;
  FindSiblings();
  status = SecureMetadataGroup();
  if (status.ok()) status = SecureOtherGroups();
  if (!status.ok()) return status;
  Fill();
  ReopenUnneeded();
  std::vector<EndVoters> end;
  end.reserve(groups_.size());
  for (const Group& group : groups_) {
    end.push_back(group.closed ? EndVoters() : VotersOf(group));
  }
  return end;
}

absl::Status EndStateSearch::CheckMajorities() {
  for (Group& group : groups_) {
    if (!group.touched || group.closed) continue;
    if (!group.has_majority) {
      if (!CanClose(group)) {
        return CheckMajority(map_, group.info->id, group.info->members,
                             "is currently", is_there_);
      }
      Close(&group);
    } else if (group.slots > 0 && group.voters.size() >= kv::kSmallestGroup &&
               Shortage(group, Pool::kSpares) > 0) {
      return Rejection(group);
    }
  }
  return absl::OkStatus();
}

void EndStateSearch::FindSiblings() {
  std::map<std::pair<bool, EndVoters>, size_t> index;
  for (Group& group : groups_) {
    if (!CanClose(group)) continue;
    const auto [it, added] = index.try_emplace(
        {group.touched, kv::FinalVoters(*group.info)}, siblings_.size());
    if (added) siblings_.emplace_back();
    siblings_[it->second].groups.push_back(&group);
    siblings_[it->second].slots += group.slots;
  }
}

absl::Status EndStateSearch::SecureMetadataGroup() {
  Group& group = groups_.front();
  if (!group.touched) return absl::OkStatus();
  if (KV739_PLANTED(M11_a_bystander_is_closed) && !siblings_.empty()) {
    Close(siblings_.back().groups.back());
    siblings_.pop_back();
  }
  while (const size_t shortage = Shortage(group)) {
    const Siblings* donor = options_.may_wait ? ChooseDonor(shortage) : nullptr;
    if (donor == nullptr) return Rejection(group);
    for (Group* other : donor->groups) Close(other);
  }
  while (Need(group) > 0) Take(&group, Pool::kAny, /*needed=*/true);
  return absl::OkStatus();
}

const EndStateSearch::Siblings* EndStateSearch::ChooseDonor(
    size_t shortage) const {
  enum Tier : uint8_t { kTooSmall, kLosesVoters, kUntouched };
  absl::flat_hash_set<const Server*> available;
  for (const Tier tier : {kTooSmall, kLosesVoters, kUntouched}) {
    if (KV739_PLANTED(M11_only_bystanders_give_servers) && tier != kUntouched) {
      continue;
    }
    const Siblings* best = nullptr;
    std::pair<size_t, size_t> best_rank;
    for (const Siblings& others : siblings_) {
      const Group& first = *others.groups.front();
      if (tier != (!first.touched    ? kUntouched
                   : Need(first) > 0 ? kTooSmall
                                     : kLosesVoters)) {
        continue;
      }
      const std::vector<const Server*> gain = Gain(others, groups_.front());
      available.insert(gain.begin(), gain.end());
      const std::pair rank(shortage - std::min(shortage, gain.size()),
                           others.slots);
      if (!gain.empty() && (best == nullptr || rank <= best_rank)) {
        best = &others;
        best_rank = rank;
      }
    }
    if (available.size() >= shortage) return best;
  }
  return nullptr;
}

absl::Status EndStateSearch::SecureOtherGroups() {
  std::vector<const Siblings*> needy;
  for (const Siblings& set : siblings_) {
    const Group& first = *set.groups.front();
    if (first.touched && !first.closed && Need(first) > 0) {
      needy.push_back(&set);
    }
  }
  // The siblings of group 0 follow it. Then those that are cheapest to keep.
  const auto rank = [&](const Siblings* set) {
    const Group& first = *set->groups.front();
    return std::tuple(
        kv::FinalVoters(*first.info) != kv::FinalVoters(map_.groups.front()),
        Need(first), kv::kSlotCount - set->slots);
  };
  absl::c_stable_sort(needy, [&](const Siblings* a, const Siblings* b) {
    return rank(a) < rank(b);
  });
  std::vector<Group*> order;
  absl::flat_hash_map<const Group*, size_t> position;  // in `needy`
  for (size_t i = 0; i < needy.size(); ++i) {
    for (Group* group : needy[i]->groups) {
      order.push_back(group);
      position[group] = i;
    }
  }
  for (Group& group : groups_) {
    if (group.touched && !group.closed && !CanClose(group)) {
      order.push_back(&group);
    }
  }
  for (Group* group : order) {
    if (group->closed) continue;
    size_t shortage = Shortage(*group);
    // The last in line could not be kept either, and may free enough.
    for (size_t last = needy.size();
         options_.may_wait && shortage > 0 && last > position[group] + 1;) {
      const Siblings& others = *needy[--last];
      if (Gain(others, *group).empty()) continue;
      for (Group* other : others.groups) Close(other);
      shortage = Shortage(*group);
    }
    if (shortage == 0) {
      while (Need(*group) > 0) Take(group, Pool::kAny, /*needed=*/true);
    } else if (CanClose(*group)) {
      Close(group);
    } else {
      return Rejection(*group);
    }
  }
  return absl::OkStatus();
}

void EndStateSearch::Fill() {
  for (size_t size = kv::kSmallestGroup; size < kv::kLargestGroup; ++size) {
    for (Group& group : groups_) {
      if (!group.touched || group.closed || group.voters.size() != size) {
        continue;
      }
      // A removal that could finish now does not wait for an unrelated drain.
      const bool waits = options_.may_wait && (closes_any_ || group.waits);
      if (size < kv::FinalVoters(*group.info).size()) {
        Take(&group, waits ? Pool::kAny : Pool::kSpares, /*needed=*/false);
      } else if (waits && size < map_.group_size) {
        Take(&group, Pool::kFreed, /*needed=*/false);
      }
    }
  }
}

// Siblings were closed together, but their places may not all be used.
void EndStateSearch::ReopenUnneeded() {
  for (const Siblings& set : siblings_) {
    for (Group* group : set.groups) {
      if (!group->closed || (group->touched && Need(*group) > 0) ||
          absl::c_any_of(group->holders, [&](const Server* server) {
            return server->places_end >= map_.groups_per_five;
          })) {
        continue;
      }
      group->closed = false;
      for (Server* server : group->holders) ++server->places_end;
    }
  }
}

size_t EndStateSearch::Need(const Group& group) {
  const size_t size = group.voters.size();
  const size_t live = absl::c_count_if(
      group.voters, [](const Server* server) { return server->live; });
  const size_t least = std::max(kv::kSmallestGroup, 2 * (size - live) + 1);
  return least - std::min(least, size);
}

size_t EndStateSearch::Shortage(const Group& group, Pool pool) const {
  size_t need = Need(group);
  // More than any cluster can provide.
  if (group.voters.size() + need > kv::kLargestGroup) return kv::kMaxNodes;
  for (auto it = servers_.begin(); need > 0 && it != servers_.end(); ++it) {
    if (Accepts(group, *it, pool)) --need;
  }
  return need;
}

bool EndStateSearch::Accepts(const Group& group, const Server& server,
                             Pool pool) const {
  if (!server.stays || !server.live ||
      server.places_end >= map_.groups_per_five) {
    return false;
  }
  const bool spare = server.places_now < map_.groups_per_five;
  if (spare ? pool == Pool::kFreed
            : pool == Pool::kSpares || !options_.may_wait) {
    return false;
  }
  return !absl::c_linear_search(group.holders, &server);
}

bool EndStateSearch::Take(Group* group, Pool pool, bool needed) {
  const auto rank = [&](const Server& server) {
    const auto in_same_zone =
        absl::c_count_if(group->voters, [&server](const Server* voter) {
          return server.info->zone.empty() ||
                 voter->info->zone == server.info->zone;
        });
    const auto on_same_host =
        absl::c_count_if(group->voters, [&server](const Server* voter) {
          return voter->info->Host() == server.info->Host();
        });
    return std::tuple(server.short_of_space,
                      server.places_now >= map_.groups_per_five, in_same_zone,
                      on_same_host, !server.chosen, server.places_end);
  };
  Server* best = nullptr;
  while (true) {
    for (Server& server : servers_) {
      if ((needed || !server.short_of_space) &&
          (best == nullptr || rank(server) < rank(*best)) &&
          Accepts(*group, server, pool)) {
        best = &server;
      }
    }
    if (best == nullptr) return false;
    // What a freed server will have is known only for the plan as a whole.
    if (!options_.fits || best->short_of_space ||
        best->places_now >= map_.groups_per_five ||
        options_.fits(group->info->id, best->info->id)) {
      break;
    }
    std::exchange(best, nullptr)->short_of_space = true;
  }
  group->waits = group->waits || best->places_now >= map_.groups_per_five;
  group->holders.push_back(best);
  group->voters.push_back(best);
  best->chosen = true;
  ++best->places_now;
  ++best->places_end;
  return true;
}

std::vector<const EndStateSearch::Server*> EndStateSearch::Gain(
    const Siblings& others, const Group& group) const {
  std::vector<const Server*> gain;
  for (const Group* other : others.groups) {
    if (other->closed) continue;
    for (const Server* server : other->holders) {
      if (server->stays && server->live &&
          server->places_end >= map_.groups_per_five &&
          !absl::c_linear_search(group.holders, server) &&
          !absl::c_linear_search(gain, server)) {
        gain.push_back(server);
      }
    }
  }
  return gain;
}

bool EndStateSearch::CanClose(const Group& group) const {
  return !group.closed && group.info->id != kv::kDirectoryGroup &&
         (group.has_majority ||
          (group.slots == 0 && !KV739_PLANTED(M11_a_lost_group_cannot_leave)));
}

void EndStateSearch::Close(Group* group) {
  if (std::exchange(group->closed, true)) return;
  closes_any_ = true;
  if (!options_.may_wait) return;
  for (Server* server : group->holders) --server->places_end;
}

EndVoters EndStateSearch::VotersOf(const Group& group) {
  EndVoters voters;
  voters.reserve(group.voters.size());
  for (const Server* server : group.voters) voters.push_back(server->info->id);
  absl::c_sort(voters);
  return voters;
}

absl::Status EndStateSearch::Rejection(const Group& group) const {
  const size_t size = group.voters.size();
  if (size >= kv::kSmallestGroup) {
    return CheckMajority(map_, group.info->id, VotersOf(group), "would be left",
                         is_there_);
  }
  std::vector<std::string> leaving;
  for (const Server* server : group.holders) {
    if (!server->stays) leaving.push_back(server->info->address.ToString());
  }
  absl::c_sort(leaving);
  const size_t shortage = Shortage(group);
  return absl::FailedPreconditionError(absl::StrCat(
      "group ", group.info->id.value(), " would be left with ", size,
      size == 1 ? " voter" : " voters", ", fewer than ", kv::kSmallestGroup,
      shortage == Need(group) ? ", and no connected spare can replace "
                              : ", and too few connected spares can replace ",
      absl::StrJoin(leaving, ", "), "; start ",
      shortage == 1 ? "another server" : "more servers", " first"));
}

}  // namespace

absl::StatusOr<std::vector<EndVoters>> SearchEndState(
    const kv::ClusterMap& map, const absl::flat_hash_set<raft::NodeId>& named,
    absl::FunctionRef<bool(raft::NodeId)> is_there,
    const RemovalOptions& options) {
  return EndStateSearch(map, named, is_there, options).Run();
}

}  // namespace kv739::server

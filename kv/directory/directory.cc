// The rules of the directory's changes.
#include "kv/directory/directory.h"

#include <algorithm>
#include <functional>
#include <iterator>
#include <optional>
#include <utility>

#include "absl/container/flat_hash_map.h"
#include "absl/container/flat_hash_set.h"
#include "absl/status/status.h"
#include "absl/strings/str_cat.h"
#include "kv/directory/namespace_change.h"
#include "kv/directory/placement_change.h"
#include "kv/directory/recovery_change.h"
#include "kv/directory/small_group.h"
#include "kv/format/records.h"
#include "kv/upgrade/old_rules.h"
#include "raft/planted.h"

namespace kv739::kv {
namespace {

std::string NodeText(raft::NodeId id) {
  return absl::StrCat("node ", absl::Hex(id.value(), absl::kZeroPad16));
}

absl::Status NoSuchNode(raft::NodeId id) {
  return absl::NotFoundError(absl::StrCat("there is no ", NodeText(id)));
}

absl::Status NoSuchGroup(raft::GroupId id) {
  return absl::NotFoundError(absl::StrCat("there is no group ", id.value()));
}

using NodeIds = std::vector<raft::NodeId>;

bool Has(const NodeIds& sorted, raft::NodeId node) {
  return std::binary_search(sorted.begin(), sorted.end(), node);
}

void Insert(NodeIds* sorted, raft::NodeId node) {
  sorted->insert(std::lower_bound(sorted->begin(), sorted->end(), node), node);
}

// The owners in the map may be wrong until a recovery is done.
bool WaitsForRecovery(const DirectoryChange& change) {
  return std::holds_alternative<StartMove>(change) ||
         std::holds_alternative<FormGroup>(change) ||
         std::holds_alternative<AddSiblings>(change) ||
         std::holds_alternative<ExchangeNodes>(change) ||
         std::holds_alternative<CloseGroup>(change) ||
         std::holds_alternative<ChangeStandby>(change) ||
         std::holds_alternative<ChangeRestore>(change);
}

// One change to one map; `map_` is thrown away when it is refused.
class Applier {
 public:
  explicit Applier(ClusterMap map) : map_(std::move(map)) {}

  absl::Status operator()(const Bootstrap&) { return absl::OkStatus(); }
  absl::Status operator()(const AddNode& change);
  absl::Status operator()(const RemoveNode& change);
  absl::Status operator()(const RemoveNodes& change);
  absl::Status operator()(const SetTarget& change);
  absl::Status operator()(const GroupSettled& change);
  absl::Status operator()(const RaiseLevel& change);
  absl::Status operator()(const SetRedisPrefix& change) {
    map_.redis_prefix = change.prefix;
    return absl::OkStatus();
  }
  absl::Status operator()(const NoteAllHaveRun&) {
    map_.has_unseen_servers = false;
    return absl::OkStatus();
  }
  absl::Status operator()(const StartMove& change);
  absl::Status operator()(const CancelMove& change);
  absl::Status operator()(const MoveEnded& change);
  absl::Status operator()(const FormGroup& change);
  absl::Status operator()(const AddSiblings& change);
  absl::Status operator()(const DrainGroup& change);
  absl::Status operator()(const CloseGroup& change);
  absl::Status operator()(const SetBalancing& change);
  absl::Status operator()(const SetToken& change);
  absl::Status operator()(const RemoveToken& change);
  absl::Status operator()(const SetStandbyTokens& change);
  absl::Status operator()(const AddRevocations& change) {
    std::vector<std::string> all;
    std::ranges::set_union(map_.revocations, change.ids,
                           std::back_inserter(all));
    map_.revocations = std::move(all);
    return CheckRevocations(map_.revocations);
  }
  absl::Status operator()(const ChangeRestore& change) {
    if (map_.restore.standby.follows() || map_.restore.standby.demoted) {
      return absl::FailedPreconditionError(
          "the cluster is a standby or demoted; see `kv739 standby --help`");
    }
    return ApplyRestoreChange(change, &map_.restore);
  }
  absl::Status operator()(const ChangeStandby& change) {
    absl::Status status =
        ApplyStandbyChange(change, &map_.restore, &map_.namespaces);
    if (change.step == ChangeStandby::Step::kBegin && map_.stores_files()) {
      map_.restore.standby.primary = change.primary();
    }
    return status;
  }
  absl::Status operator()(const ChangeRecovery& change) {
    return ApplyRecoveryChange(change, &map_);
  }
  absl::Status operator()(const IsNamespaceChange auto& change) {
    return ApplyNamespaceChange(change, &map_);
  }
  // All other changes.
  absl::Status operator()(const auto& change) {
    return ApplyPlacementChange(change, &map_);
  }

  ClusterMap Finish() && {
    AdvancePlans();
    for (GroupInfo& group : map_.groups) {
      if (group.members == group.target) {
        group.automatic = false;
        if (group.state == GroupState::kForming && group.settled) {
          group.state = GroupState::kServing;
        }
      }
      if (group.withdrawn.empty()) group.withdrawn_at = 0;
      group.unused =
          group.unused &&
          std::ranges::count(map_.moves, group.id, &SlotMove::to) == 0 &&
          std::ranges::count(map_.slots, group.id) == 0;
    }
    for (NodeInfo& node : map_.nodes) {
      if (node.set_free && Concerned(node.id)) node.set_free = false;
    }
    LetGo();
    ForgetOldest();
    return std::move(map_);
  }

 private:
  NodeInfo* Node(raft::NodeId id) {
    return const_cast<NodeInfo*>(map_.FindNode(id));
  }
  GroupInfo* Group(raft::GroupId id) {
    return const_cast<GroupInfo*>(map_.FindGroup(id));
  }
  SlotMove* Move(uint64_t id) {
    return const_cast<SlotMove*>(map_.FindMove(id));
  }
  std::string Name(raft::NodeId id) const {
    const NodeInfo* node = map_.FindNode(id);
    return node != nullptr ? node->address.ToString() : NodeText(id);
  }

  // Puts `fresh` where the target of a group has `lost`. These and the next
  // return the number of places.
  size_t TakePlaces(raft::NodeId lost, raft::NodeId fresh);
  void TakeFreePlaces(raft::NodeId fresh, size_t has);
  void RelieveBorrowedServer(raft::NodeId fresh);
  absl::Status CheckTarget(const GroupTarget& change, const GroupInfo& group);
  // The part of CheckTarget() that does not depend on the nodes.
  static absl::Status CheckVoterList(const GroupTarget& change,
                                     const GroupInfo& group,
                                     size_t least = kSmallestGroup);
  // OK when the node may be in the target of the group.
  absl::Status CheckPlace(raft::NodeId id, const GroupInfo& group);
  absl::Status SetTargetOf(GroupInfo* group, const NodeIds& target);
  // SetTargetOf() is these two.
  void Retarget(GroupInfo* group, const NodeIds& target);
  absl::Status CheckWithdrawn() const;
  absl::Status SetNodeStates(const RemoveNodes& change, bool* changed);
  // Carries a change of the target, which was `before`, over to `planned`.
  void AdjustPlan(GroupInfo* group, const NodeIds& before);
  // Moves planned nodes that have a free place into the targets.
  void AdvancePlans();
  // A planned node that closing the draining groups would not free, if any.
  raft::NodeId Overbooked() const;
  void Undrain(GroupInfo* group);
  absl::Status CheckSlots(const StartMove& change);
  absl::Status Form(const FormGroup& change, size_t count);
  absl::Status Drain(raft::GroupId id);
  // Or may have them when an open move has ended.
  bool HasSlots(raft::GroupId group) const;
  void Leave(raft::NodeId id);
  void LetGo();
  void ForgetOldest();
  bool Concerned(raft::NodeId id) const {
    return std::any_of(map_.groups.begin(), map_.groups.end(),
                       [&](const GroupInfo& g) { return g.Concerns(id); });
  }

  ClusterMap map_;
  // Counted when first asked for, and kept right from then on.
  std::optional<absl::flat_hash_map<raft::NodeId, size_t>> places_;
};

absl::Status Applier::operator()(const AddNode& change) {
  const NodeInfo& node = change.node;
  absl::Status status = CheckNode(node);
  if (!status.ok()) return status;
  if (NodeInfo* known = Node(node.id); known != nullptr) {
    if (known->state == NodeState::kLeft) {
      return absl::FailedPreconditionError(
          absl::StrCat(known->address.ToString(),
                       " has left the cluster; to rejoin, start it with an "
                       "empty data directory"));
    }
    if (!(known->address == node.address)) {
      return absl::FailedPreconditionError(
          absl::StrCat(NodeText(node.id), " already has the address ",
                       known->address.ToString(), " and cannot also have ",
                       node.address.ToString()));
    }
    known->metrics_port = node.metrics_port;
    known->http_port = node.http_port;
    return absl::OkStatus();
  }
  if (map_.nodes.size() >= kMaxNodes) {
    return absl::FailedPreconditionError(absl::StrCat(
        "the cluster has ", kMaxNodes, " servers, which is the limit"));
  }
  const NodeInfo* same = map_.FindNode(node.address);
  const raft::NodeId lost = same != nullptr && same->state != NodeState::kLeft
                                ? same->id
                                : raft::NodeId();
  // Not encoded: SetZone follows. A new disk is where the lost one was.
  std::string zone = lost ? same->zone : "";
  map_.nodes.push_back(node);
  map_.nodes.back().state = NodeState::kActive;
  map_.nodes.back().zone = std::move(zone);
  size_t places = 0;
  if (lost) {
    places = TakePlaces(lost, node.id);
    Leave(lost);
  }
  TakeFreePlaces(node.id, places);
  RelieveBorrowedServer(node.id);
  return absl::OkStatus();
}

void Applier::RelieveBorrowedServer(raft::NodeId fresh) {
  const raft::NodeId borrowed = FindBorrowedServer(map_);
  GroupInfo* const group = Group(kDirectoryGroup);
  if (!borrowed || group->Concerns(fresh) || !group->planned.empty() ||
      map_.Places()[fresh] >= map_.groups_per_five) {
    return;
  }
  NodeIds target = group->target;
  std::erase(target, borrowed);
  Insert(&target, fresh);
  Retarget(group, target);
  group->automatic = false;
}

size_t Applier::TakePlaces(raft::NodeId lost, raft::NodeId fresh) {
  size_t places = 0;
  for (GroupInfo& group : map_.groups) {
    if (!Has(group.target, lost) && !Has(group.planned, lost)) continue;
    for (NodeIds* list : {&group.target, &group.planned}) {
      if (std::erase(*list, lost) > 0) Insert(list, fresh);
    }
    if (Has(group.target, fresh)) AdjustPlan(&group, group.target);
    ++places;
  }
  return places;
}

void Applier::TakeFreePlaces(raft::NodeId fresh, size_t has) {
  const size_t size =
      KV739_PLANTED(M12_joiner_fills_up_to_five) ? 5 : map_.group_size;
  std::vector<GroupInfo*> free;
  for (GroupInfo& group : map_.groups) {
    if (group.target.size() < size && !group.Concerns(fresh) &&
        group.state != GroupState::kDraining) {
      free.push_back(&group);
    }
  }
  std::stable_sort(free.begin(), free.end(),
                   [](const GroupInfo* a, const GroupInfo* b) {
                     return a->target.size() < b->target.size();
                   });
  if (free.empty()) return;
  // Siblings of the first one are of its size, so they are taken from among
  // those that are sorted already.
  const NodeIds companions = free.front()->target;
  std::stable_partition(free.begin(), free.end(), [&](const GroupInfo* group) {
    return group->target == companions;
  });
  for (GroupInfo* group : free) {
    if (has >= map_.groups_per_five) break;
    Insert(&group->target, fresh);
    AdjustPlan(group, group->target);
    group->automatic = false;  // it is more than a replacement now
    ++has;
  }
}

absl::Status Applier::SetTargetOf(GroupInfo* group, const NodeIds& target) {
  Retarget(group, target);
  return CheckWithdrawn();
}

void Applier::Retarget(GroupInfo* group, const NodeIds& target) {
  // Whoever goes keeps its place: as a member, or as one that was withdrawn.
  for (raft::NodeId id : target) {
    if (group->Concerns(id)) {
      std::erase(group->withdrawn, id);
    } else if (places_) {
      ++(*places_)[id];
    }
  }
  for (raft::NodeId id : group->target) {
    if (Has(target, id) || Has(group->members, id)) continue;
    if (KV739_PLANTED(M8_withdrawn_goes_at_once)) continue;
    Insert(&group->withdrawn, id);
    group->withdrawn_at = map_.epoch + 1;
  }
  group->target = target;
}

absl::Status Applier::CheckWithdrawn() const {
  size_t withdrawn = 0;
  for (const GroupInfo& g : map_.groups) withdrawn += g.withdrawn.size();
  if (withdrawn <= kMaxWithdrawn) return absl::OkStatus();
  return absl::FailedPreconditionError(
      absl::StrCat("more than ", kMaxWithdrawn,
                   " withdrawn members have not been released by their groups "
                   "yet; retry when those groups have leaders"));
}

absl::Status Applier::operator()(const RemoveNode& change) {
  NodeInfo* node = Node(change.node);
  if (node == nullptr) return NoSuchNode(change.node);
  if (node->state != NodeState::kActive) return absl::OkStatus();
  const std::string name = node->address.ToString();
  node->state = NodeState::kLeaving;
  for (auto it = change.targets.begin(); it != change.targets.end(); ++it) {
    if (std::any_of(change.targets.begin(), it, [&](const GroupTarget& other) {
          return other.group == it->group;
        })) {
      return absl::InvalidArgumentError(
          absl::StrCat("group ", it->group.value(), " is listed twice"));
    }
  }
  for (GroupInfo& group : map_.groups) {
    const auto it =
        std::find_if(change.targets.begin(), change.targets.end(),
                     [&](const GroupTarget& t) { return t.group == group.id; });
    const bool drained = std::find(change.drained.begin(), change.drained.end(),
                                   group.id) != change.drained.end();
    const bool named = drained || it != change.targets.end();
    if (!group.planned.empty() && (named || Has(group.planned, change.node))) {
      return absl::AbortedError(
          absl::StrCat("another removal has changed the plan for group ",
                       group.id.value(), "; check the status and retry"));
    }
    if (named != group.Concerns(change.node)) {
      return absl::AbortedError(
          absl::StrCat("the groups of ", name, " have changed: it is now ",
                       named ? "not in" : "in", " group ", group.id.value()));
    }
    if (!named) continue;
    if (drained) {
      absl::Status status = Drain(group.id);
      if (!status.ok()) return status;
      continue;
    }
    // Still named in it is refused as a place of a node that is not active.
    absl::Status status = CheckTarget(*it, group);
    if (!status.ok()) return status;
    status = SetTargetOf(&group, it->target);
    if (!status.ok()) return status;
    group.automatic = false;
  }
  for (const GroupTarget& target : change.targets) {
    if (Group(target.group) == nullptr) return NoSuchGroup(target.group);
  }
  return absl::OkStatus();
}

absl::Status Applier::SetNodeStates(const RemoveNodes& change, bool* changed) {
  for (const NodeIds* list : {&change.leaving, &change.staying}) {
    const NodeState state =
        list == &change.leaving ? NodeState::kLeaving : NodeState::kActive;
    for (raft::NodeId id : *list) {
      NodeInfo* node = Node(id);
      if (node == nullptr) return NoSuchNode(id);
      if (node->state == NodeState::kLeft) {
        if (state == NodeState::kLeaving) continue;
        return absl::FailedPreconditionError(
            absl::StrCat(Name(id), " has already left the cluster"));
      }
      *changed = std::exchange(node->state, state) != state || *changed;
    }
  }
  return absl::OkStatus();
}

absl::Status Applier::operator()(const RemoveNodes& change) {
  bool changed = false;
  absl::Status status = SetNodeStates(change, &changed);
  if (!status.ok() || !changed) return status;
  const auto outdated = [](absl::string_view what) {
    return absl::AbortedError(absl::StrCat(
        what, " was changed concurrently; check the status and retry"));
  };
  for (raft::GroupId id : change.kept) {
    GroupInfo* group = Group(id);
    if (group == nullptr) return outdated(absl::StrCat("group ", id.value()));
    Undrain(group);
  }
  for (raft::GroupId id : change.drained) {
    status = Drain(id);
    if (!status.ok()) return status;
  }
  for (const GroupTarget& target : change.targets) {
    GroupInfo* group = Group(target.group);
    if (group == nullptr || group->state == GroupState::kDraining) {
      return outdated(absl::StrCat("group ", target.group.value()));
    }
    status = CheckVoterList(target, *group);
    if (!status.ok()) return status;
    group->planned = target.target;
    group->automatic = false;
  }
  absl::flat_hash_set<raft::NodeId> active;
  for (const NodeInfo& node : map_.nodes) {
    if (node.state == NodeState::kActive) active.insert(node.id);
  }
  for (GroupInfo& group : map_.groups) {
    if (group.state == GroupState::kDraining) continue;
    for (raft::NodeId id : FinalVoters(group)) {
      if (active.contains(id)) continue;
      return outdated(absl::StrCat("group ", group.id.value()));
    }
  }
  if (const raft::NodeId id = Overbooked()) {
    return outdated(absl::StrCat("the placement of ", Name(id)));
  }
  for (GroupInfo& group : map_.groups) {
    if (!change.overlap || group.planned.empty()) continue;
    Retarget(&group, std::exchange(group.planned, {}));
  }
  AdvancePlans();
  return CheckWithdrawn();
}

raft::NodeId Applier::Overbooked() const {
  absl::flat_hash_map<raft::NodeId, size_t> places = map_.Places();
  for (const GroupInfo& group : map_.groups) {
    if (group.state != GroupState::kDraining) continue;
    absl::flat_hash_set<raft::NodeId> freed;
    for (const NodeIds* list :
         {&group.members, &group.target, &group.withdrawn}) {
      for (raft::NodeId id : *list) {
        if (freed.insert(id).second) --places[id];
      }
    }
  }
  for (const GroupInfo& group : map_.groups) {
    for (raft::NodeId id : group.planned) {
      if (!group.Concerns(id) && ++places[id] > map_.groups_per_five) return id;
    }
  }
  return {};
}

void Applier::AdjustPlan(GroupInfo* group, const NodeIds& before) {
  if (group->planned.empty()) return;
  NodeIds planned = group->target;
  const size_t leaving = std::erase_if(planned, [&](raft::NodeId id) {
    return Node(id)->state != NodeState::kActive;
  });
  const size_t size = std::max<size_t>(group->planned.size(), map_.group_size);
  for (raft::NodeId id : group->planned) {
    if (planned.size() < size && !Has(before, id) && !Has(planned, id)) {
      Insert(&planned, id);
    }
  }
  group->planned = leaving == 0 ? NodeIds() : std::move(planned);
}

void Applier::AdvancePlans() {
  places_.reset();
  for (GroupInfo& group : map_.groups) {
    if (group.planned.empty()) continue;
    if (!places_) places_ = map_.Places();
    NodeIds target = group.target;
    bool waits = false;
    for (raft::NodeId id : group.planned) {
      if (Has(target, id)) continue;
      if (!group.Concerns(id) && (*places_)[id] >= map_.groups_per_five) {
        waits = true;
        continue;
      }
      // One for one, so the group keeps its size while it waits for the rest.
      const auto replaced = std::find_if(
          target.begin(), target.end(),
          [&](raft::NodeId old) { return !Has(group.planned, old); });
      if (replaced != target.end()) target.erase(replaced);
      Insert(&target, id);
    }
    if (!waits) target = std::exchange(group.planned, {});
    if (target == group.target) continue;
    Retarget(&group, target);
    group.automatic = false;
  }
}

absl::Status Applier::operator()(const SetTarget& change) {
  GroupInfo* group = Group(change.group.group);
  if (group == nullptr) return NoSuchGroup(change.group.group);
  if (group->target == change.group.target) {
    // Asked for again. What an operator asks for is not taken back.
    if (!change.automatic) group->automatic = false;
    return absl::OkStatus();
  }
  absl::Status status = CheckTarget(change.group, *group);
  if (!status.ok()) return status;
  status = SetTargetOf(group, change.group.target);
  group->automatic = change.automatic;
  if (!status.ok() || group->planned.empty()) return status;
  AdjustPlan(group, change.group.expected);
  if (FinalVoters(*group).size() < kSmallestGroup) {
    return absl::FailedPreconditionError(absl::StrCat(
        "group ", group->id.value(), " would have fewer than ", kSmallestGroup,
        " voters after the removal that is in progress"));
  }
  return absl::OkStatus();
}

absl::Status Applier::CheckVoterList(const GroupTarget& change,
                                     const GroupInfo& group, size_t least) {
  const std::string name = absl::StrCat("group ", group.id.value());
  if (change.expected != group.target) {
    return absl::AbortedError(
        absl::StrCat("the target membership of ", name,
                     " was changed concurrently; check the status and retry"));
  }
  const NodeIds& target = change.target;
  if (std::adjacent_find(target.begin(), target.end(),
                         std::greater_equal<>()) != target.end()) {
    return absl::InvalidArgumentError(absl::StrCat(
        "the member list of ", name, " is not sorted or has a duplicate"));
  }
  if (target.size() < least) {
    return absl::FailedPreconditionError(
        absl::StrCat(name, " would be left with ", target.size(),
                     target.size() == 1 ? " voter" : " voters", ", fewer than ",
                     kSmallestGroup));
  }
  if (target.size() > kLargestGroup) {
    return absl::FailedPreconditionError(
        absl::StrCat(name, " would have ", target.size(), " voters, more than ",
                     kLargestGroup));
  }
  return absl::OkStatus();
}

absl::Status Applier::CheckTarget(const GroupTarget& change,
                                  const GroupInfo& group) {
  absl::Status status = CheckVoterList(
      change, group, MayStaySmall(map_, change.target) ? 1 : kSmallestGroup);
  if (!status.ok()) return status;
  for (raft::NodeId id : change.target) {
    status = CheckPlace(id, group);
    if (!status.ok()) return status;
  }
  return absl::OkStatus();
}

absl::Status Applier::CheckPlace(raft::NodeId id, const GroupInfo& group) {
  const std::string name = absl::StrCat("group ", group.id.value());
  const NodeInfo* node = map_.FindNode(id);
  if (node == nullptr) return NoSuchNode(id);
  // A leaving node stays in a drained group until that is closed, and in a
  // waiting group until its replacement is free.
  const bool stays = node->state == NodeState::kLeaving &&
                     (group.state == GroupState::kDraining
                          ? group.Concerns(id)
                          : !group.planned.empty() && Has(group.target, id));
  if (node->state != NodeState::kActive && !stays) {
    return absl::FailedPreconditionError(absl::StrCat(
        Name(id), " is leaving or has left the cluster; it cannot join ",
        name));
  }
  // It may have this place through RemoveNodes::overlap.
  if (RulesOf(map_).keeps_extra_places && Has(group.target, id)) {
    return absl::OkStatus();
  }
  if (!places_) places_ = map_.Places();
  const auto it = places_->find(id);
  const size_t all = it == places_->end() ? 0 : it->second;
  const size_t others = all - (group.Concerns(id) ? 1 : 0);
  if (others < map_.groups_per_five) return absl::OkStatus();
  const auto other = std::find_if(
      map_.groups.begin(), map_.groups.end(),
      [&](const GroupInfo& g) { return g.id != group.id && g.Concerns(id); });
  if (map_.groups_per_five == 1) {
    return absl::FailedPreconditionError(
        absl::StrCat(Name(id), " is already a member of group ",
                     other->id.value(), "; it cannot also join ", name));
  }
  return absl::FailedPreconditionError(absl::StrCat(
      Name(id), " is already a member of ", others, " groups, including group ",
      other->id.value(), "; it cannot also join ", name));
}

absl::Status Applier::operator()(const GroupSettled& change) {
  GroupInfo* group = Group(change.group);
  if (group == nullptr) return NoSuchGroup(change.group);
  if (change.index <= group->settled) return absl::OkStatus();
  const NodeIds& members = change.members;
  if (members.empty() ||
      std::adjacent_find(members.begin(), members.end(),
                         std::greater_equal<>()) != members.end()) {
    return absl::InvalidArgumentError("the member list is empty or not sorted");
  }
  for (raft::NodeId id : members) {
    if (Node(id) == nullptr) return NoSuchNode(id);
  }
  group->members = members;
  group->settled = change.index;
  if (change.released != 0 && change.released == group->withdrawn_at) {
    group->withdrawn.clear();
  }
  for (raft::NodeId id : members) std::erase(group->withdrawn, id);
  return absl::OkStatus();
}

absl::Status Applier::operator()(const RaiseLevel& change) {
  if (change.level <= map_.feature_level) return absl::OkStatus();
  if (change.level > kFeatureLevel) {
    return absl::InvalidArgumentError(absl::StrCat(
        "feature level ", change.level,
        " is not supported; this server supports up to ", kFeatureLevel));
  }
  if (change.epoch != 0 && change.epoch != map_.epoch) {
    return absl::AbortedError(absl::StrCat("the cluster map of epoch ",
                                           change.epoch, " is out of date"));
  }
  ApplyFirstRaise(change, &map_);
  map_.feature_level = change.level;
  return absl::OkStatus();
}

absl::Status Applier::CheckSlots(const StartMove& change) {
  const GroupInfo* to = Group(change.to);
  if (to == nullptr) return NoSuchGroup(change.to);
  if (to->state != GroupState::kServing) {
    return absl::FailedPreconditionError(absl::StrCat(
        "group ", change.to.value(),
        to->state == GroupState::kForming
            ? " cannot receive slots until it has all of its voters"
            : " is being removed and cannot receive slots"));
  }
  if (change.first != 0 && change.first != map_.moves_started + 1) {
    return absl::AbortedError(
        "another slot move started concurrently; check the status and retry");
  }
  const std::vector<Slot>& slots = change.slots;
  if (std::adjacent_find(slots.begin(), slots.end(), std::greater_equal<>()) !=
      slots.end()) {
    return absl::InvalidArgumentError(
        "the slot list is not sorted or has a duplicate");
  }
  if (!slots.empty() && slots.back() >= kSlotCount) {
    return absl::InvalidArgumentError(
        absl::StrCat("there is no slot ", slots.back(), "; the last one is ",
                     kSlotCount - 1));
  }
  for (const SlotMove& move : map_.moves) {
    if (KV739_PLANTED(H2_a_slot_in_two_moves)) break;
    for (Slot slot : move.slots) {
      if (!std::binary_search(slots.begin(), slots.end(), slot)) continue;
      return absl::AbortedError(absl::StrCat(
          "slot ", slot, " is already moving from group ", move.from.value(),
          " to group ", move.to.value(), " (move ", move.id,
          "); wait for that move to finish, or cancel it"));
    }
  }
  return absl::OkStatus();
}

absl::Status Applier::operator()(const StartMove& change) {
  absl::Status status = CheckSlots(change);
  if (!status.ok()) return status;
  // Of each owner, the move that takes its next slot.
  absl::flat_hash_map<raft::GroupId, size_t> filling;
  for (Slot slot : change.slots) {
    const raft::GroupId from = map_.OwnerOf(slot);
    if (from == change.to) continue;
    const auto it = filling.find(from);
    if (it != filling.end() &&
        map_.moves[it->second].slots.size() < kMaxSlotsOfMove) {
      map_.moves[it->second].slots.push_back(slot);
      continue;
    }
    if (map_.moves.size() >= kMaxMoves) {
      return absl::FailedPreconditionError(absl::StrCat(
          "more than ", kMaxMoves,
          " moves would be in progress; move fewer slots at a time"));
    }
    filling[from] = map_.moves.size();
    map_.moves.push_back({++map_.moves_started, from, change.to, {slot}});
  }
  return absl::OkStatus();
}

absl::Status Applier::operator()(const CancelMove& change) {
  SlotMove* move = Move(change.id);
  if (move == nullptr) {
    return absl::NotFoundError(
        absl::StrCat("there is no move ", change.id,
                     change.id != 0 && change.id <= map_.moves_started
                         ? ": it has already ended"
                         : ""));
  }
  if (!move->cancelled && map_.balancing == Balancing::kOn) {
    map_.balancing = Balancing::kHeld;
  }
  move->cancelled = true;
  return absl::OkStatus();
}

absl::Status Applier::operator()(const MoveEnded& change) {
  const SlotMove* move = Move(change.id);
  if (move == nullptr) return absl::OkStatus();
  if (change.taken) {
    for (Slot slot : move->slots) map_.slots[slot] = move->to;
  }
  map_.moves.erase(map_.moves.begin() + (move - map_.moves.data()));
  return absl::OkStatus();
}

absl::Status Applier::operator()(const FormGroup& change) {
  if (const GroupInfo* same = Group(change.id);
      same != nullptr && same->target == change.target) {
    return absl::OkStatus();  // asked for again
  }
  if (change.id != map_.NextGroup()) {
    return absl::AbortedError(absl::StrCat(
        "the next new group is ", map_.NextGroup().value(), ", not ",
        change.id.value(),
        ": another group was added concurrently; check the status and retry"));
  }
  size_t count = map_.groups_per_five;
  if (change.instead) {
    const GroupInfo* given_up = Group(*change.instead);
    if (given_up == nullptr || given_up->state != GroupState::kForming) {
      return absl::AbortedError(absl::StrCat("group ", change.instead->value(),
                                             " is no longer being formed"));
    }
    if (HasSlots(*change.instead)) {
      return absl::FailedPreconditionError(
          absl::StrCat("group ", change.instead->value(),
                       " owns slots and cannot be abandoned"));
    }
    map_.groups.erase(map_.groups.begin() + (given_up - map_.groups.data()));
    places_.reset();
    count = 1;
  }
  return Form(change, count);
}

absl::Status Applier::operator()(const AddSiblings& /*change*/) {
  if (map_.groups_per_five != 1) return absl::OkStatus();
  map_.groups_per_five = map_.group_size;
  const std::vector<GroupInfo> groups = map_.groups;
  for (const GroupInfo& group : groups) {
    if (group.state != GroupState::kServing || group.changing()) {
      return absl::FailedPreconditionError(
          absl::StrCat("group ", group.id.value(),
                       " is changing; cannot add groups on the same servers "
                       "until the change is complete"));
    }
    absl::Status status =
        Form({map_.NextGroup(), group.target.front(), group.target},
             map_.group_size - 1);
    if (!status.ok()) return status;
  }
  return absl::OkStatus();
}

absl::Status Applier::Form(const FormGroup& change, size_t count) {
  if (map_.groups.size() + count > kSlotCount ||
      change.id.value() + count - 1 > kMaxGroupId) {
    return absl::FailedPreconditionError(absl::StrCat(
        "the cluster has ", map_.groups.size(), " groups; the limit is ",
        kSlotCount, ", and ids go up to ", kMaxGroupId));
  }
  const auto seed =
      std::find(change.target.begin(), change.target.end(), change.seed);
  if (seed == change.target.end()) {
    return absl::InvalidArgumentError(
        "the server that creates the group must be one of its members");
  }
  size_t next = seed - change.target.begin();
  for (size_t i = 0; i < count; ++i) {
    GroupInfo group;
    group.id = change.id + i;
    group.state = GroupState::kForming;
    group.unused = RulesOf(map_).marks_unused;
    absl::Status status = CheckTarget({group.id, {}, change.target}, group);
    if (!status.ok()) return status;
    group.target = change.target;
    group.members = {change.target[next++ % change.target.size()]};
    map_.groups.push_back(std::move(group));
    places_.reset();
  }
  map_.next_group = change.id.value() + count;
  return absl::OkStatus();
}

bool Applier::HasSlots(raft::GroupId group) const {
  return std::find(map_.slots.begin(), map_.slots.end(), group) !=
             map_.slots.end() ||
         std::any_of(map_.moves.begin(), map_.moves.end(),
                     [group](const SlotMove& move) {
                       return move.from == group || move.to == group;
                     });
}

absl::Status Applier::Drain(raft::GroupId id) {
  GroupInfo* group = Group(id);
  if (group == nullptr) return NoSuchGroup(id);
  if (group->state == GroupState::kDraining) return absl::OkStatus();
  if (id == kDirectoryGroup) {
    return absl::FailedPreconditionError(
        "group 0 stores the cluster metadata and cannot be removed; replace "
        "its servers instead");
  }
  group->state = GroupState::kDraining;
  group->planned.clear();
  if (std::none_of(map_.groups.begin(), map_.groups.end(),
                   [](const GroupInfo& other) {
                     return other.state == GroupState::kServing;
                   })) {
    return absl::FailedPreconditionError(absl::StrCat(
        "no other group can take the slots of group ", id.value()));
  }
  return absl::OkStatus();
}

absl::Status Applier::operator()(const DrainGroup& change) {
  if (!change.undo) return Drain(change.group);
  GroupInfo* group = Group(change.group);
  if (group == nullptr) return NoSuchGroup(change.group);
  if (group->state != GroupState::kDraining) return absl::OkStatus();
  for (raft::NodeId id : group->target) {
    const NodeInfo* node = map_.FindNode(id);
    if (node != nullptr && node->state == NodeState::kActive) continue;
    return absl::FailedPreconditionError(absl::StrCat(
        "cannot cancel the removal of group ", change.group.value(), ": ",
        Name(id),
        " is leaving the cluster; run `kv739 member remove --undo` for the "
        "leaving servers instead"));
  }
  Undrain(group);
  raft::NodeId taken = Overbooked();
  for (raft::NodeId id : group->target) {
    const auto groups = std::count_if(
        map_.groups.begin(), map_.groups.end(), [id](const GroupInfo& other) {
          return other.state != GroupState::kDraining && Has(other.target, id);
        });
    if (static_cast<size_t>(groups) > map_.groups_per_five) taken = id;
  }
  if (taken) {
    return absl::FailedPreconditionError(absl::StrCat(
        "cannot cancel the removal of group ", change.group.value(), ": ",
        Name(taken),
        " must replace a leaving server in another group; run `kv739 member "
        "remove --undo` for the leaving servers instead"));
  }
  return absl::OkStatus();
}

void Applier::Undrain(GroupInfo* group) {
  if (group->state != GroupState::kDraining) return;
  // One that has never had all of its voters has them to get still. A group
  // that has slots has had them, and must never be given up for another.
  group->state = group->members == group->target || HasSlots(group->id)
                     ? GroupState::kServing
                     : GroupState::kForming;
}

absl::Status Applier::operator()(const CloseGroup& change) {
  GroupInfo* group = Group(change.group);
  if (group == nullptr) return absl::OkStatus();  // it is gone already
  const std::string name = absl::StrCat("group ", change.group.value());
  if (group->state != GroupState::kDraining) {
    return absl::FailedPreconditionError(
        absl::StrCat(name, " is not being removed"));
  }
  if (HasSlots(change.group)) {
    return absl::FailedPreconditionError(
        absl::StrCat(name, " still owns slots or has moves in progress"));
  }
  map_.next_group = map_.NextGroup().value();
  const GroupInfo gone = std::move(*group);
  map_.groups.erase(map_.groups.begin() + (group - map_.groups.data()));
  for (NodeInfo& node : map_.nodes) {
    if (node.state == NodeState::kActive && gone.Concerns(node.id)) {
      node.set_free = true;
    }
  }
  return absl::OkStatus();
}

absl::Status Applier::operator()(const SetBalancing& change) {
  if (change.if_held && map_.balancing != Balancing::kHeld) {
    return absl::OkStatus();
  }
  map_.balancing = change.balancing;
  return absl::OkStatus();
}

absl::Status Applier::operator()(const SetToken& change) {
  absl::Status status = CheckToken(change.token);
  if (!status.ok()) return status;
  std::vector<AccessToken> tokens = map_.tokens;
  std::erase_if(tokens, [&](const AccessToken& token) {
    return token.name == change.token.name;
  });
  if (tokens.size() >= kMaxTokens) {
    return absl::FailedPreconditionError(absl::StrCat(
        "the cluster already has ", kMaxTokens, " tokens, which is the limit"));
  }
  const auto place =
      std::lower_bound(tokens.begin(), tokens.end(), change.token,
                       [](const AccessToken& a, const AccessToken& b) {
                         return a.hash < b.hash;
                       });
  if (place != tokens.end() && place->hash == change.token.hash) {
    return absl::FailedPreconditionError(
        absl::StrCat(place->name, " already uses that token"));
  }
  tokens.insert(place, change.token);
  map_.tokens = std::move(tokens);
  return absl::OkStatus();
}

absl::Status Applier::operator()(const RemoveToken& change) {
  std::erase_if(map_.tokens, [&](const AccessToken& token) {
    return token.name == change.name;
  });
  return absl::OkStatus();
}

absl::Status Applier::operator()(const SetStandbyTokens& change) {
  const Standby& standby = map_.restore.standby;
  if (!standby.follows() || change.term != standby.term ||
      change.step != map_.restore.begun) {
    return absl::FailedPreconditionError(
        "another command has changed the standby meanwhile; see `kv739 "
        "status`");
  }
  if (!KV739_PLANTED(B8_removed_tokens_stay)) map_.tokens.clear();
  absl::Status status;
  for (const AccessToken& token : change.tokens) {
    status.Update((*this)(SetToken{token}));
  }
  return status;
}

// To the end, so that those that left stand in the order of leaving.
void Applier::Leave(raft::NodeId id) {
  const auto it =
      std::find_if(map_.nodes.begin(), map_.nodes.end(),
                   [&](const NodeInfo& node) { return node.id == id; });
  it->state = NodeState::kLeft;
  std::rotate(it, it + 1, map_.nodes.end());
}

void Applier::LetGo() {
  NodeIds out;
  for (const NodeInfo& node : map_.nodes) {
    if (node.state == NodeState::kLeaving && !Concerned(node.id)) {
      out.push_back(node.id);
    }
  }
  for (raft::NodeId id : out) Leave(id);
}

void Applier::ForgetOldest() {
  size_t left = std::count_if(
      map_.nodes.begin(), map_.nodes.end(),
      [](const NodeInfo& node) { return node.state == NodeState::kLeft; });
  for (auto it = map_.nodes.begin();
       left > kMaxLeftNodes && it != map_.nodes.end();) {
    if (it->state == NodeState::kLeft && !Concerned(it->id)) {
      it = map_.nodes.erase(it);
      --left;
    } else {
      ++it;
    }
  }
}

}  // namespace

absl::StatusOr<ClusterMap> ApplyDirectoryChange(const ClusterMap* before,
                                                const DirectoryChange& change) {
  if (before == nullptr) {
    const Bootstrap* first = std::get_if<Bootstrap>(&change);
    if (first == nullptr) {
      return absl::UnavailableError(
          "the cluster metadata is not initialized yet");
    }
    absl::Status status = CheckClusterMap(first->map);
    if (!status.ok()) return status;
    return first->map;
  }
  if (before->recovery.running() && WaitsForRecovery(change)) {
    return absl::FailedPreconditionError(
        "a recovery is in progress; finish it with `kv739 recover apply`");
  }
  if (LacksLevelFor(*before, change)) {
    return absl::UnavailableError("the cluster has not opened yet");
  }
  Applier applier(*before);
  absl::Status status = std::visit(applier, change);
  if (!status.ok()) return status;
  ClusterMap after = std::move(applier).Finish();
  if (!(after == *before)) ++after.epoch;
  return after;
}

}  // namespace kv739::kv

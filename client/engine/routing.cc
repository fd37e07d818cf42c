#include "client/engine/routing.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "kv/cluster/slot_route.h"
#include "raft/planted.h"

namespace kv739::client {

std::vector<std::string> MapSources(const kv::ClusterMap& map,
                                    const kv::ClusterMap& file_map) {
  std::vector<std::string> sources;
  for (const kv::NodeInfo& node : map.nodes) {
    if (node.state != kv::NodeState::kLeft) {
      sources.push_back(node.address.ToString());
    }
  }
  for (const kv::NodeInfo& node : file_map.nodes) {
    if (map.FindNode(node.address) == nullptr) {
      sources.push_back(node.address.ToString());
    }
  }
  return sources;
}

Router::Router(kv::ClusterMap file_map, uint64_t seed)
    : file_map_(std::move(file_map)), map_(file_map_), seed_(seed) {
  map_turn_ = seed_;
  TakeMap();
}

std::vector<NodeIndex> Router::SetFileMap(kv::ClusterMap file_map) {
  if (file_map.cluster_id == file_map_.cluster_id) return {};
  file_map_ = std::move(file_map);
  relisted_ = true;
  if (!learned_) map_ = file_map_;
  said_.clear();
  const std::vector<NodeIndex> before = sources_;
  ForgetNames();
  TakeMap();
  std::vector<NodeIndex> added = sources_;
  std::erase_if(added, [&](NodeIndex node) {
    return std::ranges::contains(before, node);
  });
  return added;
}

void Router::ForgetNames() {
  renamed_.clear();
  index_.clear();
  for (NodeIndex node = 0; node < addresses_.size(); ++node) {
    index_.emplace(AddressOf(node), node);
  }
}

std::vector<NodeIndex> Router::Listed() const {
  std::vector<NodeIndex> nodes;
  for (const kv::NodeInfo& listed : file_map_.nodes) {
    if (const auto node = Find(listed.address.ToString()))
      nodes.push_back(*node);
  }
  return nodes;
}

bool Router::NamesMostOfTheFile(const kv::ClusterMap& map) const {
  const auto named = std::count_if(
      file_map_.nodes.begin(), file_map_.nodes.end(),
      [&](const kv::NodeInfo& node) {
        const kv::NodeInfo* there = map.FindNode(node.address);
        return there != nullptr && there->state != kv::NodeState::kLeft;
      });
  return static_cast<size_t>(named) * 2 > file_map_.nodes.size();
}

bool Router::HasLeft(uint64_t generation) const {
  return std::find(left_generations_.begin(), left_generations_.end(),
                   generation) != left_generations_.end();
}

size_t Router::Reports(const kv::ClusterIdentity& cluster) const {
  return static_cast<size_t>(std::ranges::count_if(
      said_, [&](const auto& said) { return said.second.cluster == cluster; }));
}

// A promotion is committed, so one server's word is enough. But it may be a
// drill, so this cluster must be demoted or gone. A primary that was lost still
// reports its own old promotion when it returns.
bool Router::TakesOver(const kv::ClusterMap& map) const {
  const kv::Standby& standby = map.restore.standby;
  return follows_promotions_ && cluster_ && cluster_->generation != 0 &&
         standby.PromotedFrom() == cluster_->generation &&
         lost_primary_ != std::pair(map.generation, standby.term) &&
         (AwaitsPromotion() || (Reports(*cluster_) == 0 && AllWereAsked()));
}

// Another cluster replaces this one when more than half of its servers report
// it: one alone may be left over from an earlier cluster. Only a later
// generation of the same id is known to be meant for the same clients, so any
// other cluster must also wait until no server reports this one. Only a
// recovery overrules the listed servers, which the user has chosen.
bool Router::Replaces(const kv::ClusterMap& map) const {
  const size_t with = Reports(kv::IdentityOf(map));
  const size_t ours = Reports(*cluster_);
  const bool successor = map.cluster_id == cluster_->id && map.generation != 0;
  // After a recovery, only the survivors can be asked.
  const bool recovered =
      successor && map.epoch >= map_.epoch + kv::kRecoveryJump / 2;
  auto servers = static_cast<size_t>(std::count_if(
      map.nodes.begin(), map.nodes.end(), [&](const kv::NodeInfo& node) {
        return node.state != kv::NodeState::kLeft &&
               (!recovered || !learned_ || map_.FindNode(node.id) != nullptr);
      }));
  if (!successor) {
    if (ours > 0 || !AllWereAsked()) return false;
    // A changed list may lead anywhere, also while this cluster is only cut
    // off.
    const bool is_elsewhere =
        relisted_ &&
        (!learned_ ||
         std::ranges::none_of(map.nodes, [this](const kv::NodeInfo& node) {
           return map_.FindNode(node.address) != nullptr;
         }));
    if (is_elsewhere) return false;
    servers = std::max(servers, kv::kMinClusterServers);  // one is no majority
  }
  int listed_for = 0;  // less those against, or not asked yet
  for (const kv::NodeInfo& listed : file_map_.nodes) {
    const std::optional<NodeIndex> node = Find(listed.address.ToString());
    if (!node || std::ranges::count(sources_, *node) == 0) continue;
    const auto said = said_.find(*node);
    listed_for += said == said_.end() || said->second.cluster == *cluster_
                      ? -1
                      : said->second.cluster == kv::IdentityOf(map);
  }
  return (recovered || listed_for >= 0) && with > ours &&
         with * 2 > std::min(servers, sources_.size());
}

bool Router::Believes(const kv::ClusterMap& map) const {
  const kv::ClusterIdentity theirs = kv::IdentityOf(map);
  if (TakesOver(map)) return true;
  if (HasLeft(theirs.generation)) return false;
  if (cluster_ && theirs != *cluster_) return Replaces(map);
  if (map.cluster_id == map_.cluster_id && map.epoch > epoch()) return true;
  if (!learned_ && (cluster_ || NamesMostOfTheFile(map))) return true;
  if (Undecided()) return false;
  size_t with = 0;
  size_t others = 0;
  for (const NodeIndex source : sources_) {
    const auto said = said_.find(source);
    if (said == said_.end() || said->second.cluster.id == 0) continue;
    const auto& [cluster, epoch] = said->second;
    if (learned_ && cluster == theirs && epoch >= map_.epoch) return false;
    ++(cluster == theirs && epoch <= map.epoch ? with : others);
  }
  return learned_ ? with * 2 > sources_.size() : with > others;
}

bool Router::AllWereAsked() const {
  return std::ranges::all_of(
      sources_, [this](NodeIndex node) { return said_.contains(node); });
}

bool Router::Update(kv::ClusterMap map, std::optional<NodeIndex> from) {
  const kv::ClusterIdentity theirs = kv::IdentityOf(map);
  if (from) said_[*from] = {theirs, map.epoch};
  if (!Believes(map)) {
    if (HasLeft(map.generation) || !cluster_ || theirs == *cluster_ ||
        KV739_PLANTED(W1_reused_addresses_are_not_asked)) {
      return false;
    }
    // A new cluster's majority may be at the addresses of removed servers.
    for (const kv::NodeInfo& node : map.nodes) {
      if (map_.FindNode(node.address) == nullptr ||
          node.state == kv::NodeState::kLeft)
        continue;
      const auto index = Intern(node.address.ToString());
      if (index && std::count(sources_.begin(), sources_.end(), *index) == 0) {
        sources_.push_back(*index);
      }
    }
    return false;
  }
  const bool is_new = Replace(std::move(map));
  if (from) said_[*from] = {theirs, map_.epoch};
  return is_new;
}

bool Router::Replace(kv::ClusterMap map) {
  if (cluster_ && kv::GenerationsDiffer(map.generation, cluster_->generation)) {
    if (left_generations_.size() == kMaxLeftGenerations) {
      left_generations_.erase(left_generations_.begin());
    }
    std::erase(left_generations_, map.generation);
    left_generations_.push_back(cluster_->generation);
    const kv::Standby& standby = map_.restore.standby;
    lost_primary_ = {standby.promoted ? cluster_->generation : 0, standby.term};
    if (map.restore.standby.PromotedFrom() == cluster_->generation)
      ForgetNames();
    past_cutover_.clear();
  }
  cluster_ = kv::IdentityOf(map);
  learned_ = true;
  said_.clear();
  if (*cluster_ == kv::IdentityOf(map_) && map.epoch == map_.epoch)
    return false;
  map_ = std::move(map);
  TakeMap();
  return true;
}

void Router::GaveNoMap(NodeIndex node) { said_[node] = {}; }

void Router::Named(NodeIndex node, absl::string_view name) {
  const auto address = kv::Address::Parse(name);
  if (!address.ok() || file_map_.FindNode(*address) != nullptr) return;
  const std::string spelled = address->ToString();
  const auto known = index_.find(spelled);
  if (known == index_.end() ? index_.size() >= kMaxAddresses
                            : known->second == node) {
    return;
  }
  index_[spelled] = node;
  renamed_ = absl::StrCat(AddressOf(node), " is ", spelled);
  TakeMap();
}

bool Router::ClustersDiffer() const {
  uint64_t first = 0;
  for (const auto& [node, said] : said_) {
    if (said.cluster.id == 0) continue;
    if (first == 0) first = said.cluster.id;
    if (said.cluster.id != first) return true;
  }
  return false;
}

std::string Router::Explain(NodeIndex node) const {
  if (!cluster_ && ClustersDiffer()) {
    return "the servers in the cluster file belong to different clusters";
  }
  const auto address = kv::Address::Parse(AddressOf(node));
  if (renamed_.empty() || !address.ok() ||
      file_map_.FindNode(*address) != nullptr) {
    return "";
  }
  return absl::StrCat(
      "the servers' own addresses differ from those in the cluster file: ",
      renamed_);
}

void Router::TakeMap() {
  zones_.clear();
  absl::flat_hash_map<raft::GroupId, GroupState> groups;
  for (const kv::GroupInfo& info : map_.groups) {
    GroupState state;
    for (raft::NodeId id : info.members) {
      const kv::NodeInfo* node = map_.FindNode(id);
      if (node == nullptr) continue;
      if (auto index = Intern(node->address.ToString())) {
        state.members.push_back(*index);
        if (!node->zone.empty()) zones_[*index] = node->zone;
      }
    }
    if (state.members.empty()) continue;
    state.turn = seed_ % state.members.size();
    state.believed = state.members[state.turn];
    // A leader that is still a member is still the best guess.
    auto old = groups_.find(info.id);
    if (old != groups_.end()) {
      auto same = std::find(state.members.begin(), state.members.end(),
                            old->second.believed);
      if (same != state.members.end()) {
        state.turn = same - state.members.begin();
        state.believed = *same;
      }
    }
    groups.emplace(info.id, std::move(state));
  }
  groups_ = std::move(groups);
  absl::erase_if(past_cutover_, [this](uint64_t id) {
    return std::none_of(
        map_.moves.begin(), map_.moves.end(),
        [id](const kv::SlotMove& move) { return move.id == id; });
  });
  sources_.clear();
  for (const std::string& address : MapSources(map_, file_map_)) {
    const auto index = Intern(address);
    // Two names may mean one server.
    if (index &&
        std::find(sources_.begin(), sources_.end(), *index) == sources_.end()) {
      sources_.push_back(*index);
    }
  }
}

std::optional<NodeIndex> Router::Intern(absl::string_view address) {
  auto known = index_.find(address);
  if (known != index_.end()) return known->second;
  if (addresses_.size() >= kMaxAddresses) return std::nullopt;
  const NodeIndex index = static_cast<NodeIndex>(addresses_.size());
  addresses_.push_back(
      std::make_shared<const std::string>(std::string(address)));
  health_.emplace_back();
  index_.emplace(std::string(address), index);
  return index;
}

const kv::SlotMove* Router::MoveOf(kv::Slot slot) const {
  return kv::MoveOfSlot(map_, slot);
}

raft::GroupId Router::GroupOf(kv::Slot slot) const {
  if (past_cutover_.empty()) return map_.OwnerOf(slot);
  return kv::RouteSlot(map_, slot, [this](const kv::SlotMove& move) {
    return past_cutover_.contains(move.id);
  });
}

bool Router::NotServed(kv::Slot slot, raft::GroupId group) {
  const kv::SlotMove* move = MoveOf(slot);
  if (move == nullptr) return false;
  if (group == move->to) {
    past_cutover_.erase(move->id);
    return false;
  }
  past_cutover_.insert(move->id);
  return true;
}

std::optional<NodeIndex> Router::Target(raft::GroupId group) {
  auto it = groups_.find(group);
  if (it == groups_.end()) return std::nullopt;
  return it->second.believed;
}

std::optional<NodeIndex> Router::Member(raft::GroupId group,
                                        size_t number) const {
  auto it = groups_.find(group);
  if (it == groups_.end()) return std::nullopt;
  const std::vector<NodeIndex>& members = it->second.members;
  return members[number % members.size()];
}

size_t Router::MemberCount(raft::GroupId group) const {
  auto it = groups_.find(group);
  return it == groups_.end() ? 0 : it->second.members.size();
}

bool Router::NotLeader(raft::GroupId group, NodeIndex node,
                       absl::string_view leader, Instant now) {
  auto it = groups_.find(group);
  if (it == groups_.end()) return false;
  const auto address = kv::Address::Parse(leader);
  const std::string name = address.ok() ? address->ToString() : "";
  std::optional<NodeIndex> named;
  if (!name.empty() && name != AddressOf(node)) named = Intern(name);
  if (named == node) {
    // It had that name, and another server is reached there by now.
    index_.erase(name);
    TakeMap();
    named = Intern(name);
    it = groups_.find(group);
    if (it == groups_.end()) return false;
    it->second.believed = node;
  }
  if (!named) {
    NextMember(&it->second, node, now);
    return false;
  }
  if (it->second.believed == node) it->second.believed = *named;
  return true;
}

void Router::Failed(raft::GroupId group, NodeIndex node, Instant now) {
  auto it = groups_.find(group);
  if (it != groups_.end()) NextMember(&it->second, node, now);
}

void Router::Succeeded(raft::GroupId group, NodeIndex node, Instant now) {
  auto it = groups_.find(group);
  if (it == groups_.end()) return;
  it->second.believed = it->second.served_by = node;
  it->second.served_at = now;
}

bool Router::HasServed(raft::GroupId group, NodeIndex node,
                       Instant since) const {
  const auto it = groups_.find(group);
  return it != groups_.end() && it->second.believed == node &&
         it->second.served_by == node &&
         it->second.served_at > std::max<Instant>(since, 0);
}

void Router::NextMember(GroupState* group, NodeIndex failed, Instant now) {
  if (group->believed != failed) return;
  // If all members are paused, this ends at the next one in turn.
  size_t skips = group->members.size();
  do {
    group->turn = (group->turn + 1) % group->members.size();
  } while (skips-- > 0 && health_[group->members[group->turn]].IsPaused(now));
  // The turn may stand where the failed one was reached by a hint.
  if (group->members[group->turn] == failed) {
    group->turn = (group->turn + 1) % group->members.size();
  }
  group->believed = group->members[group->turn];
}

bool Router::HasManyHandshakes(bool or_spare) const {
  return std::ranges::count_if(health_, [=](const ServerHealth& server) {
           return server.InHandshake(or_spare);
         }) >= 3;
}

NodeIndex Router::NextForMap() {
  if (sources_.empty()) return 0;
  return sources_[map_turn_++ % sources_.size()];
}

}  // namespace kv739::client

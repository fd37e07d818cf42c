// Where an operation goes: slot -> group -> the member that is believed to
// lead it. Pure: no I/O, no clock, no threads; owned by the engine.
//
// Belief about a group's leader comes from answers: a member that answered is
// kept, one that names another is followed, one that failed is left for the
// next member in turn that can be connected to now. Nothing else is asked.
#ifndef KV739_CLIENT_ENGINE_ROUTING_H_
#define KV739_CLIENT_ENGINE_ROUTING_H_

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/container/flat_hash_set.h"
#include "absl/strings/string_view.h"
#include "client/engine/operation.h"
#include "client/engine/server_health.h"
#include "kv/base/types.h"
#include "kv/cluster/cluster_identity.h"
#include "kv/cluster/cluster_map.h"
#include "raft/types.h"

namespace kv739::client {

// Addresses that are remembered at most; names beyond are ignored, so that a
// server that answers nonsense cannot fill the memory.
inline constexpr size_t kMaxAddresses = 4096;
inline constexpr size_t kMaxLeftGenerations = 1024;

// Who may know the newest map: the servers of `map`, then those of the cluster
// file that it does not name; not those that have left.
std::vector<std::string> MapSources(const kv::ClusterMap& map,
                                    const kv::ClusterMap& file_map);

class Router {
 public:
  // Begins with the map that a new cluster of the file would have. `seed`:
  // which member of a group is asked first.
  Router(kv::ClusterMap file_map, uint64_t seed);

  // The cluster that this client belongs to; none until Adopt() or the first
  // map of a server.
  const std::optional<kv::ClusterIdentity>& cluster() const { return cluster_; }
  // For a client without a cluster, and for a cluster's first generation.
  void Adopt(const kv::ClusterIdentity& cluster) { cluster_ = cluster; }

  // Takes the map when it is newer than the one here and is of the same
  // cluster; says whether anything is new. `from`: who gave it.
  //
  // The map that is made from the file is a guess: the file may have been
  // edited since the cluster began, lack servers or settings, or spell their
  // names otherwise. So the first map of a server takes its place when it is of
  // the adopted cluster, has the id of the file or names more than half of the
  // file's servers, and otherwise once every server of the file was asked and
  // most of those that answered gave it. A map that was learned gives way to an
  // older one when no server gives it any more and more than half give the
  // other. For a cluster that was recreated or recovered, see Replaces().
  bool Update(kv::ClusterMap map, std::optional<NodeIndex> from = {});
  // The same without any condition. Update() takes the generation that the map
  // replaces again only after another promotion.
  bool Replace(kv::ClusterMap map);
  // The file or DNS now lists these servers. If they are different, the effects
  // of Named() end: the servers may have moved. Returns the new sources().
  std::vector<NodeIndex> SetFileMap(kv::ClusterMap file_map);
  const kv::ClusterMap& file_map() const { return file_map_; }
  // The nodes of that map.
  std::vector<NodeIndex> Listed() const;
  // Lets Update() take the map of a standby that was promoted from this
  // cluster.
  void FollowPromotions() { follows_promotions_ = true; }
  // It does so, and this cluster is demoted.
  bool AwaitsPromotion() const {
    return follows_promotions_ && map_.restore.standby.demoted;
  }
  // Whether a later generation has replaced this one here.
  bool HasLeft(uint64_t generation) const;
  // `node` was asked for the map and gave none.
  void GaveNoMap(NodeIndex node);
  // The server that is reached as `node` is called `name` by the others: maps
  // and hints that have the name mean `node` from then on.
  void Named(NodeIndex node, absl::string_view name);
  // There is no map of a server yet, and somebody who has not been asked.
  bool Undecided() const { return !learned_ && !AllWereAsked(); }
  // There is none, and `node` has been asked.
  bool AskedInVain(NodeIndex node) const {
    return !learned_ && said_.contains(node);
  }
  // What users should know of their cluster file when `node` does not serve
  // them, or "".
  std::string Explain(NodeIndex node) const;
  // Of the map that was learned; 0: there is none.
  uint64_t epoch() const { return learned_ ? map_.epoch : 0; }
  const kv::ClusterMap& map() const { return map_; }

  // The group to ask for the slot: its owner, or the one that it is on its way
  // to and that may have taken it over already.
  raft::GroupId GroupOf(kv::Slot slot) const;
  bool IsMoving(kv::Slot slot) const { return MoveOf(slot) != nullptr; }
  // `group` has refused to serve the slot, which IsMoving(). True when the new
  // owner is to be asked at once; false when both have been, and it is too
  // early or the move is given up.
  bool NotServed(kv::Slot slot, raft::GroupId group);
  // The member of `group` to ask now; nothing when the map has no such group.
  std::optional<NodeIndex> Target(raft::GroupId group);
  // One of its members, which are numbered from 0 on and round again.
  std::optional<NodeIndex> Member(raft::GroupId group, size_t number) const;
  // How many members it has; 0: no such group.
  size_t MemberCount(raft::GroupId group) const;

  // Consequences of what happened at `node`. All of them change the belief
  // only when it was about `node`: of many operations that fail there, the
  // first one moves the group on.
  // It says `leader` leads; false when that is no usable address or `node`
  // itself, and the next member is believed in.
  bool NotLeader(raft::GroupId group, NodeIndex node, absl::string_view leader,
                 Instant now);
  // It did not answer or cannot serve: the next member is believed in.
  void Failed(raft::GroupId group, NodeIndex node, Instant now);
  // It answered as the leader.
  void Succeeded(raft::GroupId group, NodeIndex node, Instant now = 0);
  // Whether it has done so since that time, and is still believed to lead.
  bool HasServed(raft::GroupId group, NodeIndex node, Instant since) const;

  ServerHealth& health(NodeIndex node) { return health_[node]; }
  const ServerHealth& health(NodeIndex node) const { return health_[node]; }
  // Whether more TLS handshakes are unfinished than a group has servers to
  // lose. That suggests overload, which further connections would increase.
  bool HasManyHandshakes(bool or_spare) const;

  const std::string& AddressOf(NodeIndex node) const {
    return *addresses_[node];
  }
  // Empty if the map gives it none.
  absl::string_view ZoneOf(NodeIndex node) const {
    const auto it = zones_.find(node);
    return it == zones_.end() ? absl::string_view() : it->second;
  }
  // For those who may outlive the router.
  const std::shared_ptr<const std::string>& SharedAddressOf(
      NodeIndex node) const {
    return addresses_[node];
  }
  // The node of that address or name, when there is one.
  std::optional<NodeIndex> Find(absl::string_view address) const {
    const auto it = index_.find(address);
    return it == index_.end() ? std::nullopt : std::optional(it->second);
  }
  size_t node_count() const { return addresses_.size(); }
  // The nodes of MapSources().
  const std::vector<NodeIndex>& sources() const { return sources_; }
  // Some node to ask for the map: all of them in turn.
  NodeIndex NextForMap();

 private:
  struct GroupState {
    std::vector<NodeIndex> members;
    NodeIndex believed = 0;
    NodeIndex served_by = 0;
    Instant served_at = 0;  // 0: never
    size_t turn = 0;        // in `members`, of the last one chosen by turn
  };

  std::optional<NodeIndex> Intern(absl::string_view address);
  void TakeMap();
  bool Believes(const kv::ClusterMap& map) const;
  bool Replaces(const kv::ClusterMap& map) const;
  bool TakesOver(const kv::ClusterMap& map) const;
  // How many servers have reported this cluster when they were last asked.
  size_t Reports(const kv::ClusterIdentity& cluster) const;
  void ForgetNames();
  bool AllWereAsked() const;
  const kv::SlotMove* MoveOf(kv::Slot slot) const;
  bool NamesMostOfTheFile(const kv::ClusterMap& map) const;
  // The servers of the file gave maps of several clusters.
  bool ClustersDiffer() const;
  void NextMember(GroupState* group, NodeIndex failed, Instant now);

  kv::ClusterMap file_map_;
  kv::ClusterMap map_;
  std::optional<kv::ClusterIdentity> cluster_;
  bool learned_ = false;   // map_ or its like came from a server
  bool relisted_ = false;  // file_map_ has changed
  bool follows_promotions_ = false;
  // The generation and the standby term of the cluster that was left last, if
  // it still reported its own promotion.
  std::pair<uint64_t, uint64_t> lost_primary_;
  // What servers said when they were last asked, since map_ was taken.
  struct Said {
    kv::ClusterIdentity cluster;  // id 0: nothing
    uint64_t epoch = 0;
  };
  absl::flat_hash_map<NodeIndex, Said> said_;
  std::vector<uint64_t> left_generations_;  // the latest kMaxLeftGenerations
  std::vector<NodeIndex> sources_;
  uint64_t seed_;
  size_t map_turn_ = 0;
  std::vector<std::shared_ptr<const std::string>> addresses_;
  std::vector<ServerHealth> health_;  // one for each address
  absl::flat_hash_map<std::string, NodeIndex> index_;
  absl::flat_hash_map<NodeIndex, std::string> zones_;
  std::string renamed_;  // a server that the file calls otherwise, for messages
  absl::flat_hash_map<raft::GroupId, GroupState> groups_;
  // Moves of map_ whose slots are believed to be with the new owner.
  absl::flat_hash_set<uint64_t> past_cutover_;
};

}  // namespace kv739::client

#endif  // KV739_CLIENT_ENGINE_ROUTING_H_

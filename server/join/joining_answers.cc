// What a server answers to one that starts, and to one that joins.
#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "kv/directory/directory.h"
#include "server/base/identity_file.h"
#include "server/join/joining.h"

namespace kv739::server {

InquiryReply HandleInquiry(const MapHolder& maps, DataDirectory& own,
                           absl::string_view address, uint64_t incarnation) {
  InquiryReply answer{maps.Get()};
  const auto parsed = kv::Address::Parse(address);
  const kv::NodeInfo* node =
      parsed.ok() ? answer.map->FindNode(*parsed) : nullptr;
  answer.met = node != nullptr && node->state != kv::NodeState::kLeft &&
               own.HasMet(node->id);
  // Only of one that it knows: others would be remembered by this.
  answer.met_as_another = answer.met && incarnation != 0 &&
                          !own.CheckPeer(node->id, incarnation).ok();
  if (!answer.map->AllServersHaveRun()) answer.vouched = own.Vouched();
  return answer;
}

bool HandleOffer(MapHolder::Map map, const PeerIncarnations& incarnations,
                 const DataDirectory& own, MapHolder* maps) {
  bool matches = false;
  for (const auto& [node, incarnation] : own.Incarnations()) {
    const auto theirs = incarnations.find(node);
    if (theirs == incarnations.end()) continue;
    if (theirs->second != incarnation) return false;
    matches = true;
  }
  if (matches) maps->Offer(std::move(map));
  return true;
}

bool MovesConnectedMember(
    const kv::ClusterMap& offered, const kv::ClusterMap& own,
    const std::function<bool(raft::NodeId)>& is_connected) {
  return offered.epoch > own.epoch &&
         std::ranges::any_of(own.nodes, [&](const kv::NodeInfo& node) {
           const kv::NodeInfo* const there = offered.FindNode(node.id);
           return there != nullptr && there->address != node.address &&
                  is_connected(node.id);
         });
}

const kv::NodeInfo* FindMovingMember(const kv::ClusterMap& map,
                                     DataDirectory& own,
                                     const kv::Address& from,
                                     const kv::Address& to,
                                     uint64_t incarnation) {
  const auto member_at = [&map](const kv::Address& address) {
    const kv::NodeInfo* const node = map.FindNode(address);
    return node == nullptr || node->state == kv::NodeState::kLeft ? nullptr
                                                                  : node;
  };
  const kv::NodeInfo* const member = member_at(from);
  return member != nullptr && member_at(to) == nullptr &&
                 own.CheckPeer(member->id, incarnation).ok()
             ? member
             : nullptr;
}

absl::Status CheckAddressIsFree(
    const kv::ClusterMap& map, const kv::NodeInfo& node,
    const std::function<bool(raft::NodeId)>& is_connected) {
  const kv::NodeInfo* holder = map.FindNode(node.address);
  if (holder == nullptr || holder->id == node.id ||
      holder->state == kv::NodeState::kLeft || !is_connected(holder->id)) {
    return absl::OkStatus();
  }
  return absl::UnavailableError(absl::StrCat(
      "another server is running as ", node.address.ToString(),
      "; choose a different --listen, or stop that server to replace it"));
}

void HandleJoin(const JoinQuestion& question, const MapHolder* maps,
                const std::function<void(const kv::DirectoryChange&,
                                         DirectoryDone)>& propose,
                absl::AnyInvocable<void(absl::StatusOr<JoinReply>)> done) {
  const uint64_t cluster_id = maps->Get()->cluster_id;
  if (question.cluster_id != cluster_id) {
    done(absl::FailedPreconditionError(
        absl::StrCat("this is cluster ", FormatId(cluster_id), ", not ",
                     FormatId(question.cluster_id))));
    return;
  }
  if (absl::Status s = kv::CheckNode(question.node); !s.ok()) {
    done(s);
    return;
  }
  propose(kv::AddNode{question.node},
          [id = question.node.id, maps,
           done = std::move(done)](const DirectoryAnswer& answer) mutable {
            if (!answer.status.ok() && answer.leader.empty()) {
              done(answer.status);
              return;
            }
            JoinReply joined;
            joined.leader = answer.leader;
            if (answer.status.ok()) {
              joined.map = *maps->Get();
              if (joined.map->FindNode(id) == nullptr) {
                done(absl::UnavailableError(
                    "the new server is not in this server's cluster map yet"));
                return;
              }
            }
            done(std::move(joined));
          });
}

}  // namespace kv739::server

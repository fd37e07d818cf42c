// The part of a SimServer that changes its address, and follows the others'.
// The decisions are the product's; only the calls between servers are modeled.
#include <functional>
#include <memory>

#include "absl/strings/str_cat.h"
#include "server/peer/member_check.h"
#include "tests/simulation/machine/sim_server.h"
#include "tests/simulation/world.h"

namespace kv739::world {

bool SimServer::Misses(const SimServer& peer) {
  const auto map = maps()->Get();
  const kv::NodeInfo* const node = map->FindNode(peer.id());
  if (node == nullptr) return false;
  const auto move = process_->moves.find(peer.id());
  const bool has_moved =
      move != process_->moves.end() && move->second.first == node->address;
  return (has_moved ? move->second.second : node->address) != peer.address();
}

bool SimServer::FollowMove(SimServer* member, const kv::Address& to) {
  const auto offered = member->maps()->Get();
  const kv::Address& from = offered->FindNode(member->id())->address;
  if (server::MovesConnectedMember(
          *offered, *maps()->Get(),
          std::bind_front(&SimServer::IsConnected, this)) ||
      !server::HandleOffer(offered, member->directory().Incarnations(),
                           directory(), maps())) {
    return false;
  }
  const auto map = maps()->Get();
  if (server::FindMovingMember(*map, directory(), from, to,
                               member->directory().identity().incarnation) ==
      nullptr) {
    return false;
  }
  const auto known = process_->moves.find(member->id());
  if (known != process_->moves.end() && known->second == std::pair(from, to)) {
    return true;
  }
  // A connection at the old address belongs to another process.
  if (!server::MayMove(2, IsConnected(member->id()) ? 1 : 0)) return false;
  process_->moves[member->id()] = {from, to};
  Note("follows", member->index());
  return true;
}

void SimServer::StartKeeper() {
  kv::NodeInfo self = *maps()->Get()->FindNode(id());
  self.address = address_;
  process_->keeper = std::make_unique<server::AddressKeeper>(
      server::AddressKeeper::Parts{self, maps(), &directory(),
                                   [this](const kv::DirectoryChange& change) {
                                     host()->SendDirectoryChange(change);
                                   },
                                   [this] {
                                     directory().SaveMap(maps()->Get());
                                     return true;
                                   }});
  After(0, [this] { KeepAddress(); });
}

void SimServer::KeepAddress() {
  After(kSecond / 2, [this] { KeepAddress(); });
  const auto replies = std::make_shared<server::MoveReplies>();
  for (const auto& other : world_->servers()) {
    if (other.get() == this || !other->running() || other->paused() ||
        !world_->net().CanOpen(index_, other->index())) {
      continue;
    }
    // As server::MapSeeker, which also asks the servers of the file.
    if (!IsConnected(other->id())) maps()->Offer(other->maps()->Get());
    if (!process_->keeper->IsMoving()) continue;
    other->After(kMillisecond,
                 [this, life = life_, peer = other.get(), replies] {
                   if (life != life_) return;
                   if (peer->FollowMove(this, address_)) {
                     ++replies->following;
                   } else {
                     replies->objector = peer->address().ToString();
                   }
                 });
  }
  After(10 * kMillisecond, [this, replies] {
    process_->keeper->OnAnnounced(*replies);
    const absl::Status status = process_->keeper->Step().status();
    if (status.ok()) return;
    world_->checks().Fail(
        absl::StrCat("P55 server ", index_, " stops: ", status.ToString()));
  });
}

}  // namespace kv739::world

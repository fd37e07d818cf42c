#include "tests/simulation/faults/world_health.h"

#include <memory>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "server/replica/replica.h"
#include "tests/simulation/machine/sim_net.h"
#include "tests/simulation/machine/sim_server.h"
#include "tests/simulation/workloads/world_requests.h"
#include "tests/simulation/world.h"

namespace kv739::world {
namespace {

// Two periods of the disk check, or a pause between probes and two failures.
constexpr uint64_t kHandoverNanos = 13 * kSecond;

}  // namespace

Health::Health(World* world)
    : world_(world),
      random_(world->SeedOf("health")),
      sickness_(world, world->SeedOf("sickness")) {}

bool Health::IsTimed() const {
  const Profile& p = world_->profile();
  return p.is_timed(Fault::kRefusedConnections) ||
         p.is_timed(Fault::kLimitedLink) || p.is_timed(Fault::kSlowSyncs) ||
         p.is_timed(Fault::kSickServer);
}

void Health::Start() {
  if (IsTimed()) Write();
  if (world_->profile().has(Fault::kSickServer)) sickness_.Start();
}

void Health::Write() {
  if (world_->calm()) return;
  if (SimServer* const leader = world_->LeaderOf(kv::kDirectoryGroup)) {
    std::string key(kFillerPrefix);
    while (world_->first_map().OwnerOf(world_->SlotOf(key)) !=
           kv::kDirectoryGroup)
      key += 'x';
    PutDirectly(leader, {key}, std::string(1000, 'v'));
  }
  world_->queue().Add(world_->now() + 20 * kMillisecond, [this] { Write(); });
}

void Health::Make(Fault fault) {
  const auto& servers = world_->servers();
  SimServer* const other = servers[random_.Below(servers.size())].get();
  SimServer* const leader = world_->LeaderOf(kv::kDirectoryGroup);
  SimServer* const server =
      leader != nullptr && (IsTimed() || random_.Chance(1, 2))
          ? leader
          : servers[random_.Below(servers.size())].get();
  if (!server->running()) return;
  world_->journal().Note(FaultName(fault).data(), server->index(),
                         other->index());
  if (fault == Fault::kReusedAddress) return ReuseAddress(server);
  if (fault == Fault::kClonedDirectory) {
    if (other != server)
      world_->net().CallAsCopy(other->index(), server->index());
    return;
  }
  if (fault == Fault::kLimitedLink) {
    if (other == server) return;
    // Probes may time out, and then both ends are cut off.
    obstacles_.insert({server->index(), other->index()});
    world_->net().Limit(server->index(), other->index(),
                        random_.Between(500, 20'000),
                        random_.Between(2, 10) * kSecond);
    return;
  }
  if (IsTimed() && std::exchange(obstructing_, true)) return;
  const bool must_hand_over = IsTimed();
  obstacles_.insert(server->index());
  Obstruct(fault, server, true);
  const uint64_t nanos =
      IsTimed() ? kHandoverNanos : random_.Between(2, 15) * kSecond;
  world_->queue().Add(world_->now() + nanos, [=, this] {
    if (must_hand_over && !world_->calm()) CheckHandedOver(*server);
    Obstruct(fault, server, false);
    obstructing_ = false;
  });
}

void Health::ReuseAddress(SimServer* server) {
  const auto stranger =
      std::make_shared<kv::ClusterMap>(*server->maps()->Get());
  stranger->generation = random_.Next() | 1;
  stranger->epoch += 100;
  // Otherwise its cluster was created from the same file.
  if (random_.Chance(1, 2)) stranger->cluster_id = random_.Next();
  server->Crash(false, random_.Between(2, 8) * kSecond);
  world_->net().Occupy(server->index(), stranger);
}

void Health::Obstruct(Fault fault, SimServer* server, bool on) {
  if (fault == Fault::kRefusedConnections)
    return world_->net().Refuse(server->index(), on);
  server->SlowSyncs(on ? random_.Between(150, 400) * kMillisecond : 0);
}

void Health::CheckHandedOver(const SimServer& server) {
  ++world_->result().obstacles_checked;
  const SimServer* const leader = world_->LeaderOf(kv::kDirectoryGroup);
  if (leader != nullptr && leader != &server) return;
  world_->checks().Fail(
      absl::StrCat("P44 server ", server.index(),
                   " is the obstacle, and no other one leads"));
}

void Health::OnObstacle(const SimServer& server) {
  handed_over_.insert(server.index());
  if (!IsTimed() && !IsFaultless(world_->profile().faults)) return;
  if (obstacles_.contains(server.index()) ||
      sickness_.MayHandOver(server.index()))
    return;
  world_->checks().Fail(absl::StrCat("P44 server ", server.index(),
                                     " hands over without a cause"));
}

void Health::CheckCounting(SimServer* server, Commits* commits) {
  const Commits before = std::exchange(*commits, {});
  server->host()->ForEachReplica([&](const server::Replica& replica) {
    const raft::Core& core = replica.core();
    // The clock of a quiescent group stands still.
    if (!core.IsLeader() || core.quiet()) return;
    (*commits)[replica.group()] = {core.term(), core.commit()};
    const auto then = before.find(replica.group());
    if (then == before.end() || then->second.term != core.term()) return;
    for (const raft::PeerProgress& peer : core.Status().peers) {
      if (peer.behind || peer.match >= then->second.index) continue;
      world_->checks().Fail(absl::StrCat(
          "P42 server ", server->index(), " counts on a member of group ",
          replica.group().value(), " that has ", peer.match.value(), " of ",
          then->second.index.value(), " entries"));
    }
  });
}

}  // namespace kv739::world

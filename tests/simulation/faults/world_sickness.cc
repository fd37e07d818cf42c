#include "tests/simulation/faults/world_sickness.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "server/metrics/readiness.h"
#include "tests/simulation/machine/sim_net.h"
#include "tests/simulation/machine/sim_server.h"
#include "tests/simulation/workloads/world_requests.h"
#include "tests/simulation/world.h"

namespace kv739::world {
namespace {

constexpr uint64_t kSickRecoveryNanos = 15 * kSecond;
constexpr uint64_t kDelayStep = 150 * kMillisecond;

std::string Commits(raft::GroupId group) {
  return absl::StrCat("group ", group.value(),
                      " commits at a leader that healthy servers reach");
}

std::string IsReady(const SimServer& server) {
  return absl::StrCat("server ", server.index(), " is ready");
}

}  // namespace

void Sickness::Start() {
  world_->queue().Add(world_->now() + random_.Below(6'000) * kMillisecond,
                      [this] { Begin(); });
}

void Sickness::Begin() {
  if (world_->calm()) return;
  SimNet& net = world_->net();
  const auto servers = static_cast<int>(world_->servers().size());
  const SimServer* const leader = world_->LeaderOf(kv::kDirectoryGroup);
  const auto another = [&](int one) {
    return (one + static_cast<int>(random_.Between(1, servers - 1))) % servers;
  };
  sick_ = leader == nullptr ? 0 : leader->index();
  if (random_.Chance(1, 2)) sick_ = another(sick_);
  kind_ = static_cast<Kind>(random_.Below(static_cast<uint64_t>(Kind::kCount)));
  if (kind_ == Kind::kNarrowLink || kind_ == Kind::kCutFromOne)
    peer_ = another(sick_);
  world_->journal().Note("sick", sick_, static_cast<int>(kind_));
  recovered_by_ = world_->now() + kSickRecoveryNanos;
  // Balancing may still change leaders.
  longest_gap_ = 1500 * kMillisecond;

  const bool both = kind_ == Kind::kNoNewConnections;
  if (both || kind_ == Kind::kAcceptsNone) net.Refuse(sick_, true);
  if (both || kind_ == Kind::kOpensNone) net.StopOpening(sick_);
  if (kind_ == Kind::kSlowDisk) {
    sync_nanos_ = random_.Between(150, 900) * kMillisecond;
    world_->servers()[sick_]->SlowSyncs(sync_nanos_);
  }
  if (kind_ == Kind::kDelayedLinks) {
    const uint64_t steps = random_.Between(1, 10);
    recovered_by_ += steps * 2 * kDelayStep;
    Delay(kDelayStep, steps * kDelayStep);
  }
  if (kind_ == Kind::kCutFromOne) {
    net.Block(sick_, peer_, true);
    net.Block(peer_, sick_, true);
  }
  for (int other = 0; other < servers; ++other) {
    if (kind_ == Kind::kNarrowLinks
            ? other != sick_
            : kind_ == Kind::kNarrowLink && other == peer_) {
      net.Limit(sick_, other, random_.Between(500, 20'000), 3600 * kSecond);
    }
  }
  Check();
}

void Sickness::Delay(uint64_t nanos, uint64_t last) {
  if (world_->calm() || nanos > last) return;
  for (const auto& other : world_->servers()) {
    world_->net().Slow(sick_, other->index(), nanos);
    world_->net().Slow(other->index(), sick_, nanos);
  }
  world_->queue().Add(world_->now() + 2 * kDelayStep,
                      [=, this] { Delay(nanos + kDelayStep, last); });
}

void Sickness::Check() {
  if (world_->calm()) return;
  if (world_->servers()[sick_]->running())
    world_->meetings().Note(Meetings::Strain::kSickServer);
  if (world_->profile().is_timed(Fault::kSickServer)) CheckService();
  world_->queue().Add(world_->now() + 250 * kMillisecond, [this] { Check(); });
}

void Sickness::CheckService() {
  for (const kv::GroupInfo& group : world_->first_map().groups) {
    if (Leads(group.id) && known_by_ == UINT64_MAX) {
      known_by_ = world_->now() + kSickRecoveryNanos;
      if (kind_ == Kind::kNarrowLinks) recovered_by_ = known_by_;
    }
    TryWrite(group.id);
    // A new leader syncs its vote, its first entry and then the write.
    Require(Commits(group.id), world_->now() < known_by_ ? 3 * sync_nanos_ : 0);
  }
  for (const auto& server : world_->servers()) {
    if (server->index() == sick_) continue;
    TryReadiness(server.get());
    // A narrow link may fill much later. A change of leader does not show that.
    const uint64_t ready_at = met_at_[IsReady(*server)];
    if ((kind_ == Kind::kNarrowLink || kind_ == Kind::kNarrowLinks) &&
        ready_by_ == 0 && ready_at != 0 &&
        world_->now() - ready_at > longest_gap_) {
      ready_by_ = world_->now() - longest_gap_ + kSickRecoveryNanos;
    }
    if (world_->now() >= ready_by_) Require(IsReady(*server), 0);
  }
  world_->result().sick_checks += world_->now() >= recovered_by_;
}

bool Sickness::Leads(raft::GroupId group) const {
  return world_->LeaderOf(group) == world_->servers()[sick_].get();
}

void Sickness::TryWrite(raft::GroupId group) {
  SimServer* const leader = world_->LeaderOf(group);
  if (leader == nullptr) return;
  for (const auto& server : world_->servers()) {
    if (server->index() != sick_ && server.get() != leader &&
        !world_->net().CanOpen(server->index(), leader->index()))
      return;
  }
  std::string key(kFillerPrefix);
  while (world_->first_map().OwnerOf(world_->SlotOf(key)) != group) key += 'x';
  SubmitDirectly(leader, kv::Request{{kv::Action::kPut, key}},
                 [this, group, sent = world_->now()](const kv::Result& result) {
                   uint64_t& met = met_at_[Commits(group)];
                   if (result.code == kv::Code::kOk) met = std::max(met, sent);
                 });
}

void Sickness::TryReadiness(SimServer* server) {
  server->Deliver([this, server] {
    server->host()->CollectStats([this, server](server::HostStats stats) {
      server::ServerState state{server->id(), server->maps()->Get(), {}};
      const auto reasons = server::WhyNotReady(state, std::move(stats));
      if (reasons.empty()) met_at_[IsReady(*server)] = world_->now();
      why_not_[IsReady(*server)] = absl::StrJoin(reasons, "; ");
    });
  });
}

void Sickness::Require(const std::string& what, uint64_t extra_gap) {
  const uint64_t now = world_->now();
  if (now < recovered_by_ || now - met_at_[what] <= longest_gap_ + extra_gap)
    return;
  world_->checks().Fail(
      absl::StrCat("P46 server ", sick_, " has sickness ",
                   static_cast<int>(kind_), ", and it is not so that ", what,
                   "\n", why_not_[what], world_->DescribeReplicas()));
}

}  // namespace kv739::world

#include "tests/simulation/disaster/disaster_workload.h"

#include <algorithm>
#include <set>

#include "absl/strings/str_cat.h"
#include "kv/apply/session_table.h"
#include "kv/request/transaction.h"
#include "tests/simulation/machine/sim_clients.h"
#include "tests/simulation/workloads/world_requests.h"

namespace kv739::world {

DisasterWorkload::DisasterWorkload(World* world) : world_(world) {
  for (int n = 0; n < 32; ++n) keys_.push_back(absl::StrCat(kFillerPrefix, n));
}

void DisasterWorkload::Start() {
  for (int n = 0; n < 4; ++n) Write();
  Move();
}

const std::string& DisasterWorkload::DrawKey() {
  return keys_[world_->random().Below(keys_.size())];
}

kv::SessionId DisasterWorkload::LastSession(raft::GroupId group) const {
  kv::SessionId last = 0;
  for (const auto& [identity, write] : identities_) {
    if (kv::IsSessionOf(group, identity.first, kv::kMaxSessionsOpened)) {
      last = identity.first;
    }
  }
  return last;
}

void DisasterWorkload::Write() {
  if (stopped_) return;
  sim::SimRandom& random = world_->random();
  const uint64_t number = ++writes_;
  kv::Request request;
  request.action = kv::Action::kPut;
  request.key = DrawKey();
  request.value = absl::StrCat(number);
  const bool alone = random.Chance(1, 2);
  if (!alone) {
    kv::Transaction transaction;
    for (const std::string& key : std::set{DrawKey(), DrawKey(), DrawKey()}) {
      transaction.branches[kv::kThen].push_back(
          {kv::Action::kPut, key, request.value});
    }
    request = kv::TransactionRequest(transaction).value();
  }
  const auto sent = [this, number](const client::WriteIdentity& identity) {
    const auto [known, first] =
        identities_.try_emplace({identity.session, identity.sequence}, number);
    if (known->second != number) {
      world_->checks().Fail("P32 a session id was given twice");
    }
  };
  const auto done = [this, alone, floor = floor_](const kv::Result& result) {
    if (result.ok() && alone) {
      highest_ = std::max(highest_, result.version);
      if (result.version <= floor) {
        world_->checks().Fail(absl::StrCat("P32 version ", result.version,
                                           " is not above the earlier ",
                                           floor));
      }
    }
    world_->queue().Add(
        world_->now() + world_->random().Between(5, 120) * kMillisecond,
        [this] { Write(); });
  };
  world_->clients()[random.Below(world_->clients().size())]->Execute(
      std::move(request), sent, done);
}

void DisasterWorkload::Move() {
  if (!moves_) return;
  sim::SimRandom& random = world_->random();
  if (const auto map = world_->NewestMap(); map && map->moves.size() < 3) {
    std::set<kv::Slot> slots;
    for (int n = 0; n < 4; ++n) slots.insert(world_->SlotOf(DrawKey()));
    ProposeChange(
        world_,
        kv::StartMove{{slots.begin(), slots.end()},
                      map->groups[random.Below(map->groups.size())].id});
  }
  world_->queue().Add(world_->now() + random.Between(20, 200) * kMillisecond,
                      [this] { Move(); });
}

}  // namespace kv739::world

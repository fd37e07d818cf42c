#include "server/replica/group_credit.h"

#include <algorithm>

#include "absl/container/inlined_vector.h"
#include "kv/read/joined_hash.h"
#include "kv/transaction/most_bytes.h"
#include "raft/planted.h"
#include "server/membership/directory_client.h"
#include "server/replica/loop_context.h"

namespace kv739::server {

GroupCredit::GroupCredit(const ReplicaContext* replica)
    : replica_(*replica), hold_(replica->loop->space) {}

GroupCredit::Verdict GroupCredit::TryHold(const kv::Command& command,
                                          Operation* write) {
  if (std::exchange(read_at_, replica_.ticks) != replica_.ticks) {
    ReadReports();
    UpdateHold();  // a new leader inherits prepared transactions
  }
  const Limits share = Available(/*alone=*/false);
  if (write->most_bytes > share.floor ||
      (write->adds_data && share.full <= 0)) {
    if (Deficit(*write) > 0) return Verdict::kNoRoom;
    if (unapplied_ > 0 || replica_.core->applied() < LastIndex()) {
      return Verdict::kAfterOthers;
    }
    const auto stored = [this, write](absl::string_view key) {
      const absl::StatusOr<kv::Value> value = replica_.machine->Get(key);
      if (!value.ok()) return size_t{kv::kMaxValueBytes};
      return !write->extension && kv::MayJoinHash(value->type, value->value)
                 ? kv::kMaxValueBytes
                 : value->value.size();
    };
    write->exact_bytes = static_cast<int64_t>(
        kv::MostBytes(command, stored, write->As<kv::Transaction>()));
    if (Deficit(*write) > 0) return Verdict::kNoRoom;
    write->most_bytes = write->exact_bytes;
  }
  unapplied_ += write->most_bytes;
  hold_.Set(hold_.bytes() + write->most_bytes);
  return Verdict::kHeld;
}

int64_t GroupCredit::Deficit(const Operation& write) const {
  const Limits all = Available(/*alone=*/true);
  return std::max(std::max<int64_t>(write.exact_bytes, 1) - all.floor,
                  write.adds_data ? 1 - all.full : 0);
}

void GroupCredit::Settle(int64_t bytes) {
  if (bytes == 0) return;
  proposed_.emplace_back(
      replica_.core->IsLeader() ? LastIndex() : raft::Index(), bytes);
  OnApplied(0);
}

void GroupCredit::OnApplied(uint64_t logged_bytes) {
  logged_bytes_ += logged_bytes;
  while (!proposed_.empty() &&
         proposed_.front().first <= replica_.core->applied()) {
    unapplied_ -= proposed_.front().second;
    proposed_.pop_front();
  }
  UpdateHold();
}

void GroupCredit::OnDeposed() {
  for (const auto& [index, bytes] : proposed_) unapplied_ -= bytes;
  proposed_.clear();
  followers_.clear();
  read_at_ = UINT64_MAX;
  UpdateHold();
}

int64_t GroupCredit::Paid() const {
  return static_cast<int64_t>(logged_bytes_ +
                              replica_.machine->written_bytes());
}

void GroupCredit::UpdateHold() {
  const bool finishes =
      replica_.core->IsLeader() && !KV739_PLANTED(D7_prepare_drops_its_hold);
  hold_.Set(
      unapplied_ +
      static_cast<int64_t>(
          finishes ? replica_.machine->transactions().finish_bytes() : 0));
}

// A report covers what was applied here when it came, unless its sender lags.
void GroupCredit::ReadReports() {
  const std::vector<Follower> before = std::exchange(followers_, {});
  const std::vector<raft::NodeId>& voters =
      replica_.machine->configuration().voters;
  for (const raft::NodeId voter : voters) {
    if (voter == replica_.options.self) continue;
    const auto credit = replica_.loop->directory->rooms().CreditOf(voter);
    if (credit) followers_.push_back({voter, *credit, Paid()});
  }
  if (followers_.empty()) return;
  dispensable_ = (std::ssize(voters) - 1) / 2;
  for (const raft::PeerProgress& peer : replica_.core->Status().peers) {
    if (!std::ranges::binary_search(voters, peer.id)) continue;
    const auto now = std::ranges::find(followers_, peer.id, &Follower::id);
    const auto old = std::ranges::find(before, peer.id, &Follower::id);
    if (!peer.recently_active) {
      --dispensable_;
      if (now != followers_.end()) followers_.erase(now);
    } else if (now != followers_.end() && old != before.end() &&
               (peer.behind || old->credit.report == now->credit.report)) {
      now->paid_before = old->paid_before;
    }
  }
}

GroupCredit::Limits GroupCredit::Available(bool alone) const {
  using enum kv::SpaceLedger::Line;
  const kv::SpaceLedger& space = *replica_.loop->space;
  const bool shares = !KV739_PLANTED(D7_two_leaders_spend_the_same_credit);
  const int64_t ending = alone ? unapplied_ : 0;
  const int64_t held = (shares ? space.held() : hold_.bytes()) - ending;
  // The other half is for the groups that this server follows.
  Limits limits{space.Above(kFloor) / (alone ? 1 : 2) - held,
                space.Above(kFull) - held};
  // Without a majority, nothing is committed anyway.
  if (dispensable_ < 0 || std::ssize(followers_) <= dispensable_) return limits;
  absl::InlinedVector<int64_t, 8> floors;
  absl::InlinedVector<int64_t, 8> fulls;
  for (const Follower& follower : followers_) {
    const int64_t groups = alone || !shares ? 1 : follower.credit.groups;
    const int64_t used = Paid() - follower.paid_before + hold_.bytes() - ending;
    floors.push_back(follower.credit.above_floor / groups - used);
    fulls.push_back(follower.credit.above_full / groups - used);
  }
  std::ranges::sort(floors);
  std::ranges::sort(fulls);
  return {std::min(limits.floor, floors[dispensable_]),
          std::min(limits.full, fulls[dispensable_])};
}

}  // namespace kv739::server

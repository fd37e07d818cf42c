// Replicas whose state is wrong, poorer than others', damaged or stuck: who
// serves meanwhile, and from whom they are rebuilt.
//
//   kind        as a leader                     as a follower
//   wrong       hands over or steps down        rebuilt from any leader
//   poorer      (its leader told it so)         rebuilt from that leader alone
//   astray      (its leader, or its log, says)  rebuilt with its log
//   unreadable  hands over, serves on till then rebuilt from any leader
//   stalled     the same                        waits or takes a snapshot
//
// Unreadable and stalled ones are better than nobody: without a leader for
// kLeaderlessTimeouts they may lead again.
//
// Astray is who has committed what its leader has not (raft::Contradiction; or
// AuditPosition, where both histories came to the same term): most of the
// others were put back to older copies of their disks, and the group has gone
// on from there. Nobody can have both, and the majority is the group. Both
// state and log go, by a snapshot that ends in the leader's own term: it holds
// all that was ever committed by this replica's word, so the replica may go on
// voting. Until it is in place nothing is forgotten. A leader that a majority
// contradicts cannot commit in its term, so after a timeout they accept an
// earlier snapshot.
#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "raft/planted.h"
#include "raft/probe.h"
#include "server/log/logging.h"
#include "server/replica/replica.h"
#include "server/replica/snapshot/snapshot_replica.h"

namespace kv739::server {
namespace {

// Election timeouts after which those who are fit would have found a leader.
constexpr uint64_t kLeaderlessTimeouts = 6;

}  // namespace

void ReplicaSnapshots::Rebuild(std::string why, Turn& turn) {
  // That is being seen to.
  if (fault_.kind == Fault::Kind::kUnreadable) return;
  LeaveService({.kind = Fault::Kind::kWrong, .what = std::move(why)}, turn);
}

void ReplicaSnapshots::RebuildFromLeader(std::string why, Turn& turn) {
  const raft::Core& core = *replica_->core_;
  if (fault_.out || core.IsLeader()) return;
  Fault fault;
  KV739_PROBE(server_replica_lacks_keys);
  fault.kind = Fault::Kind::kPoorer;
  fault.what = std::move(why);
  fault.leader = core.leader();
  fault.term = core.term();
  LeaveService(std::move(fault), turn);
}

bool ReplicaSnapshots::IsUseful() const {
  const raft::Core& core = *replica_->core_;
  // A leader has all that is committed, whatever somebody offered before.
  if (core.IsLeader()) return false;
  const raft::LogPosition position = receiver_.position();
  if (fault_.kind == Fault::Kind::kAstray) {
    const bool overdue =
        replica_->context_.ticks - fault_.since_tick >
            kLeaderlessTimeouts *
                replica_->options_.raft.election_timeout_ticks &&
        !KV739_PLANTED(O6_majority_waits_for_a_commit);
    return core.leader() == fault_.leader && core.term() == fault_.term &&
           (position.term == fault_.term || overdue);
  }
  const raft::Index applied = replica_->machine_->applied().index;
  return fault_.out ? position.index >= applied : position.index > applied;
}

// A leader goes on contradicting: one message alone decides nothing.
void ReplicaSnapshots::LookForContradiction(Turn& turn) {
  const auto found = replica_->core_->contradiction();
  if (found &&
      found->ticks >=
          uint64_t{2} * replica_->options_.raft.election_timeout_ticks) {
    GoAstray(turn);
  }
}

void ReplicaSnapshots::GoAstray(Turn& turn) {
  const raft::Core& core = *replica_->core_;
  if (state_ != State::kNormal || KV739_PLANTED(O6_left_behind_for_good) ||
      (fault_.kind == Fault::Kind::kAstray && core.leader() == fault_.leader &&
       core.term() == fault_.term)) {
    return;
  }
  Fault fault;
  fault.kind = Fault::Kind::kAstray;
  fault.what =
      absl::StrCat("this replica of group ", replica_->group_.value(),
                   " has committed entries up to ", core.commit().value(),
                   " that its leader does not have: the other servers were "
                   "restored from older copies of their data");
  fault.leader = core.leader();
  fault.term = core.term();
  fault.commit = core.commit();
  fault.since_tick = replica_->context_.ticks;
  receiver_.Drop();
  LeaveService(std::move(fault), turn);
}

// The state machine stands at `position`, which the log knows nothing of.
// Nothing has reached the core since its last write was durable.
absl::Status ReplicaSnapshots::BeginAnew(raft::LogPosition position,
                                         Turn& turn) {
  Replica& replica = *replica_;
  raft::InitialState state;
  state.hard_state = replica.core_->Status().hard;
  state.hard_state.commit = position.index;
  state.snapshot = {position, replica.machine_->configuration()};
  state.applied = state.last_index = position.index;
  state.in_doubt = replica.core_->in_doubt();
  wal::GroupWrite log;
  log.group = replica.group_;
  // Cut behind `position` it would keep what follows there, if that has the
  // same term by chance; and it is not cut back to before its start.
  log.hard_state = state.hard_state;
  log.hard_state->commit = raft::Index();
  log.remove_group = true;
  turn.writes.push_back(log);
  log.remove_group = false;
  log.hard_state = state.hard_state;
  log.compact = position;
  turn.writes.push_back(std::move(log));
  raft::Options options = replica.options_.raft;
  options.self = replica.options_.self;
  auto core =
      raft::Core::Create(options, std::move(state), replica.context_.random);
  if (!core.ok()) return core.status();
  replica.core_ = *std::move(core);
  replica.unapplied_.clear();
  return absl::OkStatus();
}

// The replica continues like one whose store was quarantined. It first records
// how far its log went, so that it never votes for a candidate that lacks an
// entry which it has acknowledged.
void ReplicaSnapshots::DiscardOldCopy() {
  const raft::Core& core = *replica_->core_;
  if (!context_->remember_lost_log || discarding_ || state_ != State::kNormal ||
      replica_->vacant() || core.IsLeader() || !core.leader() ||
      KV739_PLANTED(D7_old_copy_blocks_its_repair)) {
    return;
  }
  // No entry has a later term than the current one.
  LostLog lost{replica_->hard_state(), {core.term(), core.last_index()}};
  lost.hard_state.commit = raft::Index();
  if (EndsBefore(lost.end, replica_->lost_end_)) lost.end = replica_->lost_end_;
  discarding_ = true;
  receiver_.Drop();
  LogWarn(EventType::kStorage, replica_->group_,
          ": deleting this outdated replica, because its snapshot does not fit "
          "on the disk beside it");
  context_->background->Run(
      [context = *context_, group = replica_->group_, lost] {
        if (!context.gate->Enter()) return;
        const absl::Status status = context.remember_lost_log(group, lost);
        if (status.ok()) {
          context.discard(group, lost.end);
        } else {
          LogWarn(EventType::kStorage, group,
                  ": cannot delete the outdated replica: ", status.ToString());
          context.post(group, [](Replica& replica, Turn&) {
            replica.snapshots().discarding_ = false;
          });
        }
        context.gate->Leave();
      });
}

bool ReplicaSnapshots::HasRoom(raft::NodeId other) const {
  DirectoryClient& directory = *replica_->context_.loop->directory;
  return directory.IsThere(other) && !directory.rooms().IsAtFloor(other);
}

bool ReplicaSnapshots::OthersHaveRoom() const {
  const std::vector<raft::NodeId>& voters =
      replica_->machine_->configuration().voters;
  const auto others = std::ranges::count_if(voters, [&](raft::NodeId voter) {
    return voter != replica_->options_.self && HasRoom(voter);
  });
  return 2 * others > std::ssize(voters);
}

// One is enough, because a follower without room still votes, and accepts the
// entry that begins a term.
bool ReplicaSnapshots::SuccessorHasRoom() const {
  if (KV739_PLANTED(D7_new_leader_fills_its_disk)) return OthersHaveRoom();
  return std::ranges::any_of(
      replica_->core_->Status().peers, [this](const raft::PeerProgress& peer) {
        return !peer.learner && !peer.needs_snapshot && HasRoom(peer.id);
      });
}

void ReplicaSnapshots::OnDamage(absl::string_view what, Turn& turn) {
  if (fault_.out || fault_.kind == Fault::Kind::kUnreadable ||
      KV739_PLANTED(O5_damage_is_lived_with)) {
    return;
  }
  fault_ = {.kind = Fault::Kind::kUnreadable,
            .what = absl::StrCat("the state of this replica of group ",
                                 replica_->group_.value(),
                                 " cannot be read: ", what)};
  LogError(EventType::kStorage, replica_->group_, ": ", fault_.what);
  retreat_.End();
  TickFault(turn);
}

void ReplicaSnapshots::OnStalled(std::string why) {
  if (why.empty()) {
    if (fault_.kind != Fault::Kind::kStalled) return;
    LogInfo(EventType::kStorage, replica_->group_,
            ": resumed applying entries");
    fault_ = Fault();
    replica_->core_->SetFit(true);
    // A snapshot that the leader has offered has a position.
    if (state_ == State::kNormal && !receiver_.position().index) {
      receiver_.Drop();
    }
    return;
  }
  if (fault_.kind != Fault::Kind::kNone ||
      KV739_PLANTED(O7_leads_with_a_store_that_takes_nothing)) {
    return;
  }
  KV739_PROBE(server_store_stalls_for_long);
  fault_.kind = Fault::Kind::kStalled;
  fault_.what = std::move(why);
  LogError(EventType::kStorage, replica_->group_, ": ", fault_.what);
  retreat_.End();
}

void ReplicaSnapshots::LeaveService(Fault fault, Turn& turn) {
  fault.out = true;
  fault_ = std::move(fault);
  LogWarn(
      EventType::kStorage, replica_->group_,
      ": this replica is out of service until it is rebuilt: ", fault_.what);
  context_->store->SetServing(replica_->group_, false);
  offers_.Clear();
  replica_->core_->SetFit(false);
  replica_->reads_.RejectAll(fault_.what, turn);
}

void ReplicaSnapshots::ReturnToService() {
  fault_.out = false;
  retreat_.End();
  replica_->core_->SetFit(true);
  context_->store->SetServing(replica_->group_, !replica_->vacant());
}

void ReplicaSnapshots::AskSomebodyToLead() {
  raft::Core* core = replica_->core_.get();
  const raft::NodeId next =
      retreat_.Next(core->Status(), replica_->context_.ticks);
  if (next) core->TransferLeadership(next).IgnoreError();
}

void ReplicaSnapshots::TickFault(Turn& turn) {
  LookForContradiction(turn);
  if (fault_.kind == Fault::Kind::kNone) return;
  raft::Core* core = replica_->core_.get();
  const bool leads = core->IsLeader();
  leaderless_ticks_ = core->leader() ? 0 : leaderless_ticks_ + 1;
  const bool alone =
      leaderless_ticks_ >
      kLeaderlessTimeouts * replica_->options_.raft.election_timeout_ticks;
  switch (fault_.kind) {
    case Fault::Kind::kNone:
    case Fault::Kind::kWrong:
      break;
    case Fault::Kind::kPoorer:
      if (core->leader() == fault_.leader && core->term() == fault_.term) break;
      if (state_ != State::kNormal) return;
      LogWarn(EventType::kStorage, replica_->group_,
              ": rebuild cancelled: the source replica lost leadership; "
              "serving from local data");
      receiver_.Drop();
      ReturnToService();
      fault_ = Fault();
      return;
    case Fault::Kind::kAstray:
      if (core->leader() == fault_.leader && core->term() == fault_.term) break;
      // Another one may lead that has all of it.
      if (state_ == State::kNormal && core->commit() > fault_.commit) {
        receiver_.Drop();
        ReturnToService();
        fault_ = Fault();
      }
      return;
    case Fault::Kind::kUnreadable:
      if (leads) return AskSomebodyToLead();
      if (!fault_.out && core->leader()) {
        LeaveService(fault_, turn);
      } else if (fault_.out && alone && state_ == State::kNormal) {
        LogWarn(EventType::kStorage, replica_->group_,
                ": the group has no leader; serving the local data that is "
                "still readable");
        receiver_.Drop();
        ReturnToService();
      }
      break;
    case Fault::Kind::kStalled:
      if (leads) return AskSomebodyToLead();
      core->SetFit(alone);
      if (turn.disk_low && core->leader() && OthersHaveRoom() &&
          !KV739_PLANTED(D7_stalled_follower_gets_no_snapshot)) {
        receiver_.OfferNewest(core->leader(), turn.now_nanos);
      }
      return;
  }
  if (fault_.out && core->leader() && !leads) {
    receiver_.OfferNewest(core->leader(), turn.now_nanos);
  }
}

}  // namespace kv739::server

#include "server/replica/replica.h"

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "kv/transaction/most_bytes.h"
#include "raft/planted.h"
#include "raft/probe.h"
#include "server/log/logging.h"
#include "server/replica/expiry/date_task.h"
#include "server/replica/snapshot/snapshot_replica.h"
#include "server/replica/task_table.h"
#include "server/replica/transaction/transaction_task.h"
#include "server/replica/view/view_task.h"

namespace kv739::server {

Replica::Replica(const HostOptions& options, HostedReplica hosted,
                 MapHolder* maps, raft::Random* random, Clock* clock,
                 LoopContext* loop)
    : options_(options),
      group_(hosted.group),
      machine_(std::move(hosted.machine)),
      context_{options,
               group_,
               maps,
               random,
               clock,
               loop,
               machine_,
               core_,
               GroupClock(machine_->clock(), clock->MonotonicNanos())},
      keeper_(options.keeper),
      planner_(options.planner),
      lost_end_(hosted.lost_end) {
  TellDirectory();
  if (!KV739_PLANTED(V4_entry_waits_for_the_disk)) machine_->DeferColdKeys();
}

absl::StatusOr<std::unique_ptr<Replica>> Replica::Create(
    const HostOptions& options, HostedReplica hosted, MapHolder* maps,
    raft::Random* random, Clock* clock, LoopContext* loop) {
  raft::Options raft_options = options.raft;
  raft_options.self = options.self;
  hosted.state.in_doubt =
      options.is_in_doubt && options.is_in_doubt(hosted.group);
  auto core = raft::Core::Create(raft_options, std::move(hosted.state), random);
  if (!core.ok()) return core.status();
  std::unique_ptr<Replica> replica(
      new Replica(options, std::move(hosted), maps, random, clock, loop));
  replica->core_ = *std::move(core);
  replica->in_doubt_ = replica->core_->in_doubt();
  replica->snapshots_ =
      std::make_unique<ReplicaSnapshots>(loop->snapshots, replica.get());
  for (const TaskType* type : TaskTypes()) {
    replica->tasks_.push_back(type->create(TaskContext(replica.get())));
  }
  replica->context_.transactions = &replica->task(&kTransactionTask);
  return replica;
}

Replica::~Replica() = default;

ReplicaTask& Replica::task(const TaskType* type) {
  const auto types = TaskTypes();
  return *tasks_.at(absl::c_find(types, type) - types.begin());
}

void Replica::WakeTasks() {
  for (const auto& task : tasks_) task->Wake();
}

// ---- inputs ----

void Replica::Request(Operation&& operation, Turn& turn) {
  if (operation.InView()) [[unlikely]] {
    return task(&kViewTask).OnRequest(std::move(operation));
  }
  // The leader's answer is new enough for any session.
  if (operation.at_least && !reads_.HasReached(operation))
    operation.stale = false;
  if (vacant() || snapshots_->out_of_service()) {
    const bool away = core_->leader() && !core_->IsLeader();
    if (away && !operation.stale) {
      turn.Answer(operation, context_.NotLeader(operation));
    } else {
      context_.Refuse(operation, kv::Code::kUnavailable,
                      vacant()
                          ? "this replica is waiting for its first snapshot"
                          : snapshots_->fault(),
                      turn);
    }
    return;
  }
  if (!core_->IsLeader() && !operation.stale) {
    turn.Answer(operation, context_.NotLeader(operation));
    return;
  }
  if (Stuck() && !operation.stale) {
    context_.Refuse(operation, kv::Code::kUnavailable, snapshots_->fault(),
                    turn);
    return;
  }
  if (context_.RefuseIfOutdated(operation, turn)) return;
  if (KV739_PLANTED(R1_scan_not_confirmed) && operation.IsScan()) {
    operation.stale = true;
  }
  if (operation.IsRead()) return reads_.Add(std::move(operation), turn);
  if (operation.row().role == Role::kReader || operation.IsForGroup()) {
    operation.Enter(Phase::kTransaction, turn.now_nanos);
    return TaskFor(operation).OnRequest(std::move(operation));
  }
  // It would take the key for its own.
  if (operation.by_session && machine_->slots() == nullptr) {
    context_.Refuse(operation, kv::Code::kUnavailable,
                    "the group does not know its slots yet", turn);
    return;
  }
  if (apply_stalled_) {
    return writes_.RejectForStore(operation, "the store must flush data first",
                                  turn);
  }
  if (operation.IsRedisBatch() && !OfferBatch(&operation, turn)) return;
  writes_.Add(std::move(operation), turn);
}

bool Replica::OfferBatch(Operation* batch, Turn& turn) {
  const std::shared_ptr<const kv::SlotTable> slots = machine_->slots();
  const bool has_key = slots == nullptr ||
                       slots->served[kv::SlotOf(slots->function, batch->key)];
  // If the key has left, the entry says so for the session.
  if (has_key && !batch->settles) {
    if (options_.take_redis_batch && options_.take_redis_batch(batch)) {
      return false;
    }
    if (!batch->value.empty()) {
      context_.Refuse(*batch, kv::Code::kUnsupported,
                      "this server has no Redis listener", turn);
      return false;
    }
  }
  batch->value.clear();
  return true;
}

ReplicaTask& Replica::TaskFor(const Operation& request) {
  const auto types = TaskTypes();
  return task(*absl::c_find_if(types, [&request](const TaskType* type) {
    return type->kind == request.row().kind;
  }));
}

void Replica::Blocked(Operation request) {
  // Only the leader can tell a session whether a key has expired.
  if (request.at_least && std::exchange(request.stale, false)) {
    return Request(std::move(request), context_.loop->turn());
  }
  context_.Block(std::move(request), context_.loop->turn());
}

void Replica::Persisted(const raft::PersistedPosition& position) {
  snapshots_->OnPersisted();
  core_->Persisted(position);
  writes_.OnPersisted(position.last.index, context_.loop->turn());
}

void Replica::Step(raft::NodeId from, raft::Message message) {
  if (snapshots_->log_is_replaced() || snapshots_->discarding()) return;
  // Every group's log begins behind kFirstPosition, so nobody who knows the
  // group has entries from the very beginning; here, where there may be no
  // state yet, they could be applied to nothing.
  const auto* append = std::get_if<raft::AppendEntries>(&message);
  if (append != nullptr && append->previous.index < kv::kFirstPosition.index) {
    return;
  }
  // The leader sends them again, and slows down if a majority is so far behind.
  if (append != nullptr &&
      (behind_ticks_ >= kBehindTicks ||
       ((apply_stalled_ || apply_fetches_ || snapshots_->applying_stopped()) &&
        !unapplied_.empty() &&
        unapplied_bytes_ > options_.raft.max_uncommitted_bytes) ||
       !HoldLogSpace(append->entries))) {
    return;
  }
  // As a leader, it would have to apply what it has no room for.
  if (apply_stalled_ && std::holds_alternative<raft::TimeoutNow>(message)) {
    return;
  }
  // Who does not know its group yet has no vote in it: it may have been here
  // before and have forgotten, with its log, what it acknowledged. Whoever asks
  // goes by an old configuration, in which it still counts; a member that is to
  // vote has had a snapshot first. One whose log was set aside knows how far it
  // went, and votes by that.
  if (vacant() && !lost_end_.index &&
      std::holds_alternative<raft::RequestVote>(message) &&
      !KV739_PLANTED(M6_vote_without_a_log)) {
    return;
  }
  if (EndsBefore(machine_->applied(), lost_end_) &&
      !HearsWithoutItsLog(from, message)) {
    return;
  }
  core_->Step(raft::Envelope{from, options_.self, std::move(message)});
}

bool Replica::FitsLog(uint64_t bytes) const {
  const kv::SpaceLedger& space = *context_.loop->space->log();
  return space.Fits(static_cast<int64_t>(bytes)) ||
         context_.loop->snapshots->log->unused_bytes() - space.held() >=
             static_cast<int64_t>(bytes);
}

// Reads need the entries that name no key, such as a new leader's first one.
bool Replica::HoldLogSpace(const std::vector<raft::Entry>& entries) {
  if (entries.empty()) return true;
  uint64_t bytes = 0;
  for (const raft::Entry& entry : entries) {
    bytes += entry.data != nullptr ? entry.data->size() : 0;
  }
  const bool fits = FitsLog(bytes) || absl::c_none_of(entries, kv::NamesKeys) ||
                    KV739_PLANTED(D7_follower_accepts_everything);
  dropped_bytes_ = fits ? 0 : bytes;
  if (fits) log_hold_.Set(log_hold_.bytes() + static_cast<int64_t>(bytes));
  return fits;
}

// Its log was set aside with a damaged store. What it acknowledged there may be
// committed by its word, and a first snapshot may be from before that. Until it
// has as much again it helps nobody to lead who may have less, nor itself.
bool Replica::HearsWithoutItsLog(raft::NodeId from,
                                 const raft::Message& message) {
  if (const auto* asked = std::get_if<raft::RequestVote>(&message)) {
    KV739_PROBE(server_votes_by_a_lost_log);
    return !EndsBefore(asked->last, lost_end_);
  }
  if (const auto* vote = std::get_if<raft::RequestVoteResponse>(&message)) {
    return !vote->granted;
  }
  const auto* beat = std::get_if<raft::Heartbeat>(&message);
  if (beat != nullptr && beat->commit > core_->last_index()) {
    // Its leader believes that all is here. While it has nothing to send it
    // would not find out; so this is refused like an append.
    core_->Step(
        {from, options_.self,
         raft::AppendEntries{
             beat->term, {beat->term, beat->commit}, raft::Index(), {}}});
  }
  return true;
}

void Replica::Transfer(raft::NodeId target, TransferDone done) {
  if (transfer_done_) {
    done(absl::FailedPreconditionError(absl::StrCat(
        "group ", group_.value(), " is already transferring its leadership")));
    return;
  }
  if (!target) target = core_->BestTransferTarget();
  absl::Status status = core_->TransferLeadership(target);
  if (!status.ok()) {
    done(status);
    return;
  }
  if (target == options_.self) {  // which leads
    done(target);
    return;
  }
  transfer_done_ = std::move(done);
  transfer_ticks_ = 0;
}

void Replica::Fetched(raft::NodeId peer, std::vector<raft::Entry> entries) {
  // What was dropped while it was read is not in the core's log any more.
  const raft::Index start = core_->log_start().index;
  std::erase_if(entries, [&](const auto& e) { return e.index <= start; });
  core_->Fetched(peer, std::move(entries));
}

void Replica::HandOverTo(absl::FunctionRef<bool(raft::NodeId)> suits) {
  if (core_->transferring()) return;
  const raft::CoreStatus status = core_->Status();
  const raft::PeerProgress* best = nullptr;
  for (const raft::PeerProgress& peer : status.peers) {
    if (peer.learner || peer.behind || !suits(peer.id)) continue;
    if (best == nullptr || peer.match > best->match) best = &peer;
  }
  if (best != nullptr) core_->TransferLeadership(best->id).IgnoreError();
}

void Replica::WatchLink(ServerHealth* health, const Turn& turn) {
  // It has stepped down without a successor. Its queued messages would keep the
  // followers from electing one.
  if (!core_->IsLeader() && context_.ready_in == core_->term() &&
      !KV739_PLANTED(I5_deposed_leader_keeps_its_backlog)) {
    return health->DropBacklogs(machine_->configuration().voters);
  }
  const WriteBacklog& backlog = writes_.backlog();
  const bool starved = backlog.IsStarved(turn);
  if (!core_->IsLeader() || !(starved || backlog.CommitsAreSlow(turn))) return;
  // A snapshot fills the link too, and another leader would start it again.
  if (snapshots_->held_log().in_use() &&
      backlog.Overload(turn.now_nanos) == Bottleneck::kNone) {
    return;
  }
  health->NoteSlowCommits(machine_->configuration().voters, starved);
}

void Replica::GiveWay(ServerHealth* health,
                      absl::FunctionRef<Ailment(raft::NodeId)> ailment_of) {
  raft::CoreStatus status = core_->Status();
  const Ailment own = health->OwnAilment(status.configuration.voters);
  if (own == Ailment::kNone) return giving_way_.End();
  KV739_PROBE(server_is_the_obstacle);
  health->NoteObstacle();
  // The first attempt goes to the best voters, and later ones to any better.
  Ailment best = own;
  for (const raft::PeerProgress& peer : status.peers) {
    if (peer.learner || peer.behind) continue;
    best = std::min(best, ailment_of(peer.id));
  }
  if (best == own || status.transferring) return;
  std::erase_if(status.peers, [&](const auto& peer) {
    if (peer.learner || ailment_of(peer.id) >= own) return true;
    return !giving_way_.begun() && ailment_of(peer.id) > best;
  });
  // A transfer cannot end in time on a very slow link, but an election can.
  const std::vector<raft::NodeId>& voters = status.configuration.voters;
  const bool slow_link = health->HasSlowLink(voters);
  if ((own == Ailment::kUnreachable || slow_link) && giving_way_.begun() &&
      2 * status.peers.size() > voters.size()) {
    health->DropBacklogs(voters);
    return core_->Resign();
  }
  const raft::NodeId target = giving_way_.Next(status, context_.ticks);
  if (!target || !core_->TransferLeadership(target).ok()) return;
  LogWarn(EventType::kLeader, group_, ": transferring leadership to ", target,
          own == Ailment::kSlowDisk ? ", because this server's disk is slow"
          : slow_link ? ", because this server's link holds up commits"
          : own == Ailment::kCutOff
              ? ", because this server is cut off from some voters"
              : ", because other servers cannot connect to this one");
}

void Replica::Tick(uint64_t now_nanos, uint64_t now, const NodePulse& nodes) {
  core_->SetTime(now_nanos);
  context_.ticks += ticked_at_ == 0 ? 1 : now - ticked_at_;
  ticked_at_ = now;
  if (core_->quiet()) {
    WatchNodes(nodes);
  } else if (core_->CanBeQuiet() && HasNoDuties() &&
             core_->AllPeers(
                 [&](raft::NodeId peer) { return nodes.IsHeard(peer); })) {
    core_->BecomeQuiet();
  }
  core_->Tick();
  TickStall();
  snapshots_->Tick();
  snapshots_->receiver().WatchSender(nodes, now_nanos);
  if (MayRunTasks()) {
    for (const auto& task : tasks_) task->Tick();
  }
  if (transfer_done_) ++transfer_ticks_;
}

void Replica::WatchNodes(const NodePulse& nodes) {
  raft::NodeId silent;
  core_->AllPeers([&](raft::NodeId peer) {
    if (!nodes.IsHeard(peer)) silent = peer;
    return !silent;
  });
  if (silent) core_->PeerGone(silent);
}

bool Replica::HasNoDuties() const {
  const bool requests =
      context_.own->has_results() || !writes_.idle() || !reads_.idle();
  const bool tasks = absl::c_any_of(
      tasks_, [](const auto& task) { return task->awake() || task->Busy(); });
  if (requests || tasks || !unapplied_.empty() || transfer_done_ ||
      !snapshots_->HasNoDuties()) {
    return false;
  }
  if (!core_->IsLeader()) return true;
  const bool bootstrapped =
      group_ != kv::kDirectoryGroup || machine_->directory() != nullptr;
  return opened_ && bootstrapped &&
         keeper_.status().state == KeeperState::kSettled;
}

raft::Index Replica::VotesSince() const {
  const raft::CoreStatus core = core_->Status();
  return core.configuration.IsVoter(options_.self) ? core.configuration_index
                                                   : raft::Index();
}

void Replica::Retire(Turn& turn) {
  snapshots_->Stop();
  AbandonAll(turn);
  machine_->ExpectReload();  // queued reads must not see the data removed
  retired_ = true;
}

void Replica::AbandonAll(Turn& turn) {
  writes_.ReleaseHeld(/*all=*/true);
  for (const auto& task : tasks_) task->Stop();
  for (auto& [id, done] : std::exchange(fetches_, {})) done();
  writes_.RejectWaiting("the server is stopping", turn);
  reads_.RejectAll("the server is stopping", turn);
  writes_.FailUpTo(raft::Index(UINT64_MAX), turn);
  writes_.CountForGathering();
  while (context_.own->has_results()) context_.own->RunCallbacks();
  if (transfer_done_) {
    std::exchange(transfer_done_,
                  nullptr)(absl::UnavailableError("the server is stopping"));
  }
}

// ---- a turn ----

absl::Status Replica::Finish(Turn& turn) {
  // The requests of this turn came before this moment.
  core_->SetTime(turn.now_nanos);
  context_.tasks_requested = task_yielded_ = false;
  writes_.ReleaseHeld(!core_->IsLeader());
  writes_.ReleaseFitting(!core_->IsLeader(), turn);
  writes_.Propose(turn);
  reads_.StartRound(turn);
  absl::Status advanced = snapshots_->Advance(turn);
  if (!advanced.ok()) return advanced;
  // Applying can make more ready (a leader's commit follows from what it has
  // applied only rarely), so go on until nothing is left.
  size_t allowed = turn.keys_each;
  do {
    TakeReady(turn);
    absl::Status status = ApplyCommitted(&allowed, turn);
    if (!status.ok()) return status;
    UpdateClock(turn);
    reads_.OnApplied(turn);
    RunTasks();
    const bool released = writes_.ReleaseFitting(!core_->IsLeader(), turn);
    if (std::exchange(context_.tasks_requested, false) || released) {
      writes_.Propose(turn);
      reads_.StartRound(turn);
    }
  } while (core_->HasReady() || context_.own->has_results());
  writes_.CountForGathering();
  log_hold_.Set(0);
  if (in_doubt_ && !core_->in_doubt()) [[unlikely]] {
    in_doubt_ = false;
    options_.end_doubt(group_);
  }
  if (!apply_behind_ && !apply_fetches_) behind_ticks_ = 0;
  reads_.Release(writes_.expiry().next(), turn);
  CheckTransfer();
  const uint64_t held_back_until = core_->HeldBackUntil();
  if (held_back_until > 0) turn.WakeAt(held_back_until);
  return absl::OkStatus();
}

bool Replica::MayRunTasks() {
  opened_ = opened_ || context_.maps->Get()->opened();
  return opened_ || !core_->IsLeader();
}

void Replica::RunTasks() {
  context_.own->RunCallbacks();
  if (!MayRunTasks()) return;
  if (machine_->clock().set_at &&
      std::exchange(tasks_saw_, core_->applied()) != core_->applied()) {
    for (const auto& task : tasks_) task->OnProgress();
  }
  for (const auto& task : tasks_) task->AdvanceIfAwake();
}

void Replica::UpdateClock(Turn& turn) {
  context_.group_clock.Observe(
      machine_->clock(), turn.now_nanos,
      context_.ClockRuns() && !KV739_PLANTED(T2_clock_set_at_every_entry));
  if (context_.Ready() || !core_->IsLeader() ||
      (machine_->applied().term != core_->term() &&
       !KV739_PLANTED(T2_clock_set_before_the_log_is_applied))) {
    return;
  }
  if (std::exchange(context_.clock_runs_in, core_->term()) != core_->term()) {
    task(&kDateTask).Wake();
  }
  if (machine_->clock().start_date != kv::kNoStartDate &&
      context_.dates_checked_in != core_->term()) {
    return;
  }
  context_.ready_in = core_->term();
  writes_.expiry().OnReady();
  context_.tasks_requested = true;  // writes may have waited for this
}

void Replica::TakeReady(Turn& turn) {
  if (!core_->HasReady()) return;
  raft::Ready ready = core_->TakeReady();
  for (const raft::RoleChange& change : ready.role_changes) {
    role_log_.Report(change);
  }
  if (ready.soft_state) OnSoftState(*ready.soft_state, turn);
  for (raft::Envelope& envelope : ready.send_now) {
    turn.outbox[envelope.to].push_back(
        GroupMessage{group_, std::move(envelope.message)});
  }
  snapshots_->OnReady(ready, turn);
  if (ready.persist.snapshot) {
    // Before the rest: a write's own compaction would come last.
    wal::GroupWrite write;
    write.group = group_;
    write.compact = ready.persist.snapshot;
    turn.writes.push_back(std::move(write));
  }
  if (!ready.persist.empty() || !ready.send_after_persist.empty()) {
    wal::GroupWrite write;
    write.group = group_;
    write.hard_state = ready.persist.hard_state;
    write.entries = std::move(ready.persist.entries);
    write.cold_to = core_->cold_to();
    if (!write.empty()) turn.writes.push_back(std::move(write));
    turn.durable.push_back(DurableGroup{this, ready.persist.position,
                                        std::move(ready.send_after_persist),
                                        false, std::move(log_hold_)});
  }
  for (raft::Entry& entry : ready.committed) {
    if (unapplied_.empty()) unapplied_bytes_ = 0;
    unapplied_bytes_ += entry.data->size();
    unapplied_.push_back(std::move(entry));
  }
  if (!ready.committed.empty()) {
    writes_.OnCommitted(unapplied_.back().index, turn);
  }
  reads_.OnReady(ready, turn);
  for (const raft::Forgetful& member : ready.forgetful) {
    // It is found again with every heartbeat until its snapshot is installed.
    const std::pair found(member.peer, member.index);
    if (std::exchange(last_forgetful_, found) == found) continue;
    LogWarn(EventType::kStorage, group_, ": ", member.peer,
            " had acknowledged entry ", member.index.value(),
            " but no longer has it: its disk lost data or was restored from an "
            "older copy");
  }
  for (const raft::LogFetch& fetch : ready.fetch) {
    turn.fetches.push_back(FetchRequest{group_, fetch});
  }
}

void Replica::OnSoftState(const raft::SoftState& soft, Turn& turn) {
  const bool led = soft_.role == raft::Role::kLeader;
  if (soft.role == raft::Role::kCandidate &&
      soft_.role != raft::Role::kCandidate) {
    ++elections_started_;
  }
  const bool leads = soft.role == raft::Role::kLeader;
  if (leads && !led) {
    ++elections_won_;
    giving_way_.End();
    writes_.OnElected();
  }
  if (led && (!leads || soft.term != soft_.term)) {
    writes_.OnDeposed(turn);
    for (const auto& task : tasks_) task->OnRoleChanged(/*leads=*/false);
  }
  if (leads && (!led || soft.term != soft_.term)) {
    for (const auto& task : tasks_) task->OnRoleChanged(/*leads=*/true);
  }
  soft_ = soft;
}

void Replica::CheckTransfer() {
  if (!transfer_done_) return;
  const bool leads = core_->IsLeader();
  if (leads && core_->transferring()) return;
  if (leads) {
    std::exchange(transfer_done_, nullptr)(absl::AbortedError(
        absl::StrCat("the leadership transfer of group ", group_.value(),
                     " timed out; the leader is unchanged")));
  } else if (core_->leader()) {
    std::exchange(transfer_done_, nullptr)(core_->leader());
  } else if (transfer_ticks_ >= 2 * options_.raft.election_timeout_ticks) {
    // It left here and arrived nowhere: the others are gone, perhaps.
    std::exchange(transfer_done_, nullptr)(absl::AbortedError(
        absl::StrCat("group ", group_.value(), " has no known leader")));
  }
}

ReplicaStats Replica::Stats() const {
  ReplicaStats stats;
  stats.group = group_;
  stats.core = core_->Status();
  stats.log_entries =
      stats.core.last_index.value() + 1 - stats.core.first_index.value();
  stats.sessions = machine_->session_count();
  stats.pending_proposals = writes_.in_flight();
  stats.pending_reads = reads_.size();
  stats.elections_started = elections_started_;
  stats.elections_won = elections_won_;
  snapshots_->AddStats(&stats);
  if (stats.fault.empty() && EndsBefore(machine_->applied(), lost_end_)) {
    stats.fault =
        "this replica is being rebuilt from the others; if the store was "
        "corrupt, "
        "keep the directory `damaged` until the rebuild is complete";
  }
  if (core_->IsLeader()) {
    stats.keeper = keeper_.status();
    stats.overload =
        writes_.backlog().Overload(context_.clock->MonotonicNanos());
    if (group_ == kv::kDirectoryGroup) stats.planner = planner_.status();
  }
  for (const auto& task : tasks_) task->AddStats(&stats);
  stats.resting = Rests();
  stats.catching_up = core_->IsLeader() ? !context_.Ready()
                                        : had_data_ && !stats.core.has_counted;
  return stats;
}

}  // namespace kv739::server

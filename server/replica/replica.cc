#include "server/replica/replica.h"

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "raft/planted.h"
#include "raft/probe.h"
#include "server/log/logging.h"
#include "server/replica/snapshot/snapshot_replica.h"
#include "server/replica/task_table.h"
#include "server/replica/transaction/transaction_task.h"

namespace kv739::server {

Replica::Replica(const HostOptions& options, HostedReplica hosted,
                 MapHolder* maps, raft::Random* random, Clock* clock,
                 LoopContext* loop)
    : options_(options),
      group_(hosted.group),
      maps_(maps),
      random_(random),
      clock_(clock),
      loop_(loop),
      machine_(std::move(hosted.machine)),
      group_clock_(machine_->clock(), clock->MonotonicNanos()),
      keeper_(options.keeper),
      planner_(options.planner),
      gathered_(options.gather_from),
      lost_end_(hosted.lost_end) {
  versions_.Observe(machine_->last_version());
  TellDirectory();
}

absl::StatusOr<std::unique_ptr<Replica>> Replica::Create(
    const HostOptions& options, HostedReplica hosted, MapHolder* maps,
    raft::Random* random, Clock* clock, LoopContext* loop) {
  raft::Options raft_options = options.raft;
  raft_options.self = options.self;
  auto core = raft::Core::Create(raft_options, std::move(hosted.state), random);
  if (!core.ok()) return core.status();
  std::unique_ptr<Replica> replica(
      new Replica(options, std::move(hosted), maps, random, clock, loop));
  replica->core_ = *std::move(core);
  replica->snapshots_ =
      std::make_unique<ReplicaSnapshots>(loop->snapshots, replica.get());
  for (const TaskType* type : TaskTypes()) {
    replica->tasks_.push_back(type->create(TaskContext(replica.get())));
  }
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

void Replica::ReleaseHeldWrites(bool all) {
  // A released write may make another task an interceptor.
  for (ReplicaTask* task : std::vector(interceptors_)) {
    if (!task->ReleaseWrites(all)) std::erase(interceptors_, task);
  }
}

// ---- inputs ----

void Replica::Request(Operation&& operation, Turn& turn) {
  // The leader's answer is new enough for any session.
  if (operation.at_least && !HasReached(operation)) operation.stale = false;
  if (vacant() || snapshots_->out_of_service()) {
    const bool away = core_->leader() && !core_->IsLeader();
    if (away && !operation.stale) {
      turn.Answer(operation, NotLeader(operation));
    } else {
      Refuse(operation, kv::Code::kUnavailable,
             vacant() ? "this replica is waiting for its first snapshot"
                      : snapshots_->fault(),
             turn);
    }
    return;
  }
  if (!core_->IsLeader() && !operation.stale) {
    turn.Answer(operation, NotLeader(operation));
    return;
  }
  if (Stuck() && !operation.stale) {
    Refuse(operation, kv::Code::kUnavailable, snapshots_->fault(), turn);
    return;
  }
  if (RefuseIfOutdated(operation, turn)) return;
  if (KV739_PLANTED(R1_scan_not_confirmed) && operation.IsScan()) {
    operation.stale = true;
  }
  if (operation.IsRead()) return RequestRead(std::move(operation), turn);
  if (operation.row().role == Role::kReader || operation.IsForGroup()) {
    operation.Enter(Phase::kTransaction, turn.now_nanos);
    return TaskFor(operation).OnRequest(std::move(operation));
  }
  // It would take the key for its own.
  if (operation.by_session && machine_->slots() == nullptr) {
    Refuse(operation, kv::Code::kUnavailable,
           "the group does not know its slots yet", turn);
    return;
  }
  if (apply_stalled_ ||
      pending_.size() + requested_writes_.size() + first_sessions_.size() >=
          options_.max_pending_proposals) {
    Refuse(operation, kv::Code::kOverloaded,
           apply_stalled_
               ? "the store must flush data first"
               : absl::StrCat("more than ", options_.max_pending_proposals,
                              " writes are queued in this group"),
           turn);
    return;
  }
  if (operation.action == kv::Action::kOpenSession && HoldsFirstSession()) {
    first_sessions_.push_back(std::move(operation));
    return;
  }
  if (expiry_overloaded_ && operation.options.Has(kv::Option::kTtl) &&
      operation.action != kv::Action::kTouch) {
    return Refuse(operation, kv::Code::kOverloaded, kExpiryBacklog, turn);
  }
  if (write_check_ != nullptr) {
    if (std::optional<kv::Result> rejection =
            write_check_->CheckWrite(operation)) {
      return Refuse(operation, rejection->code, std::move(rejection->message),
                    turn);
    }
  }
  for (ReplicaTask* task : interceptors_) {
    if (task->HoldWrite(&operation)) return;
  }
  Admit(std::move(operation));
}

// A transaction's writes have their versions from its Prepare on.
bool Replica::HasReached(const Operation& get) const {
  const kv::Intents& intents = machine_->transactions().intents();
  return machine_->last_version() >= *get.at_least &&
         (intents.empty() || !intents.Blocks({get.key}) ||
          KV739_PLANTED(F1_session_read_passes_intent));
}

bool Replica::RefuseIfOutdated(Operation& operation, Turn& turn) const {
  if (operation.map_epoch >= map_floor_) [[likely]] {
    return false;
  }
  Refuse(operation, kv::Code::kUnavailable,
         "the server had not yet learned of a restore when the request came",
         turn);
  return true;
}

void Replica::RefuseOutdated(std::vector<Operation>* operations,
                             Turn& turn) const {
  if (map_floor_ == 0) return;
  std::erase_if(*operations, [&](Operation& operation) {
    return RefuseIfOutdated(operation, turn);
  });
}

ReplicaTask& Replica::TaskFor(const Operation& request) {
  const auto types = TaskTypes();
  return task(*absl::c_find_if(types, [&request](const TaskType* type) {
    return type->kind == request.row().kind;
  }));
}

void Replica::Admit(Operation&& write) {
  Turn& turn = loop_->turn();
  large_writes_.CountWrite(write, turn.now_nanos);
  if (LargeWrites::BytesOf(write) > 0) {
    if (large_writes_.waiting_bytes() >= options_.raft.max_uncommitted_bytes) {
      KV739_PROBE(server_rejects_a_large_write);
      return Refuse(
          write, kv::Code::kOverloaded,
          absl::StrCat("more than ", options_.raft.max_uncommitted_bytes,
                       " bytes of large values are queued in this "
                       "group; retry later"),
          turn);
    }
    write.Enter(Phase::kQueue, turn.now_nanos);
    return large_writes_.Add(std::move(write));
  }
  if (!write.IsTransaction()) return Enqueue(std::move(write));
  write.Enter(Phase::kTransaction, turn.now_nanos);
  TaskFor(write).OnRequest(std::move(write));
}

void Replica::Enqueue(Operation&& write) {
  if (write.level() >= kv::kDataModelLevel) timed_writes_wait_ = true;
  write.Enter(Phase::kQueue, loop_->turn().now_nanos);
  requested_writes_.Add(std::move(write));
}

bool Replica::ReleaseLargeWrites(bool all, Turn& turn) {
  if (large_writes_.idle()) return false;
  if (KV739_PLANTED(V1_leader_proposes_all_large_writes)) all = true;
  const size_t before = requested_writes_.size();
  const uint64_t window =
      large_writes_.Window(std::min(options_.raft.max_inflight_bytes,
                                    options_.raft.max_uncommitted_bytes),
                           turn.now_nanos);
  large_writes_.ReleaseUpTo(all ? UINT64_MAX : window,
                            requested_writes_.waiting(),
                            [&](Operation&& write) {
                              if (turn.RefuseIfLate(write)) return false;
                              Enqueue(std::move(write));
                              return true;
                            });
  return requested_writes_.size() > before;
}

void Replica::Blocked(Operation request) {
  // Only the leader can tell a session whether a key has expired.
  if (request.at_least && std::exchange(request.stale, false)) {
    return Request(std::move(request), loop_->turn());
  }
  request.Enter(Phase::kLock, loop_->turn().now_nanos);
  task(&kTransactionTask).OnBlocked(std::move(request));
}

// The state may know of the level before this node's map does.
bool Replica::SessionsHaveOwners() const {
  return SessionNumbers::AreRandom(machine_->last_session_number()) ||
         maps_->Get()->feature_level >= kv::kGenerationLevel;
}

bool Replica::HoldsFirstSession() const {
  return core_->IsLeader() && machine_->last_session_number() == 0 &&
         ticks_ - leads_since_ < options_.first_session_wait_ticks &&
         !SessionsHaveOwners();
}

void Replica::ReleaseFirstSessions(Turn& turn) {
  if (first_sessions_.empty() || HoldsFirstSession()) return;
  for (Operation& operation : std::exchange(first_sessions_, {})) {
    Request(std::move(operation), turn);
  }
}

void Replica::RequestRead(Operation&& read, Turn& turn) {
  if (readable_.size() >= options_.raft.max_pending_reads) {
    Refuse(read, kv::Code::kOverloaded,
           absl::StrCat("more than ", options_.raft.max_pending_reads,
                        " reads are queued in this group"),
           turn);
  } else if (read.stale) {
    readable_.Add(std::move(read));
  } else {
    read.Enter(Phase::kConfirmation, turn.now_nanos);
    requested_reads_.Add(std::move(read));
  }
}

void Replica::Persisted(const raft::PersistedPosition& position) {
  snapshots_->OnPersisted();
  core_->Persisted(position);
  if (pending_.empty()) return;
  // A majority of other servers may have been faster.
  synced_to_ = std::max(synced_to_, committed_to_);
  EnterPhase(Phase::kReplication, position.last.index, &synced_to_,
             loop_->turn().now_nanos);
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
       (apply_stalled_ &&
        unapplied_bytes_ > options_.raft.max_uncommitted_bytes))) {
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
    if (peer.learner || !peer.recently_active || !suits(peer.id)) continue;
    if (best == nullptr || peer.match > best->match) best = &peer;
  }
  if (best != nullptr) core_->TransferLeadership(best->id).IgnoreError();
}

void Replica::Tick(uint64_t now_nanos, uint64_t now, const NodePulse& nodes) {
  core_->SetTime(now_nanos);
  ticks_ += ticked_at_ == 0 ? 1 : now - ticked_at_;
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
  for (const auto& task : tasks_) task->Tick();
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
  const bool requests = own_->has_results() || !requested_writes_.empty() ||
                        !requested_reads_.empty() || !pending_.empty() ||
                        !unconfirmed_.empty() || !confirmed_.empty() ||
                        !readable_.empty() || !first_sessions_.empty() ||
                        !interceptors_.empty() || !large_writes_.idle();
  const bool tasks = absl::c_any_of(
      tasks_, [](const auto& task) { return task->awake() || task->Busy(); });
  if (requests || tasks || !unapplied_.empty() || transfer_done_ ||
      !snapshots_->HasNoDuties()) {
    return false;
  }
  if (!core_->IsLeader()) return true;
  const bool bootstrapped =
      group_ != kv::kDirectoryGroup || machine_->directory() != nullptr;
  return bootstrapped && keeper_.status().state == KeeperState::kSettled;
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
  ReleaseHeldWrites(/*all=*/true);
  for (const auto& task : tasks_) task->Stop();
  ReleaseLargeWrites(/*all=*/true, turn);
  RefuseAll(requested_writes_.Take(), "the server is stopping", turn);
  RefuseAll(std::exchange(first_sessions_, {}), "the server is stopping", turn);
  RefuseAll(readable_.Take(), "the server is stopping", turn);
  RefuseReads("the server is stopping", turn);
  FailPending(turn);
  while (own_->has_results()) own_->RunCallbacks();
  if (transfer_done_) {
    std::exchange(transfer_done_,
                  nullptr)(absl::UnavailableError("the server is stopping"));
  }
}

// ---- a turn ----

absl::Status Replica::Finish(Turn& turn) {
  // The requests of this turn came before this moment.
  core_->SetTime(turn.now_nanos);
  tasks_requested_ = task_yielded_ = false;
  ReleaseFirstSessions(turn);
  if (!interceptors_.empty()) ReleaseHeldWrites(!core_->IsLeader());
  ReleaseLargeWrites(!core_->IsLeader(), turn);
  ProposeRequested(turn);
  StartReads(turn);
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
    ConfirmReads(turn);
    RunTasks();
    const bool released = ReleaseLargeWrites(!core_->IsLeader(), turn);
    if (std::exchange(tasks_requested_, false) || released) {
      ProposeRequested(turn);
      StartReads(turn);
    }
  } while (core_->HasReady() || own_->has_results());
  if (!apply_behind_) behind_ticks_ = 0;
  ReleaseReads(turn);
  CheckTransfer();
  const uint64_t held_back_until = core_->HeldBackUntil();
  if (held_back_until > 0) turn.WakeAt(held_back_until);
  return absl::OkStatus();
}

void Replica::RunTasks() {
  own_->RunCallbacks();
  if (paused_by_ != nullptr) paused_by_->Wake();
  if (write_check_ != nullptr) write_check_->Wake();
  if (machine_->clock().set_at &&
      std::exchange(tasks_saw_, core_->applied()) != core_->applied()) {
    for (const auto& task : tasks_) task->OnProgress();
  }
  for (const auto& task : tasks_) task->AdvanceIfAwake();
}

kv::Millis Replica::Now(uint64_t now_nanos) const {
  if (KV739_PLANTED(T2_wall_clock)) return clock_->WallMillis();
  return group_clock_.Now(now_nanos);
}

void Replica::UpdateClock(Turn& turn) {
  group_clock_.Observe(machine_->clock(), turn.now_nanos,
                       Ready() && !KV739_PLANTED(T2_clock_set_at_every_entry));
  if (Ready() || !core_->IsLeader() ||
      (machine_->applied().term != core_->term() &&
       !KV739_PLANTED(T2_clock_set_before_the_log_is_applied))) {
    return;
  }
  ready_in_ = core_->term();
  next_expiry_ = last_stamped_ = 0;
  tasks_requested_ = true;  // writes may have waited for this
}

// A write decides by the state's clock whether its key has expired.
bool Replica::NeedsTick(const Operation& first, kv::Millis now) const {
  // A write may follow a cutover that is not applied yet, and next_expiry_ does
  // not know of the slots that arrive with it.
  const std::shared_ptr<const kv::SlotTable> slots = machine_->slots();
  const bool importing = slots != nullptr && !slots->imports.empty();
  const bool may_be_due =
      core_->applied() < expiry_proposed_at_ ||
      (machine_->clock().has_expiries && (importing || next_expiry_ < now));
  return may_be_due && Ready() && now > last_stamped_ &&
         first.level() < kv::kDataModelLevel;
}

bool Replica::MayGather(Turn& turn) {
  if (!core_->IsLeader()) return false;
  if (requested_writes_.size() > kMaxGathered) return false;
  uint64_t bytes = 0;
  for (const Operation& operation : requested_writes_.waiting()) {
    bytes += operation.value.size();
  }
  if (bytes > kMaxGatheredBytes) return false;
  if (turn.log_busy) return true;
  if (!turn.may_wait || options_.gather_from == 0 ||
      !gathered_.Waits(requested_writes_.size(), pending_.size(),
                       turn.now_nanos)) {
    return false;
  }
  turn.WakeAt(gathered_.wait_ends());
  return true;
}

std::vector<Operation> Replica::TakeFinishes() {
  return requested_writes_.TakeIf([](const Operation& write) {
    return write.action == kv::Action::kControl &&
           kv::IsEncodedFinish(write.value);
  });
}

absl::StatusOr<raft::LogPosition> Replica::ProposeWrites(
    const std::vector<Operation>& writes, bool reads_for_all, kv::Millis now) {
  std::vector<kv::Command> commands;
  commands.reserve(writes.size());
  const uint64_t wall = clock_->WallMillis();
  const bool owners = SessionsHaveOwners();
  for (const Operation& operation : writes) {
    kv::Command& command =
        commands.emplace_back(kv::CommandOf(operation, versions_.Next(wall)));
    if (kv::IsTimed(command.op)) [[unlikely]] {
      command.now = now;
      command.weight = operation.weight;
      if (operation.sets_expiry || operation.options.Has(kv::Option::kTtl)) {
        expiry_proposed_at_ = core_->last_index() + commands.size();
      }
    }
    if (!owners) continue;
    if (command.op == kv::Op::kOpenSession) {
      command.caller = operation.session_caller;
      command.sessions_from = session_numbers_.From(
          core_->term(), machine_->last_session_number(), random_);
    } else if (kv::TakesSession(command.op) && command.session != 0) {
      command.caller = operation.session_caller;
    }
  }
  const auto end = [this] {
    return raft::LogPosition{core_->term(), core_->last_index()};
  };
  std::vector<kv::Value> attached;
  if (reads_for_all) {
    attached = old_values_.Attach(*machine_, end(), absl::MakeSpan(commands));
  }
  std::vector<raft::Payload> payloads;
  payloads.reserve(commands.size());
  for (const kv::Command& command : commands) {
    payloads.push_back(raft::MakePayload(kv::EncodeCommand(command)));
  }
  auto position = core_->Propose(std::move(payloads));
  if (position.ok() && kv::IsTimed(commands.front().op)) last_stamped_ = now;
  if (reads_for_all && position.ok()) old_values_.Proposed(end());
  return position;
}

// While the log is busy, requests wait for those that come meanwhile: one
// message to each follower, one log write there and one here serve them all.
// They would have had to wait for the log anyway. And while many are in flight
// a batch waits to be worth its while.
void Replica::ProposeRequested(Turn& turn) {
  if (requested_writes_.empty()) return;
  const bool paused = paused_by_ != nullptr && core_->IsLeader() &&
                      (turn.now_nanos < pause_ends_nanos_ ||
                       KV739_PLANTED(B4_pause_never_ends));
  if (paused) NoteWait(Phase::kBackup, turn.now_nanos);
  if (!paused && MayGather(turn)) {
    if (turn.log_busy) NoteWait(Phase::kDisk, turn.now_nanos);
    return;
  }
  const bool timed = timed_writes_wait_ || machine_->clock().has_expiries ||
                     core_->applied() < expiry_proposed_at_;
  if (timed && core_->IsLeader() && !Ready()) return;
  const bool reads_for_all = turn.reads_go_to_files && core_->IsLeader() &&
                             maps_->Get()->feature_level >= 1;
  std::vector<Operation> writes =
      paused
          ? TakeFinishes()
          : requested_writes_.Take(reads_for_all ? turn.keys_each : SIZE_MAX);
  if (paused) [[unlikely]] {
    if (!requested_writes_.empty() && !KV739_PLANTED(B4_pause_never_ends)) {
      turn.WakeAt(pause_ends_nanos_);
    }
    if (writes.empty()) return;
  } else if (paused_by_ != nullptr) [[unlikely]] {
    std::exchange(paused_by_, nullptr)->Wake();
  }
  if (!paused && !requested_writes_.empty()) {
    turn.cut_short = true;
    std::erase_if(writes,
                  [&](Operation& write) { return turn.RefuseIfLate(write); });
    if (writes.empty()) return;
  }
  RefuseOutdated(&writes, turn);
  if (writes.empty()) return;
  timed_writes_wait_ = timed_writes_wait_ && !requested_writes_.empty();
  const kv::Millis now = timed ? Now(clock_->MonotonicNanos()) : 0;
  if (timed && NeedsTick(writes.front(), now)) {
    KV739_PROBE(server_ticks_before_a_write);
    Operation& tick = *writes.emplace(writes.begin());
    tick.action = kv::Action::kControl;
    tick.value = kv::EncodeControl(kv::Tick());
    own_->Adopt(&tick, nullptr);
  }
  turn.stats->proposals_per_turn.Observe(writes.size());
  const auto position = ProposeWrites(writes, reads_for_all, now);
  if (!position.ok()) {
    const absl::Status& status = position.status();
    const kv::Code code = absl::IsResourceExhausted(status)
                              ? kv::Code::kOverloaded
                              : kv::Code::kUnavailable;
    for (Operation& operation : writes) {
      turn.Answer(operation, absl::IsFailedPrecondition(status)
                                 ? NotLeader(operation)
                                 : Refusal(operation, code,
                                           std::string(status.message())));
    }
    return;
  }
  raft::LogPosition at = *position;
  for (Operation& operation : writes) {
    operation.Enter(wait_, wait_since_nanos_);
    operation.Enter(Phase::kDisk, turn.now_nanos);
    const uint32_t paced_bytes = LargeWrites::BytesOf(operation);
    large_writes_.Proposed(paced_bytes);
    pending_.push_back(Pending{
        at, kv::Label::Of(operation), operation.tag, operation.start_nanos,
        operation.deadline_nanos, operation.session != 0, paced_bytes,
        std::move(operation.sink), std::move(operation.key),
        static_cast<uint32_t>(operation.value.size()), operation.timeline});
    ++at.index;
  }
  if (requested_writes_.empty()) NoteWait(Phase::kQueue, turn.now_nanos);
  gathered_.Proposed(writes.size(), turn.now_nanos);
}

void Replica::StartReads(Turn& turn) {
  if (requested_reads_.empty()) return;
  // All reads of a turn share one id: they began before its round does.
  const raft::ReadId id = next_read_++;
  turn.stats->reads_per_round.Observe(requested_reads_.size());
  unconfirmed_.emplace(id, requested_reads_.Take());
  core_->ReadIndex(id);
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
                                        std::move(ready.send_after_persist)});
  }
  for (raft::Entry& entry : ready.committed) {
    if (unapplied_.empty()) unapplied_bytes_ = 0;
    unapplied_bytes_ += entry.data->size();
    unapplied_.push_back(std::move(entry));
  }
  if (!ready.committed.empty()) {
    EnterPhase(Phase::kApply, unapplied_.back().index, &committed_to_,
               turn.now_nanos);
  }
  for (const raft::ReadReady& read : ready.reads) {
    auto it = unconfirmed_.find(read.id);
    if (it == unconfirmed_.end()) continue;
    for (Operation& operation : it->second) {
      operation.Enter(Phase::kApply, turn.now_nanos);
    }
    confirmed_.emplace_back(read.index, std::move(it->second));
    unconfirmed_.erase(it);
  }
  for (raft::ReadId id : ready.failed_reads) {
    auto it = unconfirmed_.find(id);
    if (it == unconfirmed_.end()) continue;
    for (Operation& operation : it->second) {
      turn.Answer(operation, NotLeader(operation));
    }
    unconfirmed_.erase(it);
  }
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
    leads_since_ = ticks_;
    versions_.Observe(machine_->last_version());
  }
  // Another leader, or this one again in a later term, decides what becomes
  // of the writes under way; their clients ask again under their sessions.
  if (led && (!leads || soft.term != soft_.term)) {
    FailPending(turn);
    gathered_.Reset();
    wait_ = Phase::kQueue;
    synced_to_ = committed_to_ = {};
    expiry_proposed_at_ = {};
    for (const auto& task : tasks_) task->OnRoleChanged(/*leads=*/false);
  }
  if (leads && (!led || soft.term != soft_.term)) {
    for (const auto& task : tasks_) task->OnRoleChanged(/*leads=*/true);
  }
  soft_ = soft;
}

// A get that finds no intent now may read any later state: its value was then
// the current one at some moment in between.
void Replica::ConfirmReads(Turn& turn) {
  const raft::Index applied = core_->applied();
  while (!confirmed_.empty() && (confirmed_.front().first <= applied ||
                                 KV739_PLANTED(R5_read_before_it_is_applied))) {
    std::vector<Operation> reads = std::move(confirmed_.front().second);
    confirmed_.pop_front();
    const kv::Intents& intents = machine_->transactions().intents();
    std::erase_if(reads, [&](Operation& read) {
      if (read.IsOwn()) {
        turn.Answer(read, {});
        return true;
      }
      read.Enter(Phase::kQueue, turn.now_nanos);
      if (intents.empty() || read.IsPaged() || !intents.Blocks({read.key})) {
        return false;
      }
      Blocked(std::move(read));
      return true;
    });
    readable_.Add(std::move(reads));
  }
}

void Replica::ReleaseReads(Turn& turn) {
  if (readable_.empty()) return;
  std::vector<Operation> reads = readable_.Take(turn.keys_each);
  RefuseOutdated(&reads, turn);
  ReadyReads& ready =
      turn.reads.emplace_back(ReadyReads{machine_, std::move(reads)});
  ready.reloads = machine_->reloads();
  if (machine_->clock().has_expiries) {
    ready.now = Now(turn.now_nanos);
    ready.slots = machine_->slots();
    ready.removals_pending = !Ready() || next_expiry_ <= machine_->clock().now;
  } else if (Ready() && !KV739_PLANTED(T8_scan_misses_the_first_expiry)) {
    // A scan reads a later state, which may have the group's first expiry.
    ready.now = Now(turn.now_nanos);
  }
  if (!readable_.empty()) turn.cut_short = true;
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
  stats.pending_proposals = pending_.size();
  stats.pending_reads = readable_.size();
  for (const auto& [id, reads] : unconfirmed_) {
    stats.pending_reads += reads.size();
  }
  for (const auto& [index, reads] : confirmed_) {
    stats.pending_reads += reads.size();
  }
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
    if (group_ == kv::kDirectoryGroup) stats.planner = planner_.status();
  }
  for (const auto& task : tasks_) task->AddStats(&stats);
  stats.resting = Rests();
  return stats;
}

}  // namespace kv739::server

#include "server/replica/write_queue.h"

#include <algorithm>

#include "absl/algorithm/container.h"
#include "absl/cleanup/cleanup.h"
#include "absl/container/inlined_vector.h"
#include "absl/strings/str_cat.h"
#include "kv/transaction/most_bytes.h"
#include "raft/planted.h"
#include "raft/probe.h"
#include "server/replica/loop_context.h"
#include "server/replica/replica_task.h"

namespace kv739::server {
namespace {

// More writes than this are worth a message and a log write of their own.
constexpr size_t kMaxGathered = 256;
constexpr uint64_t kMaxGatheredBytes = 256 << 10;

bool PassesPause(const Operation& write) {
  return write.action == kv::Action::kControl &&
         kv::IsEncodedFinish(write.value);
}

}  // namespace

// ---- on arrival ----

void WriteQueue::Add(Operation&& write, Turn& turn) {
  if (replica_.loop->retries.Join(&write, turn)) return;
  const size_t limit = replica_.options.max_pending_proposals;
  if (size() + starved_.size() >= limit) {
    return replica_.Refuse(
        write, kv::Code::kOverloaded,
        absl::StrCat("more than ", limit, " writes are queued in this group"),
        turn);
  }
  if (RefuseIfFull(write, turn)) return;
  const NodeConditions& conditions = *replica_.loop->conditions;
  if (conditions.AnyHasBacklog() && BacklogPace::Concerns(write) &&
      absl::c_any_of(
          replica_.machine->configuration().voters,
          [&](raft::NodeId voter) { return conditions.HasBacklog(voter); }) &&
      !replica_.loop->backlog_pace.Admits(write, turn.now_nanos)) {
    return RejectForStore(write, BacklogPace::kSlowed, turn);
  }
  if (expiry_.Rejects(write)) {
    return replica_.Refuse(write, kv::Code::kOverloaded, ExpiryGate::kBacklog,
                           turn);
  }
  for (WriteGate* gate : gates_) {
    if (gate->Intercept(&write)) return;
  }
  Admit(std::move(write));
}

void WriteQueue::RejectForStore(Operation& write, std::string why, Turn& turn) {
  backlog_.NoteSlowStore(turn);
  replica_.Refuse(write, kv::Code::kOverloaded, std::move(why), turn);
}

void WriteQueue::AddGate(WriteGate* gate) {
  replica_.loop->CheckOwner();
  if (absl::c_linear_search(gates_, gate)) return;
  gates_.insert(gate->MayHold() ? gates_.end() : gates_.begin(), gate);
}

void WriteQueue::ReleaseHeld(bool all) {
  // A released write may add another gate.
  for (WriteGate* gate :
       absl::InlinedVector<WriteGate*, 4>(gates_.begin(), gates_.end())) {
    if (!gate->Release(all)) RemoveGate(gate);
  }
}

bool WriteQueue::RejectBatch(Operation* batch) {
  if (batch->in_doubt) return false;
  replica_.Refuse(*batch, kv::Code::kOverloaded,
                  "some writes of the batch must wait; send them one by one",
                  replica_.loop->turn());
  return true;
}

void WriteQueue::Readmit(Operation write) {
  if (!replica_.loop->turn().RefuseIfLate(write)) Admit(std::move(write));
}

bool WriteQueue::idle() const {
  return size() == 0 && backlog_.empty() && starved_.empty() &&
         absl::c_none_of(gates_,
                         [](const WriteGate* gate) { return gate->MayHold(); });
}

void WriteQueue::Admit(Operation&& write) {
  Turn& turn = replica_.loop->turn();
  backlog_.Count(write, turn);
  if (!write.IsTransaction()) return Pace(std::move(write));
  // Before any work is spent on it. A holder has done most of its work.
  if (write.reserve() == kv::Extension::Reserve::kNo &&
      backlog_.RejectIfFull(write, turn)) {
    return;
  }
  write.Enter(Phase::kTransaction, turn.now_nanos);
  replica_.transactions->OnRequest(std::move(write));
}

// Admin calls never wait, and neither does what settles a Redis batch.
void WriteQueue::Pace(Operation&& write) {
  const bool waits = (write.IsWrite() && !write.IsRedisBatch()) ||
                     write.action == kv::Action::kOpenSession;
  if (waits && backlog_.Hold(&write, replica_.loop->turn())) return;
  Enqueue(std::move(write));
}

void WriteQueue::Enqueue(Operation&& write) {
  Turn& turn = replica_.loop->turn();
  write.Enter(Phase::kQueue, turn.now_nanos);
  if (HoldSpace(write, turn)) Request(std::move(write));
}

void WriteQueue::Request(Operation&& write) {
  if (write.IsTimed()) timed_writes_wait_ = true;
  ++enqueued_;
  if (write.share.cost == 0) write.share.cost = kv::Pacer::ShareOf(write).cost;
  backlog_.Start(write.share, replica_.loop->turn());
  requested_.Add(std::move(write));
}

void WriteQueue::ReleaseBacklog(bool all, Turn& turn) {
  const uint64_t outdated = starved_bytes_;
  const uint64_t& starved = KV739_PLANTED(V1_waiting_writes_pass_the_window)
                                ? outdated
                                : starved_bytes_;
  backlog_.Release(all, starved, turn,
                   [this](Operation&& write) { Enqueue(std::move(write)); });
}

// ---- before proposing ----

bool WriteQueue::MayGather(Turn& turn) {
  if (!replica_.core->IsLeader()) return false;
  if (requested_.size() > kMaxGathered) return false;
  uint64_t bytes = 0;
  for (const Operation& operation : requested_.waiting()) {
    bytes += operation.payload().size();
  }
  if (bytes > kMaxGatheredBytes) return false;
  if (turn.log_busy) return true;
  if (!turn.may_wait || turn.proposes) return false;
  CountForGathering();
  WriteGathering& gathering = replica_.loop->gathering;
  turn.proposes = !gathering.Waits(turn.now_nanos);
  if (!turn.proposes) turn.WakeAt(gathering.wait_ends());
  return !turn.proposes;
}

absl::StatusOr<raft::LogPosition> WriteQueue::ProposeWrites(
    const std::vector<Operation>& writes, bool reads_for_all, kv::Millis now) {
  std::vector<kv::Command> commands;
  commands.reserve(writes.size());
  const uint64_t wall = replica_.clock->WallMillis();
  for (const Operation& operation : writes) {
    kv::Command& command =
        commands.emplace_back(kv::CommandOf(operation, versions_.Next(wall)));
    command.joins_hashes = operation.IsOwn() ? operation.joins_hashes
                                             : operation.extension == nullptr &&
                                                   kv::TakesSession(command.op);
    if (command.joins_hashes) command.takes = operation.takes;
    if (kv::IsTimed(command.op)) [[unlikely]] {
      command.now = now;
      command.weight = operation.weight;
      if (operation.sets_expiry || operation.options.Has(kv::Option::kTtl)) {
        expiry_.Expect(replica_.core->last_index() + commands.size());
      }
    }
    if (command.op == kv::Op::kOpenSession) {
      command.caller = operation.session_caller;
      command.sessions_from = session_numbers_.From(
          replica_.core->term(), replica_.machine->last_session_number(),
          replica_.random);
    } else if (kv::TakesSession(command.op) && command.session != 0) {
      command.caller = operation.session_caller;
    }
  }
  const auto end = [this] {
    return raft::LogPosition{replica_.core->term(),
                             replica_.core->last_index()};
  };
  std::vector<kv::Value> attached;
  if (reads_for_all) {
    attached =
        old_values_.Attach(*replica_.machine, end(), absl::MakeSpan(commands));
  }
  std::vector<raft::Payload> payloads;
  payloads.reserve(commands.size());
  for (const kv::Command& command : commands) {
    payloads.push_back(raft::MakePayload(kv::EncodeCommand(command)));
  }
  auto position = replica_.core->Propose(std::move(payloads));
  if (position.ok() && kv::IsTimed(commands.front().op)) expiry_.OnStamped(now);
  if (reads_for_all && position.ok()) old_values_.Proposed(end());
  return position;
}

// While the log is busy, requests wait for those that come meanwhile: one
// message to each follower, one log write there and one here serve them all.
// They would have had to wait for the log anyway. And while many are in flight
// a batch waits to be worth its while.
void WriteQueue::Propose(Turn& turn) {
  if (requested_.empty()) return;
  const bool paused = pause_ends_nanos_ && replica_.core->IsLeader() &&
                      (turn.now_nanos < *pause_ends_nanos_ ||
                       KV739_PLANTED(B4_pause_never_ends));
  if (paused) NoteWait(Phase::kBackup, turn.now_nanos);
  if (!paused && MayGather(turn)) {
    if (turn.log_busy) NoteWait(Phase::kDisk, turn.now_nanos);
    return;
  }
  const bool timed = timed_writes_wait_ || expiry_.AnyKeyMayExpire();
  if (timed && replica_.core->IsLeader() && !replica_.Ready()) return;
  const bool reads_for_all =
      turn.reads_go_to_files && replica_.core->IsLeader();
  std::vector<Operation> writes =
      paused ? requested_.TakeIf(PassesPause)
             : requested_.Take(reads_for_all ? turn.keys_each : SIZE_MAX);
  int64_t held = 0;
  for (const Operation& write : writes) {
    held += write.most_bytes;
    backlog_.End(write.share);  // it starts again if it is proposed
  }
  const absl::Cleanup settle = [&] { credit_.Settle(held); };
  if (paused) [[unlikely]] {
    if (!requested_.empty() && !KV739_PLANTED(B4_pause_never_ends)) {
      turn.WakeAt(*pause_ends_nanos_);
    }
    if (writes.empty()) return;
  } else {
    pause_ends_nanos_.reset();
  }
  if (!paused && !requested_.empty()) {
    turn.cut_short = true;
    std::erase_if(writes,
                  [&](Operation& write) { return turn.RefuseIfLate(write); });
    if (writes.empty()) return;
  }
  replica_.RefuseOutdated(&writes, turn);
  if (writes.empty()) return;
  timed_writes_wait_ = timed_writes_wait_ && !requested_.empty();
  const kv::Millis now =
      timed ? replica_.Now(replica_.clock->MonotonicNanos()) : 0;
  if (timed && expiry_.NeedsTick(writes.front(), now)) {
    KV739_PROBE(server_ticks_before_a_write);
    Operation& tick = *writes.emplace(writes.begin());
    tick.action = kv::Action::kControl;
    tick.value = kv::EncodeControl(kv::Tick());
    replica_.own->Adopt(&tick, nullptr);
  }
  turn.stats->proposals_per_turn.Observe(writes.size());
  const auto position = ProposeWrites(writes, reads_for_all, now);
  if (!position.ok()) {
    const absl::Status& status = position.status();
    const kv::Code code = absl::IsResourceExhausted(status)
                              ? kv::Code::kOverloaded
                              : kv::Code::kUnavailable;
    for (Operation& operation : writes) {
      turn.Answer(operation,
                  absl::IsFailedPrecondition(status)
                      ? replica_.NotLeader(operation)
                      : replica_.Refusal(operation, code,
                                         std::string(status.message())));
    }
    return;
  }
  raft::LogPosition at = *position;
  for (Operation& operation : writes) {
    operation.Enter(wait_, wait_since_nanos_);
    operation.Enter(Phase::kDisk, turn.now_nanos);
    backlog_.Start(operation.share, turn);
    if (!operation.IsOwn()) {
      replica_.loop->written_keys += operation.weight;
      replica_.loop->written_bytes += operation.payload().size();
    }
    in_flight_.push_back(InFlight{
        at, kv::Label::Of(operation), operation.tag, operation.start_nanos,
        operation.deadline_nanos, operation.map_epoch, operation.session,
        operation.sequence, operation.retries, operation.extension != nullptr,
        operation.adds_data, operation.share, operation.charge,
        std::move(operation.sink), std::move(operation.key),
        static_cast<uint32_t>(operation.payload().size()), operation.timeline});
    ++at.index;
  }
  in_flight_.back().mark = backlog_.Begin();
  if (requested_.empty()) NoteWait(Phase::kQueue, turn.now_nanos);
  replica_.loop->gathering.Proposed(writes.size(), turn.now_nanos);
}

absl::StatusOr<raft::LogPosition> WriteQueue::ProposeNow(kv::Command command) {
  replica_.loop->CheckOwner();
  command.stamp = versions_.Next(replica_.clock->WallMillis());
  if (kv::IsTimed(command.op)) {
    command.now = replica_.Now(replica_.loop->turn().now_nanos);
  }
  Operation entry;
  entry.most_bytes = static_cast<int64_t>(kv::MostBytes(command));
  if (entry.most_bytes > 0 &&
      credit_.TryHold(command, &entry) != GroupCredit::Verdict::kHeld) {
    return absl::ResourceExhaustedError("not enough disk space");
  }
  const absl::Cleanup settle = [&] { credit_.Settle(entry.most_bytes); };
  std::vector<raft::Payload> commands;
  commands.push_back(raft::MakePayload(kv::EncodeCommand(command)));
  return replica_.core->Propose(std::move(commands));
}

}  // namespace kv739::server

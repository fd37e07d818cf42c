#include "server/host/loop.h"

#include <algorithm>
#include <random>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "kv/cluster/zone_layout.h"
#include "kv/request/batch.h"
#include "raft/planted.h"
#include "server/log/logging.h"
#include "server/request/namespace_accounts.h"

namespace kv739::server {
namespace {

class SeededRandom : public raft::Random {
 public:
  explicit SeededRandom(uint64_t seed) : engine_(seed) {}
  uint64_t Next() override { return engine_(); }

 private:
  std::mt19937_64 engine_;
};

// How much an event counts against max_inbox_events.
uint64_t Weight(const InboxEvent& event) {
  if (const auto* operations = std::get_if<std::vector<Operation>>(&event)) {
    return operations->size();
  }
  if (const auto* peer = std::get_if<PeerEvent>(&event)) {
    return peer->messages.size();
  }
  return 0;
}

// A replica whose store was quarantined still has its term.
raft::Term HistoryOf(const Replica& replica) {
  return replica.vacant() ? replica.core().term()
                          : replica.machine().applied().term;
}

size_t KeysEach(size_t turn_keys, const Turn& turn) {
  const size_t all = turn.reads_go_to_files ? (turn_keys + 3) / 4 : turn_keys;
  // So many wait for the disk together: fewer would take no less time.
  const size_t least = std::min(all, kv::kMaxReadTogether);
  return std::max(all / turn.touched.size(), least);
}

bool HasSmall(const wal::GroupWrite& write) {
  return std::ranges::any_of(write.entries, [](const raft::Entry& entry) {
    return entry.kind == raft::EntryKind::kCommand && entry.data != nullptr &&
           entry.data->size() > 1 &&
           entry.data->size() < kv::kLargeValueBytes &&
           kv::TakesSession(static_cast<kv::Op>((*entry.data)[1]));
  });
}

}  // namespace

Loop::Loop(const HostOptions& options, const HostParts& parts,
           NodeConditions* conditions, ServerWrites* writes,
           const NodePulse* nodes, ServerHealth* health,
           DirectoryClient* directory, const RecoveryGuard* recovery,
           LocalSlots* local_slots, LeadTable* leads, uint64_t seed,
           SnapshotContext snapshots,
           std::function<void(raft::NodeId, NodeMessage)> send)
    : options_(options),
      parts_(parts),
      conditions_(conditions),
      nodes_(nodes),
      health_(health),
      local_slots_(local_slots),
      random_(std::make_unique<SeededRandom>(seed)),
      snapshots_(std::move(snapshots)),
      balance_(options.balance, options.self, random_.get(), leads),
      scans_(parts.engine, parts.clock) {
  context_.snapshots = &snapshots_;
  context_.directory = directory;
  context_.recovery = recovery;
  context_.conditions = conditions;
  context_.server_writes = writes;
  context_.gathering = WriteGathering(options.gather_from);
  context_.fetchers = parts.fetchers ? parts.fetchers : parts.readers;
  if (parts_.disk != nullptr) context_.space = parts_.disk;
  context_.send = std::move(send);
  snapshots_.options = &options_.snapshot;
  snapshots_.post = [this, gate = snapshots_.gate](raft::GroupId group,
                                                   ReplicaCall call) {
    if (!gate->Enter()) return;
    PostTo(group, std::move(call));
    gate->Leave();
  };
  snapshots_.remember_lost_log = parts_.remember_lost_log;
  snapshots_.discard = [this](raft::GroupId group, raft::LogPosition end) {
    Post([this, group, end](Turn& turn) { Discard(group, end, turn); });
  };
  if (!parts_.make_timer) return;
  timer_ = parts_.make_timer([this, gate = snapshots_.gate] {
    if (!gate->Enter()) return;
    Post(WaitEndsEvent{});
    gate->Leave();
  });
}

Loop::~Loop() = default;

absl::Status Loop::AddReplica(HostedReplica hosted) {
  const kv::GroupInfo* group = parts_.maps->Get()->FindGroup(hosted.group);
  const bool ours = group != nullptr && group->Concerns(options_.self);
  if (!ours && hosted.machine->applied().index == raft::Index()) {
    hard_states_[hosted.group] = hosted.state.hard_state;
    return absl::OkStatus();
  }
  return Insert(std::move(hosted));
}

Replica* Loop::Find(raft::GroupId group) {
  auto it = by_group_.find(group);
  return it == by_group_.end() ? nullptr : it->second;
}

// ---- the inbox ----

void Loop::Post(InboxEvent event) { PostFrom(std::move(event), false); }

void Loop::PostTo(raft::GroupId group, ReplicaCall call) {
  PostFrom(
      [this, group, call = std::move(call)](Turn& turn) mutable {
        Replica* replica = Find(group);
        if (replica == nullptr) return;
        std::move(call)(*replica, turn);
        replica->Touch(turn);
      },
      true);
}

void Loop::PostCall(TaskCall call) {
  Post([this, call = std::move(call)](Turn& turn) mutable {
    Replica* replica = Find(call.group);
    if (replica == nullptr) return call.run(nullptr);
    call.run(&replica->task(call.type));
    replica->Touch(turn);
  });
}

void Loop::PostFrom(InboxEvent event, bool on_log_thread) {
  const uint64_t weight = Weight(event);
  bool refused = false;
  {
    const std::lock_guard lock(inbox_mutex_);
    if (weight > 0 && inbox_weight_ + weight > options_.max_inbox_events &&
        inbox_weight_ > 0) {
      inbox_refused_ += weight;
      refused = true;
    } else {
      inbox_weight_ += weight;
      inbox_.push_back(std::move(event));
    }
  }
  if (!refused) {
    Run(on_log_thread);
    return;
  }
  auto* operations = std::get_if<std::vector<Operation>>(&event);
  if (operations == nullptr) return;  // Raft sends lost messages again
  for (Operation& operation : *operations) {
    kv::Result rejection = operation.Rejection(
        kv::Code::kOverloaded,
        absl::StrCat("more than ", options_.max_inbox_events,
                     " requests are queued in this server"));
    SettleCharge(operation.charge, rejection);
    operation.sink->Deliver(std::move(rejection));
  }
  for (Operation& operation : *operations) operation.sink->Flush();
}

bool Loop::TakeInbox(std::vector<InboxEvent>* events) {
  events->clear();
  const std::lock_guard lock(inbox_mutex_);
  if (inbox_.empty() ||
      context_.owner.load(std::memory_order_relaxed) != std::thread::id())
    return false;
  context_.owner.store(std::this_thread::get_id(), std::memory_order_relaxed);
  events->swap(inbox_);
  inbox_weight_ = 0;
  return true;
}

void Loop::GiveUp() {
  const std::lock_guard lock(inbox_mutex_);
  context_.current_turn = nullptr;
  context_.owner.store(std::thread::id(), std::memory_order_relaxed);
}

void Loop::Run(bool on_log_thread) {
  std::vector<InboxEvent> events;
  while (TakeInbox(&events)) {
    Turn turn;
    context_.current_turn = &turn;
    turn.stats = &stats_;
    turn.slow_log = parts_.slow_log;
    turn.load = &load_;
    turn.now_nanos = parts_.clock->MonotonicNanos();
    // Asked before the events: when it is busy now, its end is not among them,
    // unless HandleDurable() finds it there.
    turn.log_busy = LogBusy();
    turn.may_wait = timer_ != nullptr;
    turn.reads_go_to_files = parts_.engine->reads_go_to_files();
    turn.disk_low = context_.space->full();
    turn.clients_busy = client_load_.busy();
    for (InboxEvent& event : events) Handle(std::move(event), turn);
    FinishTurn(turn);
    SubmitLog(turn);  // first: the disk works while messages are sent
    SendMessages(turn);
    SetTimer(turn);
    StartFetches(turn);
    GiveUp();
    CarryOut(turn);
    // This thread looks after its sockets, or its log, before the work goes on.
    // Once the host has stopped, no timer is heard.
    if (turn.cut_short && snapshots_.gate->Enter()) {
      const std::shared_ptr<Gate> gate = snapshots_.gate;  // outlives the loop
      timer_->Set(turn.now_nanos);
      gate->Leave();
      return;
    }
    // The log thread leaves what came meanwhile to the turn after its next
    // sync, when there is one to do: clients wait for the sync. It comes back
    // then, so nothing is forgotten.
    if (on_log_thread) {
      const std::lock_guard lock(log_mutex_);
      if (log_busy_) return;
    }
  }
}

// ---- a turn ----

void Loop::Handle(InboxEvent event, Turn& turn) {
  if (auto* operations = std::get_if<std::vector<Operation>>(&event)) {
    HandleOperations(std::move(*operations), turn);
  } else if (auto* peer = std::get_if<PeerEvent>(&event)) {
    HandlePeer(std::move(*peer), turn);
  } else if (std::holds_alternative<TickEvent>(event)) {
    HandleTick(turn);
  } else if (auto* durable = std::get_if<DurableEvent>(&event)) {
    HandleDurable(std::move(*durable), turn);
  } else if (auto* fetched = std::get_if<FetchedEvent>(&event)) {
    if (Replica* replica = Find(fetched->group)) {
      replica->Fetched(fetched->peer, std::move(fetched->entries));
      replica->Touch(turn);
    }
  } else if (std::holds_alternative<WaitEndsEvent>(event)) {
    timer_set_ = 0;
    TouchWaiting(turn);
  } else if (auto* call = std::get_if<CallEvent>(&event)) {
    (*call)(turn);
  }
}

// It rings too early for what waits later, and is set again then; moving it for
// every batch would be a system call more for each.
void Loop::SetTimer(const Turn& turn) {
  if (turn.wake_at == 0 || timer_ == nullptr) return;
  if (timer_set_ != 0 && timer_set_ <= turn.wake_at) return;
  timer_set_ = turn.wake_at;
  timer_->Set(turn.wake_at);
}

void Loop::PeerGone(raft::NodeId peer, Turn& turn) {
  for (const auto& replica : replicas_) {
    replica->PeerGone(peer);
    replica->Touch(turn);
  }
}

void Loop::PeerSilent(raft::NodeId peer, Turn& turn) {
  for (const auto& replica : replicas_) {
    if (!replica->core().quiet()) continue;
    replica->PeerGone(peer);
    if (!replica->core().quiet()) replica->Touch(turn);
  }
}

void Loop::Activate(Replica* replica) {
  if (replica->SetActive(true)) active_.push_back(replica);
}

void Loop::ChooseActive() {
  std::erase_if(active_, [](Replica* replica) {
    return replica->Rests() && replica->SetActive(false);
  });
  if (ticks_ % kKeeperTicks != 0 || active_.size() == replicas_.size()) return;
  const size_t share = replicas_.size() / kRestFactor + 1;
  for (size_t i = 0; i < share; ++i) {
    next_resting_ = (next_resting_ + 1) % replicas_.size();
    Activate(replicas_[next_resting_].get());
  }
}

void Loop::HandleTick(Turn& turn) {
  // If ticking many groups took all of the CPU, their elections would never
  // settle. Their time then runs at a third of its speed or more.
  constexpr size_t kManyActive = 100;
  constexpr uint64_t kPausePerTickTime = 10;
  const uint64_t began = parts_.clock->MonotonicNanos();
  if (began < next_tick_nanos_ && ++skipped_ticks_ <= 2) return;
  skipped_ticks_ = 0;
  next_tick_nanos_ = 0;
  ++ticks_;
  load_.Adapt(turn.now_nanos);
  if (ticks_ % kKeeperTicks == 0) ObserveClients(turn);
  // A replica whose table has changed is active until ChooseActive().
  for (const Replica* replica : active_) {
    local_slots_->Publish(replica->group(), replica->machine().slots(),
                          turn.now_nanos);
    sizes_.Note(replica->group(), replica->machine(), turn.now_nanos);
  }
  sizes_.Tick(turn.now_nanos);
  ChooseActive();
  for (Replica* replica : active_) {
    replica->Tick(turn.now_nanos, ticks_, *nodes_);
    replica->Touch(turn);
  }
  if (active_.size() >= kManyActive) {
    next_tick_nanos_ =
        began + kPausePerTickTime * (parts_.clock->MonotonicNanos() - began);
  }
  if (ticks_ % kKeeperTicks == 0 && !stopping_) Keep(turn);
  if (!stopping_ &&
      (replicas_.size() > 1 || options_.loops > 1 || prefers_zone_) &&
      balance_.Due(ticks_)) {
    BalanceLeaders(turn);
  }
  if (ticks_ % options_.raft.ticks_per_second == 0 && !stopping_) {
    GiveWay(turn);
    for (raft::GroupId group : std::exchange(undeleted_, {})) RemoveData(group);
  }
  // At once, and again while somebody could not take over.
  const bool low = turn.disk_low;
  const bool now_low = low && !was_low_;
  was_low_ = low;
  if (now_low || (low && ticks_ % NodeConditions::kRepeatTicks == 0)) {
    HandOverForSpace(turn);
  }
}

void Loop::Keep(Turn& turn) {
  const MapHolder::Map map = parts_.maps->Get();
  // Counting places goes over all groups.
  if (map != candidates_of_) {
    candidates_of_ = map;
    candidates_ = map->Candidates();
    prefers_zone_ = !map->leader_zone.empty();
  }
  std::vector<SpareNode> spares;
  for (const kv::Candidate& candidate : candidates_) {
    spares.push_back({candidate.id, parts_.transport->Connected(candidate.id),
                      candidate.places});
  }
  if (map->epoch != kept_epoch_) {
    kept_epoch_ = map->epoch;
    for (const auto& replica : replicas_) Activate(replica.get());
  }
  for (Replica* replica : active_) {
    if (!replica->IsLeader()) continue;
    replica->Keep(*map, spares, ticks_, context_.directory);
    replica->Touch(turn);
  }
}

void Loop::BalanceLeaders(Turn& turn) {
  std::vector<LeaderBalance::Group> groups;
  groups.reserve(replicas_.size());
  const HealthStats health = health_->Stats();
  const MapHolder::Map map = parts_.maps->Get();
  const auto preferred = [&map](raft::NodeId node) {
    return !map->leader_zone.empty() &&
           kv::ZoneOf(map->nodes, node) == map->leader_zone;
  };
  for (const auto& replica : replicas_) {
    groups.push_back(replica->BalanceView());
    absl::c_copy_if(groups.back().voters,
                    std::back_inserter(groups.back().preferred), preferred);
    // A transfer from here would delay those of GiveWay().
    const Ailment own = health_->OwnAilment(groups.back().voters);
    std::erase_if(groups.back().able, [&](raft::NodeId peer) {
      return std::max(own, AilmentOf(peer)) != Ailment::kNone ||
             health.unreachable.contains(peer);  // its report may be stuck
    });
  }
  for (const LeaderBalance::Move& move : balance_.Look(groups, ticks_)) {
    LogInfo(EventType::kLeader, move.group, ": transferring leadership to ",
            move.to,
            preferred(move.to) && !preferred(options_.self)
                ? ", which is in the preferred zone"
                : ", which leads fewer groups");
    ++stats_.leader_moves;
    Replica* replica = Find(move.group);
    replica->HandOverTo([&](raft::NodeId peer) { return peer == move.to; });
    replica->Touch(turn);
  }
}

Ailment Loop::AilmentOf(raft::NodeId peer) const {
  const Ailment told = health_->AilmentOf(peer);
  return conditions_->IsLow(peer) ? std::max(told, Ailment::kLowDisk) : told;
}

void Loop::GiveWay(Turn& turn) {
  for (Replica* replica : active_) {
    if (replica->TakeSlowDisk()) health_->NoteSlowDisk();
    if (replica->TakeDiskStall()) health_->NoteObstacle();
    replica->WatchLink(health_, turn);
  }
  health_->NoteCommitted(std::exchange(context_.committed_cost, 0));
  if (!health_->HasTrouble()) return;
  for (const auto& replica : replicas_) {
    if (!replica->IsLeader()) continue;
    replica->GiveWay(health_,
                     [this](raft::NodeId peer) { return AilmentOf(peer); });
    replica->Touch(turn);
  }
}

void Loop::HandOverForSpace(Turn& turn) {
  for (const auto& replica : replicas_) {
    if (!replica->IsLeader()) continue;
    replica->Touch(turn);
    replica->HandOverTo([this](raft::NodeId peer) {
      return AilmentOf(peer) < Ailment::kLowDisk;
    });
  }
}

void Loop::HandleOperations(std::vector<Operation> operations, Turn& turn) {
  const RecoveryGuard::Rules recovery = context_.recovery->Get();
  for (Operation& operation : operations) {
    if (turn.RefuseIfLate(operation)) continue;
    Replica* replica = Find(operation.group);
    if (replica == nullptr || stopping_) {
      kv::Result reply =
          stopping_
              ? kv::Failure(kv::Code::kUnavailable, "the server is stopping")
              : kv::Failure(kv::Code::kWrongGroup,
                            absl::StrCat("group ", operation.group.value(),
                                         " is not on this server"));
      reply.group = operation.group;
      reply.map_epoch = parts_.maps->epoch();
      turn.Answer(operation, std::move(reply));
      continue;
    }
    if (recovery != nullptr && recovery->IsClosed(operation.group) &&
        (!operation.stale || operation.at_least) &&
        operation.action != kv::Action::kDirectory) {
      turn.Reject(operation, kv::Code::kUnavailable,
                  "the group is being recovered; it serves again when `kv739 "
                  "recover apply` has finished");
      continue;
    }
    // Others send it on to the leader.
    if (replica->IsLeader()) load_.Observe(operation, turn.now_nanos);
    replica->Request(std::move(operation), turn);
    replica->Touch(turn);
  }
}

void Loop::HandlePeer(PeerEvent event, Turn& turn) {
  stats_.peer_messages_received += event.messages.size();
  const RecoveryGuard::Rules recovery = context_.recovery->Get();
  for (GroupMessage& message : event.messages) {
    Replica* replica = Find(message.group);
    if (replica == nullptr) replica = MakeVacant(message.group);
    if (replica == nullptr ||
        (recovery != nullptr &&
         !recovery->Admits(message.group, HistoryOf(*replica),
                           message.message))) {
      ++stats_.peer_messages_dropped;
      continue;
    }
    replica->Step(event.from, std::move(message.message));
    replica->Touch(turn);
  }
}

bool Loop::LogBusy() {
  const std::lock_guard lock(log_mutex_);
  return log_busy_;
}

void Loop::FinishTurn(Turn& turn) {
  FinishTouched(turn);
  // The groups of a loop propose together, and so share messages and syncs.
  if (!turn.proposes || turn.cut_short || !context_.gathering.has_waiting()) {
    return;
  }
  turn.touched.clear();
  TouchWaiting(turn);
  FinishTouched(turn);
}

void Loop::FinishTouched(Turn& turn) {
  if (turn.may_wait && !turn.touched.empty()) {
    turn.keys_each = KeysEach(options_.turn_keys, turn);
  }
  for (Replica* replica : turn.touched) {
    replica->Untouch();
    Activate(replica);
    const raft::NodeId leader = replica->leader();
    absl::Status status = replica->Finish(turn);
    if (const auto changed = replica->TakeNewLeadership()) {
      PublishLeader(replica->group(), *changed);
    }
    if (!leader != !replica->leader()) {
      leaderless_.fetch_add(leader ? 1 : -1, std::memory_order_relaxed);
    }
    if (!status.ok()) {
      parts_.on_failure(status);
    } else if (replica->BeganToWait()) {
      waiting_.push_back(replica->group());
    }
  }
}

void Loop::PublishLeader(raft::GroupId group, const raft::SoftState& state) {
  const std::lock_guard lock(published_mutex_);
  leaders_.erase(group);
  if (state.leader) leaders_[group] = state;
}

raft::SoftState Loop::LeadershipOf(raft::GroupId group) const {
  const std::lock_guard lock(published_mutex_);
  const auto found = leaders_.find(group);
  return found == leaders_.end() ? raft::SoftState() : found->second;
}

void Loop::SendMessages(Turn& turn) {
  for (auto& [to, messages] : turn.outbox) {
    stats_.peer_messages_sent += messages.size();
    // A Raft configuration can have servers that this server's map lacks there.
    context_.directory->neighbors().Need(to);
    parts_.transport->Send(to, std::move(messages));
  }
}

// ---- the log ----

void Loop::SubmitLog(Turn& turn) {
  if (turn.durable.empty() && turn.writes.empty()) return;
  // Small writes also come as entries of groups that another server leads.
  ServerWrites& writes = *context_.server_writes;
  if (writes.large_bytes > 0 && std::ranges::any_of(turn.writes, HasSmall)) {
    writes.NoteSmall(turn.now_nanos);
  }
  {
    const std::lock_guard lock(log_mutex_);
    if (log_busy_) {
      std::move(turn.writes.begin(), turn.writes.end(),
                std::back_inserter(next_writes_));
      std::move(turn.durable.begin(), turn.durable.end(),
                std::back_inserter(next_durable_));
      return;
    }
    log_busy_ = true;
  }
  StartLogWrite(std::move(turn.writes), std::move(turn.durable));
}

void Loop::StartLogWrite(std::vector<wal::GroupWrite> writes,
                         std::vector<DurableGroup> durable) {
  wal::WalTask task;
  task.writes = std::move(writes);
  task.done = [this, durable = std::move(durable)]() mutable {
    OnLogDone(std::move(durable));
  };
  parts_.log->Submit(std::move(task));
}

void Loop::OnLogDone(std::vector<DurableGroup> durable) {
  // What was gathered meanwhile goes to the disk first.
  std::vector<wal::GroupWrite> writes;
  std::vector<DurableGroup> next;
  bool more = false;
  {
    const std::lock_guard lock(log_mutex_);
    writes.swap(next_writes_);
    next.swap(next_durable_);
    log_busy_ = more = !next.empty() || !writes.empty();
  }
  if (more) StartLogWrite(std::move(writes), std::move(next));

  // Acknowledgements leave from here, without waiting for the loop.
  absl::flat_hash_map<raft::NodeId, std::vector<GroupMessage>> outbox;
  for (DurableGroup& group : durable) {
    for (raft::Envelope& envelope : group.send) {
      outbox[envelope.to].push_back(
          GroupMessage{group.replica->group(), std::move(envelope.message)});
    }
    group.send.clear();
  }
  for (auto& [to, messages] : outbox) {
    context_.directory->neighbors().Need(to);
    parts_.transport->Send(to, std::move(messages));
  }
  PostFrom(DurableEvent{std::move(durable)}, true);
}

void Loop::StartFetches(Turn& turn) {
  for (const FetchRequest& request : turn.fetches) {
    parts_.log->ReadAsync(
        request.group, request.fetch.first, request.fetch.last,
        request.fetch.max_bytes,
        [this, group = request.group, peer = request.fetch.peer](
            absl::StatusOr<std::vector<raft::Entry>> entries) {
          // Damage is found by checksums and must not travel; the follower is
          // left behind until its leader changes.
          if (absl::IsDataLoss(entries.status())) {
            parts_.on_failure(entries.status());
            return;
          }
          FetchedEvent event{group, peer, {}};
          if (entries.ok()) event.entries = *std::move(entries);
          Post(std::move(event));
        });
  }
}

}  // namespace kv739::server

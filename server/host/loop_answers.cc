// What a turn ends with, without the loop: reads, scans and answers to clients;
// and what is counted of them.
#include <mutex>
#include <optional>
#include <string>
#include <utility>

#include "absl/container/inlined_vector.h"
#include "kv/read/joined_hash.h"
#include "kv/request/batch.h"
#include "raft/planted.h"
#include "server/host/batch_reply.h"
#include "server/host/client_sockets.h"
#include "server/host/loop.h"
#include "server/replica/snapshot/snapshot_replica.h"

namespace kv739::server {
namespace {

using Gets = absl::InlinedVector<Operation*, kv::kMaxReadTogether>;
using Keys = absl::InlinedVector<absl::string_view, kv::kMaxReadTogether>;

// Beyond it values are handed to their connections, which bound them, before
// the turn reads more. They are then still in the CPU cache.
constexpr size_t kMaxCollectedBytes = 256 << 10;
// A turn sends this much of huge values itself, which saves waking a reader
// thread. More would hold up the loop's other requests.
constexpr size_t kHugeBytesOfTurn = 512 << 10;

// Sets the time that is left. False: only the replica can say what to answer.
bool IsAlive(const ReadyReads& ready, absl::string_view key, kv::Item* item) {
  if (!ready.now || ready.slots == nullptr) return false;
  const kv::Slot slot = kv::SlotOf(ready.slots->function, key);
  const kv::Millis now = kv::SlotClock(ready.slots.get(), slot, *ready.now);
  const kv::StoredValue value{.expiry = item->expiry};
  item->ttl_ms = value.TimeLeft(now);
  return ready.slots->served[slot] && !value.IsDue(now);
}

absl::StatusOr<kv::Version> ReadFloor(const ReadyReads& ready,
                                      const Operation& get,
                                      const kv::Value& value) {
  const bool for_slot = get.at_least == kv::kLeaderVersion;
  if (value.found && !for_slot) return value.version;
  const absl::StatusOr<kv::Version> last = ready.machine->StoredLastVersion();
  if (!last.ok()) return last.status();
  // Another key of the slot may have expired without a new version so far.
  return *last + (for_slot && ready.removals_pending ? 1 : 0);
}

// Only a reader thread may read its pages.
bool NeedsJoin(const Operation& get, const absl::StatusOr<kv::Value>& value) {
  return get.extension == nullptr && value.ok() &&
         kv::MayJoinHash(value->type, value->value);
}

void AnswerGet(const ReadyReads& ready, Operation& operation,
               absl::StatusOr<kv::Value>& value, Turn& turn) {
  if (ready.IsOutdated()) [[unlikely]] {
    return turn.Reject(operation, kv::Code::kUnavailable, kStateReplaced);
  }
  kv::Result reply;
  if (value.ok() && value->expiry != 0 &&
      !IsAlive(ready, operation.key, &*value)) {
    turn.blocked.push_back(std::move(operation));
    return;
  }
  if (operation.at_least && value.ok()) [[unlikely]] {
    const absl::StatusOr<kv::Version> floor =
        ReadFloor(ready, operation, *value);
    if (!floor.ok()) value = floor.status();
    reply.read_floor = floor.value_or(0);
  }
  if (value.ok() && !value->served) {
    reply.code = kv::Code::kWrongGroup;
    reply.message = kSlotNotHere;
  } else if (value.ok()) {
    reply.found = value->found;
    reply.item() = std::move(value->item());
    if (!reply.found && KV739_PLANTED(F1_missing_key_raises_nothing)) {
      reply.read_floor = 0;
    }
  } else {
    // Another replica has it whole.
    const bool damaged = absl::IsDataLoss(value.status());
    if (damaged) {
      turn.damage.emplace_back(operation.group, value.status().message());
    }
    reply.code = damaged ? kv::Code::kUnavailable : kv::Code::kInternal;
    reply.message = std::string(value.status().message());
  }
  reply.group = operation.group;
  turn.Answer(operation, std::move(reply));
}

void SendReplies(Turn& turn) {
  for (auto& [sink, reply] : turn.replies) sink->Deliver(std::move(reply));
  const ReplySink* last = nullptr;
  for (auto& [sink, reply] : turn.replies) {
    if (sink.get() != last) sink->Flush();
    last = sink.get();
  }
}

// Answers gets one by one, and sends the answers whenever enough are collected.
class GetAnswerer {
 public:
  GetAnswerer(const Clock* clock, Turn* turn) : clock_(clock), turn_(turn) {}

  // Returns the keys of the next gets to be read together.
  Keys Begin(const Gets& gets) {
    timed_ = turn_->slow_log == nullptr;
    Keys keys;
    for (const Operation* get : gets) keys.emplace_back(get->key);
    return keys;
  }
  void Answer(const ReadyReads& ready, Operation& get,
              absl::StatusOr<kv::Value> value) {
    if (!std::exchange(timed_, true)) {
      turn_->read_nanos = clock_->MonotonicNanos();
    }
    if (value.ok()) collected_ += value->value.size();
    AnswerGet(ready, get, value, *turn_);
    if (collected_ < kMaxCollectedBytes) return;
    SendReplies(*turn_);
    turn_->replies.clear();
    collected_ = 0;
  }

 private:
  const Clock* const clock_;
  Turn* const turn_;
  bool timed_ = false;
  size_t collected_ = 0;
};

void AddClientTotals(const LoopStats& stats, ClientLoad::Totals* totals) {
  for (const kv::Label label : kv::AllLabels()) {
    // Stale scans are what a backup copies with; it must not yield to itself.
    if (label.IsInternal() || label.IsLongPoll() ||
        label == kv::Label{kv::Action::kScan, /*variant=*/true}) {
      continue;
    }
    const DoublingHistogram& latency = stats.latency_us[label.index()];
    ClientLoad::Totals::Kind& kind = totals->kinds[label.index()];
    kind.latency_micros += latency.sum();
    for (uint64_t count : latency.counts()) kind.requests += count;
  }
}

}  // namespace

void Loop::ObserveClients(const Turn& turn) {
  ClientLoad::Totals totals{.written_keys = context_.written_keys,
                            .written_bytes = context_.written_bytes};
  AddClientTotals(stats_, &totals);
  {
    const std::lock_guard lock(read_stats_mutex_);
    AddClientTotals(read_stats_, &totals);
  }
  client_load_.Observe(totals, turn.now_nanos);
}

// Answers leave by this thread: handed to gRPC's own, 64 unary puts at a time
// are a fifth slower.
void Loop::CarryOut(Turn& turn) {
  if (!turn.reads.empty()) ServeReads(turn);
  for (auto& call : turn.afterwards) call();
  SendAnswers(turn);
}

void Loop::SendAnswers(Turn& turn) const {
  // Answers of one stream come one after the other mostly, and leave together
  // anyway; a second Flush of it does nothing.
  size_t messages = 0;
  const ReplySink* last = nullptr;
  for (const auto& [sink, reply] : turn.replies) {
    if (sink.get() != last) ++messages;
    last = sink.get();
  }
  const ClientSockets::Burst burst(parts_.client_sockets, messages,
                                   turn.now_nanos);
  SendReplies(turn);
}

void Loop::ServeReads(Turn& turn) {
  LoopStats stats;
  turn.stats = &stats;
  turn.map_epoch = parts_.maps->epoch();
  size_t replies = turn.replies.size();
  for (const ReadyReads& ready : turn.reads) replies += ready.reads.size();
  turn.replies.reserve(replies);
  GetAnswerer answerer(parts_.clock, &turn);
  size_t huge_budget = kHugeBytesOfTurn;
  bool queued = false;
  for (ReadyReads& ready : turn.reads) {
    if (ready.view != nullptr) [[unlikely]] {
      scans_.Add(ready, std::move(ready.reads.front()), turn);
      queued = true;
      continue;
    }
    Gets gets;
    const auto serve = [&] {
      if (gets.empty()) return;
      size_t next = 0;
      const auto defer = [&](kv::Deferral why) {
        GetQueue& queue =
            why == kv::Deferral::kHugeValue ? huge_gets_ : disk_gets_;
        queue.Add(ready, std::move(*gets[next++]), turn);
        queued = true;
      };
      ready.machine->GetCached(
          answerer.Begin(gets),
          [&](absl::StatusOr<kv::Value> value) {
            if (NeedsJoin(*gets[next], value)) [[unlikely]] {
              return defer(kv::Deferral::kHugeValue);
            }
            answerer.Answer(ready, *gets[next++], std::move(value));
          },
          defer, &huge_budget);
      gets.clear();
    };
    for (Operation& operation : ready.reads) {
      if (turn.RefuseIfLate(operation)) continue;
      operation.Enter(Phase::kRead, turn.now_nanos);
      if (operation.IsPaged()) {
        operation.scan->now = operation.read_at.value_or(ready.now.value_or(0));
        operation.scan->passes_intents = operation.stale;
        scans_.Add(ready, std::move(operation), turn);
        queued = true;
        continue;
      }
      if (operation.IsBatch()) {
        queued |= ServeBatch(ready, operation, turn);
        continue;
      }
      gets.push_back(&operation);
      if (gets.size() == kv::kMaxReadTogether) serve();
    }
    serve();
  }
  if (queued) {
    for (ReaderJobs* jobs : {&disk_jobs_, &huge_jobs_, &scan_jobs_}) {
      jobs->Wake();
    }
  }
  FinishReads(turn);
}

// Leaves out huge values, collections and keys that may have expired.
bool Loop::ServeBatch(const ReadyReads& ready, Operation& batch, Turn& turn) {
  const std::vector<kv::Step>& steps = kv::StepsOf(batch);
  kv::Result all;
  kv::Result one;
  uint64_t answered = 0;
  std::vector<size_t> cold;
  size_t next = 0;
  const auto take = [&](absl::StatusOr<kv::Value> value) {
    one.tag = next++;
    if (!value.ok() || kv::IsCollection(value->type) ||
        (value->expiry != 0 && !IsAlive(ready, steps[one.tag].key, &*value))) {
      return;
    }
    one.found = value->found;
    one.item() = std::move(value->item());
    kv::AppendResult(one, &all.value);
    ++answered;
  };
  const auto defer = [&](kv::Deferral why) {
    if (why == kv::Deferral::kNotCached) cold.push_back(next);
    ++next;
  };
  while (next < steps.size() && all.value.size() < kBatchReplyBytes) {
    Keys keys;
    for (const kv::Step& get :
         absl::MakeConstSpan(steps).subspan(next, kv::kMaxReadTogether)) {
      keys.emplace_back(get.key);
    }
    ready.machine->GetCached(keys, take, defer);
  }
  if (ready.IsOutdated()) [[unlikely]] {
    turn.Reject(batch, kv::Code::kUnavailable, kStateReplaced);
    return false;
  }
  const kv::Label label{kv::Action::kGet, batch.stale};
  turn.stats->replies[label.index()][static_cast<int>(kv::Code::kOk)] +=
      answered;
  if (!cold.empty()) {
    batch.sink =
        std::make_shared<BatchReply>(std::move(batch.sink), cold.size());
  }
  for (const size_t position : cold) {
    Operation get = batch;
    static_cast<kv::Step&>(get) = steps[position];
    get.body = nullptr;
    get.weight = 1;
    get.charge = {batch.charge.account};  // the batch has paid for the request
    get.tag = position;
    disk_gets_.Add(ready, std::move(get), turn);
  }
  all.group = batch.group;
  turn.Answer(batch, std::move(all));
  return !cold.empty();
}

ReplicaValues Loop::ReadReplica(raft::GroupId group,
                                absl::Span<const ReplicaKey> keys,
                                bool may_wait) const {
  std::unique_lock lock(published_mutex_);
  const auto found = machines_.find(group);
  if (found == machines_.end()) return std::nullopt;
  const std::shared_ptr<const kv::StateReader> machine = found->second;
  const uint64_t reloads = machine->reloads();
  lock.unlock();
  std::vector<kv::Value> values;
  values.reserve(keys.size());
  const auto take = [&values](absl::StatusOr<kv::Value> value) {
    if (value.ok() && value->served) values.push_back(*std::move(value));
  };
  const auto take_version = [&values](const kv::StoredValue* stored) {
    if (stored != nullptr) values.emplace_back().version = stored->version;
  };
  for (size_t n = 0; n < keys.size() && values.size() == n; ++n) {
    if (machine->has_pieces() && !KV739_PLANTED(X8_read_between_pieces)) {
      return std::nullopt;
    }
    const auto& [key, only_version] = keys[n];
    if (only_version) machine->PeekAtCached({&key, 1}, take_version);
    if (values.size() > n) continue;
    may_wait ? take(machine->Get(key))
             : machine->GetCached({&key, 1}, take, [](kv::Deferral) {});
  }
  if (machine->reloads() != reloads) return std::nullopt;
  return values;
}

Turn Loop::NewReaderTurn(LoopStats* stats) const {
  Turn turn;
  turn.now_nanos = parts_.clock->MonotonicNanos();
  turn.stats = stats;
  turn.slow_log = parts_.slow_log;
  turn.map_epoch = parts_.maps->epoch();
  return turn;
}

void Loop::ServeQueuedGets(GetQueue* queue) {
  std::optional<ReadyReads> ready = queue->Take();
  if (!ready) return;
  (queue == &huge_gets_ ? huge_jobs_ : disk_jobs_).Wake();  // for the rest
  LoopStats stats;
  Turn turn = NewReaderTurn(&stats);
  Gets gets;
  for (Operation& get : ready->reads) {
    if (!turn.RefuseIfLate(get)) gets.push_back(&get);
  }
  GetAnswerer answerer(parts_.clock, &turn);
  size_t next = 0;
  ready->machine->GetTogether(
      answerer.Begin(gets), [&](absl::StatusOr<kv::Value> value) {
        if (NeedsJoin(*gets[next], value)) {
          value = ready->machine->GetJoined(gets[next]->key);
        }
        // The latency in the metrics includes the wait for the disk.
        turn.now_nanos = parts_.clock->MonotonicNanos();
        answerer.Answer(*ready, *gets[next++], std::move(value));
      });
  FinishReads(turn);
  SendAnswers(turn);
}

void Loop::ServeQueuedScans() {
  LoopStats stats;
  Turn turn = NewReaderTurn(&stats);
  scans_.Serve(turn);
  FinishReads(turn);
  SendAnswers(turn);
}

void Loop::CloseReads(Turn& turn) {
  scans_.Close(turn);
  disk_gets_.Close(turn);
  huge_gets_.Close(turn);
}

void Loop::FinishReads(Turn& turn) {
  const LoopStats& stats = *turn.stats;
  for (auto& [group, damage] : turn.damage) {
    snapshots_.post(group,
                    [what = std::move(damage)](Replica& replica, Turn& next) {
                      replica.snapshots().OnDamage(what, next);
                    });
  }
  {
    const std::lock_guard lock(read_stats_mutex_);
    read_stats_.Merge(stats, kv::Action::kGet);
    read_stats_.Merge(stats, kv::Action::kReadBatch);
    read_stats_.Merge(stats, kv::Action::kScan);
    read_stats_.Merge(stats, kv::Action::kRange);
  }
  if (!turn.blocked.empty()) ReturnBlocked(std::move(turn.blocked));
}

void Loop::ReturnBlocked(std::vector<Operation> reads) {
  Post([this, reads = std::move(reads)](Turn& turn) mutable {
    for (Operation& read : reads) {
      Replica* replica = Find(read.group);
      if (replica == nullptr || stopping_) {
        turn.Reject(read, kv::Code::kUnavailable, "the replica is stopping");
        continue;
      }
      replica->Blocked(std::move(read));
      replica->Touch(turn);
    }
  });
}

void Loop::AddStats(HostStats* stats) const {
  context_.CheckOwner();
  const MapHolder::Map map = parts_.maps->Get();
  const uint64_t now = parts_.clock->MonotonicNanos();
  for (const auto& replica : replicas_) {
    stats->replicas.push_back(replica->Stats());
    Bottleneck& overload = stats->replicas.back().overload;
    if (overload != Bottleneck::kNone && health_->LinkIsFull()) {
      overload = Bottleneck::kLink;
    }
    local_slots_->AddStats(*map, now, &stats->replicas.back());
    stats->replicas.back().log_bytes = parts_.log->log_bytes(replica->group());
    stats->replicas.back().size = sizes_.SizeOf(replica->group(), now);
  }
  stats->sample.insert(stats->sample.end(), load_.operations().begin(),
                       load_.operations().end());
  stats->Merge(stats_);
  {
    const std::lock_guard lock(read_stats_mutex_);
    stats->Merge(read_stats_);
  }
  {
    const std::lock_guard lock(inbox_mutex_);
    stats->inbox_events += inbox_weight_;
    stats->inbox_refused += inbox_refused_;
  }
  stats->stopping = stats->stopping || stopping_;
}

}  // namespace kv739::server

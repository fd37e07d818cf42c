#include "server/replica/lock/queue_task.h"

#include <algorithm>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>

#include "kv/request/queue.h"
#include "raft/planted.h"
#include "raft/probe.h"

namespace kv739::server {
namespace {

constexpr size_t kMaxLockWaiters = 65536;
// A waiter that sends no request for this long is skipped until it does.
constexpr uint64_t kAbsentNanos = 1'000'000'000;
// For the waiters to find a new leader, before one of them gets its turn.
constexpr uint64_t kReturnNanos = 500'000'000;
// For a waiter to give up a leader that hangs, after its poll should have
// ended.
constexpr uint64_t kFailoverNanos = 3'000'000'000;

class QueueTask final : public ReplicaTask {
 public:
  explicit QueueTask(TaskContext context) : context_(context) {}

  void OnRequest(Operation request) override {
    const kv::QueuePlace known = *request.As<kv::QueuePlace>();
    const Id id(request.key,
                known.ticket != 0 ? known.ticket : NewTicket(request.key));
    if (known.state == State::kLeft ||
        (waiters_.size() >= kMaxLockWaiters && !waiters_.contains(id))) {
      if (waiters_.contains(id) && waiters_[id].replicated) Replicate(id, 0);
      Remove(id);
      return Respond(request, {id.second, State::kLeft});
    }
    const uint64_t now = context_.turn().now_nanos;
    const auto first = FirstOf(id.first);
    if (first == waiters_.end() && known.ticket != 0 &&
        !KV739_PLANTED(J3_new_leader_forgets_the_order)) {
      KV739_PROBE(server_rebuilds_a_lock_queue);
      // This placeholder goes before all tickets.
      Schedule(waiters_.try_emplace({id.first, 0}).first, now + kReturnNanos);
    }
    const auto waiter = waiters_.try_emplace(id).first;
    if (waiter->second.request) Answer(waiter);  // an earlier attempt
    const uint64_t wait_nanos = uint64_t{request.wait_ms} * 1'000'000;
    Schedule(waiter, now + wait_nanos);
    // The caller of a free lock never presents its ticket.
    waiter->second.replicated = known.ticket != 0;
    if (known.ticket != 0) Replicate(id, wait_nanos + kFailoverNanos);
    waiter->second.request = std::move(request);
    waiter->second.known = known;
    AnswerIfChanged(waiter);
    AnswerIfChanged(first);
  }

  void OnMessage(raft::NodeId /*from*/, absl::string_view payload) override {
    kv::Reader in(absl::ClippedSubstr(payload, 2 + sizeof(raft::GroupId)));
    Id id;
    uint64_t nanos = 0;
    if (!in.Bytes(&id.first) || !in.Fixed64(&id.second) || !in.Varint(&nanos) ||
        context_.core().IsLeader()) {
      return;
    }
    Remove(id);
    if (nanos == 0 || waiters_.size() >= kMaxLockWaiters) return;
    Schedule(waiters_.emplace(id, Waiter{.replicated = true}).first,
             context_.turn().now_nanos + nanos);
  }

  void Tick() override {
    while (!deadlines_.empty() &&
           deadlines_.begin()->first <= context_.turn().now_nanos) {
      const Id id = deadlines_.begin()->second;
      const auto waiter = waiters_.find(id);
      waiter->second.request ? Answer(waiter) : Remove(id);
    }
  }

  // The waiters of a slot that has moved must reach its new group together.
  void Advance() override {
    const MapHolder::Map map = context_.map();
    for (auto waiter = waiters_.begin(); waiter != waiters_.end(); ++waiter) {
      if (waiter->second.request &&
          map->OwnerOf(map->SlotOf(waiter->first.first)) != context_.group()) {
        Answer(waiter);
      }
    }
  }

  void OnRoleChanged(bool leads) override {
    if (!leads) Stop();
  }
  void Stop() override {
    deadlines_.clear();
    for (auto& [id, waiter] : std::exchange(waiters_, {})) {
      if (!waiter.request) continue;
      context_.Answer(*waiter.request, context_.NotLeader(*waiter.request));
    }
  }
  bool Busy() const override { return !waiters_.empty(); }
  void AddStats(ReplicaStats* stats) const override {
    if (context_.core().IsLeader())
      stats->data_model.watch_waiters += waiters_.size();
  }

 private:
  using State = kv::QueuePlace::State;
  using Id = std::pair<std::string, uint64_t>;  // key and ticket
  struct Waiter {
    std::optional<Operation> request;
    kv::QueuePlace known;  // what the request says
    uint64_t deadline_nanos = 0;
    bool replicated = false;
  };
  using Iterator = std::map<Id, Waiter>::iterator;

  // Followers keep the waiter's place for `nanos`, in case they become leader.
  void Replicate(const Id& id, uint64_t nanos) {
    if (KV739_PLANTED(J3_followers_know_no_waiters)) return;
    std::string payload = {1, 0};  // format and type
    kv::AppendFixed64(&payload, context_.group().value());
    kv::AppendBytes(&payload, id.first);
    kv::AppendFixed64(&payload, id.second);
    kv::AppendVarint(&payload, nanos);
    for (const raft::NodeId voter : context_.machine().configuration().voters) {
      if (voter == context_.options().self) continue;
      context_.Send(voter, {NodeMessage::Kind::kWaiter, payload});
    }
  }

  // The date orders it after tickets of other leaders that have yet to return.
  uint64_t NewTicket(const std::string& key) {
    last_ticket_ = std::max(last_ticket_ + 1, context_.WallMillis()
                                                  << kv::kVersionCounterBits);
    const uint64_t highest =
        FirstOf(key) == waiters_.end()
            ? 0
            : std::prev(waiters_.upper_bound({key, UINT64_MAX}))->first.second;
    return std::max(last_ticket_, highest + 1);
  }

  Iterator FirstOf(const std::string& key) {
    const auto first = waiters_.lower_bound({key, 0});
    return first != waiters_.end() && first->first.first == key
               ? first
               : waiters_.end();
  }
  kv::QueuePlace PlaceOf(Iterator waiter) {
    const auto& [key, ticket] = waiter->first;
    return {ticket,
            waiter == FirstOf(key) || KV739_PLANTED(J3_all_waiters_are_first)
                ? State::kFirst
                : State::kWaiting};
  }

  void Schedule(Iterator waiter, uint64_t nanos) {
    deadlines_.erase({waiter->second.deadline_nanos, waiter->first});
    deadlines_.emplace(nanos, waiter->first);
    waiter->second.deadline_nanos = nanos;
  }
  void Remove(const Id& id) {
    auto node = waiters_.extract(id);
    if (node.empty()) return;
    Waiter& waiter = node.mapped();
    deadlines_.erase({waiter.deadline_nanos, id});
    if (waiter.request) Respond(*waiter.request, {id.second, State::kLeft});
    AnswerIfChanged(FirstOf(id.first));
  }

  void AnswerIfChanged(Iterator waiter) {
    if (waiter != waiters_.end() && waiter->second.request &&
        waiter->second.known != PlaceOf(waiter)) {
      Answer(waiter);
    }
  }
  void Answer(Iterator waiter) {
    Respond(*waiter->second.request, PlaceOf(waiter));
    waiter->second.request.reset();
    Schedule(waiter, context_.turn().now_nanos + kAbsentNanos);
  }
  void Respond(Operation& request, const kv::QueuePlace& place) {
    context_.Answer(request, {{.value = place.Encode()}});
  }

  TaskContext context_;
  std::map<Id, Waiter> waiters_;
  std::set<std::pair<uint64_t, Id>> deadlines_;
  uint64_t last_ticket_ = 0;
};

}  // namespace

const TaskType kQueueTask{NewTask<QueueTask>, std::nullopt,
                          NodeMessage::Kind::kWaiter,
                          kv::ActionRow::Kind::kQueue};

}  // namespace kv739::server

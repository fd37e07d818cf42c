// A leader's writes, from their arrival to their results. On arrival a write
// passes the gates of retries, first sessions, expiry, the tasks and the
// backlog; before it is proposed, those of disk space, backup pauses, batching
// and expiry. A gate passes, holds or rejects it.
#ifndef KV739_SERVER_REPLICA_WRITE_QUEUE_H_
#define KV739_SERVER_REPLICA_WRITE_QUEUE_H_

#include <algorithm>
#include <cstdint>
#include <deque>
#include <list>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "kv/expiry/hybrid_clock.h"
#include "server/replica/expiry_gate.h"
#include "server/replica/group_credit.h"
#include "server/replica/loop_context.h"
#include "server/replica/old_values.h"
#include "server/replica/operation_queue.h"
#include "server/replica/replica_context.h"
#include "server/replica/session_numbers.h"
#include "server/replica/write_backlog.h"
#include "server/replica/write_gathering.h"

namespace kv739::server {

// The gate of a task. It is asked only after WriteQueue::AddGate().
class WriteGate {
 public:
  // True: it has taken the write, and has rejected it or holds it.
  virtual bool Intercept(Operation* write) = 0;
  // Before each turn proposes: passes on the writes that may proceed, or `all`.
  // False removes the gate.
  virtual bool Release(bool /*all*/) { return true; }
  // A released write is not intercepted again, so the gates that only reject
  // come first. The others keep the replica from resting.
  virtual bool MayHold() const { return true; }

 protected:
  ~WriteGate() = default;
};

class WriteQueue {
 public:
  explicit WriteQueue(ReplicaContext* replica)
      : replica_(*replica),
        expiry_(replica),
        backlog_(replica),
        credit_(replica) {
    ObserveVersions();
  }

  // ---- for the replica ----
  void Add(Operation&& write, Turn& turn);
  void ReleaseHeld(bool all);
  // Passes on those that now fit the disk and the window, or `all`. True
  // if there were any.
  bool ReleaseFitting(bool all, Turn& turn) {
    const size_t before = requested_.size();
    if (!backlog_.empty()) ReleaseBacklog(all, turn);
    if (!starved_.empty()) ReleaseStarved(all, turn);
    return requested_.size() > before;
  }
  void Propose(Turn& turn);

  void OnElected() { ObserveVersions(); }
  void OnDeposed(Turn& turn);
  void ObserveVersions() {
    versions_.Observe(replica_.machine->last_version());
  }
  void OnPersisted(raft::Index index, const Turn& turn);
  void OnCommitted(raft::Index index, const Turn& turn) {
    EnterPhase(Phase::kApply, index, &committed_to_, turn.now_nanos);
  }
  void AnswerApplied(const raft::Entry& entry, kv::ApplyResult result,
                     Turn& turn);
  void OnApplied(uint64_t entry_bytes) {
    credit_.OnApplied(entry_bytes);
    credit_returned_ = true;
  }
  void OnBatchAnswered(const Turn& turn) {
    CountForGathering();
    replica_.loop->gathering.Answered(turn.now_nanos);
  }
  // Brings this queue's part of the loop's totals up to date.
  void CountForGathering() {
    const WriteGathering::Writes now = {requested_.size(), in_flight_.size()};
    replica_.loop->gathering.Replace(std::exchange(counted_, now), now);
  }
  // The outcome of the writes in flight up to `index` will not be known.
  void FailUpTo(raft::Index index, Turn& turn);
  void RejectWaiting(const std::string& why, Turn& turn);

  bool idle() const;
  bool has_unproposed() const { return !requested_.empty(); }
  bool waits_for_space() const { return !starved_.empty(); }
  size_t in_flight() const { return in_flight_.size(); }
  size_t size() const { return in_flight_.size() + requested_.size(); }
  uint64_t enqueued() const { return enqueued_; }  // ever; size() are left
  const WriteBacklog& backlog() const { return backlog_; }
  // Rejects a write because the store is behind.
  void RejectForStore(Operation& write, std::string why, Turn& turn);

  // ---- for tasks ----
  void AddGate(WriteGate* gate);
  void RemoveGate(WriteGate* gate) { std::erase(gates_, gate); }
  // For a gate that would hold some writes of a batch. Makes the client send
  // them one by one, unless an earlier attempt may have taken effect.
  bool RejectBatch(Operation* batch);
  void Readmit(Operation write);    // that a gate has held
  void Pace(Operation&& write);     // past all gates but the backlog
  void Enqueue(Operation&& write);  // past all gates of its arrival
  // Without a result, and past all gates. It fails instead of waiting for
  // space.
  absl::StatusOr<raft::LogPosition> ProposeNow(kv::Command command);
  ExpiryGate& expiry() { return expiry_; }

  // Until then, or until Resume(), it proposes no write but kv::Finish.
  void Pause(uint64_t until_nanos) { pause_ends_nanos_ = until_nanos; }
  void Resume() {
    pause_ends_nanos_.reset();
    replica_.tasks_requested = true;
  }
  // No other write was proposed since Pause(), even if its time is over.
  bool paused() const { return pause_ends_nanos_.has_value(); }

 private:
  struct InFlight {
    raft::LogPosition position;
    kv::Label label;
    uint64_t tag;
    uint64_t start_nanos;
    uint64_t deadline_nanos;
    uint64_t map_epoch;  // for a write that meets an intent and is repeated
    kv::SessionId session;
    kv::Sequence sequence;
    RetryTable* retries;
    bool extended;
    bool adds_data;
    kv::Pacer::Share share;
    Charge charge;
    std::shared_ptr<ReplySink> sink;
    // For the log of slow requests.
    std::string key;
    uint32_t value_bytes;
    Timeline timeline;
    std::optional<kv::Pacer::Mark> mark;  // of the last write of a proposal
  };

  void Admit(Operation&& write);
  void ReleaseBacklog(bool all, Turn& turn);
  // ---- write_space.cc ----
  bool RefuseIfFull(Operation& write, Turn& turn);
  // False: it has rejected the write, or lets it wait.
  bool HoldSpace(Operation& write, Turn& turn);
  void ReleaseStarved(bool all, Turn& turn);
  void CloseIdleSessions(int64_t deficit);

  void Request(Operation&& write);  // its space is held
  bool MayGather(Turn& turn);
  absl::StatusOr<raft::LogPosition> ProposeWrites(
      const std::vector<Operation>& writes, bool reads_for_all, kv::Millis now);
  Operation TakeInFlight();
  // Moves the writes in flight up to `last` on to `phase`. `*reached` is how
  // far that has been done before.
  void EnterPhase(Phase phase, raft::Index last, raft::Index* reached,
                  uint64_t now_nanos);
  // Notes what keeps requested_ from being proposed.
  void NoteWait(Phase phase, uint64_t now_nanos) {
    if (std::exchange(wait_, phase) != phase) wait_since_nanos_ = now_nanos;
  }

  ReplicaContext& replica_;
  ExpiryGate expiry_;
  std::vector<WriteGate*> gates_;  // normally none
  WriteBacklog backlog_;
  GroupCredit credit_;
  std::list<Operation> starved_;  // they wait for disk space, oldest first
  uint64_t starved_bytes_ = 0;
  uint64_t starved_ticks_ = 0;  // since one of them got some
  uint64_t released_at_ = 0;    // in ticks
  bool draining_ = false;  // one waits for all before it, and none may pass
  bool credit_returned_ = false;

  // Of this turn, and of those before it while they gather.
  OperationQueue requested_;
  bool timed_writes_wait_ = false;  // among them
  uint64_t enqueued_ = 0;
  std::optional<uint64_t> pause_ends_nanos_;
  WriteGathering::Writes counted_;
  kv::HybridClock versions_;
  OldValues old_values_;
  SessionNumbers session_numbers_;
  std::deque<InFlight> in_flight_;  // by index

  // For the log of slow requests.
  Phase wait_ = Phase::kQueue;
  uint64_t wait_since_nanos_ = 0;
  raft::Index synced_to_;
  raft::Index committed_to_;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_REPLICA_WRITE_QUEUE_H_

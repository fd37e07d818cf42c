// One group's copy on this node: the Raft core, the state machine, and the
// clients that wait for either. Owned by its loop; every method is called by
// the loop's owner.
#ifndef KV739_SERVER_REPLICA_H_
#define KV739_SERVER_REPLICA_H_

#include <cstdint>
#include <deque>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/functional/any_invocable.h"
#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "kv/cluster/cluster_map.h"
#include "kv/hybrid_clock.h"
#include "kv/state_machine.h"
#include "raft/core.h"
#include "server/base/operation.h"
#include "server/log/role_log.h"
#include "server/membership/cluster_planner.h"
#include "server/membership/directory_client.h"
#include "server/membership/group_keeper.h"
#include "server/membership/leader_balance.h"
#include "server/membership/node_pulse.h"
#include "server/peer/transport.h"
#include "server/replica/group_clock.h"
#include "server/replica/large_writes.h"
#include "server/replica/loop_context.h"
#include "server/replica/old_values.h"
#include "server/replica/operation_queue.h"
#include "server/replica/replica_options.h"
#include "server/replica/replica_task.h"
#include "server/replica/session_numbers.h"
#include "server/replica/stats.h"
#include "server/replica/turn.h"
#include "server/replica/write_gathering.h"
#include "server/wal/wal.h"

namespace kv739::server {

class ReplicaSnapshots;

class Replica {
 public:
  static absl::StatusOr<std::unique_ptr<Replica>> Create(
      const HostOptions& options, HostedReplica hosted, MapHolder* maps,
      raft::Random* random, Clock* clock, LoopContext* loop);
  ~Replica();

  raft::GroupId group() const { return group_; }
  // Tells it from earlier and later replicas of the group on this server.
  uint64_t id() const { return id_; }
  const raft::Core& core() const { return *core_; }
  const kv::StateMachine& machine() const { return *machine_; }
  raft::Index applied() const { return core_->applied(); }
  // It holds no state yet: a snapshot has to come first.
  bool vacant() const { return !machine_->applied().index; }
  ReplicaSnapshots& snapshots() { return *snapshots_; }
  bool has_leader() const { return static_cast<bool>(soft_.leader); }
  bool IsLeader() const { return core_->IsLeader(); }

  // ---- inputs; Finish() carries out what follows from them ----
  void Request(Operation&& operation, Turn& turn);
  // The request met an intent, or a key whose time is up.
  void Blocked(Operation request);
  void Step(raft::NodeId from, raft::Message message);
  void PeerGone(raft::NodeId peer) { core_->PeerGone(peer); }
  // At every tick, or for one that rests now and then; `now` counts all ticks.
  void Tick(uint64_t now_nanos, uint64_t now, const NodePulse& nodes);
  void Persisted(const raft::PersistedPosition& position);
  void Fetched(raft::NodeId peer, std::vector<raft::Entry> entries);
  using TransferDone = absl::AnyInvocable<void(absl::StatusOr<raft::NodeId>)>;
  // `done` is called with the loop owned: it must not block.
  void Transfer(raft::NodeId target, TransferDone done);
  // Of a leader: the next step towards the members that the map wants.
  void Keep(const kv::ClusterMap& map, absl::Span<const SpareNode> spares,
            uint64_t now_ticks, DirectoryClient* directory);
  // Hands leadership to the most advanced voter that is heard of and `suits`,
  // if there is one. Nobody is told how it ends.
  void HandOverTo(absl::FunctionRef<bool(raft::NodeId)> suits);
  LeaderBalance::Group BalanceView() const;
  // Of the directory's leader: the next step towards groups that fit the
  // servers, with equal numbers of slots.
  void Plan(const kv::ClusterMap& map, uint64_t now_ticks,
            DirectoryClient* directory);

  ReplicaTask& task(const TaskType* type);
  void WakeTasks();

  // This node has the replica no more: answers everything that waits; nothing
  // but the destructor is called afterwards.
  void Retire(Turn& turn);
  bool retired() const { return retired_; }
  // The newest configuration that is known to the log and has this node as a
  // voter: its index, or zero.
  raft::Index VotesSince() const;
  raft::HardState hard_state() const { return core_->Status().hard; }
  // Answers everything that waits; for the end of the process.
  void AbandonAll(Turn& turn);

  // Proposes what was requested, takes what the core has ready and puts it
  // into the turn, applies what is committed, releases reads.
  absl::Status Finish(Turn& turn);
  // True when writes have begun to wait, for the log write under way to end or
  // for others, or entries for followers, or anything for another turn:
  // Finish() must come then, after LookAgain().
  bool BeganToWait() {
    return (!requested_writes_.empty() || !readable_.empty() || apply_behind_ ||
            task_yielded_ || core_->HeldBackUntil() > 0) &&
           !std::exchange(waits_, true);
  }
  void LookAgain() { waits_ = false; }

  // Adds the replica to `turn.touched`, unless it is there already.
  void Touch(Turn& turn) {
    if (!std::exchange(touched_, true)) turn.touched.push_back(this);
  }
  void Untouch() { touched_ = false; }

  // Its group is quiet, and it has nothing to do of its own: it need not be
  // ticked before something comes in, but now and then, for what goes by long
  // times (audits, flushes, members that are to change).
  bool Rests() const { return core_->quiet() && HasNoDuties(); }
  // Whether the loop ticks it always. True when that changed.
  bool SetActive(bool active) {
    return std::exchange(active_, active) != active;
  }

  ReplicaStats Stats() const;

 private:
  friend class ReplicaSnapshots;
  friend class TaskContext;
  // More writes than this are worth a message and a log write of their own.
  static constexpr size_t kMaxGathered = 256;
  static constexpr uint64_t kMaxGatheredBytes = 256 << 10;
  // After so many ticks in which nothing could be applied nobody waits for it
  // any more.
  static constexpr uint32_t kStalledTicks = 150;
  // Who has not caught up with what is committed for so many ticks takes no
  // more entries until it has: they would fill its memory.
  static constexpr uint32_t kBehindTicks = 10;
  // Entries that are applied in one batch. A larger one has left the
  // processor's caches before it is done, and costs more per entry.
  static constexpr size_t kMaxApplied = 64;

  static constexpr char kExpiryBacklog[] =
      "keys expire faster than the group can remove them; retry later";

  struct Pending {
    raft::LogPosition position;
    kv::Label label;
    uint64_t tag;
    uint64_t start_nanos;
    uint64_t deadline_nanos;
    bool of_session;
    uint32_t paced_bytes;  // LargeWrites::BytesOf()
    std::shared_ptr<ReplySink> sink;
    // For the log of slow requests.
    std::string key;
    uint32_t value_bytes;
    Timeline timeline;
  };

  Replica(const HostOptions& options, HostedReplica hosted, MapHolder* maps,
          raft::Random* random, Clock* clock, LoopContext* loop);

  // What a replica that has lost its log does not listen to, or hears
  // otherwise.
  bool HearsWithoutItsLog(raft::NodeId from, const raft::Message& message);
  bool HasNoDuties() const;
  // Of a quiet one: wakes it when a node is silent that it needs.
  void WatchNodes(const NodePulse& nodes);
  // Of the directory's leader, when all servers know a higher feature level.
  void RaiseLevel(const kv::ClusterMap& map, DirectoryClient* directory);
  // Whether commands name their caller, and sessions get random numbers.
  bool SessionsHaveOwners() const;
  // A new cluster opens no session until they do, if that is soon.
  bool HoldsFirstSession() const;
  void ReleaseFirstSessions(Turn& turn);
  // Passes a write to the task that takes its kind, or to Enqueue().
  void Admit(Operation&& write);
  void Enqueue(Operation&& write);
  // Enqueues those that fit the window, or `all`. True if there were any.
  bool ReleaseLargeWrites(bool all, Turn& turn);
  ReplicaTask& TaskFor(const Operation& request);
  // It leads and has applied all entries of earlier terms, so its clock counts.
  bool Ready() const { return core_->IsLeader() && ready_in_ == core_->term(); }
  kv::Millis Now(uint64_t now_nanos) const;
  void UpdateClock(Turn& turn);
  bool NeedsTick(const Operation& first, kv::Millis now) const;
  void RunTasks();
  void ConfirmReads(Turn& turn);
  void ProposeRequested(Turn& turn);
  absl::StatusOr<raft::LogPosition> ProposeWrites(
      const std::vector<Operation>& writes, bool reads_for_all, kv::Millis now);
  bool MayGather(Turn& turn);
  // The writes that a pause lets through.
  std::vector<Operation> TakeFinishes();
  void StartReads(Turn& turn);
  void TakeReady(Turn& turn);
  void OnSoftState(const raft::SoftState& soft, Turn& turn);
  // Up to `*allowed` entries, which it counts down.
  absl::Status ApplyCommitted(size_t* allowed, Turn& turn);
  absl::Status OnApplyFailed(const absl::Status& status, Turn& turn);
  void TickStall();
  // Nothing will be applied soon, so what waits for it is refused.
  bool Stuck() const {
    return apply_damaged_ || stalled_ticks_ >= kStalledTicks;
  }
  Operation TakePending();
  // Moves the writes in flight up to `last` on to `phase`. `*reached` is how
  // far that has been done before.
  void EnterPhase(Phase phase, raft::Index last, raft::Index* reached,
                  uint64_t now_nanos);
  // Notes what keeps requested_writes_ from being proposed.
  void NoteWait(Phase phase, uint64_t now_nanos) {
    if (std::exchange(wait_, phase) != phase) wait_since_nanos_ = now_nanos;
  }
  void AnswerApplied(const raft::Entry& entry, kv::ApplyResult result,
                     Turn& turn);
  void ReleaseReads(Turn& turn);
  void FailPending(Turn& turn);
  // Writes up to `index` whose outcome a snapshot hides.
  void FailPendingTo(raft::Index index, Turn& turn);
  // All reads that wait for a round or for entries.
  void RefuseReads(const std::string& why, Turn& turn);
  void RefuseAll(std::vector<Operation> operations, const std::string& why,
                 Turn& turn);
  // Of requests that were checked by a map from before a restore closed or
  // opened its keys. That may happen while they wait.
  bool RefuseIfOutdated(Operation& operation, Turn& turn) const;
  void RefuseOutdated(std::vector<Operation>* operations, Turn& turn) const;
  // Whether this replica may answer a session read from its own state.
  bool HasReached(const Operation& get) const;
  void RequestRead(Operation&& read, Turn& turn);
  // Tells the node of a map that the directory has got, and notes the oldest
  // map that the state allows.
  void TellDirectory();
  void CheckTransfer();
  // Takes back the writes that tasks hold and that may proceed, or `all`.
  void ReleaseHeldWrites(bool all);
  kv::Result Refusal(const Operation& operation, kv::Code code,
                     std::string message) const;
  void Refuse(Operation& operation, kv::Code code, std::string message,
              Turn& turn) const {
    turn.Answer(operation, Refusal(operation, code, std::move(message)));
  }
  kv::Result NotLeader(const Operation& operation) const;

  const HostOptions& options_;
  const raft::GroupId group_;
  MapHolder* const maps_;
  raft::Random* const random_;
  Clock* const clock_;
  LoopContext* const loop_;
  const uint64_t id_ = NewId();
  std::shared_ptr<kv::StateMachine> machine_;
  std::shared_ptr<const kv::ClusterMap> directory_;  // as it was last told of
  std::unique_ptr<raft::Core> core_;
  std::unique_ptr<ReplicaSnapshots> snapshots_;
  raft::SoftState soft_;
  RoleLog role_log_{group_};
  kv::HybridClock versions_;
  GroupClock group_clock_;
  raft::Term ready_in_;
  GroupKeeper keeper_;
  ClusterPlanner planner_;  // of group 0
  bool touched_ = false;
  bool active_ = false;
  uint64_t ticks_ = 0;  // the clock: also counts the ticks that it rested for
  uint64_t ticked_at_ = 0;
  bool retired_ = false;

  // Of this turn, and of those before it while they gather.
  OperationQueue requested_writes_;
  LargeWrites large_writes_;  // not yet among them
  WriteGathering gathered_;
  Phase wait_ = Phase::kQueue;  // see NoteWait()
  uint64_t wait_since_nanos_ = 0;
  raft::Index synced_to_;  // see EnterPhase()
  raft::Index committed_to_;
  OldValues old_values_;
  SessionNumbers session_numbers_;
  std::vector<Operation> first_sessions_;  // while HoldsFirstSession()
  uint64_t leads_since_ = 0;               // as ticks_
  bool waits_ = false;  // the loop has it among those in which something waits
  OperationQueue requested_reads_;     // of this turn
  std::deque<Pending> pending_;        // by index
  std::deque<raft::Entry> unapplied_;  // committed, in order
  uint64_t unapplied_bytes_ = 0;       // a snapshot may have covered some
  bool apply_stalled_ = false;         // the store takes nothing now
  uint32_t stalled_ticks_ = 0;         // since when, while entries wait
  std::string stalled_by_;
  bool apply_behind_ = false;  // the last turn has left entries
  uint32_t behind_ticks_ = 0;  // since it last caught up
  // An entry needs what cannot be read. Cleared by a rebuilt state.
  bool apply_damaged_ = false;

  raft::ReadId next_read_ = 1;
  absl::flat_hash_map<raft::ReadId, std::vector<Operation>> unconfirmed_;
  // Confirmed, waiting for applied() to reach the index; ascending.
  std::deque<std::pair<raft::Index, std::vector<Operation>>> confirmed_;
  OperationQueue readable_;  // waiting for nothing but a turn

  std::vector<std::unique_ptr<ReplicaTask>> tasks_;  // as in TaskTypes()
  std::vector<ReplicaTask*> interceptors_;           // of writes; normally none
  ReplicaTask* write_check_ = nullptr;  // see TaskContext::CheckWrites()

  const std::shared_ptr<OwnRequests> own_ = std::make_shared<OwnRequests>();
  bool tasks_requested_ = false;  // entries or reads, since the last proposal
  bool task_yielded_ = false;
  raft::Index tasks_saw_;  // applied at the last OnProgress()

  // Of a leader: when a write needs the state's clock to be current.
  bool timed_writes_wait_ = false;  // among requested_writes_
  bool tick_requested_ = false;
  kv::Millis next_expiry_ = 0;
  bool expiry_overloaded_ = false;
  raft::Index expiry_proposed_at_;  // next_expiry_ may not know of this entry
  kv::Millis last_stamped_ = 0;

  // Of a leader, during the cut of a backup.
  ReplicaTask* paused_by_ = nullptr;
  uint64_t pause_ends_nanos_ = 0;
  uint64_t map_floor_ = 0;  // the machine's

  TransferDone transfer_done_;
  uint32_t transfer_ticks_ = 0;  // since it was asked for
  uint64_t elections_started_ = 0;
  uint64_t elections_won_ = 0;
  const raft::LogPosition lost_end_;                     // as of HostedReplica
  std::pair<raft::NodeId, raft::Index> last_forgetful_;  // that was logged
};

}  // namespace kv739::server

#endif  // KV739_SERVER_REPLICA_H_

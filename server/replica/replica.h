// One group's copy on this node: the Raft core, the state machine, and the
// queues of the requests that wait for either. Owned by its loop; every method
// is called by the loop's owner.
#ifndef KV739_SERVER_REPLICA_H_
#define KV739_SERVER_REPLICA_H_

#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "kv/apply/state_machine.h"
#include "kv/cluster/cluster_map.h"
#include "raft/core.h"
#include "server/base/operation.h"
#include "server/log/role_log.h"
#include "server/membership/cluster_planner.h"
#include "server/membership/directory_client.h"
#include "server/membership/group_keeper.h"
#include "server/membership/leader_balance.h"
#include "server/membership/node_pulse.h"
#include "server/peer/transport.h"
#include "server/replica/loop_context.h"
#include "server/replica/read_queue.h"
#include "server/replica/replica_options.h"
#include "server/replica/replica_task.h"
#include "server/replica/retreat.h"
#include "server/replica/stats.h"
#include "server/replica/turn.h"
#include "server/replica/write_queue.h"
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
  std::shared_ptr<const kv::StateReader> reader() const { return machine_; }
  raft::Index applied() const { return core_->applied(); }
  // It holds no state yet: a snapshot has to come first.
  bool vacant() const { return !machine_->applied().index; }
  ReplicaSnapshots& snapshots() { return *snapshots_; }
  raft::NodeId leader() const { return soft_.leader; }
  // What other threads may know of the leader and the term, if that has
  // changed. A replica in doubt vouches for no term.
  std::optional<raft::SoftState> TakeNewLeadership() {
    raft::SoftState now = soft_;
    if (core_->in_doubt()) now.term = raft::Term();
    if (std::exchange(published_, now) == now) return std::nullopt;
    return now;
  }
  bool IsLeader() const { return core_->IsLeader(); }

  // ---- inputs; Finish() carries out what follows from them ----
  void Request(Operation&& operation, Turn& turn);
  // The request met an intent, or a key whose time is up.
  void Blocked(Operation request);
  void Step(raft::NodeId from, raft::Message message);
  void PeerGone(raft::NodeId peer) { core_->PeerGone(peer); }
  void PeerDelayed(raft::NodeId peer) {
    core_->PeerDelayed(peer, options_.raft.heartbeat_ticks);
  }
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
  // Hands leadership to the most advanced voter that is not behind and `suits`,
  // if there is one. Nobody is told how it ends.
  void HandOverTo(absl::FunctionRef<bool(raft::NodeId)> suits);
  LeaderBalance::Group BalanceView() const;
  bool TakeSlowDisk() { return core_->TakeSlowDisk(); }
  bool TakeDiskStall() { return core_->TakeDiskStall(); }
  // Once a second: tells `health` if the commits of a leader are slow, and
  // drops the backlogs of one that has stepped down without a successor.
  void WatchLink(ServerHealth* health, const Turn& turn);
  // Of a leader, once a second while its server has trouble: hands over to the
  // voter with the least ailment, if that is less than its own.
  void GiveWay(ServerHealth* health,
               absl::FunctionRef<Ailment(raft::NodeId)> ailment_of);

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
  bool writes_wait_for_space() const { return writes_.waits_for_space(); }
  // Answers everything that waits; for the end of the process.
  void AbandonAll(Turn& turn);

  // Proposes what was requested, takes what the core has ready and puts it
  // into the turn, applies what is committed, releases reads.
  absl::Status Finish(Turn& turn);
  // True when writes have begun to wait, for the log write under way to end or
  // for others, or entries for followers, or anything for another turn:
  // Finish() must come then, after LookAgain().
  bool BeganToWait() {
    return (writes_.has_unproposed() || reads_.has_readable() ||
            apply_behind_ || task_yielded_ || core_->HeldBackUntil() > 0) &&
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
  // After so many ticks in which nothing could be applied nobody waits for it
  // any more.
  static constexpr uint32_t kStalledTicks = 150;
  // Who has not caught up with what is committed for so many ticks takes no
  // more entries until it has: they would fill its memory.
  static constexpr uint32_t kBehindTicks = 10;
  // Entries that are applied in one batch. A larger one has left the
  // processor's caches before it is done, and costs more per entry.
  static constexpr size_t kMaxApplied = 64;

  Replica(const HostOptions& options, HostedReplica hosted, MapHolder* maps,
          raft::Random* random, Clock* clock, LoopContext* loop);

  // What a replica that has lost its log does not listen to, or hears
  // otherwise.
  bool HearsWithoutItsLog(raft::NodeId from, const raft::Message& message);
  // Holds the space that the entries take in the WAL, or returns false.
  bool HoldLogSpace(const std::vector<raft::Entry>& entries);
  bool FitsLog(uint64_t bytes) const;
  bool HasNoDuties() const;
  // Of a quiet one: wakes it when a node is silent that it needs.
  void WatchNodes(const NodePulse& nodes);
  // Of the directory's leader: opens the cluster, and raises its level.
  void RaiseLevel(const kv::ClusterMap& map, const PeerLevels& levels);
  void ProposeChange(const kv::DirectoryChange& change,
                     uint8_t stops_below = 0);
  // Of the directory's leader: the next step towards groups that fit the
  // servers, with equal numbers of slots.
  void Plan(const kv::ClusterMap& map, uint64_t now_ticks,
            DirectoryClient* directory);
  // To the Redis front end. True if the log must settle it instead.
  bool OfferBatch(Operation* batch, Turn& turn);
  ReplicaTask& TaskFor(const Operation& request);
  void UpdateClock(Turn& turn);
  // A leader's tasks wait until the cluster has opened.
  bool MayRunTasks();
  void RunTasks();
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
  // Tells the node of a map that the directory has got, and notes the oldest
  // map that the state allows.
  void TellDirectory();
  void CheckTransfer();

  const HostOptions& options_;
  const raft::GroupId group_;
  const uint64_t id_ = NewId();
  std::shared_ptr<kv::StateMachine> machine_;
  std::shared_ptr<const kv::ClusterMap> directory_;  // as it was last told of
  std::unique_ptr<raft::Core> core_;
  ReplicaContext context_;
  WriteQueue writes_{&context_};
  ReadQueue reads_{&context_};
  std::unique_ptr<ReplicaSnapshots> snapshots_;
  raft::SoftState soft_;
  raft::SoftState published_;
  RoleLog role_log_{group_};
  GroupKeeper keeper_;
  bool creates_cluster_ = false;  // it has proposed the first map
  ClusterPlanner planner_;        // of group 0
  Retreat giving_way_;
  const bool had_data_ = !vacant();  // when it was made
  bool touched_ = false;
  bool active_ = false;
  bool waits_ = false;  // the loop has it among those in which something waits
  uint64_t ticked_at_ = 0;
  bool retired_ = false;
  bool in_doubt_ = false;  // until HostOptions::end_doubt has been called

  std::deque<raft::Entry> unapplied_;  // committed, in order
  uint64_t unapplied_bytes_ = 0;       // a snapshot may have covered some
  bool apply_stalled_ = false;         // the store takes nothing now
  uint32_t stalled_ticks_ = 0;         // since when, while entries wait
  std::string stalled_by_;
  kv::SpaceLedger::Hold log_hold_{context_.loop->space->log()};  // this turn's
  uint64_t dropped_bytes_ = 0;  // of the last append, if it did not fit
  bool apply_behind_ = false;   // the last turn has left entries
  uint32_t behind_ticks_ = 0;   // since it last caught up
  bool apply_fetches_ = false;  // the next batch waits for cold keys
  // An entry needs what cannot be read. Cleared by a rebuilt state.
  bool apply_damaged_ = false;

  std::vector<std::unique_ptr<ReplicaTask>> tasks_;         // as in TaskTypes()
  std::map<uint64_t, absl::AnyInvocable<void()>> fetches_;  // their callbacks
  bool task_yielded_ = false;
  bool tick_requested_ = false;
  bool opened_ = false;    // as of the last look at the cluster map
  raft::Index tasks_saw_;  // applied at the last OnProgress()

  TransferDone transfer_done_;
  uint32_t transfer_ticks_ = 0;  // since it was asked for
  uint64_t elections_started_ = 0;
  uint64_t elections_won_ = 0;
  const raft::LogPosition lost_end_;                     // as of HostedReplica
  std::pair<raft::NodeId, raft::Index> last_forgetful_;  // that was logged
};

}  // namespace kv739::server

#endif  // KV739_SERVER_REPLICA_H_

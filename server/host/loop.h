// One loop of a node: an inbox, and the replicas of the groups that it runs.
// See server/host/host.h for how loops are owned; this file is the mechanism.
#ifndef KV739_SERVER_LOOP_H_
#define KV739_SERVER_LOOP_H_

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <variant>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/container/flat_hash_set.h"
#include "absl/functional/any_invocable.h"
#include "server/base/operation.h"
#include "server/host/client_load.h"
#include "server/host/get_queue.h"
#include "server/host/host.h"
#include "server/host/local_slots.h"
#include "server/host/reader_jobs.h"
#include "server/host/scan_queue.h"
#include "server/host/size_meter.h"
#include "server/membership/leader_balance.h"
#include "server/membership/node_conditions.h"
#include "server/membership/node_pulse.h"
#include "server/peer/transport.h"
#include "server/replica/load_sample.h"
#include "server/replica/replica.h"
#include "server/replica/stats.h"
#include "server/wal/wal_thread.h"

namespace kv739::server {

// What may be put into an inbox.
struct PeerEvent {
  raft::NodeId from;
  std::vector<GroupMessage> messages;
};
struct TickEvent {};
struct DurableEvent {
  std::vector<DurableGroup> groups;
};
struct FetchedEvent {
  raft::GroupId group;
  raft::NodeId peer;
  std::vector<raft::Entry> entries;
};
struct WakeEvent {};  // nothing but a turn
// Writes have waited for others long enough, or a turn has left work.
struct WaitEndsEvent {};
// Anything rare: runs with the loop owned.
using CallEvent = absl::AnyInvocable<void(Turn&)>;

using InboxEvent =
    std::variant<std::vector<Operation>, PeerEvent, TickEvent, DurableEvent,
                 FetchedEvent, WakeEvent, WaitEndsEvent, CallEvent>;

class Loop {
 public:
  Loop(const HostOptions& options, const HostParts& parts,
       NodeConditions* conditions, ServerWrites* writes, const NodePulse* nodes,
       ServerHealth* health, DirectoryClient* directory,
       const RecoveryGuard* recovery, LocalSlots* local_slots, LeadTable* leads,
       uint64_t seed,
       SnapshotContext snapshots,  // its options and `post` are filled in
       std::function<void(raft::NodeId, NodeMessage)> send);
  ~Loop();

  // Before the first Post.
  absl::Status AddReplica(HostedReplica replica);

  // Any thread. Takes the event unless the inbox is full: operations are then
  // answered kOverloaded and messages dropped; other events always fit.
  void Post(InboxEvent event);
  // For threads that have other things to do than to run a loop under load:
  // one turn, as the log thread does it.
  void PostTo(raft::GroupId group, ReplicaCall call);
  void PostCall(TaskCall call);

  // With the loop owned (from a CallEvent): removes the replicas of groups that
  // the newest map does not give to this node. One whose own log says later
  // than the map that it votes stays until a newer map comes: a start finds a
  // map that may be older than the log.
  void TakeMap(Turn& turn);
  void PeerGone(raft::NodeId peer, Turn& turn);
  // It is not heard of, though its connection has not ended. Matters to quiet
  // groups alone; the others have timers.
  void PeerSilent(raft::NodeId peer, Turn& turn);

  // With the loop owned (from a CallEvent): makes the replica of a new group
  // whose first voter this node is, if it has never had one.
  void MakeGroup(raft::GroupId group);

  // With the loop owned (from a CallEvent): the same for a recovery, whatever
  // the map says. Null while an old replica's data is being removed.
  Replica* MakeVacantSeed(raft::GroupId group);

  // With the loop owned (from a CallEvent).
  Replica* Find(raft::GroupId group);
  const std::vector<std::unique_ptr<Replica>>& replicas() const {
    return replicas_;
  }
  void AddStats(HostStats* stats) const;
  // For the end of the process: no read waits for a reader thread.
  void CloseReads(Turn& turn);
  // Refuses requests from now on; the replicas hand over.
  void BeginStop() {
    context_.CheckOwner();
    stopping_ = true;
  }
  bool stopping() const { return stopping_; }

  // Any thread.
  bool AllGroupsHaveLeader() const {
    return leaderless_.load(std::memory_order_relaxed) == 0;
  }
  // Empty unless the replica knows a leader. A later term shows here before any
  // message of that term leaves this server.
  raft::SoftState LeadershipOf(raft::GroupId group) const;
  // As Host::ReadReplica().
  ReplicaValues ReadReplica(raft::GroupId group,
                            absl::Span<const ReplicaKey> keys,
                            bool may_wait) const;

 private:
  // Runs turns until the inbox is empty or another thread owns the loop.
  void Run(bool on_log_thread);
  // Becomes the owner and takes what waits; false when there is nothing to do
  // or another thread does it.
  bool TakeInbox(std::vector<InboxEvent>* events);
  void GiveUp();
  void PostFrom(InboxEvent event, bool on_log_thread);
  void Handle(InboxEvent event, Turn& turn);
  void HandleOperations(std::vector<Operation> operations, Turn& turn);
  void HandlePeer(PeerEvent event, Turn& turn);
  // How often the keepers of the groups led here are asked.
  static constexpr uint64_t kKeeperTicks = 5;
  // A replica that rests is ticked and asked once in so many times that.
  static constexpr uint64_t kRestFactor = 10;

  void HandleTick(Turn& turn);
  // Those that rest are let go, some that do are taken for one tick.
  void ChooseActive();
  void Activate(Replica* replica);
  void Keep(Turn& turn);
  // Hands over what this node leads more than its share of.
  void BalanceLeaders(Turn& turn);
  // Hands what this node leads to members that have room on their disks.
  void HandOverForSpace(Turn& turn);
  // Hands over the groups for which this node is the obstacle.
  void GiveWay(Turn& turn);
  Ailment AilmentOf(raft::NodeId peer) const;
  void HandleDurable(DurableEvent event, Turn& turn);
  // Those in which something waits.
  void TouchWaiting(Turn& turn);
  // For the earliest turn that somebody waits for.
  void SetTimer(const Turn& turn);
  // A replica for a group that the newest map gives to this node; null when it
  // does not, or while the old one's data is being removed.
  Replica* MakeVacant(raft::GroupId group);
  absl::Status Insert(HostedReplica hosted);
  void GroupMade(raft::GroupId group,
                 absl::StatusOr<std::unique_ptr<kv::StateMachine>> machine,
                 Turn& turn);
  void Retire(Replica* replica, Turn& turn);
  // See SnapshotContext::discard.
  void Discard(raft::GroupId group, raft::LogPosition end, Turn& turn);
  // Its log is gone; what is left is its data.
  void RemoveData(raft::GroupId group);
  bool LogBusy();
  void FinishTurn(Turn& turn);
  void FinishTouched(Turn& turn);
  void PublishLeader(raft::GroupId group, const raft::SoftState& state);
  void SendMessages(Turn& turn);
  void SubmitLog(Turn& turn);
  void StartFetches(Turn& turn);
  void StartLogWrite(std::vector<wal::GroupWrite> writes,
                     std::vector<DurableGroup> durable);
  void OnLogDone(std::vector<DurableGroup> durable);
  // Without the loop: reads the state for confirmed reads, sends answers.
  void CarryOut(Turn& turn);
  // Answers the gets that are quick, and queues the other reads.
  void ServeReads(Turn& turn);
  // True if it has queued some of the gets.
  bool ServeBatch(const ReadyReads& ready, Operation& batch, Turn& turn);
  // On a reader thread, each in a turn of its own.
  void ServeQueuedGets(GetQueue* queue);
  void ServeQueuedScans();
  Turn NewReaderTurn(LoopStats* stats) const;
  // Counts the reads of the turn, and returns to their replicas what they have
  // to handle.
  void FinishReads(Turn& turn);
  void SendAnswers(Turn& turn) const;
  void ReturnBlocked(std::vector<Operation> reads);
  void ObserveClients(const Turn& turn);

  const HostOptions options_;
  const HostParts parts_;
  NodeConditions* const conditions_;
  const NodePulse* const nodes_;
  ServerHealth* const health_;
  LocalSlots* const local_slots_;
  std::unique_ptr<raft::Random> random_;
  SnapshotContext snapshots_;
  LoopContext context_;
  LeaderBalance balance_;  // the owner's

  // std::mutex throughout: Debian's abseil is not built for the thread
  // sanitizer, which would not see its locks.
  mutable std::mutex inbox_mutex_;  // guards the inbox and changes of owner
  std::vector<InboxEvent> inbox_;
  uint64_t inbox_weight_ = 0;
  uint64_t inbox_refused_ = 0;

  // Log writes of this loop: one task is under way at most, and what comes
  // meanwhile is gathered for the next, so that one sync serves it all.
  std::mutex log_mutex_;  // guards these
  bool log_busy_ = false;
  std::vector<wal::GroupWrite> next_writes_;
  std::vector<DurableGroup> next_durable_;

  // Answers to reads; they are made without the loop.
  mutable std::mutex read_stats_mutex_;  // guards it
  LoopStats read_stats_;
  ScanQueue scans_;
  GetQueue disk_gets_{kv::kMaxReadTogether};
  GetQueue huge_gets_{kHugeValuesTogether};
  ReaderJobs scan_jobs_{parts_.readers, snapshots_.gate, kScanJobs,
                        [this] { return scans_.waiting(); },
                        [this] { ServeQueuedScans(); }};
  ReaderJobs disk_jobs_{parts_.readers, snapshots_.gate, kDiskReadJobs,
                        [this] { return disk_gets_.waiting(); },
                        [this] { ServeQueuedGets(&disk_gets_); }};
  ReaderJobs huge_jobs_{parts_.readers, snapshots_.gate, kHugeValueJobs,
                        [this] { return huge_gets_.waiting(); },
                        [this] { ServeQueuedGets(&huge_gets_); }};
  std::unique_ptr<WakeTimer> timer_;  // null: nothing waits for long

  // The owner's.
  std::vector<std::unique_ptr<Replica>> replicas_;  // by group
  absl::flat_hash_map<raft::GroupId, Replica*> by_group_;
  // Those that every tick goes to: whatever was touched, until it rests.
  std::vector<Replica*> active_;
  size_t next_resting_ = 0;  // of replicas_: the next to be looked at
  uint64_t kept_epoch_ = 0;  // of the map that all keepers were asked with
  kv::Balancing balancing_ = kv::Balancing::kOn;  // in the last map taken
  // Replicas that this node has no more, kept until the log writes under way
  // are done and then until their data is gone.
  absl::flat_hash_map<raft::GroupId, std::unique_ptr<Replica>> retired_;
  std::vector<raft::GroupId> undeleted_;  // of these, for lack of space
  absl::flat_hash_set<raft::GroupId> being_made_;  // see MakeGroup()
  // What replicas that are gone have voted; in the log too.
  absl::flat_hash_map<raft::GroupId, raft::HardState> hard_states_;
  // How far the logs of discarded replicas went.
  absl::flat_hash_map<raft::GroupId, raft::LogPosition> lost_ends_;
  // Groups whose writes wait for the end of the log write under way, or for
  // others, or whose leader holds entries back, or that a turn has left work
  // of.
  std::vector<raft::GroupId> waiting_;
  uint64_t timer_set_ = 0;  // when it rings; 0: it does not
  LoopStats stats_;
  LoadSample load_{parts_.maps};
  ClientLoad client_load_;
  SizeMeter sizes_{parts_};
  bool stopping_ = false;
  uint64_t ticks_ = 0;
  uint64_t next_tick_nanos_ = 0;
  int skipped_ticks_ = 0;  // in a row
  bool was_low_ = false;   // short of disk space, at the last tick
  // Who may get places, and in which map.
  MapHolder::Map candidates_of_;
  std::vector<kv::Candidate> candidates_;
  bool prefers_zone_ = false;  // for leaders, by the same map

  std::atomic<int> leaderless_{0};
  mutable std::mutex published_mutex_;  // guards these two
  absl::flat_hash_map<raft::GroupId, std::shared_ptr<const kv::StateReader>>
      machines_;
  absl::flat_hash_map<raft::GroupId, raft::SoftState> leaders_;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_LOOP_H_

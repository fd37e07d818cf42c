// The consensus core of one replica: a deterministic state machine in the
// sense of the Raft paper, figure 2, and of the thesis for everything else.
//
// It computes and nothing else. Time comes as Tick(), randomness through
// Random, messages through Step(), and what it wants done is taken out as one
// Ready value. The same inputs give the same outputs on any machine.
//
// Threads: none of its own; one caller at a time.
// Errors: a message that makes no sense is ignored and counted (dropped()); a
// broken invariant ends the process.
//
// One turn of the owner:
//   core.Step(...); core.Propose(...);        // any number of inputs
//   Ready ready = core.TakeReady();           // what to do, see raft/ready.h
//   ... send, persist, apply ...
//   core.Persisted(ready.persist.position);   // later, once durable
//   core.Applied(index);                      // later, once applied
//
// The sources:
//   core.cc         inputs of the owner, ticks, dispatch of messages, Ready
//   election.cc     pre-votes, votes, changes of role
//   replication.cc  AppendEntries both ways, commit, heartbeats, fetches
//   holding_back.cc entries that wait for those whom no majority needs
//   snapshot.cc     InstallSnapshot both ways, compaction
//   membership.cc   configurations: in force, cut off, changes under way
//   reads.cc        ReadIndex
//   lease.cc        reads by lease
//   transfer.cc     leadership transfer
//   quiescence.cc  idle groups, whose timers rest
//   fitness.cc      replicas that must not lead
//   disk_stall.cc   leaders whose disk hangs
//   health.cc       members that lag, slow links and a leader's slow disk
//   recovery.cc     the survivor of a lost majority
#ifndef KV739_RAFT_CORE_H_
#define KV739_RAFT_CORE_H_

#include <algorithm>
#include <cstdint>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "raft/configuration.h"
#include "raft/log.h"
#include "raft/message.h"
#include "raft/options.h"
#include "raft/ready.h"
#include "raft/roles.h"
#include "raft/types.h"

namespace kv739::raft {

// What a replica knows when it starts. For a new group: `snapshot` with
// position {0, 0} and the initial configuration, all else empty.
//
// After a crash between the switch of the state machine to a snapshot and the
// write of Persist::snapshot the caller finds a state machine ahead of the log:
// it applies the rule of Persist::snapshot to the log first.
struct InitialState {
  HardState hard_state;
  // The log begins behind this position. Its configuration is the one in
  // force there.
  SnapshotMeta snapshot;
  // What the state machine has applied, at least snapshot.position.index, and
  // the configuration in force there.
  Index applied;
  Configuration applied_configuration;
  // Terms of the durable entries behind the snapshot, ascending, and the last
  // index (snapshot.position.index when there are none).
  std::vector<TermRun> terms;
  Index last_index;
  // The entries (applied, last_index]; the core keeps what is not applied in
  // memory always.
  std::vector<Entry> entries;
};

// What a leader knows of another member; for status and metrics.
struct PeerProgress {
  NodeId id;
  Index match;
  Index next;
  bool learner = false;
  bool recently_active = false;
  bool needs_snapshot = false;
  uint64_t inflight_bytes = 0;
  uint64_t silent_ticks = 0;  // since it was heard from, or we became leader
  bool behind = false;        // the group cannot count on it (raft/health.cc)
};

struct CoreStatus {
  SoftState soft;
  HardState hard;
  Index first_index;  // of the log, behind the snapshot
  Index last_index;
  Index durable;
  Index commit;
  Index applied;
  Configuration configuration;
  // Where it is in the log, or where the log begins if it is older.
  Index configuration_index;
  bool transferring = false;
  bool fit = true;  // see SetFit()
  bool quiet = false;
  // A configuration that is joint, or not known to be committed.
  bool changing = false;
  // A leader has counted on this replica since it started.
  bool has_counted = false;
  std::vector<PeerProgress> peers;  // of a leader, without itself
};

// The leader's log contradicts what is committed here. While no disk goes back
// in time that cannot be, so some have: a majority was restored from copies
// that are older than this replica. What is committed is never cut off here;
// whether the group goes on without it is the owner's to say. An earlier
// leader, or a message that was late or repeated, is never the reason: a leader
// of our own term has sent it, one that a majority elected, and its log only
// grows.
struct Contradiction {
  Term term;
  NodeId leader;
  Index index;         // where it was seen last
  uint64_t ticks = 0;  // from the first to the last one of this leader
};

class Core {
 public:
  // Fails with INVALID_ARGUMENT for options or state that contradict
  // themselves. `random` must outlive the core.
  static absl::StatusOr<std::unique_ptr<Core>> Create(const Options& options,
                                                      InitialState state,
                                                      Random* random);
  Core(const Core&) = delete;
  Core& operator=(const Core&) = delete;

  // ---- inputs ----

  void Tick();
  // The owner's monotonic clock before the inputs that follow, for leases, and
  // for entries that are held back. What falls back is ignored.
  void SetTime(uint64_t nanos) { nanos_ = std::max(nanos_, nanos); }
  void Step(const Envelope& envelope);
  // The connection to the peer has ended, as when its process dies. If it was
  // our leader, pre-votes are asked for after a time drawn from
  // [1, gone_timeout_ticks] unless it is heard from first: those who still hear
  // from it refuse them, so a broken connection alone deposes nobody.
  // A quiet replica wakes by it, if the peer is its leader or it leads it;
  // there the owner calls it as well for a node that is not heard of any more.
  void PeerGone(NodeId peer);
  // For so many ticks, heartbeats to or from the peer have waited behind other
  // data on a working connection. That time does not count as silence.
  void PeerDelayed(NodeId peer, uint32_t ticks);

  // Appends commands to the leader's log; the position is of the first one,
  // the others follow it. They are done when committed with this very term at
  // their index; otherwise they were replaced. Nothing is appended on error:
  //   FAILED_PRECONDITION  not the leader
  //   UNAVAILABLE          leadership is being handed over
  //   RESOURCE_EXHAUSTED   max_uncommitted_bytes would be passed (one call is
  //                        accepted at any size while all is committed)
  //   INVALID_ARGUMENT     no command, or one without data
  absl::StatusOr<LogPosition> Propose(std::vector<Payload> commands);

  // Changes the members of the group to `target`, which is not joint (paper
  // section 6). The position is of the first entry of the change. A change of
  // learners alone is one entry and takes effect with it; a change of voters
  // goes through a joint configuration, which this or a later leader leaves by
  // itself once it is committed (Status().changing tells). A leader that is no
  // voter afterwards hands over and steps down at the end.
  //   FAILED_PRECONDITION  not the leader
  //   INVALID_ARGUMENT     `target` is none: joint, not valid, or makes a voter
  //                        a learner (remove it first)
  //   UNAVAILABLE          nothing is committed in the leader's term yet, or
  //                        leadership is being handed over: try again
  //   ABORTED              another change is under way
  absl::StatusOr<LogPosition> ProposeConfiguration(Configuration target);

  // Asks for a linearizable read (thesis section 6.4). Answered by
  // Ready::reads or Ready::failed_reads; the latter at once when not leader,
  // or when max_pending_reads wait already.
  void ReadIndex(ReadId id);
  // The voters whose majority may confirm a read at commit() to somebody else,
  // in place of a round. Null where only ReadIndex() can, or where it needs no
  // round.
  const std::vector<NodeId>* ReadWitnesses() const;

  // What Ready::persist described is durable.
  void Persisted(const PersistedPosition& position);
  // The state machine has applied everything up to `index`.
  void Applied(Index index);
  // Entries up to here are unlikely to be sent again: not worth caching.
  Index cold_to() const { return log_.cold_to(); }
  // Entries for a follower as Ready::fetch asked; empty when they could not
  // be read (asked again later).
  void Fetched(NodeId peer, std::vector<Entry> entries);
  // The snapshot that Ready::needs_snapshot asked for reached the follower up
  // to `index`, or failed (index 0).
  void SnapshotSent(NodeId peer, Index index);
  // The state machine has been switched, durably, to the snapshot that
  // Ready::wants_snapshot asked for. Ignored when as much is applied already.
  void SnapshotInstalled(const SnapshotMeta& meta);
  // Drops the log up to `index`, which must be applied, durable and covered
  // by a durable snapshot of the state machine.
  void Compact(Index index);

  // Hands leadership to `target` once it has caught up; gives up after one
  // election timeout. FAILED_PRECONDITION when not leader, NOT_FOUND when
  // the target is no voter, UNAVAILABLE when it is silent or needs a snapshot
  // first. Proposals are refused meanwhile, reads are not. OK at once for the
  // leader itself.
  absl::Status TransferLeadership(NodeId target);
  // Unfit: this replica must not lead, because its owner cannot serve (its disk
  // is full, its state is in doubt). It does not campaign, hands leadership
  // over when it has it, after two election timeouts steps down if nobody takes
  // it, and goes on as a follower that votes and stores. The only voter of a
  // group leads all the same. Replicas start fit.
  void SetFit(bool fit);
  // Of a leader: steps down without a successor.
  void Resign() { StepDown(RoleReason::kUnfit); }
  // Only for the recovery from a lost majority, because it breaks Raft's
  // guarantees: follows nobody in `term`, and takes the whole log as committed.
  void CommitWholeLog(Term term);

  // ---- quiet groups: raft/quiescence.cc ----

  // A leader whose group is idle for quiesce_after_ticks and could rest; at
  // most once in heartbeat_ticks.
  bool CanBeQuiet() const;
  // To be called only while all of the members' nodes are heard of, and before
  // Tick(). From then on time stands still here, until something comes in. The
  // owner watches the nodes meanwhile and calls PeerGone(). Does nothing unless
  // CanBeQuiet(). Followers become quiet by what their leader says.
  void BecomeQuiet();
  bool quiet() const { return quiet_; }
  // For an owner that has a reason of its own.
  void Wake() { Wake(NodeId()); }
  // Whether it holds for each other member, of a leader; of another one for its
  // leader, if it knows one. Those are the nodes to watch.
  bool AllPeers(absl::FunctionRef<bool(NodeId)> holds) const;

  // Of the voters that are not behind, the one that has the most of the log, or
  // none; one that a transfer just failed for only when there is no other.
  NodeId BestTransferTarget() const;
  // True once for each period in which this leader's disk has delayed its
  // group.
  bool TakeSlowDisk();
  // True once after this leader has handed over because its disk alone stalled.
  bool TakeDiskStall() { return std::exchange(stalled_alone_, false); }

  // ---- output ----

  bool HasReady() const;
  // When something that a leader holds back will be ready by SetTime() alone
  // (raft/holding_back.cc); 0: nothing is held back. Where the owner does not
  // see to it, the next tick does.
  uint64_t HeldBackUntil() const;
  Ready TakeReady();

  // ---- what is known ----

  bool IsLeader() const { return std::holds_alternative<Leader>(role_); }
  // A leader that hands over.
  bool transferring() const {
    const auto* leader = std::get_if<Leader>(&role_);
    return leader != nullptr && leader->transfer.has_value();
  }
  Term term() const { return term_; }
  NodeId leader() const;
  Index applied() const { return log_.applied(); }
  Index commit() const { return log_.committed(); }
  Index last_index() const { return log_.last(); }
  LogPosition log_end() const { return log_.end(); }
  // The log begins behind it.
  LogPosition log_start() const { return log_.snapshot(); }
  // The entry since which `peer` has been a member without a break, or the
  // oldest configuration that is known. A snapshot for it must reach this: one
  // that went and came back has forgotten what it acknowledged, and with this
  // entry it has all again that was ever committed by its word.
  Index MemberSince(NodeId peer) const;
  uint64_t dropped() const { return dropped_; }  // messages that made no sense
  // Of the present leader.
  std::optional<Contradiction> contradiction() const;
  CoreStatus Status() const;

 private:
  // A configuration and the index from which on it is in force.
  struct ConfigurationAt {
    Index index;
    Configuration configuration;
  };

  // ---- core.cc ----
  Core(const Options& options, InitialState state, Random* random);
  void Send(NodeId to, Message message) {
    ready_.send_now.push_back({self(), to, std::move(message)});
  }
  // Says something about our durable state.
  void SendAfterPersist(NodeId to, Message message) {
    ready_.send_after_persist.push_back({self(), to, std::move(message)});
  }
  void Drop() { ++dropped_; }
  // The position, which the present leader has, contradicts what is committed.
  bool Contradicts(const LogPosition& position) const;
  void NoteContradiction(Index index);
  NodeId self() const { return options_.self; }
  HardState hard_state() const { return {term_, vote_, log_.committed()}; }
  bool MustPersistHardState() const {
    return persisted_hard_state_.term != term_ ||
           persisted_hard_state_.vote != vote_;
  }
  SoftState soft_state() const;
  const Configuration& configuration() const {
    return configurations_.back().configuration;
  }

  // ---- membership.cc ----
  bool IsAlone() const;
  bool ConfigurationCommitted() const {
    return configurations_.back().index <= log_.committed();
  }
  // Joint, or in force but not known to be committed.
  bool Changing() const {
    return configuration().joint() || !ConfigurationCommitted();
  }
  // A committed configuration leaves us out.
  bool Removed() const {
    return ConfigurationCommitted() && !configuration().IsVoter(self());
  }
  bool MayCampaign() const;
  // Appends to the log; a configuration takes effect (section 6).
  void AppendToLog(Entry entry);
  void TruncateLog(Index from);
  LogPosition AppendConfiguration(const Configuration& configuration);
  void OnConfigurationChanged();
  // The commit index of a leader has moved: the next step of a change.
  void ContinueChange();
  void HandOver();

  // ---- election.cc ----
  void OnRequestVote(NodeId from, const RequestVote& message);
  void OnRequestVoteResponse(NodeId from, const RequestVoteResponse& message);
  void TickElection();
  void ResetElectionTimer();
  bool HasLiveLeader() const;
  void Campaign(RoleReason reason);
  void StartPreVote();
  void StartElection(bool transfer);
  void EnterTerm(Term term);  // a later one
  void AskForVotes(bool pre_vote, bool transfer);
  void CountCandidateVotes();
  void BecomeFollower(Term term, NodeId leader, RoleReason reason,
                      NodeId peer = NodeId());
  // Becomes a follower without a leader, in the same term or in `from`'s.
  void StepDown(RoleReason reason) { BecomeFollower(term_, NodeId(), reason); }
  void OnHigherTerm(NodeId from, Term term) {
    BecomeFollower(term, NodeId(), RoleReason::kHigherTerm, from);
  }
  void BecomeLeader();
  // For messages that only a leader of `term` sends. False: go no further.
  bool AcceptLeader(NodeId from, Term term);
  bool QuorumHeardWithin(uint64_t ticks) const;

  // ---- replication.cc ----
  void OnAppendEntries(NodeId from, const AppendEntries& message);
  void OnAppendEntriesResponse(NodeId from,
                               const AppendEntriesResponse& message);
  void OnHeartbeat(NodeId from, const Heartbeat& message);
  void OnHeartbeatResponse(NodeId from, const HeartbeatResponse& message);
  void Acknowledge(NodeId to, Index index);
  void TickLeader();
  void SendHeartbeat(const Progress& peer);
  void SendHeartbeats();
  void SendAppends(Progress* peer);
  void SendAppend(Progress* peer, std::vector<Entry> entries, uint64_t bytes);
  void AskForFetch(Progress* peer);
  void AdvanceCommit();
  bool CommittedInOwnTerm() const {
    return log_.TermAt(log_.committed()) == term_;
  }

  // ---- holding_back.cc ----
  void SendToPeers();
  void ObservePace();
  void ChoosePrompt();
  bool MayHoldBack(const Progress& peer) const;
  // None: not before the next tick.
  std::optional<uint64_t> HoldEnds(const Progress& peer) const;
  bool IsHeldBack(const Progress& peer) const;
  // Begins or ends to hold back what the peer is to get; false: send now.
  bool GoesOnHolding(Progress* peer);
  void TickHoldingBack();

  // ---- snapshot.cc ----
  void OnInstallSnapshot(NodeId from, const InstallSnapshot& message);
  void AskForSnapshot(Progress* peer);

  // ---- reads.cc ----
  bool CanStartRead() const;
  void StartReads();
  void SendReadRound();
  void TickReads();
  void ConfirmReads();

  // ---- lease.cc ----
  bool LeasesKept() const { return options_.lease_nanos > 0; }
  void StartLeaseRound();
  void RenewLease();
  bool HoldsLease() const;
  bool CanReadByLease() const;
  // To the leader of a time before this process.
  bool MayHavePromised() const;

  // ---- disk_stall.cc ----
  void TickDiskStall();

  // ---- health.cc ----
  bool Counts(const Progress& peer) const;
  void TickHealth();

  // ---- quiescence.cc ----
  void Wake(NodeId by);
  bool AllIsDone() const;
  bool AgreesToBeQuiet(const Heartbeat& message) const;
  bool RepeatsQuiescence(const Envelope& envelope) const;

  // ---- fitness.cc ----
  void TickUnfit();

  // ---- transfer.cc ----
  void OnTimeoutNow(NodeId from, const TimeoutNow& message);
  void TickTransfer();
  void ContinueTransfer();
  RoleReason TransferReason() const;

  const Options options_;
  Random* const random_;

  Term term_;
  NodeId vote_;
  HardState persisted_hard_state_;  // last handed out in a Persist
  SoftState reported_soft_state_;   // last handed out
  Log log_;
  std::vector<ConfigurationAt> configurations_;  // oldest first, never empty
  RoleState role_;

  uint64_t now_ = 0;               // ticks, but for those of quiet times
  uint64_t nanos_ = 0;             // the owner's clock
  uint64_t active_at_ = 0;         // when more than heartbeats last happened
  bool quiet_ = false;             // time stands still
  uint64_t election_elapsed_ = 0;  // ticks
  uint64_t election_timeout_ = 0;  // drawn anew for each wait
  uint64_t hurry_until_ = 0;       // a leader went: shorter timeouts till then
  Index stalled_at_;               // durable when last looked at, by a leader
  uint64_t stalled_ticks_ = 0;     // since then, with a write under way
  bool fit_ = true;
  bool has_counted_ = false;
  bool was_behind_ = false;  // as a heartbeat has said
  bool stalled_alone_ = false;
  uint64_t dropped_ = 0;
  std::optional<Contradiction> contradiction_;
  uint64_t contradicted_at_ = 0;  // first
  Ready ready_;                   // being collected
};

}  // namespace kv739::raft

#endif  // KV739_RAFT_CORE_H_

// The client without its sockets: what to send where, when to try again, and
// what to tell the caller. A deterministic state machine in the manner of the
// consensus core: inputs are calls that carry the time, outputs are one value,
// TakeEffects(). It reads no clock, has no threads and knows no gRPC, so a
// simulator can drive it on virtual time. The owner serializes all calls.
//
// Exactly once: a write is sent under an identity (session of its group,
// sequence). Every attempt that was sent and not refused is a doubt. While
// there is a doubt the write is repeated under the same identity or not at
// all; at its deadline it ends with KV739_E_UNKNOWN then, and with an error
// that promises "no effect" only without any doubt.
//
// Slots move between groups, doubts do not: only the group of its identity can
// say what became of a write. It answers, or says that it has not done the
// write and never will (kv::Result::settled). Then the write goes to the slot's
// owner under a new identity.
//
// A session whose unacknowledged answers hold too many old values is full. The
// engine closes it and never raises its floor again, so it stays full. A write
// that it rejects at that last floor was not applied and cannot be any more, so
// it gets a new identity too.
//
// What a group refuses since it does not serve the slot goes where the slot is
// on its way to, without waiting for the map. While both refuse, one after the
// other is asked after pauses, and servers for a newer map.
//
// Trying: a member that refuses or fails is left for the one it names or the
// next in turn, at once for the first round of members and one redirect after
// each pause, otherwise after a pause of kFirstBackoff doubling to
// kLastBackoff, less up to half by lot. A member that stays silent for
// kFirstTryTimeout (doubling to kLastTryTimeout, and longer for a request of
// 1 MiB or more) is left too; its late answer still counts. If requests end
// sooner, the member's silence is counted across them. A leader that answers
// other requests of the group is not silent.
//
// Writes are paced, and wait in their session. Gets are paced once they are
// slow (docs/internals/overload.md).
//
// Requests go only to servers of the cluster that the engine has adopted
// (engine_identity.cc). When that cluster is created again or its standby takes
// over, the engine takes the new map and drops the sessions. The new cluster
// knows none of them, so writes in doubt end with KV739_E_UNKNOWN.
//
// The engine confirms a get itself where that saves a round trip
// (engine_witnesses.cc).
// A get with `at_least` is a session read. The engine raises that number to
// what its ReadToken says, asks any replica, and after a rejection the leader.
// A range becomes one request for each group (range_merge.h).
// Operations that are `of_batch` are gathered until TakeEffects(), and then
// become one request for each group (engine_batches.cc).
// A read InView() goes by that view's list of slots (engine_views.cc).
//
// Until the first server was connected, all that are known share the time that
// there is for this, and an operation ends when it is over. Afterwards servers
// that are gone are waited for until the deadline.
#ifndef KV739_CLIENT_ENGINE_ENGINE_H_
#define KV739_CLIENT_ENGINE_ENGINE_H_

#include <algorithm>
#include <array>
#include <cstdint>
#include <deque>
#include <list>
#include <map>
#include <memory>
#include <optional>
#include <random>
#include <string>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/container/flat_hash_set.h"
#include "absl/strings/string_view.h"
#include "client/engine/map_fetcher.h"
#include "client/engine/operation.h"
#include "client/engine/routing.h"
#include "client/engine/session.h"
#include "client/engine/timer_wheel.h"
#include "kv/cluster/cluster_map.h"

namespace kv739::client {

inline constexpr Instant kFirstBackoff = 5 * kMillisecond;
inline constexpr Instant kLastBackoff = 250 * kMillisecond;
// So long are the pauses of an operation whose slot is on its way while a
// refusal says nothing of the server that refuses.
inline constexpr Instant kPatience = 4 * kFirstBackoff;
inline constexpr Instant kLastTryTimeout = 8000 * kMillisecond;
// Concurrent stale reads go to the same replica this many times, to share
// messages.
inline constexpr size_t kReadsPerReplica = 256;
// Attempts of one operation whose answers are still awaited.
inline constexpr size_t kMaxAttempts = 4;
// Servers that the message of a failure names at most.
inline constexpr size_t kMaxNamed = 5;
// Pending operations with Operation::background.
inline constexpr size_t kMaxBackgroundOperations = 1 << 20;
// Operations of one message.
inline constexpr size_t kMaxBatchOperations = 4096;

// One operation as it goes into a message.
struct Outgoing {
  uint64_t tag = 0;
  std::shared_ptr<const Operation> operation;
  WriteIdentity identity;
  kv::Sequence floor = 0;
  Instant deadline = kNever;
  // A Redis batch may be running or done, so its value must be left out.
  bool settles = false;
  bool has_witnesses = false;  // see kv::Request
  uint8_t flags = 0;   // kv::kSenderIsOverloaded and kv::kWritesAreInDoubt
  size_t pending = 0;  // operations of the client's callers, at all servers
};

// A sentence for the program's log; `level` as of lib739kv.h.
struct LogLine {
  int level = 0;
  std::string text;
};

// What the owner has to do, without holding its lock.
struct Effects {
  std::vector<std::shared_ptr<Operation>> done;  // call Finished()
  std::vector<NodeIndex> send;                   // has something to TakeBatch
  std::vector<NodeIndex> disconnect;             // before `send`
  std::vector<NodeIndex> reconnect;    // when its answers have arrived
  std::vector<NodeIndex> connect;      // its hello or OnBroken() is awaited
  std::optional<NodeIndex> fetch_map;  // Cluster.GetMap there
  std::vector<LogLine> log;            // for whoever wants them
};

class Engine {
 public:
  struct Options {
    size_t max_pending = 65536;
    size_t max_batch_bytes = 1 << 20;
    uint64_t seed = 0;
    // How long an operation waits for the first server that can be connected.
    Instant connect_timeout = kNever;
    // Reads that any replica may answer prefer the servers of this zone.
    std::string zone = {};
    // It serves many unrelated callers, so it keeps no read token, and it
    // belongs to the cluster whose maps LearnMap() gets.
    bool inside_server = false;
    std::string own_address = {};  // of that server
    // The name of the namespace that all keys are in (key_scope.h), or "".
    std::string key_namespace = {};
    uint64_t view = 0;  // the token of the view that all reads use
    bool follows_promotions = false;  // see Router::FollowPromotions()
  };
  Engine(kv::ClusterMap map, const Options& options);

  // Takes the operation: KV739_OK, and it ends in some later effect; or
  // KV739_E_OVERLOADED or KV739_E_CLOSED with its result set.
  int Submit(std::shared_ptr<Operation> operation, Instant now);
  // What is queued for `node`, up to the byte bound or one operation; it
  // counts as sent. Empty when nothing is. Questions to other nodes may then
  // be due, which the next effects or TakeSends() name.
  std::vector<Outgoing> TakeBatch(NodeIndex node);
  bool TakeQuestionsDue() { return std::exchange(questions_due_, false); }
  // Operations that have not been taken.
  size_t Waiting(NodeIndex node);
  // A new connection to the node is open, and nothing was taken for it yet.
  void OnHello(NodeIndex node, kv::ClusterIdentity cluster, Instant now);
  // Whether requests for the server of that address have a connection.
  bool IsConnected(absl::string_view address);
  // The group of the first operation that has not been taken.
  std::optional<raft::GroupId> FirstGroup(NodeIndex node);
  // The node's hello names another server as the group's leader: what is queued
  // for the leader goes there.
  void OnOtherLeader(NodeIndex node, raft::GroupId group,
                     const std::string& leader, Instant now);
  // A new connection to the node has begun its TLS handshake.
  void OnHandshake(NodeIndex node) { router_.health(node).OnHandshake(); }
  // There is a connection to the node.
  void OnConnected(NodeIndex node);
  // Results from a node, with the newest epoch that it knows.
  void OnAnswers(NodeIndex node, std::vector<kv::Result> answers,
                 uint64_t map_epoch, Instant now);
  // The stream to a node broke or could not be opened: what was sent on it
  // has no answer, what was queued was not sent. Operations go on even after
  // kRejected, since another server may accept them. One whose time ends
  // without a connection to its group then fails with KV739_E_DENIED and `why`.
  void OnBroken(NodeIndex node, absl::string_view why, Instant now,
                LinkFailure failure = LinkFailure::kLost);
  // The fetch of the map ended; nullptr: it failed. `name`: what the server
  // that was asked calls itself, where the map does not have its address.
  void OnMap(std::unique_ptr<kv::ClusterMap> map, Instant now,
             absl::string_view name = "");
  // A map that came another way, from the server of that address.
  void LearnMap(kv::ClusterMap map, absl::string_view from = "");
  // The result of a vote that was held another way.
  void AdoptIfNew(const kv::ClusterIdentity& cluster);
  // The next attempts go there. An unknown address is ignored.
  void LearnLeader(raft::GroupId group, absl::string_view address) {
    if (const auto node = router_.Find(address))
      router_.Succeeded(group, *node);
  }
  // Before any other call: takes what another client knows of the cluster.
  void Inherit(Router router) {
    router_ = std::move(router);
    for (NodeIndex node = 0; node < router_.node_count(); ++node)
      router_.health(node) = {};
  }
  // As Router::SetFileMap().
  void SetFileMap(kv::ClusterMap map);
  // Whether the owner should read the file or look up the name again, because
  // operations wait for a cluster that does not respond or is demoted.
  bool NeedsNewList() const {
    return pending_ > 0 &&
           (map_fetcher_.doubted() || router_.AwaitsPromotion());
  }
  // Lets time pass. To be called at NextDue(), or sooner, while HasTimers().
  void Tick(Instant now);
  bool HasTimers() const;
  // At most `limit`. Any other call may make it earlier.
  Instant NextDue(Instant limit) const;
  // Ends everything; nothing can be submitted afterwards.
  void Close();

  Effects TakeEffects();
  // Of the effects the nodes to send to alone.
  std::vector<NodeIndex> TakeSends();

  const Router& router() const { return router_; }
  ReadToken& read_token() { return read_token_; }
  size_t pending() const { return pending_; }
  // What was done so far.
  kv739_stats Stats() const;
  // Lines up to this level are among the effects; 0: none.
  void SetLogLevel(int level) { log_level_ = level; }

 private:
  using OperationPtr = std::shared_ptr<Operation>;
  using Phase = Operation::Phase;

  static constexpr Instant kSlowGet = 250 * kMillisecond;

  struct Attempt {
    OperationPtr operation;
    NodeIndex node = 0;
    WriteIdentity identity;
    bool sent = false;
    kv::Sequence floor = 0;  // that it was sent with
  };
  struct Witness {
    std::shared_ptr<Question> question;  // the latest
    Instant usual_time = 0;              // of its reports; 0: unknown
    Instant paused_until = 0;
    int late_reports = 0;  // in a row

    // It is not asked until then, and its time is measured again afterwards.
    void PauseUntil(Instant end) {
      paused_until = std::max(paused_until, end);
      usual_time = 0;
    }
  };
  struct NodeQueue {
    Witness witness;
    std::deque<uint64_t> tags;  // some of attempts that are gone
    size_t alive = 0;
    bool announced = false;                      // is in effects_.send
    std::optional<kv::ClusterIdentity> cluster;  // of the last hello
    Instant recheck_at = 0;  // when a stranger is connected to again
    bool reported = false;   // as a stranger, in the log
  };
  struct Session {
    SessionTracker tracker;
    // Its target is less than kFirstTryTimeout. With two writes in each lane, a
    // slow Redis batch holds up no other.
    kv::Pacer pacer{{.target = 500 * kMillisecond,
                     .first_window = 1 << 20,
                     .least_writes = 2}};
    // Writes that wait for the session or for its window, by lane.
    std::array<std::list<OperationPtr>, kv::Pacer::kLanes.size()> waiting;
    OperationPtr opening;
    FullSessions full;

    bool has_waiting() const { return pacer.waiting().total() > 0; }
  };
  // Stale gets have their own queue, because they need no leader.
  using GetQueueKey = std::pair<raft::GroupId, /*stale=*/bool>;
  struct GetQueue {
    kv::Pacer pacer{
        {.target = kSlowGet, .first_window = 128 << 10, .least_writes = 2}};
    std::list<OperationPtr> waiting;
    uint32_t value_bytes = 0;  // the mean of recent results
  };

  // The course of one operation (engine.cc).
  // Starts an operation whose keys are complete.
  void Route(const OperationPtr& operation);
  static void FindSlot(const kv::ClusterMap& map, Operation* operation);
  void Begin(const OperationPtr& operation);
  void BeginWrite(const OperationPtr& operation);
  bool Settle(const OperationPtr& operation);
  bool InDoubt(const Operation& operation) const {
    return operation.doubt > 0 && operation.request.IsWrite();
  }
  void Send(const OperationPtr& operation);
  void Retry(const OperationPtr& operation, bool hop);
  void Finish(const OperationPtr& operation, kv::Result&& result);
  void FinishAtDeadline(const OperationPtr& operation);
  // Notes what `node` did to it, for messages.
  static void Note(Operation* operation, NodeIndex node, std::string problem);
  // "; last: ..." with the servers before, or "".
  std::string Problems(const Operation& operation) const;
  // The message for an operation whose group does not let this client in, or
  // "". `redirected`: the members that do let it in do not lead.
  std::string Rejection(raft::GroupId group, bool redirected);
  void FinishFailed(const OperationPtr& operation, kv::Code code,
                    std::string message);
  bool FinishIfAbandoned(const OperationPtr& operation);
  void ArmNext(const OperationPtr& operation);
  // When it ends, whatever comes.
  Instant EndOf(const Operation& operation) const {
    if (operation.request.needs_outcome && InDoubt(operation)) [[unlikely]] {
      return operation.deadline + 3'600'000 * kMillisecond;
    }
    return connected_ ? operation.deadline
                      : std::min(operation.deadline, operation.connect_by);
  }
  // How long a try may stay without an answer.
  Instant Patience(const Operation& operation) const;
  void OnTimer(const OperationPtr& operation);
  bool IsOnlyBusy(const Operation& operation, NodeIndex node) const;
  void Probe(const OperationPtr& batch);
  void LeaveSilent(raft::GroupId group, NodeIndex node);

  // Attempts (engine.cc).
  void AddAttempt(const OperationPtr& operation, NodeIndex node);
  void DropAttempt(uint64_t tag, bool refused);
  void DropAttempts(const OperationPtr& operation);
  // Sends elsewhere what was queued for the node or is waiting for its answer.
  void FailAttempts(NodeIndex node, absl::string_view why);
  NodeQueue& QueueOf(NodeIndex node);
  void Announce(NodeIndex node);
  static bool NeedsLeader(const Operation& operation) {
    return !operation.request.stale || operation.needs_leader;
  }

  // Strangers, and the vote of a new client (engine_identity.cc).
  bool Admits(NodeIndex node);
  bool IsVoting() const { return !router_.cluster() && !tied_; }
  // Empty if the node is admitted, or may still be.
  std::string WhyStranger(NodeIndex node);
  // True if the operation was retried instead of being sent to `node`.
  bool AvoidsStranger(const OperationPtr& operation, NodeIndex node);
  void TurnAwayIfStranger(NodeIndex node);
  void AskForHellos(raft::GroupId group);
  void CountVote(NodeIndex answered);
  void TickVote();
  void SeekPromoted();
  // A map is fetched only afterwards, from a server that has responded.
  bool AwaitsHellos() const {
    return IsVoting() && !awaited_.empty() && now_ < VoteEnd();
  }
  Instant VoteEnd() const { return vote_began_ + vote_time_; }
  void EndVote();
  void OnClusterChanged();
  void PollIfOtherCluster(const kv::ClusterIdentity& cluster);
  // Router::Update(), and what follows from another cluster. `by_link`: the map
  // came over the connection that carries the requests for `from`.
  bool TakeMap(kv::ClusterMap map, std::optional<NodeIndex> from, bool by_link);

  // Ranges (engine_ranges.cc).
  void BeginRound(const OperationPtr& range);
  void OnPartFinished(const OperationPtr& part);
  void EndRound(const OperationPtr& range);

  // Batches (engine_batches.cc).
  bool MayGather(const Operation& operation) const;
  void SendGathered();
  void BeginBatch(std::vector<OperationPtr> members);
  // Whether the members of a rejected batch are sent alone instead.
  bool Splits(const Operation& batch, const kv::Result& rejection) const;
  void EndBatch(const OperationPtr& batch);
  // False if the results are malformed.
  bool FinishMembers(const Operation& batch);

  // Views (engine_views.cc).
  bool EnterView(const OperationPtr& operation);
  void RouteInView(const OperationPtr& read);
  void OnViewSlots(const OperationPtr& question);
  bool SettleInView(const OperationPtr& read);
  // `node` lacks the view. False if all other members of the group do too.
  bool OthersMayHaveView(Operation* read, NodeIndex node, uint64_t map_epoch);

  // Operations that wait for a map: for the prefix of the client's namespace,
  // for zones, or for the slot function (engine_first_map.cc).
  bool NeedsFirstMap(const kv::Request& request) const;
  void AwaitMap(const OperationPtr& operation,
                std::vector<OperationPtr>* among);
  void OnFirstMap();
  bool FindKeyPrefix();
  void EnterNamespace(const OperationPtr& operation);
  void ResolveNamespace(bool got_map);

  // Sessions (engine_sessions.cc).
  void OpenSession(SessionKey key);
  bool AbandonOpening(const OperationPtr& operation);
  void SessionOpened(SessionKey key, kv::SessionId id);
  void SessionFailed(SessionKey key, kv::Code code, const std::string& message);
  void SessionLost(const WriteIdentity& identity);
  // Returns the session's last floor, or none if that is not known any more.
  std::optional<kv::Sequence> CloseFullSession(const WriteIdentity& identity);
  // The floor to send with a write under one of the engine's own sessions.
  kv::Sequence FloorOf(const WriteIdentity& identity) const;
  void DropSessions();
  void ReleaseIdentity(const OperationPtr& operation);
  // The write has ended, and its time counts for the window of its session.
  void Measure(const Operation& write);
  bool HasRoom(const Session& session, const Operation& write) const;
  void PumpWaiting(SessionKey key);
  void Identify(const OperationPtr& write, Session* session);
  void Wait(const OperationPtr& operation, Session* session);
  void StopWaiting(const OperationPtr& operation);
  // It waits only because earlier writes are in flight to a connected server.
  bool WaitsForWindow(const Operation& operation);
  const char* QueuedTooLong() const;
  void RejectForBacklog(const OperationPtr& operation);
  // `operation` is the next one to leave the queue of `pacer`.
  bool FinishIfAboutToExpire(const OperationPtr& operation, kv::Pacer* pacer);

  // Slow gets (engine_gets.cc).
  void BeginGet(const OperationPtr& get);
  void OnSlowGet(const Operation& get);
  void EndPacedGet(const Operation& get, bool was_queued);
  void PumpGets(GetQueueKey key);

  // Gets in one round trip (engine_witnesses.cc).
  bool MayUseWitnesses(const Operation& get, NodeIndex leader) const;
  void AskWitnesses(Operation* get, NodeIndex leader);
  std::shared_ptr<Question> Ask(NodeIndex node, raft::GroupId group);
  void OnTaken(Operation* operation);  // a question, or a get that has some
  void EndQuestion(const OperationPtr& operation);
  void OnConditionalAnswer(const OperationPtr& get, kv::Result&& answer);
  void CountReports(const OperationPtr& get);
  void AskLeaderToConfirm(const OperationPtr& get);
  void OnLeaderConfirmed(raft::GroupId group);
  static void ForgetWitnesses(Operation* get);

  // Answers (engine_answers.cc).
  void OnAnswer(NodeIndex node, kv::Result&& answer);
  void OnDone(const OperationPtr& operation, NodeIndex node,
              kv::Result&& answer);
  void OnRefused(const OperationPtr& operation, NodeIndex node,
                 const WriteIdentity& identity, kv::Result answer);
  void OnIdentityRefused(const OperationPtr& operation,
                         const WriteIdentity& identity);
  // False: there is no time left for another try.
  bool BackOff(const OperationPtr& write);
  void OnWrongGroup(const OperationPtr& operation, NodeIndex node,
                    uint64_t map_epoch);
  void MaybeFetchMap();
  // A member of the group for a read that any of them may answer: one after
  // the other, those of the client's zone first, without those that have failed
  // and not responded since. Those get a copy of a read as a probe.
  std::optional<NodeIndex> Reader(const OperationPtr& read);
  void Count(const Operation& operation);
  void Log(int level, std::string text);
  // Sends what a newer map may help: strays, and what waits for a session of a
  // group that does not have the slot any more.
  void FollowMap();
  void SendAfresh(const OperationPtr& operation);

  const Options options_;
  Router router_;
  MapFetcher map_fetcher_{&router_};
  ReadToken read_token_;
  std::mt19937_64 random_;
  Instant now_ = 0;
  bool closed_ = false;
  bool connected_ = false;  // to any server, at any time
  size_t pending_ = 0;      // operations of callers
  size_t background_ = 0;   // of those, with Operation::background
  uint64_t next_tag_ = 1;
  absl::flat_hash_map<uint64_t, Attempt> attempts_;
  std::vector<NodeQueue> queues_;
  std::map<SessionKey, Session> sessions_;
  std::map<GetQueueKey, GetQueue> get_queues_;  // only of slow groups
  absl::flat_hash_map<raft::GroupId, Instant> witnesses_paused_until_;
  bool questions_due_ = false;
  TimerWheel<Operation> timers_{&Operation::hook};
  // Refused by groups that do not serve their slots, and not tried again since:
  // as long as there are any, the map is fetched in a hurry.
  std::vector<OperationPtr> strays_;
  std::vector<OperationPtr> gathered_;  // for batches
  kv::ClusterVote vote_;
  Instant vote_began_ = 0;  // with the first question, then the first hello
  Instant vote_time_ = std::min(options_.connect_timeout, kFirstTryTimeout);
  Instant vote_step_at_ = kNever;
  Instant seek_at_ = 0;  // the next SeekPromoted()
  size_t panel_ = 0;     // hellos to wait for at a time
  bool tied_ = false;
  absl::flat_hash_set<NodeIndex> asked_;    // for a hello
  absl::flat_hash_set<NodeIndex> awaited_;  // of those, without an outcome
  std::string key_prefix_;  // of the namespace; empty until it is known
  std::vector<OperationPtr> awaiting_prefix_;
  int maps_without_prefix_ = 0;
  std::vector<OperationPtr> awaiting_map_;
  int failed_first_maps_ = 0;
  struct KnownView {
    std::shared_ptr<const kv::ClusterMap> map;  // only its slots
    std::vector<OperationPtr> waiting;          // for that map
  };
  std::map<uint64_t, KnownView> views_;  // by id
  size_t reader_turn_ = 0;
  size_t reads_of_turn_ = 0;
  int log_level_ = 0;
  kv739_stats stats_ = {};
  Effects effects_;
};

}  // namespace kv739::client

#endif  // KV739_CLIENT_ENGINE_ENGINE_H_

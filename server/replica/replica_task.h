// How a feature plugs into a replica (docs/internals/hacking.md, "Add a replica
// task"). Each replica has one task of every type in task_table.cc.
//
// Threads: hooks and TaskContext belong to the owner of the replica's loop, and
// must not block. Work that reads the store is a job, which gets a TaskPort.
#ifndef KV739_SERVER_REPLICA_REPLICA_TASK_H_
#define KV739_SERVER_REPLICA_REPLICA_TASK_H_

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "server/membership/map_holder.h"
#include "server/replica/replica_options.h"
#include "server/replica/turn.h"
#include "server/replica/write_queue.h"

namespace kv739::server {

class DirectoryClient;
class RecoveryGuard;
class ReplicaSnapshots;
class ReplicaTask;
struct LoopContext;
struct TaskType;

// What a job may use, on any thread. A job may outlive its task, so it touches
// the task only through Post().
class TaskPort {
 public:
  using Job = absl::AnyInvocable<void(const TaskPort&)>;
  enum class Priority : uint8_t {
    kUrgent,      // on this thread: clients wait, and there is little to read
    kFetch,       // see TaskContext::Fetch()
    kBackground,  // the task bounds the number of these
    kOptional,    // in the background; dropped if too many are queued
  };

  void Run(Priority priority, Job job) const;
  std::unique_ptr<kv::View> NewView() const;
  // To any server, including this one. The message may be lost.
  void Send(raft::NodeId to, NodeMessage message) const;
  // Calls back with the loop owned, unless the replica is gone by then.
  void Post(absl::AnyInvocable<void()> call) const;

 private:
  friend class TaskContext;
  TaskPort(LoopContext* loop, raft::GroupId group, uint64_t replica_id)
      : loop_(loop), group_(group), replica_id_(replica_id) {}

  LoopContext* loop_;
  raft::GroupId group_;
  uint64_t replica_id_;
};

// What a task may use of its replica.
class TaskContext {
 public:
  explicit TaskContext(Replica* replica);

  raft::GroupId group() const;
  const HostOptions& options() const;
  uint64_t ticks() const;  // the replica's clock
  const raft::Core& core() const;
  const kv::StateMachine& machine() const;
  MapHolder::Map map() const;
  DirectoryClient& directory() const;
  const RecoveryGuard& recovery() const;
  ReplicaSnapshots& snapshots() const;
  WriteQueue& writes() const;  // its gates and pauses
  const LoopContext& loop() const;
  ReplicaTask& task(const TaskType* type) const;
  uint64_t Random() const;
  const Turn& turn() const;  // its time and conditions; not in const hooks

  absl::StatusOr<raft::LogPosition> Propose(kv::Op op, absl::string_view value);
  void TransferLeadership(raft::NodeId to);

  // These are batched with clients' requests. `done` is called once, later,
  // with the loop owned. After a failure it must not try again before the next
  // tick. Code::kRefused means that a key has an intent.
  using Done = OwnRequests::Done;
  void Propose(const kv::Control& control, uint32_t weight, Done done);
  void Propose(Operation entry, Done done);
  // Succeeds once everything that was committed before the call is applied.
  void ConfirmLeadership(Done done);
  // Only passes `result` to `done`, later.
  void Defer(kv::Result result, Done done);

  // For the clients' requests that the task has taken.
  void Answer(Operation& request, kv::Result result);
  kv::Result NotLeader(const Operation& request) const;
  void Pace(Operation write);  // as Enqueue(), but it may wait in the backlog
  void Enqueue(Operation write);   // to be proposed, without further checks
  void ScanAgain(Operation scan);  // it need not be confirmed again
  void ReadView(Operation read, std::shared_ptr<const kv::View> view,
                std::shared_ptr<const kv::SlotTable> slots);

  // Ends the turn soon; the task gets Advance() in the next one.
  void Yield(ReplicaTask* task);

  // The replica leads, and has applied all entries of earlier terms.
  bool clock_runs() const;
  // It has also called NoteDatesChecked(), if the group has a start date.
  bool ready() const;
  void NoteDatesChecked();
  kv::Millis now() const;  // the group's clock
  uint64_t WallMillis() const;
  uint64_t MonotonicNanos() const;
  void RequestTick();  // an entry that brings the state's clock up to now()
  kv::NewExpiries TakeNewExpiries();
  void NoteCollectionsIn(std::shared_ptr<kv::CollectionChanges> changes);
  void KeepEvents(bool keep);
  std::vector<kv::StoredEvent> TakeEvents();
  // Asks all tasks.
  bool MayFence(const kv::SlotExport& move);

  // All that was proposed is applied, and no task has work in other groups.
  bool IsDrained() const;

  // Both take effect when the turn has ended, in the order of the calls.
  void Run(TaskPort::Priority priority, TaskPort::Job job);
  void Send(raft::NodeId to, NodeMessage message);
  // Reads keys into the caches. `done` is called once, later, with the loop
  // owned, also after Stop(). The caller bounds the number of fetches.
  void Fetch(kv::ColdKeys cold, absl::AnyInvocable<void()> done);

  // See ReplicaSnapshots.
  void OnDamage(absl::string_view what);
  void Rebuild(std::string why, bool only_from_leader);
  void GoAstray();

  // The writes that were accepted from the oldest unapplied one on.
  size_t writes_in_flight() const;
  kv::UsageTracker& usage();

 private:
  Replica& replica_;
  ReplicaContext& shared_;
};

class ReplicaTask {
 public:
  virtual ~ReplicaTask() = default;

  // At every tick; only now and then while the replica rests.
  virtual void Tick() {}
  // A term as the leader begins or ends.
  virtual void OnRoleChanged(bool /*leads*/) {}
  // An entry of TaskType::op was applied, and no later entry yet.
  virtual void OnApplied(const kv::ApplyResult& /*result*/) {}
  // Entries were applied in a group whose clock has been set.
  virtual void OnProgress() {}
  // A client's request of TaskType::kind. The task must answer it.
  // NOLINTNEXTLINE(performance-unnecessary-value-param): overrides keep it
  virtual void OnRequest(Operation /*request*/) {}
  // Only for kTransactionTask: the request met an intent, or a key that is due.
  // NOLINTNEXTLINE(performance-unnecessary-value-param)
  virtual void OnBlocked(Operation /*request*/) {}
  // The destination is ready. False postpones the fence; it is asked again.
  virtual bool MayFence(const kv::SlotExport& /*move*/) { return true; }
  // Of a leader: other groups have done all that this one has decided.
  virtual bool IsDrained() const { return true; }
  // A message of TaskType::message. The payload has not been validated.
  virtual void OnMessage(raft::NodeId /*from*/, absl::string_view /*payload*/) {
  }
  // Once after Wake(), when the turn has applied its entries. A leader's tasks
  // are also woken by each new cluster map.
  virtual void Advance() {}
  // A leader is about to hand over because its server stops.
  virtual void BeginStop() {}
  // The replica is removed or the server stops: answer everything that waits.
  virtual void Stop() {}
  // True keeps the replica from resting.
  virtual bool Busy() const { return false; }
  // Requests that it has taken and that may still write.
  virtual size_t OpenWrites() const { return 0; }
  virtual void AddStats(ReplicaStats* /*stats*/) const {}

  void Wake() { awake_ = true; }
  // Advance() in every turn, but unlike Wake() it lets the replica rest.
  void Poll(bool poll) { polls_ = poll; }
  bool awake() const { return awake_; }
  void AdvanceIfAwake() {
    if (std::exchange(awake_, false) || polls_) Advance();
  }

 private:
  bool awake_ = false;
  bool polls_ = false;
};

struct TaskType {
  std::unique_ptr<ReplicaTask> (*create)(TaskContext context);
  // Its entries, each applied in a batch of its own.
  std::optional<kv::Op> op;
  // Its messages. Bytes 2 to 9 of a payload name the receiving group (fixed64).
  std::optional<NodeMessage::Kind> message;
  // Its requests, which only a leader passes on.
  std::optional<kv::ActionRow::Kind> kind = {};
};

template <typename Task>
std::unique_ptr<ReplicaTask> NewTask(TaskContext context) {
  return std::make_unique<Task>(context);
}

// A call from outside the loop, for Host::Call().
struct TaskCall {
  const TaskType* type = nullptr;
  raft::GroupId group;
  // With the loop owned. The task is null if the group is not on this server.
  absl::AnyInvocable<void(ReplicaTask*)> run;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_REPLICA_REPLICA_TASK_H_

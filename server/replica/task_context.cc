// TaskContext and TaskPort: the only code between a task and its replica.
#include <functional>
#include <utility>
#include <vector>

#include "absl/algorithm/container.h"
#include "kv/read/joined_hash.h"
#include "server/replica/replica.h"
#include "server/replica/snapshot/snapshot_replica.h"

namespace kv739::server {
namespace {

struct SharedFetch {
  const std::shared_ptr<const kv::StateReader> reader;
  const kv::ColdKeys cold;
  absl::AnyInvocable<void()> done;
  std::atomic<size_t> jobs, next = 0, bytes = 0;
};

// Gives way to other fetches after a few keys. The loop meets any error again.
void FetchSome(const std::shared_ptr<SharedFetch>& fetch,
               const TaskPort& port) {
  const absl::Span<const std::string> all = fetch->cold.keys;
  size_t at = std::min(fetch->next.fetch_add(kv::kMaxReadTogether), all.size());
  const auto some = all.subspan(at, kv::kMaxReadTogether);
  const std::vector<absl::string_view> keys(some.begin(), some.end());
  fetch->reader->GetTogether(keys, [&](absl::StatusOr<kv::Value> value) {
    if (fetch->cold.joins_hashes && value.ok() &&
        kv::MayJoinHash(value->type, value->value))
      value = fetch->reader->GetJoined(all[at]);
    if (value.ok()) fetch->bytes += value->value.size();
    ++at;
  });
  if (fetch->next < all.size() && fetch->bytes < kv::kMaxTransactionDataBytes) {
    port.Run(TaskPort::Priority::kFetch, std::bind_front(FetchSome, fetch));
  } else if (--fetch->jobs == 0) {
    port.Post(std::move(fetch->done));
  }
}

}  // namespace

void TaskPort::Run(Priority priority, Job job) const {
  constexpr int kMaxOptionalJobs = 8;  // of one loop
  if (priority == Priority::kUrgent) return job(*this);
  const bool optional = priority == Priority::kOptional;
  if (optional && loop_->optional_jobs.fetch_add(1) >= kMaxOptionalJobs) {
    loop_->optional_jobs.fetch_sub(1);
    return;
  }
  Background* threads = loop_->snapshots->background;
  if (priority == Priority::kFetch) threads = loop_->fetchers;
  threads->Run([port = *this, gate = loop_->snapshots->gate, optional,
                job = std::move(job)]() mutable {
    if (!gate->Enter()) return;
    if (optional) port.loop_->optional_jobs.fetch_sub(1);
    job(port);
    gate->Leave();
  });
}

std::unique_ptr<kv::View> TaskPort::NewView() const {
  return loop_->snapshots->engine->NewView();
}

void TaskPort::Send(raft::NodeId to, NodeMessage message) const {
  loop_->send(to, std::move(message));
}

void TaskPort::Post(absl::AnyInvocable<void()> call) const {
  loop_->snapshots->post(group_, [id = replica_id_, call = std::move(call)](
                                     Replica& replica, Turn&) mutable {
    if (replica.id() == id) call();
  });
}

TaskContext::TaskContext(Replica* replica)
    : replica_(*replica), shared_(replica->context_) {}

raft::GroupId TaskContext::group() const { return replica_.group_; }
const HostOptions& TaskContext::options() const { return replica_.options_; }
uint64_t TaskContext::ticks() const { return shared_.ticks; }
const raft::Core& TaskContext::core() const { return *replica_.core_; }
const kv::StateMachine& TaskContext::machine() const {
  return *replica_.machine_;
}
MapHolder::Map TaskContext::map() const { return shared_.maps->Get(); }
DirectoryClient& TaskContext::directory() const {
  return *shared_.loop->directory;
}
const RecoveryGuard& TaskContext::recovery() const {
  return *shared_.loop->recovery;
}
ReplicaSnapshots& TaskContext::snapshots() const {
  return *replica_.snapshots_;
}
const Turn& TaskContext::turn() const { return shared_.loop->turn(); }

WriteQueue& TaskContext::writes() const { return replica_.writes_; }
const LoopContext& TaskContext::loop() const { return *shared_.loop; }
ReplicaTask& TaskContext::task(const TaskType* type) const {
  return replica_.task(type);
}
uint64_t TaskContext::Random() const { return shared_.random->Next(); }

absl::StatusOr<raft::LogPosition> TaskContext::Propose(
    kv::Op op, absl::string_view value) {
  return writes().ProposeNow({.op = op, .value = value});
}

void TaskContext::Propose(const kv::Control& control, uint32_t weight,
                          Done done) {
  Operation operation;
  operation.action = kv::Action::kControl;
  operation.value = kv::EncodeControl(control);
  operation.weight = weight;
  Propose(std::move(operation), std::move(done));
}

void TaskContext::Propose(Operation entry, Done done) {
  shared_.own->Adopt(&entry, std::move(done));
  Enqueue(std::move(entry));
}

void TaskContext::ConfirmLeadership(Done done) {
  Operation operation;
  operation.action = kv::Action::kControl;
  shared_.own->Adopt(&operation, std::move(done));
  replica_.reads_.AddUnconfirmed(std::move(operation));
  shared_.tasks_requested = true;
}

void TaskContext::Defer(kv::Result result, Done done) {
  Operation operation;
  operation.action = kv::Action::kControl;
  shared_.own->Adopt(&operation, std::move(done));
  shared_.loop->turn().Answer(operation, std::move(result));
}

void TaskContext::Answer(Operation& request, kv::Result result) {
  const bool has_read_keys =
      result.ok() && !request.IsWrite() && !request.IsForGroup();
  if (has_read_keys &&
      shared_.RefuseIfOutdated(request, shared_.loop->turn())) {
    return;
  }
  result.group = group();
  result.map_epoch = shared_.maps->epoch();
  shared_.loop->turn().Answer(request, std::move(result));
}

kv::Result TaskContext::NotLeader(const Operation& request) const {
  return shared_.NotLeader(request);
}

void TaskContext::Enqueue(Operation write) {
  shared_.loop->CheckOwner();
  writes().Enqueue(std::move(write));
  shared_.tasks_requested = true;
}

void TaskContext::Pace(Operation write) {
  writes().Pace(std::move(write));
  shared_.tasks_requested = true;
}

void TaskContext::ScanAgain(Operation scan) {
  scan.Enter(Phase::kQueue, turn().now_nanos);
  replica_.reads_.AddConfirmed(std::move(scan));
}

void TaskContext::ReadView(Operation read, std::shared_ptr<const kv::View> view,
                           std::shared_ptr<const kv::SlotTable> slots) {
  std::vector<ReadyReads>& reads = shared_.loop->turn().reads;
  reads.push_back({.slots = std::move(slots), .view = std::move(view)});
  reads.back().reads.push_back(std::move(read));
}

void TaskContext::Yield(ReplicaTask* task) {
  task->Wake();
  shared_.loop->turn().cut_short = replica_.task_yielded_ = true;
}

void TaskContext::NoteDatesChecked() {
  if (ready()) return;
  shared_.dates_checked_in = core().term();
  replica_.UpdateClock(shared_.loop->turn());
  replica_.reads_.OnApplied(shared_.loop->turn());
}

uint64_t TaskContext::MonotonicNanos() const {
  return shared_.clock->MonotonicNanos();
}
bool TaskContext::clock_runs() const { return shared_.ClockRuns(); }
bool TaskContext::ready() const { return shared_.Ready(); }
kv::Millis TaskContext::now() const { return shared_.Now(turn().now_nanos); }
uint64_t TaskContext::WallMillis() const { return shared_.clock->WallMillis(); }

void TaskContext::RequestTick() {
  if (!core().IsLeader() || std::exchange(replica_.tick_requested_, true))
    return;
  Propose(kv::Tick(), 1, [replica = &replica_](const kv::Result& /*any*/) {
    replica->tick_requested_ = false;
  });
}

kv::NewExpiries TaskContext::TakeNewExpiries() {
  return replica_.machine_->TakeNewExpiries();
}
void TaskContext::NoteCollectionsIn(
    std::shared_ptr<kv::CollectionChanges> changes) {
  shared_.machine->NoteCollectionsIn(std::move(changes));
}

void TaskContext::KeepEvents(bool keep) { replica_.machine_->KeepEvents(keep); }
std::vector<kv::StoredEvent> TaskContext::TakeEvents() {
  return replica_.machine_->TakeEvents();
}

bool TaskContext::MayFence(const kv::SlotExport& move) {
  return absl::c_all_of(replica_.tasks_, [&move](const auto& task) {
    return task->MayFence(move);
  });
}

bool TaskContext::IsDrained() const {
  return core().applied() == core().last_index() &&
         absl::c_all_of(replica_.tasks_,
                        [](const auto& task) { return task->IsDrained(); });
}

void TaskContext::TransferLeadership(raft::NodeId to) {
  shared_.loop->CheckOwner();
  replica_.core_->TransferLeadership(to).IgnoreError();
}

void TaskContext::Run(TaskPort::Priority priority, TaskPort::Job job) {
  shared_.loop->turn().afterwards.emplace_back(
      [port = TaskPort(shared_.loop, group(), replica_.id()), priority,
       job = std::move(job)]() mutable { port.Run(priority, std::move(job)); });
}

void TaskContext::Send(raft::NodeId to, NodeMessage message) {
  Run(TaskPort::Priority::kUrgent,
      [to, message = std::move(message)](const TaskPort& port) mutable {
        port.Send(to, std::move(message));
      });
}

void TaskContext::Fetch(kv::ColdKeys cold, absl::AnyInvocable<void()> done) {
  const uint64_t id = NewId();
  replica_.fetches_[id] = std::move(done);
  auto end = [all = &replica_.fetches_, id] {
    if (auto waiting = all->extract(id)) waiting.mapped()();
  };
  size_t jobs =
      std::min<size_t>(1 + cold.keys.size() / kv::kMaxReadTogether, 4);
  const std::shared_ptr<SharedFetch> fetch(
      new SharedFetch{replica_.reader(), std::move(cold), end, jobs});
  while (jobs-- > 0)
    Run(TaskPort::Priority::kFetch, std::bind_front(FetchSome, fetch));
}

void TaskContext::OnDamage(absl::string_view what) {
  snapshots().OnDamage(what, shared_.loop->turn());
}

void TaskContext::Rebuild(std::string why, bool only_from_leader) {
  Turn& turn = shared_.loop->turn();
  if (only_from_leader)
    return snapshots().RebuildFromLeader(std::move(why), turn);
  snapshots().Rebuild(std::move(why), turn);
}

void TaskContext::GoAstray() { snapshots().GoAstray(shared_.loop->turn()); }

size_t TaskContext::writes_in_flight() const {
  size_t count = writes().size() + writes().backlog().size();
  for (const auto& task : replica_.tasks_) count += task->OpenWrites();
  return std::max<size_t>(count,
                          writes().backlog().writes_since_oldest_large());
}

kv::UsageTracker& TaskContext::usage() { return replica_.machine_->usage(); }

}  // namespace kv739::server

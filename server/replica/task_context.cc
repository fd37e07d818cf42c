// TaskContext and TaskPort: the only code between a task and its replica.
#include <utility>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "server/os/disk_monitor.h"
#include "server/replica/replica.h"
#include "server/replica/snapshot/snapshot_replica.h"

namespace kv739::server {

void TaskPort::Run(Priority priority, Job job) const {
  constexpr int kMaxOptionalJobs = 8;  // of one loop
  if (priority == Priority::kUrgent) return job(*this);
  const bool optional = priority == Priority::kOptional;
  if (optional && loop_->optional_jobs.fetch_add(1) >= kMaxOptionalJobs) {
    loop_->optional_jobs.fetch_sub(1);
    return;
  }
  loop_->snapshots->background->Run([port = *this,
                                     gate = loop_->snapshots->gate, optional,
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

raft::GroupId TaskContext::group() const { return replica_.group_; }
const HostOptions& TaskContext::options() const { return replica_.options_; }
uint64_t TaskContext::ticks() const { return replica_.ticks_; }
const raft::Core& TaskContext::core() const { return *replica_.core_; }
const kv::StateMachine& TaskContext::machine() const {
  return *replica_.machine_;
}
MapHolder::Map TaskContext::map() const { return replica_.maps_->Get(); }
DirectoryClient& TaskContext::directory() const {
  return *replica_.loop_->directory;
}
const RecoveryGuard& TaskContext::recovery() const {
  return *replica_.loop_->recovery;
}
ReplicaSnapshots& TaskContext::snapshots() const {
  return *replica_.snapshots_;
}
const Turn& TaskContext::turn() const { return replica_.loop_->turn(); }

absl::StatusOr<raft::LogPosition> TaskContext::Propose(
    kv::Op op, absl::string_view value) {
  replica_.loop_->CheckOwner();
  kv::Command command;
  command.op = op;
  command.stamp = replica_.versions_.Next(replica_.clock_->WallMillis());
  command.value = value;
  if (kv::IsTimed(op)) command.now = now();
  std::vector<raft::Payload> commands;
  commands.push_back(raft::MakePayload(kv::EncodeCommand(command)));
  return replica_.core_->Propose(std::move(commands));
}

void TaskContext::Propose(const kv::Control& control, uint32_t weight,
                          Done done) {
  Operation operation;
  operation.action = kv::Action::kControl;
  operation.value = kv::EncodeControl(control);
  operation.weight = weight;
  Propose(std::move(operation), std::move(done));
}

void TaskContext::Propose(Operation decide, Done done) {
  replica_.own_->Adopt(&decide, std::move(done));
  Enqueue(std::move(decide));
}

void TaskContext::ExpectExpiries(raft::Index index) {
  replica_.expiry_proposed_at_ = index;
}

void TaskContext::ConfirmLeadership(Done done) {
  Operation operation;
  operation.action = kv::Action::kControl;
  replica_.own_->Adopt(&operation, std::move(done));
  replica_.requested_reads_.Add(std::move(operation));
  replica_.tasks_requested_ = true;
}

void TaskContext::Defer(kv::Result result, Done done) {
  Operation operation;
  operation.action = kv::Action::kControl;
  replica_.own_->Adopt(&operation, std::move(done));
  replica_.loop_->turn().Answer(operation, std::move(result));
}

void TaskContext::Answer(Operation& request, kv::Result result) {
  const bool has_read_keys =
      result.ok() && !request.IsWrite() && !request.IsForGroup();
  if (has_read_keys &&
      replica_.RefuseIfOutdated(request, replica_.loop_->turn())) {
    return;
  }
  result.group = group();
  result.map_epoch = replica_.maps_->epoch();
  replica_.loop_->turn().Answer(request, std::move(result));
}

kv::Result TaskContext::NotLeader(const Operation& request) const {
  return replica_.NotLeader(request);
}

void TaskContext::Enqueue(Operation write) {
  replica_.loop_->CheckOwner();
  replica_.Enqueue(std::move(write));
  replica_.tasks_requested_ = true;
}

void TaskContext::ScanAgain(Operation scan) {
  scan.Enter(Phase::kQueue, turn().now_nanos);
  replica_.readable_.Add(std::move(scan));
}

std::string TaskContext::WhyNoRoom(bool needs_disk_space,
                                   bool sets_expiry) const {
  if (needs_disk_space && turn().disk_low) {
    return absl::StrCat(kDiskIsFull, " on the leader of group ",
                        group().value(), "; delete keys or add space");
  }
  return sets_expiry && replica_.expiry_overloaded_ ? Replica::kExpiryBacklog
                                                    : "";
}

void TaskContext::Yield(ReplicaTask* task) {
  task->Wake();
  replica_.loop_->turn().cut_short = replica_.task_yielded_ = true;
}

bool TaskContext::ready() const { return replica_.Ready(); }
kv::Millis TaskContext::now() const { return replica_.Now(turn().now_nanos); }
uint64_t TaskContext::WallMillis() const {
  return replica_.clock_->WallMillis();
}

void TaskContext::RequestTick() {
  if (!core().IsLeader() || std::exchange(replica_.tick_requested_, true))
    return;
  Propose(kv::Tick(), 1, [replica = &replica_](const kv::Result& /*any*/) {
    replica->tick_requested_ = false;
  });
}

void TaskContext::SetExpiry(kv::Millis next, bool overloaded) {
  replica_.next_expiry_ = next;
  replica_.expiry_overloaded_ = overloaded;
}

kv::NewExpiries TaskContext::TakeNewExpiries() {
  return replica_.machine_->TakeNewExpiries();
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

void TaskContext::PauseWrites(ReplicaTask* task, uint64_t until_nanos) {
  replica_.paused_by_ = task;
  replica_.pause_ends_nanos_ = until_nanos;
}

void TaskContext::Resume() {
  replica_.paused_by_ = nullptr;
  replica_.tasks_requested_ = true;
}

bool TaskContext::paused() const { return replica_.paused_by_ != nullptr; }

bool TaskContext::IsDrained() const {
  return core().applied() == core().last_index() &&
         absl::c_all_of(replica_.tasks_,
                        [](const auto& task) { return task->IsDrained(); });
}

void TaskContext::TransferLeadership(raft::NodeId to) {
  replica_.loop_->CheckOwner();
  replica_.core_->TransferLeadership(to).IgnoreError();
}

void TaskContext::Run(TaskPort::Priority priority, TaskPort::Job job) {
  replica_.loop_->turn().afterwards.emplace_back(
      [port = TaskPort(replica_.loop_, group(), replica_.id()), priority,
       job = std::move(job)]() mutable { port.Run(priority, std::move(job)); });
}

void TaskContext::Send(raft::NodeId to, NodeMessage message) {
  Run(TaskPort::Priority::kUrgent,
      [to, message = std::move(message)](const TaskPort& port) mutable {
        port.Send(to, std::move(message));
      });
}

void TaskContext::OnDamage(absl::string_view what) {
  snapshots().OnDamage(what, replica_.loop_->turn());
}

void TaskContext::Rebuild(std::string why, bool only_from_leader) {
  Turn& turn = replica_.loop_->turn();
  if (only_from_leader)
    return snapshots().RebuildFromLeader(std::move(why), turn);
  snapshots().Rebuild(std::move(why), turn);
}

void TaskContext::GoAstray() { snapshots().GoAstray(replica_.loop_->turn()); }

void TaskContext::CheckWrites(ReplicaTask* task) {
  replica_.write_check_ = task;
}

size_t TaskContext::writes_in_flight() const {
  size_t writes = replica_.pending_.size() + replica_.requested_writes_.size();
  for (const auto& task : replica_.tasks_) writes += task->OpenWrites();
  return std::max<size_t>(writes, replica_.large_writes_.writes_since_oldest());
}

kv::UsageTracker& TaskContext::usage() { return replica_.machine_->usage(); }

void TaskContext::InterceptWrites(ReplicaTask* task) {
  replica_.loop_->CheckOwner();
  if (!absl::c_linear_search(replica_.interceptors_, task)) {
    replica_.interceptors_.push_back(task);
  }
}

void TaskContext::AdmitWrite(Operation write) {
  if (replica_.loop_->turn().RefuseIfLate(write)) return;
  replica_.Admit(std::move(write));
}

void TaskContext::RejectWrite(Operation write, std::string why) {
  replica_.Refuse(write, kv::Code::kOverloaded, std::move(why),
                  replica_.loop_->turn());
}

}  // namespace kv739::server

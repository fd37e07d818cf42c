#include "server/host/host.h"

#include <algorithm>
#include <atomic>
#include <functional>
#include <mutex>
#include <utility>

#include "absl/cleanup/cleanup.h"
#include "absl/container/inlined_vector.h"
#include "absl/strings/str_cat.h"
#include "kv/directory/directory.h"
#include "kv/directory/map_epoch.h"
#include "kv/format/records.h"
#include "kv/request/witness.h"
#include "raft/planted.h"
#include "server/admission/admission.h"
#include "server/base/gate.h"
#include "server/host/loop.h"
#include "server/host/node_reports.h"
#include "server/host/recovery_agent.h"
#include "server/host/routing.h"
#include "server/log/logging.h"
#include "server/membership/map_file.h"
#include "server/membership/map_spreader.h"
#include "server/membership/node_conditions.h"
#include "server/membership/node_pulse.h"
#include "server/membership/room_reports.h"
#include "server/replica/snapshot/snapshot_flusher.h"
#include "server/replica/snapshot/snapshot_replica.h"
#include "server/replica/snapshot/snapshot_space.h"
#include "server/replica/snapshot/snapshot_store.h"
#include "server/replica/task_table.h"
#include "server/replica/view/view_memory.h"
#include "server/request/namespace_accounts.h"

namespace kv739::server {
namespace {

// How often the disk is checked unless it is ample, or while data is being
// moved to it.
constexpr uint64_t kCloseWatchTicks = 5;
constexpr uint64_t kZoneReportTicks = 10;

NodePulse::Options PulseOptions(const HostOptions& options,
                                const HostParts& parts) {
  NodePulse::Options pulse;
  pulse.self = options.self;
  pulse.process = parts.random->Next();
  pulse.silent_after_ticks = options.raft.election_timeout_ticks;
  if (options.raft.quiesce_after_ticks > 0) {
    pulse.interval_ticks = options.raft.heartbeat_ticks;
  }
  return pulse;
}

// Calls `done` with the sum once every loop has given its part.
template <typename T>
class Gather {
 public:
  Gather(size_t loops, T value, absl::AnyInvocable<void(T)> done)
      : value_(std::move(value)), missing_(loops), done_(std::move(done)) {}

  void Add(absl::FunctionRef<void(T&)> add_part) {
    {
      const std::lock_guard lock(mutex_);
      add_part(value_);
      if (--missing_ > 0) return;
    }
    done_(std::move(value_));
  }

 private:
  std::mutex mutex_;  // guards value_ and missing_
  T value_;
  size_t missing_;
  absl::AnyInvocable<void(T)> done_;
};

}  // namespace

class Host::Impl final : public Host {
 public:
  Impl(const HostOptions& options, const HostParts& parts)
      : options_(options),
        parts_(parts),
        pulse_(PulseOptions(options, parts), parts.maps, parts.transport),
        spreader_(options.self, parts.maps, parts.transport,
                  options.full_mesh_servers),
        directory_(
            options.self, parts.maps, parts.transport, parts.clock,
            [this](std::vector<Operation> operations) {
              Submit(std::move(operations));
            },
            options.planner.tick_ms, options.full_mesh_servers,
            options.vouched),
        reports_(options.self, parts_, &directory_),
        flusher_(parts.engine, OrBackground(parts.flush_background), gate_),
        store_(parts.engine, parts.clock,
               [this, gate = gate_](raft::GroupId group,
                                    const absl::Status& status) {
                 if (!gate->Enter()) return;
                 OnDamage(group, status);
                 gate->Leave();
               }) {
    SnapshotContext snapshots;
    snapshots.engine = parts_.engine;
    snapshots.log = parts_.log;
    snapshots.background = parts_.background;
    snapshots.flusher = &flusher_;
    snapshots.store = &store_;
    snapshots.fetcher = parts_.fetcher;
    snapshots.space = std::make_shared<SnapshotSpace>(
        options_.self, parts_.disk, &directory_.rooms());
    if (parts_.disk != nullptr) directory_.rooms().ExpectReports();
    snapshots.view_memory = std::make_shared<ViewMemory>(parts_.engine);
    snapshots.install_dir = parts_.install_dir;
    snapshots.gate = gate_;
    for (int i = 0; i < options_.loops; ++i) {
      loops_.push_back(std::make_unique<Loop>(
          options_, parts_, &conditions_, &writes_, &pulse_, health_.get(),
          &directory_, &guard_, &local_slots_, &leads_, parts_.random->Next(),
          snapshots, [this](raft::NodeId to, NodeMessage message) {
            if (to == options_.self) {
              return OnTaskMessage(to, std::move(message));
            }
            directory_.neighbors().Send(to, std::move(message));
          }));
    }
  }
  // No other thread comes back to the loops from then on.
  ~Impl() override { gate_->Close(); }

  absl::Status Add(HostedReplica replica) {
    return LoopOf(replica.group).AddReplica(std::move(replica));
  }

  void Submit(std::vector<Operation> operations) override;
  void OnPeerMessages(raft::NodeId from,
                      std::vector<GroupMessage> messages) override;
  void OnNodeMessage(raft::NodeId from, NodeMessage message) override;
  void OnPeerEpoch(raft::NodeId peer, uint64_t map_epoch) override {
    spreader_.OnPeerEpoch(peer, map_epoch);
  }
  void OnPeerLevel(raft::NodeId peer, uint32_t level) override {
    directory_.levels().Said(peer, level);
    // A peer states its level once per connection.
    if (level > 0) directory_.neighbors().OnConnected(peer);
    if (level > 0 && !KV739_PLANTED(D7_restarted_leader_lacks_disk_reports)) {
      peer_connected_ = true;
    }
  }
  void OnPeerGone(raft::NodeId peer) override;
  void OnPeerBacklog(raft::NodeId peer) override {
    pulse_.Heard(peer);
    // A link that is too slow even for a probe counts as broken.
    if (health_->Stats().unreachable.contains(peer)) return;
    PostToLoops([peer](Loop& loop, Turn&) {
      for (const auto& replica : loop.replicas()) replica->PeerDelayed(peer);
    });
  }
  void OnTaskMessage(raft::NodeId from, NodeMessage message) {
    std::optional<TaskCall> call = RouteToTask(from, std::move(message));
    if (call) Call(*std::move(call));
  }
  void Call(TaskCall call) override {
    LoopOf(call.group).PostCall(std::move(call));
  }
  void ProposeDirectoryChange(const kv::DirectoryChange& change,
                              DirectoryDone done) override {
    directory_.Propose(change, std::move(done));
  }
  void SendDirectoryChange(const kv::DirectoryChange& change) override {
    directory_.Send(change);
  }
  void Recover(absl::string_view request, RecoverDone done) override {
    recovery_.Handle(request, std::move(done));
  }
  absl::Status StartRecovery() { return recovery_.Start(); }
  const RoomReports& rooms() override { return directory_.rooms(); }
  const Neighbors& neighbors() override { return directory_.neighbors(); }
  const NodePulse& pulse() override { return pulse_; }
  // Once all replicas are there.
  void Begin() {
    parts_.maps->Listen([this] { OnNewMap(); });
    OnNewMap();
  }
  void Tick() override {
    spreader_.Tick();
    directory_.Tick();
    if (conditions_.Tick() && parts_.disk != nullptr && parts_.disk->full()) {
      TellPeers(NodeMessage::Kind::kDiskLow);
    }
    WatchDisk();
    ReportZone();
    if (++health_ticks_ % options_.raft.ticks_per_second == 0) health_->Tick();
    for (raft::NodeId node : pulse_.Tick()) {
      PostToLoops(
          [node](Loop& loop, Turn& turn) { loop.PeerSilent(node, turn); });
    }
    for (auto& loop : loops_) loop->Post(TickEvent{});
  }
  void CollectStats(absl::AnyInvocable<void(HostStats)> done) override;
  void TransferLeadership(raft::GroupId group, raft::NodeId target,
                          Replica::TransferDone done) override;
  ReplicaValues ReadReplica(absl::Span<const ReplicaKey> keys,
                            bool may_wait) override {
    const MapHolder::Map map = parts_.maps->Get();
    const raft::GroupId group = map->OwnerOf(map->SlotOf(keys.front().key));
    return LoopOf(group).ReadReplica(group, keys, may_wait);
  }
  SnapshotProvider* snapshots() override { return &store_; }
  void RebuildReplica(raft::GroupId group, std::string why) override {
    LoopOf(group).PostTo(group,
                         [why = std::move(why)](Replica& replica, Turn& turn) {
                           replica.snapshots().Rebuild(why, turn);
                         });
  }
  void OnDamage(raft::GroupId group, const absl::Status& status) {
    LoopOf(group).PostTo(group, [what = std::string(status.message())](
                                    Replica& replica, Turn& turn) {
      replica.snapshots().OnDamage(what, turn);
    });
  }
  void BeginStop(absl::AnyInvocable<void(int)> done) override;
  void Stop() override;
  std::shared_ptr<const kv::ClusterMap> map() const override {
    return parts_.maps->Get();
  }
  void ForEachReplica(
      absl::FunctionRef<void(const Replica&)> visit) const override {
    for (const auto& loop : loops_) {
      for (const auto& replica : loop->replicas()) visit(*replica);
    }
  }
  bool AllGroupsHaveLeader() override {
    return std::all_of(loops_.begin(), loops_.end(), [](const auto& loop) {
      return loop->AllGroupsHaveLeader();
    });
  }
  raft::NodeId LeaderOf(raft::GroupId group) override {
    return LoopOf(group).LeadershipOf(group).leader;
  }

 private:
  Loop& LoopOf(raft::GroupId group) {
    return *loops_[group.value() % loops_.size()];
  }
  // Runs a copy of `call` in a turn of every loop.
  template <typename Function>
  void PostToLoops(const Function& call) {
    for (auto& loop : loops_) {
      loop->Post([call, loop = loop.get()](Turn& turn) { call(*loop, turn); });
    }
  }
  kv::Result ReportTerms(const Operation& question, const kv::ClusterMap& map);
  // Asks for the free space in the background.
  void WatchDisk();
  void ReportPressure();
  void TellPeers(NodeMessage::Kind condition);
  Background* OrBackground(Background* own) const {
    return own != nullptr ? own : parts_.background;
  }
  // Repeated until the cluster map has it.
  void ReportZone();
  // In the background.
  void TellLoad();
  void OnNewMap();

  const HostOptions options_;
  const HostParts parts_;
  NodeConditions conditions_;
  ServerWrites writes_;
  LocalSlots local_slots_;
  LeadTable leads_;
  RecoveryGuard guard_{parts_.maps};
  std::atomic<uint64_t> disk_ticks_{0};
  std::atomic<uint64_t> zone_ticks_{0};
  std::atomic<uint64_t> health_ticks_{0};
  std::atomic<bool> looking_after_{false};
  std::atomic<bool> disk_asked_{false};
  std::atomic<bool> peer_connected_{false};  // since the last disk check
  std::atomic<bool> receiving_{false};       // slots or a new replica
  NodePulse pulse_;
  const std::shared_ptr<ServerHealth> health_ = std::make_shared<ServerHealth>(
      options_.self, parts_.maps, parts_.transport, &pulse_);
  MapSpreader spreader_;
  DirectoryClient directory_;
  NodeReports reports_;  // the background's
  const std::shared_ptr<Gate> gate_ = std::make_shared<Gate>();
  Flusher flusher_;
  SnapshotStore store_;
  std::vector<std::unique_ptr<Loop>> loops_;
  RecoveryAgent recovery_{options_.self, &parts_, &loops_, &directory_,
                          &guard_,       &pulse_, gate_};
};

void Host::Impl::Submit(std::vector<Operation> operations) {
  const std::shared_ptr<const kv::ClusterMap> map = parts_.maps->Get();
  const Admission admission{options_, *map, directory_.levels()};
  absl::InlinedVector<std::shared_ptr<ReplySink>, 4> answered;
  std::erase_if(operations, [&](Operation& operation) {
    std::optional<kv::Result> result = admission.Validate(operation);
    if (!result && operation.action == kv::Action::kTerms) {
      result = ReportTerms(operation, *map);
    } else if (!result) {
      RouteOperation(*map, local_slots_, operation);
      result = admission.ApplyRules(operation);
    }
    if (!result) return false;
    SettleCharge(operation.charge, *result);
    operation.sink->Deliver(*std::move(result));
    answered.push_back(std::move(operation.sink));
    return true;
  });
  // Afterwards, so that reports leave with the results of gets that are quick.
  const absl::Cleanup flush = [&answered] {
    for (const std::shared_ptr<ReplySink>& sink : answered) sink->Flush();
  };
  if (operations.empty()) return;
  const auto loop_of = [this](const Operation& operation) {
    return operation.group.value() % loops_.size();
  };
  const size_t first = loop_of(operations.front());
  if (loops_.size() == 1 ||
      std::ranges::all_of(operations, [&](const Operation& operation) {
        return loop_of(operation) == first;
      })) {
    return loops_[first]->Post(std::move(operations));
  }
  std::vector<std::vector<Operation>> by_loop(loops_.size());
  for (Operation& operation : operations) {
    by_loop[loop_of(operation)].push_back(std::move(operation));
  }
  for (size_t i = 0; i < loops_.size(); ++i) {
    if (!by_loop[i].empty()) loops_[i]->Post(std::move(by_loop[i]));
  }
}

// It reports a term only where it would answer that leader's heartbeat.
kv::Result Host::Impl::ReportTerms(const Operation& question,
                                   const kv::ClusterMap& map) {
  const auto asked = kv::DecodeFields<kv::TermQuestion>(question.value);
  if (!asked || asked->groups.size() > kv::kMaxAskedTerms) {
    return question.Rejection(kv::Code::kInvalidArgument,
                              "malformed question for terms");
  }
  const RecoveryGuard::Rules recovery = guard_.Get();
  kv::TermReport report{map.generation, options_.self};
  for (const raft::GroupId group : asked->groups) {
    const raft::SoftState state = LoopOf(group).LeadershipOf(group);
    const bool fenced =
        recovery != nullptr &&
        (recovery->IsClosed(group) || guard_.Rejects(state.leader) ||
         !recovery->Admits(group, raft::Term(), raft::Heartbeat{state.term}));
    report.terms.push_back(fenced ? raft::Term() : state.term);
  }
  kv::Result result;
  result.tag = question.tag;
  result.label = kv::Label::Of(question);
  result.value = kv::EncodeFields(report);
  return result;
}

void Host::Impl::OnPeerMessages(raft::NodeId from,
                                std::vector<GroupMessage> messages) {
  if (guard_.Rejects(from)) return;
  pulse_.Heard(from);
  if (loops_.size() == 1) {
    loops_[0]->Post(PeerEvent{from, std::move(messages)});
    return;
  }
  std::vector<std::vector<GroupMessage>> by_loop(loops_.size());
  for (GroupMessage& message : messages) {
    by_loop[message.group.value() % loops_.size()].push_back(
        std::move(message));
  }
  for (size_t i = 0; i < loops_.size(); ++i) {
    if (!by_loop[i].empty()) {
      loops_[i]->Post(PeerEvent{from, std::move(by_loop[i])});
    }
  }
}

void Host::Impl::OnPeerGone(raft::NodeId peer) {
  pulse_.Gone(peer);
  PostToLoops([peer](Loop& loop, Turn& turn) { loop.PeerGone(peer, turn); });
}

void Host::Impl::OnNodeMessage(raft::NodeId from, NodeMessage message) {
  if (guard_.Rejects(from)) return;
  // It does not show that the sender's replicas run, so it is no pulse.
  if (message.kind == NodeMessage::Kind::kPulse && parts_.on_notice &&
      message.payload.starts_with(kNoticePrefix)) {
    return parts_.on_notice(from,
                            message.payload.substr(sizeof kNoticePrefix - 1));
  }
  pulse_.Heard(from);
  switch (message.kind) {
    case NodeMessage::Kind::kMap: {
      // Every peer passes a new map on, so most copies arrive too late.
      const auto epoch = kv::DecodeMapEpoch(message.payload);
      if (epoch.ok() && *epoch <= parts_.maps->epoch()) return;
      auto map = DecodeMap(message.payload);
      if (map.ok()) {
        parts_.maps->Offer(std::make_shared<kv::ClusterMap>(*std::move(map)));
      } else if (IsTooNew(map.status())) {
        parts_.on_failure(map.status());
      }
      return;
    }
    case NodeMessage::Kind::kDirectoryChange:
      directory_.OnReceived(message.payload);
      return;
    case NodeMessage::Kind::kDiskLow:
      conditions_.PeerIsLow(from);
      return;
    case NodeMessage::Kind::kBacklog:
      conditions_.NoteBacklog(from);
      return;
    case NodeMessage::Kind::kUnreachable:
    case NodeMessage::Kind::kObstacle:
    case NodeMessage::Kind::kHealth:
    case NodeMessage::Kind::kLinkRate:
      health_->OnMessage(from, message);
      return;
    case NodeMessage::Kind::kRoom: {
      auto report = DecodeRoomReport(message.payload);
      if (report.ok()) directory_.rooms().Said(from, *std::move(report));
      return;
    }
    case NodeMessage::Kind::kRoster:
      directory_.neighbors().OnRoster(from, message.payload);
      return;
    case NodeMessage::Kind::kWaits:
      directory_.OnWaits(from, message.payload);
      return;
    case NodeMessage::Kind::kLoad: {
      const auto report = DecodeLoadReport(message.payload);
      if (report.ok()) directory_.loads().Said(*parts_.maps->Get(), *report);
      return;
    }
    case NodeMessage::Kind::kPulse:
      if (pulse_.OnPulse(from, message.payload)) {
        // What it was the leader of, it leads no more.
        OnPeerGone(from);
        pulse_.Heard(from);
      }
      return;
    default:
      OnTaskMessage(from, std::move(message));
  }
}

void Host::Impl::WatchDisk() {
  if (parts_.disk == nullptr) return;
  const uint64_t ticks = disk_ticks_.fetch_add(1);
  const bool regular = ticks % NodeConditions::kRepeatTicks == 0;
  const bool close =
      ticks % kCloseWatchTicks == 0 && (receiving_ || !parts_.disk->ample());
  if (!regular && !close && !peer_connected_) return;
  if (regular && parts_.look_after && !looking_after_.exchange(true)) {
    parts_.background->Run([this] {
      parts_.look_after();
      looking_after_ = false;
    });
  }
  if (disk_asked_.exchange(true)) return;
  OrBackground(parts_.disk_background)->Run([this, ticks, regular] {
    if (parts_.disk->Check()) {
      Log(parts_.disk->full() ? LogLevel::kWarn : LogLevel::kInfo,
          EventType::kStorage,
          parts_.disk->full()
              ? parts_.disk->Describe()
              : absl::StrCat("the disk is no longer full: ",
                             parts_.disk->free_bytes() >> 20, " MiB are free"));
    }
    if (regular) ReportPressure();
    if (peer_connected_.exchange(false)) reports_.RepeatDiskReport();
    reports_.TellRoom(ticks);
    if (ticks % NodeReports::kReportTicks == 0) TellLoad();
    disk_asked_.store(false);
  });
}

void Host::Impl::ReportPressure() {
  if (parts_.engine->backlog() == kv::Backlog::kNone) return;
  conditions_.NoteBacklog(options_.self);
  TellPeers(NodeMessage::Kind::kBacklog);
}

void Host::Impl::TellLoad() {
  if (!reports_.LoadMatters()) return;
  CollectStats([this](HostStats stats) {
    OrBackground(parts_.disk_background)->Run([this, stats = std::move(stats)] {
      reports_.TellLoad(stats);
    });
  });
}

void Host::Impl::TellPeers(NodeMessage::Kind condition) {
  for (const kv::NodeInfo& node : parts_.maps->Get()->nodes) {
    if (node.id == options_.self || !parts_.transport->Connected(node.id)) {
      continue;
    }
    parts_.transport->SendToNode(node.id, {condition, std::string()});
  }
}

void Host::Impl::ReportZone() {
  if (options_.zone.empty() || zone_ticks_++ % kZoneReportTicks != 0) return;
  const MapHolder::Map map = parts_.maps->Get();
  const kv::NodeInfo* self = map->FindNode(options_.self);
  if (!map->opened() || self == nullptr ||
      self->state == kv::NodeState::kLeft || self->zone == options_.zone) {
    return;
  }
  directory_.Send(kv::SetZone{options_.self, options_.zone});
}

void Host::Impl::OnNewMap() {
  guard_.OnNewMap();
  directory_.neighbors().OnNewMap();
  const MapHolder::Map map = parts_.maps->Get();
  directory_.rooms().Observe(*map);
  receiving_ = ReceivesData(*map, options_.self);
  parts_.transport->SetMapEpoch(map->epoch);
  const kv::GroupInfo* directory = map->FindGroup(kv::kDirectoryGroup);
  // Those who have it at first hand.
  if (directory != nullptr && directory->Concerns(options_.self)) {
    spreader_.Spread();
  }
  PostToLoops([](Loop& loop, Turn& turn) { loop.TakeMap(turn); });
  for (const kv::GroupInfo& group : map->groups) {
    if (!group.unborn() || group.members.front() != options_.self) continue;
    LoopOf(group.id).Post([loop = &LoopOf(group.id), id = group.id](Turn&) {
      loop->MakeGroup(id);
    });
  }
}

void Host::Impl::CollectStats(absl::AnyInvocable<void(HostStats)> done) {
  HostStats stats;
  const MapHolder::Map map = parts_.maps->Get();
  stats.map_epoch = map->epoch;
  stats.group_size = map->group_size;
  stats.store_flushes = flusher_.flushes();
  stats.self = options_.self;
  stats.health = health_->Stats();
  for (const kv::NodeInfo& node : map->nodes) {
    if (pulse_.Hears(node.id)) stats.heard_peers.push_back(node.id);
  }
  auto gather = std::make_shared<Gather<HostStats>>(
      loops_.size(), std::move(stats),
      [done = std::move(done)](HostStats all) mutable {
        std::ranges::sort(all.replicas, std::less(), &ReplicaStats::group);
        done(std::move(all));
      });
  PostToLoops([gather](Loop& loop, Turn&) {
    gather->Add([&loop](HostStats& all) { loop.AddStats(&all); });
  });
}

void Host::Impl::TransferLeadership(raft::GroupId group, raft::NodeId target,
                                    Replica::TransferDone done) {
  LoopOf(group).Post(
      [this, group, target, done = std::move(done)](Turn& turn) mutable {
        Replica* replica = LoopOf(group).Find(group);
        if (replica == nullptr) {
          done(absl::NotFoundError(
              absl::StrCat("group ", group.value(), " is not on this server")));
          return;
        }
        replica->Transfer(target, std::move(done));
        replica->Touch(turn);
      });
}

void Host::Impl::BeginStop(absl::AnyInvocable<void(int)> done) {
  auto gather =
      std::make_shared<Gather<int>>(loops_.size(), 0, std::move(done));
  PostToLoops([gather](Loop& loop, Turn& turn) {
    loop.BeginStop();
    // A loop is finished when each transfer of its groups has ended.
    struct Count {
      int open = 1;
      int still_led = 0;
    };
    auto count = std::make_shared<Count>();
    auto ended = [count, gather](bool still_led) {
      count->still_led += still_led;
      if (--count->open > 0) return;
      gather->Add([&count](int& all) { all += count->still_led; });
    };
    for (const auto& replica : loop.replicas()) {
      if (!replica->IsLeader()) continue;
      ++count->open;
      for (const TaskType* type : TaskTypes()) replica->task(type).BeginStop();
      replica->Transfer(raft::NodeId(),
                        [ended](absl::StatusOr<raft::NodeId> leader) {
                          ended(!leader.ok());
                        });
      replica->Touch(turn);
    }
    ended(false);
  });
}

void Host::Impl::Stop() {
  PostToLoops([](Loop& loop, Turn& turn) {
    loop.BeginStop();
    for (const auto& replica : loop.replicas()) {
      replica->AbandonAll(turn);
      replica->snapshots().Stop();
    }
    loop.CloseReads(turn);
  });
  gate_->Close();
  // A turn that was cut short just now has left the above to its timer.
  for (auto& loop : loops_) loop->Post(WakeEvent{});
}

absl::StatusOr<std::unique_ptr<Host>> Host::Create(
    const HostOptions& options, const HostParts& parts,
    std::vector<HostedReplica> replicas) {
  if (!parts.install_dir.empty()) {
    absl::Status status = kv::RemoveIngestionFiles(parts.install_dir);
    if (!status.ok()) return status;
  }
  auto impl = std::make_unique<Impl>(options, parts);
  if (absl::Status status = impl->StartRecovery(); !status.ok()) return status;
  for (HostedReplica& replica : replicas) {
    absl::Status status = impl->Add(std::move(replica));
    if (!status.ok()) return status;
  }
  impl->Begin();
  return std::unique_ptr<Host>(std::move(impl));
}

}  // namespace kv739::server

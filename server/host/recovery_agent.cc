#include "server/host/recovery_agent.h"

#include <xxhash.h>

#include <utility>
#include <variant>

#include "absl/strings/str_cat.h"
#include "kv/base/fields.h"
#include "kv/directory/directory.h"
#include "kv/directory/recovery_change.h"
#include "raft/planted.h"
#include "server/host/recovery_reports.h"
#include "server/log/logging.h"
#include "server/replica/replica_task.h"
#include "server/replica/snapshot/snapshot_replica.h"

namespace kv739::server {
namespace {

constexpr char kBarrierFormat = 1;
constexpr int kMaxRecoveryJobs = 8;
constexpr uint64_t kRecoveryReadBytes = 4 << 20;  // between other jobs

std::string EncodeBarrier(const std::optional<kv::RecoveryBarrier>& barrier) {
  std::string bytes = kBarrierFormat + kv::EncodeFields(barrier);
  kv::AppendFixed64(&bytes, XXH3_64bits(bytes.data(), bytes.size()));
  return bytes;
}

absl::Status NotYet(raft::GroupId group, absl::string_view why) {
  return absl::UnavailableError(
      absl::StrCat("group ", group.value(), ": ", why));
}

absl::Status AnotherPlan() {
  return absl::FailedPreconditionError(
      "another recovery plan is being applied, or was applied since this one "
      "was made; run `kv739 recover plan` again");
}

absl::Status TooManyRecoveryJobs() {
  return absl::UnavailableError("too many recovery requests are in progress");
}

absl::StatusOr<std::string> EmptyOr(const absl::Status& status) {
  if (!status.ok()) return status;
  return std::string();
}

kv::SettleSlots SettlementOf(const kv::ClusterMap& map, raft::GroupId group) {
  kv::SettleSlots settle{map.moves_started, {}, map.slot_function};
  for (kv::Slot slot = 0; slot < kv::kSlotCount; ++slot) {
    if (map.OwnerOf(slot) == group) settle.slots.push_back(slot);
  }
  return settle;
}

}  // namespace

RecoveryAgent::RecoveryAgent(raft::NodeId self, const HostParts* parts,
                             const std::vector<std::unique_ptr<Loop>>* loops,
                             DirectoryClient* directory, RecoveryGuard* guard,
                             const NodePulse* pulse, std::shared_ptr<Gate> gate)
    : self_(self),
      parts_(*parts),
      loops_(*loops),
      directory_(directory),
      guard_(guard),
      pulse_(pulse),
      gate_(std::move(gate)) {}

absl::Status RecoveryAgent::Start() {
  const absl::string_view saved = parts_.recovery_barrier;
  if (!saved.empty()) {
    kv::Reader in(saved.substr(1));
    if (saved.front() != kBarrierFormat || !kv::ReadFields(&in, &barrier_) ||
        EncodeBarrier(barrier_) != saved) {
      return absl::FailedPreconditionError(
          "the file `recovery` in the data directory is corrupt or of a newer "
          "release; if no recovery is in progress, delete it");
    }
  }
  guard_->SetBarrier(barrier_ ? std::optional(barrier_->order) : std::nullopt);
  return absl::OkStatus();
}

void RecoveryAgent::Handle(absl::string_view encoded, Done done) {
  const absl::StatusOr<kv::RecoveryRequest> request =
      kv::DecodeRecoveryRequest(encoded);
  if (!request.ok()) return done(request.status());
  if (gate_->closed()) {
    return done(absl::UnavailableError("the server is stopping"));
  }
  std::visit([&](const auto& one) { On(one, std::move(done)); }, *request);
}

Loop& RecoveryAgent::LoopOf(raft::GroupId group) const {
  return *loops_[group.value() % loops_.size()];
}

// ---- what changes nothing ----

void RecoveryAgent::On(const kv::SurveyServer& /*request*/, Done done) {
  SurveyLoop(0, {}, std::move(done));
}

void RecoveryAgent::On(const kv::CheckLost& request, Done done) {
  done(EmptyOr(CheckSilent(request)));
}

absl::Status RecoveryAgent::CheckSilent(const kv::CheckLost& named) const {
  const Barrier was = barrier();
  for (const raft::NodeId peer : named.lost) {
    if (!pulse_->Hears(peer) || (was && was->order.IsLost(peer))) continue;
    return absl::FailedPreconditionError(absl::StrCat(
        "this server still hears from ", ServerName(peer),
        ", which is named as lost. Check the network of the command's host, or "
        "stop that server if its data is of no use"));
  }
  return absl::OkStatus();
}

void RecoveryAgent::SurveyLoop(size_t number, kv::SurveyReport report,
                               Done done) {
  if (number < loops_.size()) {
    return loops_[number]->Post([this, number, report = std::move(report),
                                 done = std::move(done)](Turn& turn) mutable {
      for (const auto& replica : loops_[number]->replicas()) {
        if (!replica->vacant()) {
          report.replicas.push_back(SurveyReplica(*replica));
        }
      }
      turn.afterwards.emplace_back([this, number, report = std::move(report),
                                    done = std::move(done)]() mutable {
        SurveyLoop(number + 1, std::move(report), std::move(done));
      });
    });
  }
  const MapHolder::Map map = parts_.maps->Get();
  report.self = self_;
  report.unix_ms = parts_.clock->WallMillis();
  report.map = SurveyMap(*map);
  report.encoded_map = kv::EncodeClusterMap(*map);
  report.barrier = barrier();
  done(kv::EncodeFields(report));
}

void RecoveryAgent::On(const kv::ReadReplica& request, Done done) {
  LoopOf(request.group)
      .Post([this, group = request.group,
             done = std::move(done)](Turn& /*turn*/) mutable {
        const Replica* const replica = LoopOf(group).Find(group);
        if (replica == nullptr || replica->vacant()) {
          return done(NotYet(group, "no replica on this server"));
        }
        if (jobs_.load() >= kMaxRecoveryJobs) {
          return done(TooManyRecoveryJobs());
        }
        ++jobs_;
        ReadOn(replica->machine().BeginHash(), std::move(done));
      });
}

void RecoveryAgent::ReadOn(std::unique_ptr<kv::StateMachine::HashJob> job,
                           Done done) {
  parts_.background->Run([this, gate = gate_, job = std::move(job),
                          done = std::move(done)]() mutable {
    if (!gate->Enter()) return;
    if (job->Step(kRecoveryReadBytes)) {
      ReadOn(std::move(job), std::move(done));
    } else {
      const auto hash = job->Run();
      --jobs_;
      hash.ok() ? done(kv::EncodeFields(hash->keys)) : done(hash.status());
    }
    gate->Leave();
  });
}

// ---- the barrier ----

RecoveryAgent::Barrier RecoveryAgent::barrier() const {
  const std::lock_guard lock(mutex_);
  return barrier_;
}

void RecoveryAgent::ChangeBarrier(BarrierChange change, Done done) {
  if (!parts_.save_recovery_barrier) {
    return done(absl::UnimplementedError("this server cannot recover groups"));
  }
  if (jobs_.load() >= kMaxRecoveryJobs) return done(TooManyRecoveryJobs());
  ++jobs_;
  parts_.background->Run([this, gate = gate_, change = std::move(change),
                          done = std::move(done)]() mutable {
    if (!gate->Enter()) return;
    Barrier next = barrier();
    const std::string before = EncodeBarrier(next);
    absl::Status status = change(&next);
    const std::string after = EncodeBarrier(next);
    if (status.ok() && after != before) {
      status = parts_.save_recovery_barrier(after);
    }
    if (status.ok()) {
      guard_->SetBarrier(next ? std::optional(next->order) : std::nullopt);
      const std::lock_guard lock(mutex_);
      barrier_ = std::move(next);
    }
    --jobs_;
    done(EmptyOr(status));
    gate->Leave();
  });
}

bool RecoveryAgent::HasBegun(const kv::RecoveryBarrier& barrier) const {
  return barrier.begun ||
         parts_.maps->Get()->recovery.order.id == barrier.order.id;
}

void RecoveryAgent::On(const kv::RaiseBarrier& request, Done done) {
  const absl::Status sound = kv::CheckRecoveryOrder(request.order);
  if (!sound.ok()) return done(sound);
  if (request.order.IsLost(self_)) {
    return done(absl::FailedPreconditionError(
        "the plan names this server as lost, but it is running"));
  }
  ChangeBarrier(
      [this, request](Barrier* barrier) {
        const kv::RecoveryOrder& order = request.order;
        if (*barrier && (*barrier)->order == order) return absl::OkStatus();
        const MapHolder::Map map = parts_.maps->Get();
        if ((order.number <= map->recovery.order.number &&
             order != map->recovery.order) ||
            (*barrier && (*barrier)->begun &&
             order.number <= (*barrier)->order.number)) {
          return AnotherPlan();
        }
        if (absl::Status s = CheckSilent({order.lost}); !s.ok()) return s;
        LogWarn(EventType::kMembership, "recovery: rejecting ",
                order.lost.size(), " lost servers from now on");
        *barrier = kv::RecoveryBarrier{order, request.plan};
        return absl::OkStatus();
      },
      std::move(done));
}

void RecoveryAgent::On(const kv::LiftBarrier& request, Done done) {
  ChangeBarrier(
      [this, request](Barrier* barrier) {
        if (!*barrier || (*barrier)->order.id != request.id) {
          return absl::OkStatus();
        }
        if (HasBegun(**barrier)) {
          return absl::FailedPreconditionError("the recovery has begun");
        }
        LogWarn(EventType::kMembership,
                "recovery: cancelled before it changed anything");
        barrier->reset();
        return absl::OkStatus();
      },
      std::move(done));
}

// ---- the seed ----

absl::Status RecoveryAgent::MayBegin(const kv::PromoteSeed& request,
                                     const Barrier& barrier) const {
  if (!barrier || barrier->order.id != request.id) return AnotherPlan();
  const kv::BrokenGroup* const group = barrier->order.Find(request.group);
  if (group == nullptr ||
      (group->seed != self_ &&
       !KV739_PLANTED(M11_other_survivor_keeps_its_state))) {
    return absl::InvalidArgumentError("the plan does not choose this server");
  }
  const kv::RecoveryOrder known = parts_.maps->Get()->recovery.order;
  if (known.id == request.id) return absl::OkStatus();
  if (known.number >= barrier->order.number) return AnotherPlan();
  return request.group == kv::kDirectoryGroup
             ? absl::OkStatus()
             : NotYet(request.group, "waiting for the new cluster map");
}

void RecoveryAgent::On(const kv::PromoteSeed& request, Done done) {
  ChangeBarrier(
      [this, request](Barrier* barrier) {
        absl::Status status = MayBegin(request, *barrier);
        if (status.ok()) (*barrier)->begun = true;
        return status;
      },
      [this, request, done = std::move(done)](
          const absl::StatusOr<std::string>& marked) mutable {
        if (!marked.ok()) return done(marked);
        Loop& loop = LoopOf(request.group);
        loop.Post([this, &loop, request, order = barrier()->order,
                   done = std::move(done)](Turn& turn) mutable {
          done(EmptyOr(Promote(request, order, loop, turn)));
        });
      });
}

absl::Status RecoveryAgent::Promote(const kv::PromoteSeed& request,
                                    const kv::RecoveryOrder& order, Loop& loop,
                                    Turn& turn) {
  const raft::GroupId group = request.group;
  const kv::BrokenGroup& broken = *order.Find(group);
  const MapHolder::Map known = parts_.maps->Get();
  const kv::GroupInfo* const info = known->FindGroup(group);
  if (info != nullptr && info->settled > order.start.index) {
    return absl::OkStatus();  // it has other voters by now
  }
  Replica* seed = loop.Find(group);
  if (seed == nullptr && broken.empty) seed = loop.MakeVacantSeed(group);
  if (seed == nullptr && broken.empty) {
    return NotYet(group, "an old replica is being deleted");
  }
  if (seed == nullptr || (seed->vacant() && !broken.empty)) {
    return absl::FailedPreconditionError(absl::StrCat(
        "the chosen replica of group ", group.value(),
        " is gone; stop its server, and make a plan that names it as lost"));
  }
  seed->Touch(turn);
  if (seed->applied() > order.start.index) return absl::OkStatus();
  if (seed->applied() == order.start.index) {
    return NotYet(group, "waiting for the election");
  }
  if (!seed->snapshots().ApplyWholeLog(order.start.term)) {
    return NotYet(group, absl::StrCat("applying the Raft log. ",
                                      seed->snapshots().fault()));
  }
  absl::StatusOr<MapHolder::Map> map = BeginningMap(request, order, *seed);
  if (!map.ok()) return map.status();
  LogWarn(EventType::kMembership, group,
          ": recovery: becoming the only voter, with the entries up to ",
          seed->applied().value());
  seed->snapshots().Renew({order.start, broken.seed, *std::move(map)});
  return NotYet(group, "writing the recovered state; see the server log");
}

absl::StatusOr<MapHolder::Map> RecoveryAgent::BeginningMap(
    const kv::PromoteSeed& request, const kv::RecoveryOrder& order,
    const Replica& seed) const {
  // It includes what the seed has just applied.
  MapHolder::Map newest = parts_.maps->Get();
  if (seed.group() != kv::kDirectoryGroup) return newest;
  absl::StatusOr<kv::ClusterMap> map = kv::DecodeClusterMap(request.newest_map);
  if (!map.ok()) return map.status();
  if (map->cluster_id != newest->cluster_id) {
    return absl::InvalidArgumentError("the map is of another cluster");
  }
  map = kv::ApplyDirectoryChange(
      map->epoch > newest->epoch ? &*map : newest.get(),
      kv::ChangeRecovery{kv::ChangeRecovery::Step::kBegin, order,
                         request.floor});
  if (!map.ok()) return map.status();
  return std::make_shared<const kv::ClusterMap>(*std::move(map));
}

// ---- leaders ----

// The entry also proves that all slot changes of earlier leaders are applied.
void RecoveryAgent::AfterFloor(uint64_t id, raft::GroupId group, Done done,
                               LeaderCall call) {
  LoopOf(group).Post([this, id, group, done = std::move(done),
                      call = std::move(call)](Turn& turn) mutable {
    Replica* const replica = LoopOf(group).Find(group);
    MapHolder::Map map = parts_.maps->Get();
    if (replica == nullptr || !replica->IsLeader() || gate_->closed()) {
      return done(NotYet(group, "it has no leader"));
    }
    if (map->recovery.order.id != id || !map->recovery.running()) {
      return done(NotYet(group, "its leader's map is not of this recovery"));
    }
    const kv::RaiseFloor floor{map->recovery.floor, map->epoch};
    TaskContext(replica).Propose(
        floor, 1,
        [replica, map = std::move(map), done = std::move(done),
         call = std::move(call)](const kv::Result& result) mutable {
          if (!result.ok()) {
            return done(NotYet(replica->group(), result.message));
          }
          call(*replica, std::move(map), std::move(done));
        });
    replica->Touch(turn);
  });
}

void RecoveryAgent::On(const kv::ListHoldings& request, Done done) {
  AfterFloor(request.id, request.group, std::move(done),
             [](Replica& leader, const MapHolder::Map& map, Done answer) {
               answer(kv::EncodeFields(
                   HoldingsOf(leader.machine(), map->slot_function)));
             });
}

void RecoveryAgent::On(const kv::AdoptOwners& request, Done done) {
  AfterFloor(
      request.id, request.group, std::move(done),
      [](Replica& leader, const MapHolder::Map& map, Done answer) {
        if (map->recovery.stage != kv::RecoveryState::Stage::kAssigned) {
          return answer(NotYet(leader.group(), "waiting for the new owners"));
        }
        const auto table = leader.machine().slots();
        if (table != nullptr && table->ended.front() >= map->moves_started) {
          return answer(std::string());
        }
        const auto proposed = TaskContext(&leader).Propose(
            kv::Op::kSlots,
            kv::EncodeSlotChange(SettlementOf(*map, leader.group())));
        answer(NotYet(leader.group(), proposed.ok()
                                          ? "settling its slots"
                                          : proposed.status().message()));
      });
}

void RecoveryAgent::On(const kv::ChangeRecovery& request, Done done) {
  directory_->Propose(
      request, [done = std::move(done)](const DirectoryAnswer& answer) mutable {
        done(absl::IsUnknown(answer.status)
                 ? absl::UnavailableError(answer.status.message())
                 : EmptyOr(answer.status));
      });
}

}  // namespace kv739::server

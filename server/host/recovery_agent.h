// A server's side of `kv739 recover` (docs/internals/recovery.md). It never
// waits for a step: the command asks again after UNAVAILABLE.
//
// Threads: any.
#ifndef KV739_SERVER_HOST_RECOVERY_AGENT_H_
#define KV739_SERVER_HOST_RECOVERY_AGENT_H_

#include <atomic>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "kv/apply/renewal.h"
#include "kv/request/recovery.h"
#include "server/base/gate.h"
#include "server/host/host.h"
#include "server/host/loop.h"
#include "server/membership/recovery_guard.h"

namespace kv739::server {

class RecoveryAgent {
 public:
  // All outlive it, or close `gate` first.
  RecoveryAgent(raft::NodeId self, const HostParts* parts,
                const std::vector<std::unique_ptr<Loop>>* loops,
                DirectoryClient* directory, RecoveryGuard* guard,
                const NodePulse* pulse, std::shared_ptr<Gate> gate);

  // Before the first request or message: takes up the saved barrier.
  absl::Status Start();
  // See Host::Recover().
  void Handle(absl::string_view encoded, Host::RecoverDone done);

 private:
  using Done = Host::RecoverDone;
  using Barrier = std::optional<kv::RecoveryBarrier>;
  using BarrierChange = absl::AnyInvocable<absl::Status(Barrier*)>;
  using LeaderCall = absl::AnyInvocable<void(Replica&, MapHolder::Map, Done)>;

  void On(const kv::SurveyServer& request, Done done);
  void On(const kv::CheckLost& request, Done done);
  void On(const kv::ReadReplica& request, Done done);
  void On(const kv::RaiseBarrier& request, Done done);
  void On(const kv::LiftBarrier& request, Done done);
  void On(const kv::PromoteSeed& request, Done done);
  void On(const kv::ListHoldings& request, Done done);
  void On(const kv::AdoptOwners& request, Done done);
  void On(const kv::ChangeRecovery& request, Done done);

  Barrier barrier() const;
  // Changes take turns in the background, and count once they are durable.
  void ChangeBarrier(BarrierChange change, Done done);
  absl::Status CheckSilent(const kv::CheckLost& named) const;
  bool HasBegun(const kv::RecoveryBarrier& barrier) const;
  absl::Status MayBegin(const kv::PromoteSeed& request,
                        const Barrier& barrier) const;
  absl::Status Promote(const kv::PromoteSeed& request,
                       const kv::RecoveryOrder& order, Loop& loop, Turn& turn);
  absl::StatusOr<MapHolder::Map> BeginningMap(const kv::PromoteSeed& request,
                                              const kv::RecoveryOrder& order,
                                              const Replica& seed) const;
  void SurveyLoop(size_t number, kv::SurveyReport report, Done done);
  void ReadOn(std::unique_ptr<kv::StateMachine::HashJob> job, Done done);
  // Calls once the group has committed the recovery's floors.
  void AfterFloor(uint64_t id, raft::GroupId group, Done done, LeaderCall call);
  Loop& LoopOf(raft::GroupId group) const;

  const raft::NodeId self_;
  const HostParts& parts_;
  const std::vector<std::unique_ptr<Loop>>& loops_;
  DirectoryClient* const directory_;
  RecoveryGuard* const guard_;
  const NodePulse* const pulse_;
  const std::shared_ptr<Gate> gate_;
  std::atomic<int> jobs_{0};  // in the background
  mutable std::mutex mutex_;  // guards barrier_
  Barrier barrier_;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_HOST_RECOVERY_AGENT_H_

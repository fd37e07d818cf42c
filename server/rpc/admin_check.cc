// Admin.Check: compares the replicas of groups that this server leads, now.
#include <algorithm>
#include <memory>
#include <mutex>
#include <utility>
#include <vector>

#include "absl/time/clock.h"
#include "server/host/request_handler.h"
#include "server/rpc/admin_service.h"

namespace kv739::server {
namespace {

void Encode(const AuditResult& result, v1::CheckedGroup* out) {
  out->set_group(result.group.value());
  for (const AuditedReplica& replica : result.replicas) {
    v1::CheckedReplica* r = out->add_replicas();
    r->set_node(replica.node.value());
    const bool has_hash =
        replica.finding == AuditedReplica::Finding::kEqual ||
        replica.finding == AuditedReplica::Finding::kDiffers ||
        replica.finding == AuditedReplica::Finding::kUnclear;
    if (has_hash) {
      r->set_index(result.at.index.value());
      r->set_hash(replica.hash);
      r->set_keys(replica.keys);
    }
    r->set_finding(result.Finding(replica));
  }
}

// How long an audit may take so that its result is there in time: longer than
// any audit when the caller waits for ever.
absl::Duration TimeFor(const grpc::ServerContext& context) {
  constexpr absl::Duration kWay = absl::Milliseconds(50);
  const absl::Duration left =
      absl::FromChrono(context.deadline()) - absl::Now();
  return std::clamp(left * 0.8 - kWay, kWay, absl::Hours(24));
}

// Ends the call when the last group has been compared.
class Checks {
 public:
  using Call = UnaryCall<v1::CheckRequest, v1::CheckResponse>;

  Checks(std::shared_ptr<Call> call, size_t groups)
      : call_(std::move(call)), missing_(groups) {}

  void Done(const absl::StatusOr<AuditResult>& result) {
    {
      const std::lock_guard lock(mutex_);
      if (result.ok()) {
        Encode(*result, call_->response().add_groups());
      } else if (status_.ok()) {
        status_ = result.status();
      }
      if (--missing_ > 0) return;
    }
    call_->Finish(grpc::Status(static_cast<grpc::StatusCode>(status_.code()),
                               std::string(status_.message())));
  }

 private:
  const std::shared_ptr<Call> call_;
  std::mutex mutex_;  // guards what follows and the response
  size_t missing_;
  absl::Status status_;
};

}  // namespace

void AdminService::Check(UnaryCall<v1::CheckRequest, v1::CheckResponse>* call) {
  if (Refuses(call, rules_.check != nullptr, "consistency checks")) {
    return;
  }
  auto run = [this](std::shared_ptr<Checks::Call> running,
                    const std::vector<raft::GroupId>& groups) {
    if (groups.empty()) {
      running->Finish(grpc::Status::OK);
      return;
    }
    const absl::Duration within = TimeFor(running->context());
    auto checks = std::make_shared<Checks>(std::move(running), groups.size());
    for (raft::GroupId group : groups) {
      rules_.check(group, [checks](absl::StatusOr<AuditResult> result) {
        checks->Done(result);
      });
      if (rules_.hurry_check) rules_.hurry_check(group, within);
    }
  };
  std::vector<raft::GroupId> groups;
  for (uint64_t group : call->request().groups()) {
    groups.push_back(raft::GroupId(group));
  }
  if (!groups.empty()) {
    run(call->shared_from_this(), groups);
    return;
  }
  loop_->handler()->CollectStats(
      [run, running = call->shared_from_this()](const HostStats& stats) {
        std::vector<raft::GroupId> led;
        for (const ReplicaStats& replica : stats.replicas) {
          if (replica.core.soft.role == raft::Role::kLeader) {
            led.push_back(replica.group);
          }
        }
        run(running, led);
      });
}

}  // namespace kv739::server

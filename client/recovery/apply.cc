#include "client/recovery/apply.h"

#include <algorithm>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "client/recovery/rules.h"
#include "client/recovery/step_runner.h"
#include "client/recovery/survey.h"
#include "kv/base/fields.h"
#include "raft/planted.h"

namespace kv739::recovery {
namespace {

using Call = StepRunner::Call;
using Stage = kv::RecoveryState::Stage;
using Step = kv::ChangeRecovery::Step;

constexpr raft::GroupId kMetadataGroup{0};

absl::Status ChangeMap(StepRunner* runner, kv::ChangeRecovery change) {
  return runner->Run({{std::move(change), {}, kMetadataGroup}}).status();
}

// Requests that follow the command may go to any server.
absl::Status AwaitEverywhere(
    StepRunner* runner, absl::FunctionRef<bool(const kv::SurveyedMap&)> knows) {
  return runner->Await([knows](const Survey& survey) {
    for (const auto& [id, server] : survey.live) {
      if (knows(server.report.map)) continue;
      return absl::UnavailableError(
          absl::StrCat(server.address, " does not have the new cluster map"));
    }
    return absl::OkStatus();
  });
}

class Driver {
 public:
  Driver(Environment* environment, const Plan& plan,
         const ApplyOptions& options)
      : environment_(*environment),
        plan_(plan),
        order_(plan.order),
        options_(options),
        runner_(environment, plan.servers, plan.order,
                options.step_timeout_ms) {}

  absl::StatusOr<Report> Run() {
    environment_.OnStep("asking all servers");
    absl::Status status =
        runner_.Await([this](const Survey& /*survey*/) { return CheckPlan(); });
    report_.was_done = status.ok() && HasEnded(map());
    for (const auto step :
         {&Driver::Isolate, &Driver::Begin, &Driver::Promote,
          &Driver::ListHoldings, &Driver::Assign, &Driver::Finish}) {
      if (status.ok() && !report_.was_done) status = (this->*step)();
    }
    if (!status.ok()) return status;
    CompleteReport();
    return std::move(report_);
  }

 private:
  const Survey& survey() const { return runner_.survey(); }
  const kv::SurveyedMap& map() const { return survey().map; }

  bool HasEnded(const kv::SurveyedMap& known) const {
    return known.recovery.order.id == order_.id && !known.recovery.running();
  }

  bool HasBegun() const {
    return map().recovery.order.id == order_.id ||
           absl::c_any_of(survey().live, [this](const auto& server) {
             const auto& barrier = server.second.report.barrier;
             return barrier && barrier->begun && barrier->order.id == order_.id;
           });
  }

  absl::Status CheckPlan() const {
    if (map().cluster_id != plan_.cluster_id) {
      return absl::FailedPreconditionError("the plan is for another cluster");
    }
    if (map().generation != plan_.generation && map().generation != order_.id) {
      return absl::FailedPreconditionError(
          "the plan is outdated: another recovery has begun, or the cluster "
          "was created again; run `kv739 recover plan` again");
    }
    return HasEnded(map()) ? absl::OkStatus()
                           : survey().CheckAllRespond(order_);
  }

  absl::Status AtAllServers(const kv::RecoveryRequest& request) {
    std::vector<Call> calls;
    calls.reserve(survey().live.size());
    for (const auto& [id, server] : survey().live) {
      calls.push_back({request, id});
    }
    return runner_.Run(calls).status();
  }

  absl::Status Isolate() {
    const bool begun = HasBegun();
    absl::Status status = begun ? absl::OkStatus() : CheckLostAreSilent();
    if (!status.ok()) return Cancel(status);
    environment_.OnStep("making all servers reject the lost ones");
    status = AtAllServers(kv::RaiseBarrier{order_, EncodePlan(plan_)});
    if (absl::IsFailedPrecondition(status) && !begun) return Cancel(status);
    if (status.ok() && !begun) {
      status = runner_.Await(
          [this](const Survey& /*survey*/) { return CheckPlan(); });
    }
    if (!status.ok() || HasBegun()) return status;
    status = CheckLogs();
    return status.ok() ? status : Cancel(status);
  }

  absl::Status Cancel(const absl::Status& why) {
    const absl::Status lifted = AtAllServers(kv::LiftBarrier{order_.id});
    return lifted.ok() ? why : lifted;
  }

  absl::Status CheckLostAreSilent() {
    std::vector<Environment::Question> questions;
    questions.reserve(plan_.lost.size());
    for (const std::string& address : plan_.lost) {
      questions.push_back(
          {address, kv::EncodeRecoveryRequest(kv::SurveyServer())});
    }
    const auto responses = environment_.Ask(questions, kAskTimeoutMs);
    for (size_t n = 0; n < responses.size(); ++n) {
      const auto report =
          kv::DecodeFields<kv::SurveyReport>(responses[n].value_or(""));
      if (!report || !order_.IsLost(report->self)) continue;
      return absl::FailedPreconditionError(absl::StrCat(
          plan_.lost[n],
          " is named as lost, but it responds; nothing was changed. Check "
          "whether the cluster still needs a recovery, and make a new plan"));
    }
    return absl::OkStatus();
  }

  bool IsAsPlanned(const kv::SurveyedMap::Group& group) const {
    const auto planned = absl::c_find_if(
        plan_.groups, [&](const GroupPlan& one) { return one.id == group.id; });
    if (planned == plan_.groups.end()) return !IsBroken(survey(), group);
    const std::vector<Survey::Replica> replicas = survey().ReplicasOf(group.id);
    return replicas.size() == planned->survivors.size() &&
           absl::c_all_of(replicas, [&](const Survey::Replica& replica) {
             return absl::c_any_of(planned->survivors, [&](const auto& one) {
               return one.id == replica.server &&
                      one.last == replica.state->last;
             });
           });
  }

  absl::Status CheckLogs() const {
    for (const kv::SurveyedMap::Group& group : map().groups) {
      if (IsAsPlanned(group)) continue;
      return absl::AbortedError(absl::StrCat(
          "the Raft logs of group ", group.id.value(),
          " have changed since the plan was made; nothing was changed. Run "
          "`kv739 recover plan` again"));
    }
    return absl::OkStatus();
  }

  // Empty if the group has its new log.
  std::vector<Call> PromotionOf(const kv::BrokenGroup& group,
                                const kv::PromoteSeed& request) const {
    const std::vector<Survey::Replica> replicas = survey().ReplicasOf(group.id);
    if (!group.seed || absl::c_any_of(replicas, [this](const auto& replica) {
          return replica.state->applied.index > order_.start.index;
        })) {
      return {};
    }
    std::vector<Call> calls = {{request, group.seed}};
    for (const Survey::Replica& replica : replicas) {
      if (KV739_PLANTED(M11_other_survivor_keeps_its_state)) {
        calls.push_back({request, replica.server});
      }
    }
    return calls;
  }

  absl::Status AwaitStage(Stage stage) {
    return runner_.Await([this, stage](const Survey& /*survey*/) {
      const kv::RecoveryState& state = map().recovery;
      if (state.order.id == order_.id && state.stage >= stage) {
        return absl::OkStatus();
      }
      if (state.order.number < order_.number ||
          (state.order.id == order_.id && state.running())) {
        return absl::UnavailableError("waiting for the new cluster map");
      }
      return absl::FailedPreconditionError(
          "another command has finished or replaced this recovery");
    });
  }

  absl::Status Begin() {
    environment_.OnStep("recording the recovery in the cluster map");
    const kv::Version floor =
        std::max(options_.version_floor,
                 VersionFloor(survey(), environment_.WallMillis()));
    const kv::BrokenGroup* const metadata = order_.Find(kMetadataGroup);
    const absl::Status status =
        metadata == nullptr
            ? ChangeMap(&runner_, {Step::kBegin, order_, floor})
            : runner_
                  .Run(PromotionOf(*metadata, {order_.id, kMetadataGroup,
                                               survey().encoded_map, floor}))
                  .status();
    return status.ok() ? AwaitStage(Stage::kBegun) : status;
  }

  absl::Status Promote() {
    std::vector<Call> calls;
    for (const kv::BrokenGroup& group : order_.groups) {
      if (group.id == kMetadataGroup) continue;
      for (Call& call : PromotionOf(group, {order_.id, group.id})) {
        calls.push_back(std::move(call));
      }
    }
    if (!calls.empty()) environment_.OnStep("promoting the chosen survivors");
    return runner_.Run(calls).status();
  }

  // A group that is being formed has no slots, and may have no leader.
  bool TakesPart(const kv::SurveyedMap::Group& group) const {
    return absl::c_linear_search(map().recovery.closed, group.id) ||
           absl::c_linear_search(map().owners, group.id) ||
           (!group.forming && (!group.draining || group.settled ||
                               !survey().ReplicasOf(group.id).empty()));
  }

  absl::Status ListHoldings() {
    environment_.OnStep("raising the versions, and finding each slot's keys");
    std::vector<Call> calls;
    for (const kv::SurveyedMap::Group& group : map().groups) {
      if (!TakesPart(group)) continue;
      calls.push_back({kv::ListHoldings{order_.id, group.id}, {}, group.id});
    }
    const auto responses = runner_.Run(calls);
    if (!responses.ok()) return responses.status();
    for (size_t n = 0; n < calls.size(); ++n) {
      auto holdings = kv::DecodeFields<kv::GroupHoldings>((*responses)[n]);
      if (!holdings) return absl::InternalError("malformed response");
      holdings_[calls[n].group] = *std::move(holdings);
    }
    return AwaitStage(Stage::kBegun);
  }

  absl::Status Assign() {
    std::vector<raft::GroupId> expected = map().owners;
    for (const GroupPlan& group : plan_.groups) {
      for (const kv::Slot slot : group.slots) expected[slot] = group.id;
    }
    Assignment assignment = AssignSlots(map(), expected, holdings_);
    absl::Status status = ChangeMap(
        &runner_, {Step::kAssign, order_, 0, std::move(assignment.owners),
                   std::move(assignment.lost)});
    if (status.ok()) status = AwaitStage(Stage::kAssigned);
    if (!status.ok()) return status;
    for (kv::Slot slot = 0; slot < kv::kSlotCount; ++slot) {
      if (map().owners[slot] != expected[slot] &&
          !absl::c_binary_search(map().lost_slots, slot)) {
        report_.reassigned_slots.push_back(slot);
      }
    }
    report_.half_done = FindHalfDone(plan_, map(), holdings_);
    CompleteReport();
    environment_.OnReport(report_);
    return status;
  }

  absl::Status Finish() {
    environment_.OnStep("settling the slots");
    std::vector<Call> calls;
    calls.reserve(holdings_.size());
    for (const auto& [group, holdings] : holdings_) {
      calls.push_back({kv::AdoptOwners{order_.id, group}, {}, group});
    }
    absl::Status status = runner_.Run(calls).status();
    if (status.ok()) status = ChangeMap(&runner_, {Step::kFinish, order_});
    if (!status.ok()) return status;
    return AwaitEverywhere(
        &runner_, [this](const auto& known) { return HasEnded(known); });
  }

  void CompleteReport() {
    report_.generation = order_.id;
    report_.version_floor = map().recovery.floor;
    report_.lost_slots = map().lost_slots;
    report_.short_groups.clear();
    for (const kv::SurveyedMap::Group& group : map().groups) {
      if (group.target.size() < options_.group_size && !group.draining &&
          (order_.Find(group.id) != nullptr ||
           absl::c_linear_search(plan_.weakened, group.id))) {
        report_.short_groups.push_back(group.id);
      }
    }
  }

  Environment& environment_;
  const Plan& plan_;
  const kv::RecoveryOrder& order_;
  const ApplyOptions& options_;
  StepRunner runner_;
  Holdings holdings_;
  Report report_;
};

}  // namespace

absl::StatusOr<Report> ApplyPlan(Environment* environment, const Plan& plan,
                                 const ApplyOptions& options) {
  if (options.version_floor > kv::Version{1} << 63) {
    return absl::InvalidArgumentError("the version floor is above 2^63");
  }
  return Driver(environment, plan, options).Run();
}

absl::StatusOr<std::vector<kv::Slot>> FindLostSlots(
    Environment* environment, const std::vector<std::string>& servers) {
  absl::StatusOr<Survey> survey = TakeSurvey(environment, servers);
  if (!survey.ok()) return survey.status();
  return std::move(survey->map.lost_slots);
}

absl::StatusOr<std::vector<kv::Slot>> OpenLostSlots(
    Environment* environment, const std::vector<std::string>& servers) {
  constexpr uint64_t kTimeoutMs = 30'000;
  const absl::StatusOr<Survey> survey = TakeSurvey(environment, servers);
  if (!survey.ok()) return survey.status();
  const kv::SurveyedMap& map = survey->map;
  if (map.lost_slots.empty() && !map.recovery.running()) return map.lost_slots;
  StepRunner runner(environment, survey->LiveAddresses(), map.recovery.order,
                    kTimeoutMs);
  absl::Status status = ChangeMap(
      &runner, {Step::kOpen, map.recovery.order, 0, {}, map.lost_slots});
  if (!status.ok()) return status;
  status = AwaitEverywhere(&runner, [&map](const kv::SurveyedMap& known) {
    return known.epoch >= map.epoch && known.lost_slots != map.lost_slots;
  });
  if (!status.ok()) return status;
  return map.lost_slots;
}

}  // namespace kv739::recovery

#include "client/recovery/plan.h"

#include <map>
#include <optional>
#include <set>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "client/recovery/rules.h"
#include "client/recovery/survey.h"
#include "kv/base/fields.h"
#include "kv/cluster/cluster_file.h"
#include "raft/planted.h"

namespace kv739::recovery {
namespace {

constexpr uint64_t kReadTimeoutMs = uint64_t{6} * 3600 * 1000;

class Planner {
 public:
  Planner(Environment* environment, Survey survey)
      : environment_(*environment), survey_(std::move(survey)) {}

  absl::StatusOr<Plan> Run(const std::vector<std::string>& lost) {
    if (survey_.map.generation == 0) {
      return absl::FailedPreconditionError(
          "a cluster that has never opened cannot be recovered. Save the keys "
          "with "
          "`kv739 export --stale`, and import them into a new cluster");
    }
    absl::Status status = FindLost(lost);
    if (status.ok()) status = survey_.CheckAllRespond(plan_.order);
    if (status.ok()) status = CheckNobodyHearsLost();
    if (!status.ok()) return status;
    const kv::RecoveryOrder* const unfinished = Unfinished();
    if (std::optional<Plan> same = SamePlan(unfinished)) return *same;
    FindBackups();
    status = PlanGroups();
    if (!status.ok()) return status;
    if (plan_.groups.empty() && unfinished == nullptr) {
      return absl::FailedPreconditionError(
          "no group has lost its majority, so there is nothing to recover; "
          "remove lost servers with `kv739 member remove`");
    }
    plan_.cluster_id = survey_.map.cluster_id;
    plan_.generation = survey_.map.generation;
    plan_.map_epoch = survey_.map.epoch;
    plan_.made_unix_ms = environment_.WallMillis();
    plan_.servers = survey_.LiveAddresses();
    plan_.order.number =
        1 + (unfinished != nullptr ? *unfinished : survey_.map.recovery.order)
                .number;
    plan_.order.id = environment_.Random() | 1;
    plan_.order.start = NewLogStart(survey_);
    return std::move(plan_);
  }

 private:
  bool IsMember(raft::NodeId id) const {
    return absl::c_any_of(survey_.map.groups, [id](const auto& group) {
      return absl::c_linear_search(group.members, id);
    });
  }

  absl::Status FindLost(const std::vector<std::string>& names) {
    std::set<raft::NodeId> lost;
    for (const std::string& name : names) {
      const absl::StatusOr<kv::Address> address = kv::Address::Parse(name);
      if (!address.ok()) return address.status();
      absl::Status status = AddLost(address->ToString(), &lost);
      if (!status.ok()) return status;
    }
    for (const kv::SurveyedMap::Server& server : survey_.map.servers) {
      // Another server has taken its address, or an earlier recovery named it.
      if (server.left && (IsMember(server.id) ||
                          survey_.map.recovery.order.IsLost(server.id))) {
        lost.insert(server.id);
      }
    }
    plan_.order.lost.assign(lost.begin(), lost.end());
    return absl::OkStatus();
  }

  absl::Status AddLost(const std::string& address,
                       std::set<raft::NodeId>* lost) {
    bool known = false;
    bool replaced = false;
    raft::NodeId present;
    for (const kv::SurveyedMap::Server& server : survey_.map.servers) {
      if (server.address != address) continue;
      known = true;
      if (!server.left) present = server.id;
      replaced = replaced || (server.left &&
                              (IsMember(server.id) ||
                               survey_.map.recovery.order.IsLost(server.id)));
    }
    if (!known) return NotInCluster(address);
    if (survey_.live.contains(present)) {
      return replaced ? absl::OkStatus() : Responds(address);
    }
    const auto failure = survey_.failures.find(address);
    if (present && failure != survey_.failures.end() &&
        IsFinal(failure->second)) {
      return Responds(address);
    }
    if (present) lost->insert(present);
    if (!absl::c_linear_search(plan_.lost, address)) {
      plan_.lost.push_back(address);
    }
    return absl::OkStatus();
  }

  absl::Status CheckNobodyHearsLost() {
    const kv::CheckLost request{plan_.order.lost};
    std::vector<Environment::Question> questions;
    for (const std::string& address : survey_.LiveAddresses()) {
      questions.push_back({address, kv::EncodeRecoveryRequest(request)});
    }
    const auto responses = environment_.Ask(questions, kAskTimeoutMs);
    for (size_t n = 0; n < responses.size(); ++n) {
      if (absl::IsFailedPrecondition(responses[n].status()))
        return FailureAt(questions[n].server, responses[n].status());
    }
    return absl::OkStatus();
  }

  static absl::Status Responds(const std::string& address) {
    return absl::FailedPreconditionError(
        absl::StrCat(address,
                     " is named as lost, but it responds. Leave it out, or "
                     "stop it if its data is of no use"));
  }

  absl::Status NotInCluster(const std::string& address) const {
    std::vector<std::string> known;
    for (const kv::SurveyedMap::Server& server : survey_.map.servers) {
      if (!server.left) known.push_back(server.address);
    }
    return absl::InvalidArgumentError(
        absl::StrCat(address, " is not a server of this cluster, which has ",
                     absl::StrJoin(known, ", ")));
  }

  // The newest recovery, if it has begun and not ended.
  const kv::RecoveryOrder* Unfinished() const {
    const kv::RecoveryState& state = survey_.map.recovery;
    const kv::RecoveryOrder* newest = &state.order;
    for (const auto& [id, server] : survey_.live) {
      const auto& barrier = server.report.barrier;
      if (barrier && barrier->begun && barrier->order.number > newest->number) {
        newest = &barrier->order;
      }
    }
    return newest != &state.order || state.running() ? newest : nullptr;
  }

  // An unfinished plan stands, unless it counts on a server that is now lost.
  std::optional<Plan> SamePlan(const kv::RecoveryOrder* unfinished) const {
    if (unfinished == nullptr ||
        !absl::c_includes(unfinished->lost, plan_.order.lost)) {
      return std::nullopt;
    }
    for (const auto& [id, server] : survey_.live) {
      const auto& barrier = server.report.barrier;
      if (!barrier || barrier->order != *unfinished) continue;
      absl::StatusOr<Plan> plan = DecodePlan(barrier->plan);
      if (!plan.ok()) continue;
      plan->resumes = true;
      return *std::move(plan);
    }
    return std::nullopt;
  }

  void FindBackups() {
    std::map<std::string, kv::BackupInfo> newest;
    for (const auto& [id, server] : survey_.live) {
      for (const kv::SurveyedReplica& replica : server.report.replicas) {
        for (const kv::BackupInfo& backup : replica.backups) {
          kv::BackupInfo& known = newest[backup.name];
          if (backup.point_unix_ms >= known.point_unix_ms) known = backup;
        }
      }
    }
    for (const auto& [name, backup] : newest) plan_.backups.push_back(backup);
  }

  absl::Status PlanGroups() {
    for (const kv::SurveyedMap::Group& group : survey_.map.groups) {
      GroupPlan planned;
      planned.id = group.id;
      for (const raft::NodeId member : group.members) {
        if (plan_.order.IsLost(member)) {
          planned.lost_members.push_back(AddressOf(member));
        }
      }
      if (!IsBroken(survey_, group)) {
        if (!planned.lost_members.empty()) plan_.weakened.push_back(group.id);
        continue;
      }
      absl::c_sort(planned.lost_members);
      for (kv::Slot slot = 0; slot < kv::kSlotCount; ++slot) {
        if (survey_.map.owners[slot] == group.id) planned.slots.push_back(slot);
      }
      const absl::StatusOr<kv::BrokenGroup> broken = Choose(&planned);
      if (!broken.ok()) return broken.status();
      if (broken->seed) planned.chosen = AddressOf(broken->seed);
      plan_.order.groups.push_back(*broken);
      plan_.groups.push_back(std::move(planned));
    }
    return absl::OkStatus();
  }

  absl::StatusOr<kv::BrokenGroup> Choose(GroupPlan* group) {
    std::vector<Survey::Replica> replicas = survey_.ReplicasOf(group->id);
    if (replicas.empty()) {
      NoteNewerBackups({}, group);
      const bool metadata = group->id == raft::GroupId(0);
      group->action =
          metadata ? GroupPlan::Action::kRecreate : GroupPlan::Action::kRemove;
      return kv::BrokenGroup{
          group->id, metadata ? IdlestServer() : raft::NodeId(), metadata};
    }
    if (KV739_PLANTED(M11_recover_takes_a_shorter_log)) {
      absl::c_reverse(replicas);
    }
    raft::NodeId seed;
    for (const Survey::Replica& replica : replicas) {
      const kv::SurveyedReplica& state = *replica.state;
      Survivor& survivor = group->survivors.emplace_back(
          Survivor{replica.server, AddressOf(replica.server), state.last,
                   state.commit, state.fault});
      if (seed || !survivor.fault.empty()) continue;
      absl::Status status = ReadThrough(&survivor, group);
      if (!status.ok()) return status;
      if (!survivor.fault.empty()) continue;
      seed = replica.server;
      group->last_write_unix_ms = state.last_version >> kv::kVersionCounterBits;
      NoteNewerBackups(state.backups, group);
    }
    if (seed) return kv::BrokenGroup{group->id, seed};
    const Survivor& first = group->survivors.front();
    return absl::FailedPreconditionError(absl::StrCat(
        "no survivor of group ", group->id.value(), " is intact (",
        first.address, ": ", first.fault,
        "). Save what can be read with `kv739 export --stale`, then stop "
        "these servers and name them as lost"));
  }

  absl::Status ReadThrough(Survivor* survivor, GroupPlan* group) {
    if (environment_.stop_requested()) {
      return absl::CancelledError("interrupted; nothing was changed");
    }
    environment_.OnStep(absl::StrCat("reading group ", group->id.value(),
                                     " on ", survivor->address));
    const absl::StatusOr<std::string> response =
        environment_
            .Ask({{survey_.live.at(survivor->id).address,
                   kv::EncodeRecoveryRequest(kv::ReadReplica{group->id})}},
                 kReadTimeoutMs)
            .front();
    if (absl::IsDataLoss(response.status())) {
      survivor->fault = absl::StrCat("corrupt: ", response.status().message());
    } else if (!response.ok()) {
      return FailureAt(survivor->address, response.status());
    } else {
      group->keys = kv::DecodeFields<uint64_t>(*response).value_or(0);
    }
    return absl::OkStatus();
  }

  void NoteNewerBackups(const std::vector<kv::BackupInfo>& heard,
                        GroupPlan* group) const {
    for (const kv::BackupInfo& backup : plan_.backups) {
      if (backup.point_unix_ms != 0 &&
          absl::c_none_of(heard, [&backup](const kv::BackupInfo& own) {
            return own.name == backup.name &&
                   own.point_unix_ms >= backup.point_unix_ms;
          })) {
        group->newer_backups.push_back(backup.name);
      }
    }
  }

  raft::NodeId IdlestServer() const {
    return absl::c_min_element(survey_.live,
                               [](const auto& a, const auto& b) {
                                 return a.second.report.replicas.size() <
                                        b.second.report.replicas.size();
                               })
        ->first;
  }

  std::string AddressOf(raft::NodeId id) const {
    const kv::SurveyedMap::Server* const server = survey_.FindServer(id);
    return server != nullptr ? server->address : "";
  }

  Environment& environment_;
  const Survey survey_;
  Plan plan_;
};

}  // namespace

absl::StatusOr<Plan> MakePlan(Environment* environment,
                              const std::vector<std::string>& servers,
                              const std::vector<std::string>& lost) {
  environment->OnStep("asking all servers");
  absl::StatusOr<Survey> survey = TakeSurvey(environment, servers);
  if (!survey.ok()) return survey.status();
  return Planner(environment, *std::move(survey)).Run(lost);
}

}  // namespace kv739::recovery

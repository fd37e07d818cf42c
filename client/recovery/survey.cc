#include "client/recovery/survey.h"

#include <set>
#include <string_view>
#include <tuple>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "kv/base/fields.h"
#include "kv/cluster/cluster_map.h"

namespace kv739::recovery {
namespace {

absl::StatusOr<kv::SurveyReport> DecodeReport(
    const absl::StatusOr<std::string>& response) {
  if (!response.ok()) return response.status();
  auto report = kv::DecodeFields<kv::SurveyReport>(*response);
  if (!report || report->map.owners.size() != kv::kSlotCount) {
    return absl::InvalidArgumentError(
        "malformed response; use the kv739 of the servers' release");
  }
  for (kv::SurveyedReplica& replica : report->replicas) {
    constexpr std::string_view kPrefix = kv::SurveyedReplica::kInDoubt;
    replica.in_doubt = replica.fault.starts_with(kPrefix);
    if (replica.in_doubt) replica.fault.erase(0, kPrefix.size());
  }
  return *std::move(report);
}

void AskForReports(Environment* environment,
                   const std::vector<Environment::Question>& questions,
                   const kv::RecoveryOrder& skipped, Survey* survey) {
  const auto responses = environment->Ask(questions, kAskTimeoutMs);
  for (size_t n = 0; n < questions.size(); ++n) {
    absl::StatusOr<kv::SurveyReport> report = DecodeReport(responses[n]);
    if (!report.ok()) survey->failures[questions[n].server] = report.status();
    if (!report.ok() || skipped.IsLost(report->self)) continue;
    if (report->map.epoch > survey->map.epoch) {
      survey->map = report->map;
      survey->encoded_map = report->encoded_map;
    }
    const raft::NodeId id = report->self;
    survey->live[id] = {questions[n].server, *std::move(report)};
  }
}

absl::Status NobodyResponds(const Survey& survey) {
  for (const auto& [address, status] : survey.failures) {
    if (IsFinal(status)) return FailureAt(address, status);
  }
  return absl::UnavailableError(
      "none of the servers asked responds. If a plan is from an earlier "
      "recovery, make a new one. If all servers are lost, start a new cluster "
      "and "
      "run `kv739 restore`");
}

absl::Status CheckOneCluster(const Survey& survey) {
  for (const auto& [id, server] : survey.live) {
    const kv::SurveyedMap& map = server.report.map;
    if (map.cluster_id == survey.map.cluster_id &&
        (!kv::GenerationsDiffer(map.generation, survey.map.generation) ||
         survey.map.recovery.Succeeds(map.generation))) {
      continue;
    }
    return absl::FailedPreconditionError(absl::StrCat(
        server.address,
        " belongs to another cluster than other servers that respond; "
        "stop those that `kv739 status` reports as strangers"));
  }
  return absl::OkStatus();
}

}  // namespace

bool IsFinal(const absl::Status& status) {
  return absl::IsFailedPrecondition(status) ||
         absl::IsInvalidArgument(status) || absl::IsPermissionDenied(status) ||
         absl::IsUnauthenticated(status) || absl::IsUnimplemented(status);
}

absl::Status FailureAt(const std::string& server, const absl::Status& status) {
  if (absl::IsUnimplemented(status)) {
    return absl::FailedPreconditionError(
        absl::StrCat(server,
                     " does not support recovery: it is waiting to "
                     "start a new cluster"));
  }
  return {status.code(), absl::StrCat(server, ": ", status.message())};
}

const kv::SurveyedMap::Server* Survey::FindServer(raft::NodeId id) const {
  const auto found = absl::c_find_if(
      map.servers, [id](const auto& server) { return server.id == id; });
  return found == map.servers.end() ? nullptr : &*found;
}

const kv::SurveyedMap::Group* Survey::FindGroup(raft::GroupId id) const {
  const auto found = absl::c_find_if(
      map.groups, [id](const auto& group) { return group.id == id; });
  return found == map.groups.end() ? nullptr : &*found;
}

std::vector<std::string> Survey::LiveAddresses() const {
  std::vector<std::string> addresses;
  for (const kv::SurveyedMap::Server& server : map.servers) {
    const auto found = live.find(server.id);
    if (found != live.end()) addresses.push_back(found->second.address);
  }
  return addresses;
}

std::vector<Survey::Replica> Survey::ReplicasOf(raft::GroupId group) const {
  std::vector<Replica> replicas;
  for (const auto& [id, server] : live) {
    for (const kv::SurveyedReplica& replica : server.report.replicas) {
      if (replica.group == group) replicas.push_back({id, &replica});
    }
  }
  absl::c_stable_sort(replicas, [](const Replica& a, const Replica& b) {
    return std::tie(a.state->last.term, a.state->last.index, a.state->commit) >
           std::tie(b.state->last.term, b.state->last.index, b.state->commit);
  });
  return replicas;
}

absl::Status Survey::CheckAllRespond(const kv::RecoveryOrder& but_for) const {
  std::vector<std::string> silent;
  for (const kv::SurveyedMap::Server& server : map.servers) {
    if (server.left || live.contains(server.id) || but_for.IsLost(server.id)) {
      continue;
    }
    const auto failure = failures.find(server.address);
    if (failure != failures.end() && IsFinal(failure->second)) {
      return FailureAt(server.address, failure->second);
    }
    silent.push_back(server.address);
  }
  if (silent.empty()) return absl::OkStatus();
  return absl::UnavailableError(absl::StrCat(
      "no response from ", absl::StrJoin(silent, ", "),
      ". Make each of these servers reachable from here, or name it as lost in "
      "a new plan if it has stopped for good"));
}

absl::StatusOr<Survey> TakeSurvey(Environment* environment,
                                  const std::vector<std::string>& servers,
                                  const kv::RecoveryOrder& skipped) {
  const std::string request = kv::EncodeRecoveryRequest(kv::SurveyServer());
  Survey survey;
  std::set<std::string> asked;
  for (std::vector<std::string> next = servers; !next.empty();) {
    std::vector<Environment::Question> questions;
    for (std::string& address : std::exchange(next, {})) {
      if (asked.insert(address).second) {
        questions.push_back({std::move(address), request});
      }
    }
    AskForReports(environment, questions, skipped, &survey);
    for (const kv::SurveyedMap::Server& server : survey.map.servers) {
      if (!server.left && !skipped.IsLost(server.id) &&
          !survey.live.contains(server.id) && !asked.contains(server.address)) {
        next.push_back(server.address);
      }
    }
  }
  if (survey.live.empty()) return NobodyResponds(survey);
  absl::Status status = CheckOneCluster(survey);
  if (!status.ok()) return status;
  std::erase_if(survey.live, [&survey](const auto& server) {
    const kv::SurveyedMap::Server* const known =
        survey.FindServer(server.first);
    return known == nullptr || known->left;
  });
  return survey;
}

}  // namespace kv739::recovery

#include "client/backup/cluster.h"

#include <algorithm>
#include <set>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"

namespace kv739::backup {
namespace {

constexpr uint64_t kRetryPauseMs = 50;
constexpr uint64_t kShortestTimeoutMs = 500;

std::string GroupName(raft::GroupId group) {
  return absl::StrCat("group ", group.value());
}

}  // namespace

absl::Status StatusOf(const kv::Result& result) {
  using kv::Code;
  switch (result.code) {
    case Code::kOk:
      return absl::OkStatus();
    case Code::kInvalidArgument:
    case Code::kValueTooLarge:
    case Code::kDenied:
    case Code::kUnauthenticated:
    case Code::kGone:
    case Code::kClosed:
      return {kv::Describe(result.code).status, result.message};
    case Code::kUnsupported:
      return absl::FailedPreconditionError(result.message);
    default:
      return absl::UnavailableError(result.message);
  }
}

absl::StatusOr<kv::BackupAnswer> AnswerOf(const kv::Result& result) {
  if (!result.ok()) return StatusOf(result);
  std::optional<kv::BackupAnswer> answer = kv::DecodeBackupAnswer(result.value);
  if (!answer) return absl::InternalError("a server sent a malformed response");
  return *std::move(answer);
}

absl::StatusOr<kv::ClusterTraits> TraitsOf(
    const absl::StatusOr<kv::BackupAnswer>& answer) {
  if (!answer.ok()) return answer.status();
  return answer->traits;
}

absl::Status Stopped() { return absl::CancelledError("interrupted"); }

absl::Status Annotate(absl::string_view context, const absl::Status& status) {
  return {status.code(), absl::StrCat(context, ": ", status.message())};
}

bool OwnsSlots(const kv::ClusterFacts& facts, raft::GroupId group) {
  return absl::c_linear_search(facts.owners, group);
}

uint64_t CheckDate(Environment* environment) {
  const uint64_t skew_ms = environment->SurveyServers().clock_skew_ms;
  if (skew_ms > kMaxClockSkewMs) {
    environment->OnWarning(absl::StrCat(
        "this host's date differs from the servers' by ", skew_ms / 1000,
        " s, so dates of restore points and expiry times may be wrong; "
        "synchronize the clocks"));
  }
  return skew_ms;
}

const kv::BackupInfo* FindBackup(const kv::ClusterFacts& facts,
                                 absl::string_view name) {
  for (const kv::BackupInfo& backup : facts.backups) {
    if (backup.name == name) return &backup;
  }
  return nullptr;
}

Call Cluster::Send(kv::Request request, uint32_t timeout_ms) {
  Call call;
  call.result_ = std::make_shared<std::optional<kv::Result>>();
  // Random, since calls of an earlier Cluster may still complete.
  uint64_t id = environment_.Random();
  while (!calls_.emplace(id, call.result_).second) ++id;
  environment_.Send(id, std::move(request), timeout_ms);
  return call;
}

absl::Status Cluster::Wait(uint64_t until) {
  if (environment_.stop_requested()) return Stopped();
  Receive(until);
  return absl::OkStatus();
}

void Cluster::Receive(uint64_t until) {
  for (Environment::Completion& done : environment_.Wait(until)) {
    auto call = calls_.extract(done.id);
    if (!call.empty()) *call.mapped() = std::move(done.result);
  }
}

absl::Status Cluster::Sleep(uint64_t ms) {
  absl::Status status;
  for (const uint64_t until = After(ms); status.ok() && now() < until;) {
    status = Wait(until);
  }
  return status;
}

absl::Status Cluster::Await(const Call& call) {
  absl::Status status;
  while (status.ok() && !call.done()) status = Wait(After(kTimeoutMs));
  return status;
}

absl::StatusOr<kv::Result> Cluster::Execute(const kv::Request& request) {
  for (const uint64_t deadline = Deadline();;) {
    const uint64_t left_ms =
        (deadline - std::min(deadline, now())) / kMicrosPerMilli;
    Call call = Send(
        request, std::clamp<uint64_t>(left_ms, kShortestTimeoutMs, kTimeoutMs));
    absl::Status status = Await(call);
    if (!status.ok()) return status;
    kv::Result result = call.Take();
    if (result.ok()) return result;
    status = StatusOf(result);
    if (!absl::IsUnavailable(status) || now() >= deadline) return status;
    status = Sleep(kRetryPauseMs);
    if (!status.ok()) return status;
  }
}

absl::StatusOr<Cluster::Answers> Cluster::AskOnce(
    const std::vector<raft::GroupId>& groups, RequestOf request_of) {
  std::vector<Call> calls;
  calls.reserve(groups.size());
  for (const raft::GroupId group : groups) {
    calls.push_back(Send(kv::BackupRequestFor(group, request_of(group))));
  }
  Answers answers;
  for (size_t n = 0; n < groups.size(); ++n) {
    const absl::Status waited = Await(calls[n]);
    if (!waited.ok()) return waited;
    absl::StatusOr<kv::BackupAnswer> answer = AnswerOf(calls[n].Take());
    if (!answer.ok()) answer = Annotate(GroupName(groups[n]), answer.status());
    answers.emplace(groups[n], std::move(answer));
  }
  return answers;
}

absl::StatusOr<kv::BackupAnswer> Cluster::Ask(
    raft::GroupId group, const kv::BackupRequest& request) {
  const absl::StatusOr<kv::Result> result =
      Execute(kv::BackupRequestFor(group, request));
  if (!result.ok()) return result.status();
  return AnswerOf(*result);
}

absl::StatusOr<kv::Version> Cluster::AskAll(RequestOf request_of) {
  std::set<raft::GroupId> accepted;
  std::set<raft::GroupId> failed;
  kv::Version highest = 0;
  absl::Status failure;
  for (const uint64_t deadline = Deadline();;) {
    const absl::StatusOr<kv::ClusterFacts> facts = Describe();
    if (!facts.ok()) return facts.status();
    std::vector<raft::GroupId> groups = facts->groups;
    std::erase_if(groups, [&](raft::GroupId group) {
      return accepted.contains(group) ||
             (failed.contains(group) && !OwnsSlots(*facts, group));
    });
    if (groups.empty()) return highest;
    if (!failure.ok()) {
      if (now() >= deadline) return failure;
      failure = Sleep(kRetryPauseMs);
      if (!failure.ok()) return failure;
    }
    const absl::StatusOr<Answers> answers = AskOnce(groups, request_of);
    if (!answers.ok()) return answers.status();
    for (const auto& [group, answer] : *answers) {
      if (!answer.ok()) {
        failure = answer.status();
        if (!absl::IsUnavailable(failure)) return failure;
        failed.insert(group);
      } else if (!answer->rejection.empty()) {
        return absl::FailedPreconditionError(answer->rejection);
      } else {
        accepted.insert(group);
        highest = std::max(highest, answer->serial);
      }
    }
  }
}

void Cluster::TellAll(const std::vector<raft::GroupId>& groups,
                      RequestOf request_of) {
  for (const raft::GroupId group : groups) {
    Send(kv::BackupRequestFor(group, request_of(group)));
  }
  const uint64_t until = After(kTimeoutMs);
  // Each wait ends a call, takes all the time, or reports the stop request.
  for (size_t waits = calls_.size() + 1;
       waits > 0 && !calls_.empty() && now() < until; --waits) {
    Receive(until);
  }
}

absl::StatusOr<kv::ClusterFacts> Cluster::Describe() {
  absl::StatusOr<kv::BackupAnswer> answer =
      Ask(kMetadataGroup, kv::DescribeCluster());
  if (!answer.ok()) return answer.status();
  if (!answer->facts) return absl::InternalError(answer->rejection);
  return *std::move(answer->facts);
}

}  // namespace kv739::backup

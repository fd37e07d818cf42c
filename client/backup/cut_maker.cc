#include "client/backup/cut_maker.h"

#include <algorithm>
#include <utility>

#include "absl/strings/match.h"
#include "kv/request/view.h"
#include "raft/planted.h"

namespace kv739::backup {
namespace {

absl::Status KeysAreClosed() {
  return absl::UnavailableError(
      "keys are closed until a restore ends; see `kv739 status`");
}

}  // namespace

void CutMaker::Postpone(uint64_t ms) {
  // At random, so that two programs do not keep taking each other's turn.
  const uint64_t jitter = cluster_.environment().Random() % (ms / 8 + 1);
  next_attempt_ = std::max(next_attempt_, cluster_.After(ms + jitter));
}

absl::StatusOr<Cut> CutMaker::Make(
    const std::optional<kv::ChecksumScope>& checksum) {
  for (const uint64_t deadline = cluster_.Deadline();;) {
    while (cluster_.now() < next_attempt_) {
      const absl::Status waited = cluster_.Wait(next_attempt_);
      if (!waited.ok()) return waited;
    }
    absl::StatusOr<Cut> cut = Try(checksum);
    if (!absl::IsUnavailable(cut.status()) || cluster_.now() >= deadline) {
      return cut;
    }
  }
}

absl::StatusOr<Cut> CutMaker::Try(
    const std::optional<kv::ChecksumScope>& checksum, bool for_point) {
  if (KV739_PLANTED(B7_point_of_closed_keys)) for_point = false;
  const absl::Status described = Describe(for_point);
  absl::StatusOr<Cut> cut = described.ok() ? AskForCut(checksum) : described;
  if (cut.ok() && for_point && cut->restoring()) cut = KeysAreClosed();
  if (cut.ok()) return cut;
  Postpone(kv::CutRun::kRetryMs);
  if (!absl::IsUnavailable(cut.status())) return cut;
  return Annotate("cannot take a consistent cut of all groups", cut.status());
}

absl::Status CutMaker::Describe(bool for_point) {
  absl::StatusOr<Cluster::Answers> answers = cluster_.AskOnce(
      {kMetadataGroup}, [](raft::GroupId) { return kv::DescribeCluster(); });
  if (!answers.ok()) return answers.status();
  absl::StatusOr<kv::BackupAnswer>& described = answers->begin()->second;
  if (!described.ok() || !described->facts) {
    Postpone(kv::CutRun::kRetryWhileDownMs);
    return described.ok() ? absl::InternalError(described->rejection)
                          : described.status();
  }
  facts_ = *std::move(described->facts);
  if (for_point && facts_.restore.ClosesKeys()) {
    Postpone(kv::CutRun::kRetryWhileDownMs);
    return KeysAreClosed();
  }
  return UpdateLists();
}

absl::Status CutMaker::UpdateLists() {
  if (lists_epoch_ == facts_.map_epoch) return absl::OkStatus();
  const auto ask = [this](const kv::BackupRequest& request) {
    const absl::StatusOr<Cluster::Answers> answers = cluster_.AskOnce(
        {kMetadataGroup}, [&request](raft::GroupId) { return request; });
    return answers.ok() ? answers->begin()->second : answers.status();
  };
  absl::StatusOr<kv::BackupAnswer> listed = ask(kv::ListNamespaces());
  if (!listed.ok()) return listed.status();
  namespaces_ = std::move(listed->namespaces);
  absl::StatusOr<kv::ClusterTraits> traits = TraitsOf(ask(kv::AskTraits()));
  if (!traits.ok()) return traits.status();
  traits_ = *std::move(traits);
  lists_epoch_ = facts_.map_epoch;
  return absl::OkStatus();
}

std::vector<kv::NamespaceSettings> CutMaker::namespaces(
    absl::string_view prefix) const {
  std::vector<kv::NamespaceSettings> within = namespaces_;
  std::erase_if(within, [prefix](const kv::NamespaceSettings& one) {
    return !absl::StartsWith(one.prefix, prefix);
  });
  return within;
}

absl::StatusOr<Cut> CutMaker::AskForCut(
    const std::optional<kv::ChecksumScope>& checksum) {
  kv::Request request =
      kv::BackupRequestFor(kMetadataGroup, kv::MakeCut{checksum});
  request.wait_ms = kv::kCutWaitMs;
  Call call =
      cluster_.Send(std::move(request), kv::kCutWaitMs + Cluster::kTimeoutMs);
  if (absl::Status waited = cluster_.Await(call); !waited.ok()) return waited;
  absl::StatusOr<kv::BackupAnswer> answer = AnswerOf(call.Take());
  if (!answer.ok()) return answer.status();
  next_attempt_ = cluster_.After(answer->retry_after_ms);
  if (!answer->rejection.empty())
    return absl::UnavailableError(answer->rejection);
  if (answer->generation != facts_.generation) {
    return absl::UnavailableError("the cluster is of another generation");
  }
  // Not the time before: a write that is dated later must not be in the cut.
  return Cut{cluster_.environment().WallMillis(), std::move(answer->cuts)};
}

}  // namespace kv739::backup

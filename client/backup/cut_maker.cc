#include "client/backup/cut_maker.h"

#include <algorithm>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "raft/planted.h"

namespace kv739::backup {
namespace {

using CutStep = kv::CutRound::Round;

constexpr uint64_t kShortestPauseMs = 20;
// A pause has three round trips, and waits for a commit or two.
constexpr uint64_t kRoundTripsOfPause = 6;
constexpr uint64_t kRetryCutMs = 100;
// Attempts block while a group is down, and the others' events must be read.
constexpr uint64_t kRetryWhileDownMs = 2000;

absl::Status KeysAreClosed() {
  return absl::UnavailableError(
      "keys are closed until a restore ends; see `kv739 status`");
}

Cut CutOf(const Cluster::Answers& answers, uint64_t unix_ms) {
  Cut cut{unix_ms};
  for (const auto& [group, answer] : answers) {
    cut.groups[group] = answer->cut.value_or(kv::GroupCut());
  }
  return cut;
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
  const absl::StatusOr<Groups> groups = Probe(for_point);
  const kv::CutRound round{.id = cluster_.environment().Random(),
                           .checksum = checksum};
  absl::StatusOr<Cut> cut = !groups.ok() ? groups.status()
                            : facts_.groups.size() > 1
                                ? CutTogether(*groups, round)
                                : CutAlone(round);
  if (cut.ok() && !cut->CoversAllSlots() &&
      !KV739_PLANTED(G5_cover_not_checked)) {
    cut = absl::UnavailableError("a slot is being moved");
  }
  if (cut.ok() && for_point && cut->restoring()) cut = KeysAreClosed();
  if (cut.ok()) return cut;
  Postpone(kRetryCutMs);
  if (!absl::IsUnavailable(cut.status())) return cut;
  return Annotate("cannot take a consistent cut of all groups", cut.status());
}

absl::StatusOr<CutMaker::Groups> CutMaker::Probe(bool for_point) {
  absl::StatusOr<Cluster::Answers> answers = cluster_.AskOnce(
      {kMetadataGroup}, [](raft::GroupId) { return kv::DescribeCluster(); });
  if (!answers.ok()) return answers.status();
  absl::StatusOr<kv::BackupAnswer>& described = answers->begin()->second;
  if (!described.ok() || !described->facts) {
    Postpone(kRetryWhileDownMs);
    return described.ok() ? absl::InternalError(described->rejection)
                          : described.status();
  }
  facts_ = *std::move(described->facts);
  if (for_point && facts_.restore.ClosesKeys()) {
    Postpone(kRetryWhileDownMs);
    return KeysAreClosed();
  }
  if (absl::Status updated = UpdateNamespaces(); !updated.ok()) return updated;
  if (facts_.groups.size() == 1) return facts_.groups;

  const uint64_t began = cluster_.now();
  answers = cluster_.AskOnce(facts_.groups, [](raft::GroupId) {
    return kv::CutRound{.round = CutStep::kProbe};
  });
  if (!answers.ok()) return answers.status();
  Groups groups;
  for (const auto& [group, answer] : *answers) {
    if (answer.ok() && answer->retry_after_ms != 0) {
      Postpone(answer->retry_after_ms);
      return absl::UnavailableError("the last pause was too recent");
    }
    if (answer.ok()) {
      groups.push_back(group);
    } else if (OwnsSlots(facts_, group)) {
      Postpone(kRetryWhileDownMs);
      return answer.status();
    }
  }
  const uint64_t round_trip_ms = (cluster_.now() - began) / kMicrosPerMilli;
  pause_ms_ = std::clamp<uint64_t>(
      std::max(pause_ms_, round_trip_ms * kRoundTripsOfPause), kShortestPauseMs,
      kv::kMaxPauseMs);
  return groups;
}

absl::Status CutMaker::UpdateNamespaces() {
  if (namespaces_epoch_ == facts_.map_epoch) return absl::OkStatus();
  absl::StatusOr<Cluster::Answers> answers = cluster_.AskOnce(
      {kMetadataGroup}, [](raft::GroupId) { return kv::ListNamespaces(); });
  if (!answers.ok()) return answers.status();
  absl::StatusOr<kv::BackupAnswer>& listed = answers->begin()->second;
  if (PredatesNamespaces(listed)) listed = kv::BackupAnswer();
  if (!listed.ok()) return listed.status();
  namespaces_ = std::move(listed->namespaces);
  namespaces_epoch_ = facts_.map_epoch;
  return absl::OkStatus();
}

absl::StatusOr<Cluster::Answers> CutMaker::Round(const Groups& groups,
                                                 const kv::CutRound& round) {
  absl::StatusOr<Cluster::Answers> answers =
      cluster_.AskOnce(groups, [&round](raft::GroupId) { return round; });
  if (!answers.ok()) return answers;
  for (const auto& [group, answer] : *answers) {
    if (!answer.ok()) return answer.status();
    const bool other = answer->generation != facts_.generation;
    if (answer->rejection.empty() && !other) continue;
    Postpone(answer->retry_after_ms);
    return absl::UnavailableError(absl::StrCat(
        "group ", group.value(), ": ",
        other ? "it is of another generation" : answer->rejection));
  }
  return answers;
}

absl::StatusOr<Cut> CutMaker::CutAlone(kv::CutRound round) {
  round.round = CutStep::kAlone;
  const absl::StatusOr<Cluster::Answers> answers = Round(facts_.groups, round);
  if (!answers.ok()) return answers.status();
  // Not the time before: a write that is dated later must not be in the cut.
  return CutOf(*answers, cluster_.environment().WallMillis());
}

absl::StatusOr<Cut> CutMaker::CutTogether(const Groups& groups,
                                          kv::CutRound round) {
  const uint64_t began = cluster_.now();
  round.round = CutStep::kPause;
  round.pause_ms = static_cast<uint32_t>(pause_ms_);
  pause_ms_ *= 2;  // unless this one counts
  const absl::StatusOr<Cluster::Answers> paused = Round(groups, round);
  const uint64_t unix_ms = cluster_.environment().WallMillis();
  round.round = CutStep::kRead;
  const absl::StatusOr<Cluster::Answers> read =
      paused.ok() ? Round(groups, round) : paused.status();
  round.round = CutStep::kResume;
  const absl::StatusOr<Cluster::Answers> resumed = Round(groups, round);
  if (!read.ok()) return read.status();
  if (!resumed.ok()) return resumed.status();
  // A repeated request may have begun a second pause, or reached a new leader.
  for (const auto& [group, first] : *paused) {
    if (first->pause != read->at(group)->pause ||
        first->pause != resumed->at(group)->pause) {
      return absl::UnavailableError(
          absl::StrCat("group ", group.value(), ": its leader changed"));
    }
  }
  pause_ms_ = 3 * (cluster_.now() - began) / kMicrosPerMilli;
  return CutOf(*read, unix_ms);
}

}  // namespace kv739::backup

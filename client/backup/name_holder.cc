#include "client/backup/name_holder.h"

#include <algorithm>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "kv/request/backup_status.h"

namespace kv739::backup {
namespace {

constexpr kv::Millis kLeaseMs = 12'000;
constexpr uint64_t kRenewEveryMs = 3000;
constexpr uint64_t kAskForNameEveryMs = 250;
// Long enough to run an interrupted `backup create` again.
constexpr kv::Millis kLifetimeOfOneBackupMs = 3'600'000;

}  // namespace

NameHolder::NameHolder(Cluster* cluster, kv::BackupInfo info)
    : cluster_(*cluster),
      info_(std::move(info)),
      id_(cluster->environment().Random()) {
  info_.holder.resize(std::min(info_.holder.size(), kv::kMaxBackupHolderBytes));
  info_.began_unix_ms = cluster->environment().WallMillis();
}

kv::HoldFeed NameHolder::RequestFor(raft::GroupId group) {
  if (!absl::c_linear_search(groups_, group)) groups_.push_back(group);
  kv::HoldFeed hold{.info = info_,
                    .holder_id = id_,
                    .sequence = ++sequence_,
                    .exclusive = group == kMetadataGroup,
                    .lease_ms = kLeaseMs,
                    .lifetime_ms = info_.mode == kv::BackupInfo::Mode::kOnce
                                       ? kLifetimeOfOneBackupMs
                                       : kv::kMaxBackupLifetimeMs};
  hold.info.holder =
      info_.holder.substr(0, kv::kMaxBackupHolderBytes - delay_.size()) +
      delay_;
  if (saved_) hold.saved = saved_->contains(group) ? saved_->at(group) : 0;
  return hold;
}

absl::Status NameHolder::Reject(const kv::BackupAnswer& answer) {
  rejected_ = true;
  return absl::FailedPreconditionError(
      answer.holder_sequence == 0
          ? answer.rejection
          : absl::StrCat(answer.rejection,
                         "; stop that program, or use another URL or --name"));
}

kv::HoldFeed NameHolder::ForgetIn(raft::GroupId group) {
  kv::HoldFeed hold = RequestFor(group);
  hold.forget = true;
  return hold;
}

absl::Status NameHolder::TakeName(bool forget) {
  for (uint64_t other = 0;;) {
    const absl::StatusOr<kv::BackupAnswer> answer =
        cluster_.Ask(kMetadataGroup, forget ? ForgetIn(kMetadataGroup)
                                            : RequestFor(kMetadataGroup));
    if (!answer.ok()) return answer.status();
    if (answer->rejection.empty()) return absl::OkStatus();
    if (answer->holder_sequence == 0 ||
        (other != 0 && other != answer->holder_sequence)) {
      return Reject(*answer);
    }
    if (std::exchange(other, answer->holder_sequence) == 0) {
      cluster_.environment().OnNote(absl::StrCat(
          answer->rejection, "; waiting to see whether it still runs"));
    }
    absl::Status slept = cluster_.Sleep(kAskForNameEveryMs);
    if (!slept.ok()) return slept;
  }
}

absl::Status NameHolder::Acquire() {
  saved_.reset();
  calls_.clear();
  absl::Status status = TakeName(/*forget=*/false);
  if (!status.ok()) return status;
  held_ = true;
  renew_at_ = cluster_.After(kRenewEveryMs);
  return cluster_
      .AskAll([this](raft::GroupId group) { return RequestFor(group); })
      .status();
}

absl::Status NameHolder::Advance(const std::vector<raft::GroupId>& groups) {
  for (auto& [group, call] : calls_) {
    if (!call.done()) continue;
    // After a failure the next renewal says the same.
    const absl::StatusOr<kv::BackupAnswer> answer = AnswerOf(call.Take());
    if (answer.ok() && !answer->rejection.empty()) return Reject(*answer);
  }
  if (cluster_.now() < renew_at_) return absl::OkStatus();
  renew_at_ = cluster_.After(kRenewEveryMs);
  for (const raft::GroupId group : groups) {
    calls_[group] =
        cluster_.Send(kv::BackupRequestFor(group, RequestFor(group)));
  }
  return absl::OkStatus();
}

void NameHolder::SetSaved(const Serials& saved) {
  saved_ = saved;
  renew_at_ = 0;
}

void NameHolder::SetPoint(uint64_t unix_ms) {
  info_.point_unix_ms = std::max(info_.point_unix_ms, unix_ms);
  info_.chain_lost = false;
  delay_.clear();
  renew_at_ = 0;
}

void NameHolder::SetDelay(absl::string_view delay, bool now) {
  delay_ = absl::StrCat(kv::kBackupDelayed, delay);
  if (!now || !held_) return;
  cluster_.TellAll(std::vector(groups_),
                   [this](raft::GroupId group) { return RequestFor(group); });
}

void NameHolder::SetChainLost() {
  info_.chain_lost = info_.mode != kv::BackupInfo::Mode::kOnce;
}

void NameHolder::ReportRefusal(const kv::ClusterFacts& facts) {
  if (!std::exchange(held_, false) && FindBackup(facts, info_.name) != nullptr)
    return;
  cluster_.TellAll(facts.groups, [&](raft::GroupId group) {
    kv::HoldFeed hold = RequestFor(group);
    hold.info.holder = absl::StrCat(kv::kBackupRefuses, info_.holder)
                           .substr(0, kv::kMaxBackupHolderBytes);
    hold.info.chain_lost = false;
    hold.lease_ms = hold.lifetime_ms = 0;
    return hold;
  });
}

void NameHolder::Release(bool keep_events) {
  if (!held_ || rejected_) return;
  cluster_.TellAll(std::vector(groups_), [&](raft::GroupId group) {
    kv::HoldFeed hold = RequestFor(group);
    hold.lease_ms = 0;
    if (!keep_events) hold.lifetime_ms = 0;
    return hold;
  });
}

void NameHolder::Withdraw() {
  if (!held_ || rejected_) return;
  cluster_.TellAll(std::vector(groups_),
                   [this](raft::GroupId group) { return ForgetIn(group); });
}

absl::Status NameHolder::Forget() {
  info_.began_unix_ms = cluster_.environment().WallMillis();
  info_.point_unix_ms = 0;
  absl::Status status = TakeName(/*forget=*/true);
  if (!status.ok()) return status;
  return cluster_
      .AskAll([this](raft::GroupId group) { return ForgetIn(group); })
      .status();
}

}  // namespace kv739::backup

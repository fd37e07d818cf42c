#include "client/backup/standby.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "client/backup/cut_maker.h"
#include "client/backup/restore_target.h"
#include "client/backup/standby_planner.h"
#include "kv/request/backup_status.h"
#include "raft/planted.h"

namespace kv739::backup {
namespace {

using StandbyChange = kv::ChangeStandby::Step;

constexpr uint64_t kLatePointMs = 60'000;
constexpr uint64_t kLivePrimaryMs = 30'000;
constexpr uint64_t kListAllEveryMs = 60'000;
constexpr uint64_t kLongestPauseInPolls = 10;

class StandbyRun {
 public:
  explicit StandbyRun(const StandbyJob& job) : job_(job) {}

  absl::Status Follow() {
    CheckDate(&environment_);
    absl::Status last;
    for (uint64_t polls = 0;;) {
      absl::Status status = Describe();
      if (status.ok()) {
        // A service that restarts must not replace the keys of a new primary.
        if (IsPromoted() || (takeover_at_ != 0 && !standby_.follows()))
          return status;
        const absl::StatusOr<bool> may_step = MayStep();
        if (!may_step.ok()) return may_step.status();
        // The last failure was not another command's doing.
        if (*may_step && IsWrongUse(last)) return last;
        if (*may_step) status = Advance();
      } else if (IsWrongUse(status)) {
        return status;
      }
      if (environment_.stop_requested()) return Stopped();
      if (std::exchange(last, status) != status && !status.ok() &&
          !IsWrongUse(status)) {
        environment_.OnWarning(absl::StrCat(status.message(), "; retrying"));
      }
      if (!status.ok() && !IsWrongUse(status)) Report(culprit_);
      polls = status.ok() ? 1 : std::min(polls + 1, kLongestPauseInPolls);
      if (!cluster_.Sleep(polls * job_.poll_ms).ok()) return Stopped();
    }
  }

  absl::StatusOr<kv::Standby> Promote() {
    absl::Status status = Describe();
    if (status.ok() && standby_.follows()) status = CatchUp();
    if (!status.ok()) return status;
    if (!IsPromoted())
      return absl::FailedPreconditionError("the cluster is not a standby");
    const bool torn = IsTorn();
    status = CheckAtLeast(standby_.number);
    if (status.ok() && job_.options.with_tokens) status = CopyTokens();
    if (status.ok())
      status = Open({.step = StandbyChange::kOpen, .all = job_.incomplete});
    if (!status.ok()) return status;
    if (torn)
      environment_.OnWarning("transactions and collections may be torn");
    return standby_;
  }

  absl::StatusOr<uint64_t> Demote() {
    absl::Status status = Describe();
    if (status.ok() && job_.repository != nullptr) status = ListOwnBackup("");
    if (status.ok()) {
      status = job_.undo ? Open({StandbyChange::kUndoDemotion})
                         : Change({StandbyChange::kDemote});
    }
    if (status.ok() && !job_.undo &&
        !KV739_PLANTED(B9_demotion_without_barrier)) {
      status = PutBarrier(&cluster_, facts_.map_epoch).status();
    }
    if (!status.ok()) return status;
    return job_.repository == nullptr ? 0 : AwaitLastPoint();
  }

 private:
  bool IsPromoted() const { return standby_.promoted && !standby_.demoted; }
  bool IsTorn() const { return standby_.follows() && !standby_.complete(); }
  bool Insists() const { return job_.force || job_.incomplete; }
  bool IsMine() const { return running_ && running_->arguments == id_; }
  uint64_t AgeMs(uint64_t unix_ms) const {
    return std::max(environment_.WallMillis(), unix_ms) - unix_ms;
  }

  absl::Status Change(kv::ChangeStandby change) {
    culprit_ = kv::kDelayOfGroups;
    change.term = standby_.term;
    change.restore = running_.value_or(kv::Restore());
    return ChangeMap(&cluster_, change, &facts_);
  }

  absl::Status Describe() { return Change({StandbyChange::kDescribe}); }

  absl::Status Open(const kv::ChangeStandby& change) {
    absl::Status status = Change(change);
    if (status.ok()) AnnounceMap(&cluster_, facts_);
    return status;
  }

  bool HasOtherUrl() const {
    return standby_.follows() && !job_.options.replace &&
           running_->source != job_.repository->storage().url();
  }

  // A backup may have several URLs, but a wrong one must not replace all keys.
  absl::Status List(const std::string& after) {
    culprit_ = kv::kDelayOfStorage;
    absl::Status status = planner_.List(after);
    if (!HasOtherUrl() || planner_.Find(standby_.target)) return status;
    return absl::FailedPreconditionError(absl::StrCat(
        "the cluster is a standby of ", running_->source,
        "; use that URL, or change it with `kv739 standby follow --replace`"));
  }

  absl::Status Write(StandbyStep step) {
    if (step.chain.head.generation == facts_.generation) {
      return absl::FailedPreconditionError(
          "this is the cluster's own backup; run this command at the standby");
    }
    if (!step.since && !IsTorn() && step.point.number <= standby_.number &&
        step.point.unix_ms <= standby_.unix_ms) {
      return absl::DataLossError(absl::StrCat(
          "the backup has no point after ", standby_.number,
          ", which this cluster had reached; check the URL and the storage"));
    }
    kv::ChangeStandby change{.term = standby_.term,
                             .target = step.point.ToString(),
                             .all = !step.since,
                             .promotes = IsPromoted(),
                             .unix_ms = step.point.unix_ms};
    if (change.all) environment_.OnNote("copying " + DescribePoint(step.point));
    if (change.all && !step.chain.head.prefix.empty())
      environment_.OnWarning("the standby gets only the backup's prefix");
    RestoreOptions options = job_.options;
    options.replace = options.open = options.without_namespaces = true;
    RestoreSource source(&environment_, job_.repository, job_.scratch, &options,
                         facts_.function, std::move(step));
    kv::Restore restore = source.description();
    restore.arguments = id_;
    if (standby_.reached.empty() && standby_.target == change.target &&
        running_->next_slot > 0) {
      restore.floor = running_->floor;
      restore.next_slot = running_->next_slot;
    }
    RestoreTarget target(&cluster_, facts_, restore,
                         change.WithPrimary(source.chain().head.generation));
    absl::Status status =
        WriteStandbyStep(&cluster_, &source, &target, options);
    facts_ = target.facts();
    has_begun_ = has_begun_ || IsMine();
    if (target.restore().id != 0) culprit_ = kv::kDelayOfGroups;
    if (!status.ok()) return status;
    change.step = StandbyChange::kReach;
    change.restore = target.restore();
    change.namespaces = source.chain().namespaces;
    if (!change.all && AgeMs(change.unix_ms) >= kLatePointMs)
      change.delay = kv::kDelayOfChanges;
    status = ChangeMap(&cluster_, change, &facts_);
    if (status.ok())
      environment_.OnPoint(
          {standby_.number, standby_.unix_ms, standby_.reached, change.all});
    return status;
  }

  // ---- following ----

  // A wrong URL, key or cluster ends the program, unless it has worked before.
  bool IsWrongUse(const absl::Status& status) const {
    return !status.ok() && !has_begun_ && !absl::IsUnavailable(status) &&
           !absl::IsNotFound(status) && !absl::IsDataLoss(status);
  }

  absl::StatusOr<bool> MayStep() {
    if (!standby_.follows()) {
      if (!running_ && (facts_.restore.awaited || job_.options.replace))
        return true;
      return absl::AbortedError(
          running_ ? "a restore is in progress; finish or abandon it"
                   : "a new standby needs `kv739d --await-restore`; to "
                     "replace this cluster's keys, pass --replace");
    }
    if (takeover_at_ == 0) {
      inherited_ = running_;
      takeover_at_ = cluster_.After(job_.takeover_ms);
    }
    if (!IsMine() && running_ != inherited_) {
      return absl::AbortedError("another `kv739 standby follow` is running");
    }
    return IsMine() || standby_.complete() || cluster_.now() >= takeover_at_;
  }

  absl::Status Advance() {
    const bool all = !standby_.complete() || cluster_.now() >= list_all_at_;
    if (all) list_all_at_ = cluster_.After(kListAllEveryMs);
    absl::Status status = List(all ? "" : standby_.reached);
    if (!status.ok()) return status;
    auto step = planner_.Plan(facts_.restore, /*stops=*/true);
    if (step.ok() && !step->has_value()) {
      Report(AgeMs(standby_.unix_ms) >= kLatePointMs ? kv::kDelayOfBackup : "");
    }
    if (!step.ok() || !step->has_value()) return step.status();
    const bool only_changes = (*step)->since.has_value();
    if (!only_changes) own_.reset();
    status = Write(std::move(**step));
    if (status.ok()) status = Compare();
    const Chain& chain = planner_.chain();
    if (!status.ok() || !only_changes || !standby_.complete() ||
        !IsCounted(*chain.newest_point)) {
      return status;
    }
    const auto sum = RestoreTarget(&cluster_, facts_, *running_).Count();
    if (!sum.ok()) return sum.status();
    own_ = {*chain.newest_point, {.persistent = *sum}};
    return Compare();
  }

  // The backup's checksum of a cut arrives with a later manifest.
  absl::Status Compare() {
    const std::optional<CountedCut>& counted = planner_.chain().newest_counted;
    if (!own_ || !counted || counted->cut != own_->cut) return absl::OkStatus();
    const bool same = counted->checksum.persistent == own_->checksum.persistent;
    absl::Status status = Change({.step = StandbyChange::kReport,
                                  .unix_ms = same ? own_->cut.unix_ms : 0,
                                  .delay = same ? "" : kv::kKeysMismatch});
    if (status.ok()) own_.reset();
    if (!same) environment_.OnWarning("the standby does not match the backup");
    return status;
  }

  void Report(std::string delay) {
    if (!standby_.follows() || standby_.delay == delay) return;
    Change({.step = StandbyChange::kReport, .delay = std::move(delay)})
        .IgnoreError();
  }

  // ---- changing roles ----

  absl::Status CheckAtLeast(uint64_t number) const {
    if (number >= job_.at_least) return absl::OkStatus();
    return absl::FailedPreconditionError(absl::StrCat(
        "the newest restore point is ", number, ", not ", job_.at_least));
  }

  absl::Status CopyTokens() {
    absl::Status status = standby_.follows() ? absl::OkStatus() : List("");
    if (status.ok()) status = planner_.NewestHead().status();
    if (status.ok()) return RestoreTokens(&cluster_, planner_.chain()).status();
    if (!Insists()) return status;
    environment_.OnWarning("no tokens were copied; repeat this command later");
    return absl::OkStatus();
  }

  // Marks the map, and makes the last step.
  absl::Status CatchUp() {
    absl::Status read = List("");
    if (!read.ok() && HasOtherUrl()) return read;
    if (!read.ok() && !Insists()) return Annotate("without --force", read);
    const uint64_t age_ms = AgeMs(planner_.newest().unix_ms);
    if (age_ms < kLivePrimaryMs && !job_.force && job_.at_least == 0 &&
        !IsPromoted()) {
      return absl::FailedPreconditionError(absl::StrCat(
          "the newest restore point is only ", age_ms / 1000,
          " s old, so the primary seems to run; demote it and pass --at-least, "
          "or stop it and pass --force"));
    }
    absl::Status status =
        CheckAtLeast(std::max(standby_.number, planner_.newest().number));
    if (status.ok()) status = Change({StandbyChange::kPromote});
    if (!status.ok()) return status;
    while (read.ok()) {
      culprit_ = kv::kDelayOfStorage;
      auto step = planner_.Plan(facts_.restore, /*stops=*/false);
      if (step.ok() && !step->has_value()) return read;
      read = step.ok() ? Write(**step) : step.status();
      if (culprit_ != kv::kDelayOfStorage && !job_.incomplete) status = read;
    }
    if (!status.ok() || !Insists() || absl::IsCancelled(read)) return read;
    environment_.OnWarning(std::string(read.message()));
    return Describe();
  }

  // Another cluster's points may have any serials.
  absl::Status ListOwnBackup(const std::string& after) {
    absl::Status status = planner_.List(after);
    const absl::StatusOr<ChainHead> head =
        status.ok() ? planner_.NewestHead() : status;
    if (!head.ok() || head->generation == facts_.generation)
      return head.status();
    return absl::FailedPreconditionError(
        "this is another cluster's backup; run this command at its primary");
  }

  absl::StatusOr<uint64_t> AwaitLastPoint() {
    const uint64_t term = standby_.term;
    const absl::StatusOr<Cut> end = CutMaker(&cluster_).Make(std::nullopt);
    absl::Status status = end.status();
    for (const uint64_t deadline = cluster_.Deadline(); status.ok();) {
      if (standby_.term != term)
        return absl::AbortedError("another command has taken over");
      if (!IsBehindInAnySlot(*planner_.chain().newest_point, *end)) {
        return planner_.newest().number;
      }
      status = cluster_.now() < deadline
                   ? cluster_.Sleep(job_.poll_ms)
                   : absl::UnavailableError(
                         "`kv739 backup follow` saves no new restore point");
      if (status.ok()) status = ListOwnBackup(planner_.newest().ToString());
      if (status.ok()) status = Describe();
    }
    return Annotate("the keys stay closed; repeat this, or pass --undo",
                    status);
  }

  const StandbyJob& job_;
  Environment& environment_ = *job_.environment;
  Cluster cluster_{job_.environment, job_.options.patience_ms};
  StandbyPlanner planner_{job_.repository};
  const uint64_t id_ =
      environment_.Random();  // Restore::arguments of its steps
  kv::ClusterFacts facts_;    // as of the last change
  const kv::Standby& standby_ = facts_.restore.standby;
  const std::optional<kv::Restore>& running_ = facts_.restore.running;
  std::string culprit_;  // if the work in progress fails
  bool has_begun_ = false;
  std::optional<kv::Restore> inherited_;  // the step that it saw first
  uint64_t takeover_at_ = 0;
  uint64_t list_all_at_ = 0;
  std::optional<CountedCut> own_;  // the standby's keys at a cut of the backup
};

}  // namespace

absl::Status FollowAsStandby(const StandbyJob& job) {
  return StandbyRun(job).Follow();
}

absl::StatusOr<kv::Standby> Promote(const StandbyJob& job) {
  return StandbyRun(job).Promote();
}

absl::StatusOr<uint64_t> Demote(const StandbyJob& job) {
  return StandbyRun(job).Demote();
}

}  // namespace kv739::backup

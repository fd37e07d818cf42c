#include "client/backup/standby.h"

#include <algorithm>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "client/backup/cut_maker.h"
#include "client/backup/files/verify.h"
#include "client/backup/restore_target.h"
#include "client/backup/standby_planner.h"
#include "kv/request/backup_status.h"
#include "raft/planted.h"

namespace kv739::backup {
namespace {

using StandbyChange = kv::ChangeStandby::Step;

constexpr uint64_t kLatePointMs = 60'000;
constexpr uint64_t kLivePrimaryMs = 30'000;
constexpr uint64_t kSwitchPollMs = 100;  // while the keys of both are closed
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
      if (job_.gives_up && polls == 0 && absl::IsUnavailable(status))
        return status;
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
    promotes_ = true;
    absl::Status status = Describe();
    if (status.ok() && standby_.follows()) status = CatchUp();
    if (!status.ok()) return status;
    if (!IsPromoted())
      return absl::FailedPreconditionError("the cluster is not a standby");
    const bool torn = IsTorn();
    status = CheckAtLeast(standby_.number);
    if (status.ok())
      status = Open({.step = StandbyChange::kOpen, .all = job_.incomplete});
    if (!status.ok()) return status;
    if (torn)
      environment_.OnWarning("transactions and collections may be torn");
    return standby_;
  }

  absl::StatusOr<uint64_t> Demote() {
    absl::Status status = Describe();
    if (status.ok() && job_.repository != nullptr)
      status = planner_.ListNewest();
    if (status.ok() && job_.repository != nullptr) status = OwnChain().status();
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

  absl::Status Pause() {
    return cluster_.Sleep(std::min(job_.poll_ms, kSwitchPollMs));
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
  absl::Status List() {
    culprit_ = kv::kDelayOfStorage;
    absl::Status status =
        planner_.List(standby_.follows() ? standby_.reached : "");
    if (!HasOtherUrl() || planner_.Find(standby_.target)) return status;
    return absl::FailedPreconditionError(absl::StrCat(
        "the cluster is a standby of ", running_->source,
        "; use that URL, or change it with `kv739 standby follow --replace`"));
  }

  // ---- steps ----

  // A service keeps --replace among its options. So the option alone replaces
  // nothing: the operator's other commands must have given the keys up.
  absl::Status CheckReplaceable() {
    if (standby_.follows() || facts_.restore.awaited) return absl::OkStatus();
    if (!standby_.demoted) {
      const auto key = RestoreTarget(&cluster_, facts_, {}).FindKey();
      if (!key.ok() || !key->has_value()) return key.status();
      return absl::FailedPreconditionError(
          "this cluster serves keys; to replace them, run `kv739 standby "
          "demote` first");
    }
    for (const kv::BackupInfo& backup : facts_.backups) {
      if (backup.mode != kv::BackupInfo::Mode::kContinuous) continue;
      return absl::FailedPreconditionError(absl::StrCat(
          "this cluster still has the backup ", backup.name,
          ", which may lack its last writes; once another cluster is the "
          "primary, stop that backup and run `kv739 backup forget ",
          backup.name, "`"));
    }
    const uint64_t began =
        ChainDate(planner_.points().front().chain).value_or(0);
    if (!standby_.promoted || began > standby_.unix_ms ||
        job_.discard_after == standby_.number) {
      return absl::OkStatus();
    }
    return absl::FailedPreconditionError(absl::StrCat(
        "this backup began before this cluster was promoted, so it may lack "
        "the cluster's writes; use the new primary's URL, or discard those "
        "writes with --discard-after ",
        standby_.number));
  }

  absl::Status CheckSource(const Chain& chain) {
    if (chain.head.generation == facts_.generation) {
      return absl::FailedPreconditionError(
          "this is the cluster's own backup; run this command at the standby");
    }
    const auto has_own_token = [this](const std::vector<std::string>& tokens) {
      return std::ranges::any_of(tokens, [this](const std::string& token) {
        return absl::StrContains(token, job_.token_hash);
      });
    };
    if (!job_.token_hash.empty() && has_own_token(facts_.tokens) &&
        !has_own_token(chain.tokens) && !has_begun_) {
      culprit_ = kv::kDelayOfGroups;
      return absl::FailedPreconditionError(
          "a standby has only its primary's tokens, and this command's token "
          "is not among them; use cluster.pem, a certificate or a token of the "
          "primary");
    }
    return CheckReplaceable();
  }

  // The step's id keeps a late copy of the request from any later state.
  absl::Status CopyAccess(const Chain& chain) {
    culprit_ = kv::kDelayOfGroups;
    if (revocations_ != chain.traits.revocations) {
      absl::Status status = RestoreRevocations(&cluster_, chain);
      if (!status.ok()) return status;
      revocations_ = chain.traits.revocations;
    }
    if (facts_.tokens == chain.tokens) return absl::OkStatus();
    const absl::StatusOr<kv::BackupAnswer> answer = cluster_.Ask(
        kMetadataGroup,
        kv::CopyTokens{standby_.term, facts_.restore.begun, chain.tokens});
    if (!answer.ok()) return answer.status();
    if (!answer->rejection.empty())
      return absl::FailedPreconditionError(answer->rejection);
    facts_.tokens = chain.tokens;
    return absl::OkStatus();
  }

  // Reads all files of the step before it changes anything.
  absl::Status Write(StandbyStep step) {
    if (absl::Status status = CheckSource(step.chain); !status.ok())
      return status;
    kv::ChangeStandby change{.term = standby_.term,
                             .target = step.point.ToString(),
                             .all = !step.since,
                             .promotes = promotes_,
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
    if (target.restore().id != 0 && !job_.repository->lost_file()) {
      culprit_ = kv::kDelayOfGroups;
      // The replicas' count was wrong, which an older point would not repair.
      if (absl::IsDataLoss(status))
        return absl::InternalError(status.message());
    }
    if (status.ok()) status = CopyAccess(source.chain());
    if (!status.ok()) return status;
    change.step = StandbyChange::kReach;
    change.restore = target.restore();
    change.namespaces = source.chain().namespaces;
    if (!change.all && AgeMs(change.unix_ms) >= kLatePointMs)
      change.delay = kv::kDelayOfChanges;
    status = ChangeMap(&cluster_, change, &facts_);
    if (!status.ok()) return status;
    stuck_at_ = cluster_.After(kLatePointMs);
    environment_.OnPoint(
        {standby_.number, standby_.unix_ms, standby_.reached, change.all});
    return IsPromoted() ? status : Verify(source.chain(), change.all);
  }

  // DATA_LOSS if a file that the point needs is late, missing or corrupt.
  absl::Status Reach(const FileName& point) {
    for (bool all = false;;) {
      if (IsPromoted() && !promotes_) return absl::OkStatus();
      culprit_ = kv::kDelayOfStorage;
      job_.repository->ForgetLostFile();
      auto step =
          all ? planner_.StepTo(point)
              : planner_.Plan(facts_.restore, point, /*stops=*/!promotes_);
      if (step.ok() && !step->has_value()) return absl::OkStatus();
      absl::Status status =
          step.ok() ? Write(**std::move(step)) : step.status();
      // A copy of all keys needs no file of the standby's chain.
      const std::optional<FileName>& lost = job_.repository->lost_file();
      all = !all && absl::IsDataLoss(status) && lost &&
            lost->chain != point.chain;
      if (!status.ok() && !all) return status;
    }
  }

  // The listed points to which the standby may go: never back from a complete
  // one. Their numbers tell the order only within its own backup.
  std::vector<FileName> LaterPoints() const {
    std::vector<FileName> later = planner_.points();
    const bool is_own = planner_.Find(standby_.reached).has_value();
    if (standby_.complete() &&
        (is_own || job_.discard_after != standby_.number)) {
      std::erase_if(later, [&](const FileName& point) {
        return point.unix_ms <= standby_.unix_ms &&
               (point.number <= standby_.number || !is_own);
      });
    }
    return later;
  }

  absl::StatusOr<IntactPoint> ReachNewestIntact() {
    std::vector<FileName> later = LaterPoints();
    if (later.empty() && !planner_.Find(standby_.reached)) {
      return absl::DataLossError(absl::StrCat(
          "the backup has no point after ", standby_.number,
          ", which this cluster had reached; check the URL and the storage, or "
          "go back with --replace --discard-after ",
          standby_.number));
    }
    const auto reach = [this](const FileName& point) {
      const absl::Status status = Reach(point);
      // The storage denies a file. Earlier points may do without it.
      return Insists() && absl::IsFailedPrecondition(status) &&
                     culprit_ == kv::kDelayOfStorage
                 ? absl::DataLossError(status.message())
                 : status;
    };
    return FindIntactPoint(job_.repository, planner_.catalog(),
                           std::move(later), reach);
  }

  // Loads the chain of the standby's point. Only a `whole` one tells which
  // tokens and revocations the point has, but its later points do without that.
  absl::Status LoadReached(bool whole) {
    const std::optional<FileName> reached = planner_.Find(standby_.reached);
    if (!reached || !standby_.follows()) return absl::OkStatus();
    if (whole) {
      const absl::StatusOr<const Chain*> chain = planner_.LoadUpTo(*reached);
      if (chain.ok() && standby_.complete()) {
        absl::Status status = CheckSource(**chain);
        return status.ok() ? CopyAccess(**chain) : status;
      }
      if (!absl::IsDataLoss(chain.status())) return chain.status();
    }
    culprit_ = kv::kDelayOfGroups;
    const auto listed = cluster_.Ask(kMetadataGroup, kv::ListNamespaces());
    if (!listed.ok()) return listed.status();
    const auto traits = TraitsOf(cluster_.Ask(kMetadataGroup, kv::AskTraits()));
    if (!traits.ok()) return traits.status();
    culprit_ = kv::kDelayOfStorage;
    Chain settings{.tokens = facts_.tokens,
                   .namespaces = listed->namespaces,
                   .traits = *traits};
    std::erase_if(settings.namespaces,
                  [this](const kv::NamespaceSettings& one) {
                    return !one.prefix.starts_with(running_->prefix);
                  });
    const absl::Status status =
        planner_.SkipUpTo(*reached, std::move(settings));
    return absl::IsDataLoss(status) ? absl::OkStatus() : status;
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

  // Files of a replicated bucket arrive out of order, so the newest point is
  // often incomplete. That is a failure only if no point becomes complete for
  // long.
  absl::Status Advance() {
    absl::Status status = List();
    if (status.ok() && !has_loaded_) status = LoadReached(/*whole=*/true);
    if (!status.ok()) return status;
    has_loaded_ = true;
    const uint64_t step = facts_.restore.begun;
    const absl::StatusOr<IntactPoint> found = ReachNewestIntact();
    if (!found.ok() || facts_.restore.begun != step) return found.status();
    if (found->passed_over.ok()) {
      stuck_at_ = cluster_.After(kLatePointMs);
      Report(AgeMs(standby_.unix_ms) >= kLatePointMs ? kv::kDelayOfBackup : "");
    }
    return standby_.complete() && cluster_.now() < stuck_at_
               ? absl::OkStatus()
               : found->passed_over;
  }

  // Counts the keys after a step to a cut at which the primary has counted.
  absl::Status Verify(const Chain& chain, bool wrote_all) {
    if (wrote_all) own_.reset();
    absl::Status status = Compare(chain.newest_counted);
    if (!status.ok() || wrote_all || !standby_.complete() ||
        !IsCounted(*chain.newest_point)) {
      return status;
    }
    const auto sum = RestoreTarget(&cluster_, facts_, *running_).Count();
    if (!sum.ok()) return absl::UnavailableError(sum.status().message());
    own_ = {*chain.newest_point, {.persistent = *sum}};
    return Compare(chain.newest_counted);
  }

  // The backup's checksum of a cut arrives with a later manifest.
  absl::Status Compare(const std::optional<CountedCut>& counted) {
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

  // The point of a demotion may still be on its way to this storage.
  absl::Status ListAtLeast() {
    for (const uint64_t deadline = cluster_.Deadline();;) {
      absl::Status status = List();
      if (!status.ok() || cluster_.now() >= deadline ||
          std::max(standby_.number, planner_.newest().number) >=
              job_.at_least) {
        return status;
      }
      NoteOnce(absl::StrCat("waiting for restore point ", job_.at_least));
      status = Pause();
      if (!status.ok()) return status;
    }
  }

  void NoteOnce(const std::string& line) {
    if (std::exchange(last_note_, line) != line) environment_.OnNote(line);
  }

  // Marks the map, and makes the last steps.
  absl::Status CatchUp() {
    absl::Status read = ListAtLeast();
    if (!read.ok() && (HasOtherUrl() || absl::IsCancelled(read))) return read;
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
    if (status.ok() && !Insists() && !IsPromoted()) status = AwaitFiles();
    if (status.ok()) status = Change({StandbyChange::kPromote});
    if (!status.ok()) return status;
    culprit_ = kv::kDelayOfStorage;
    if (read.ok() && awaited_ != standby_.reached)
      read = LoadReached(/*whole=*/false);
    if (read.ok()) read = ReachLastPoint();
    if (read.ok() || !Insists() || absl::IsCancelled(read) ||
        (culprit_ != kv::kDelayOfStorage && !job_.incomplete)) {
      return read;
    }
    // The files are intact, and only this command cannot read them.
    if (!job_.incomplete &&
        (absl::IsPermissionDenied(read) || absl::IsUnimplemented(read))) {
      return {read.code(), absl::StrCat(read.message(),
                                        "; correct that, or pass --incomplete "
                                        "to open the standby as it is")};
    }
    environment_.OnWarning(std::string(read.message()));
    return Describe();
  }

  // DATA_LOSS if the listing lacks a file of the next step towards the point.
  absl::Status CheckArrived(const FileName& point) {
    const auto step = planner_.Plan(facts_.restore, point, /*stops=*/false);
    if (!step.ok() || !step->has_value() || !(*step)->since)
      return step.status();
    for (const FileRef& file : (*step)->chain.events) {
      if (file.name > standby_.reached &&
          std::ranges::none_of(planner_.catalog().files,
                               [&file](const Catalog::File& listed) {
                                 return listed.name.ToString() == file.name;
                               })) {
        return absl::DataLossError(
            absl::StrCat("backup file ", file.name, " is missing"));
      }
    }
    return absl::OkStatus();
  }

  // A promotion cannot be called off. So it waits for late files before it
  // begins, while the cluster can still go on as a standby.
  absl::Status AwaitFiles() {
    const uint64_t deadline = cluster_.Deadline();
    while (standby_.complete() && standby_.number < planner_.newest().number) {
      if (std::exchange(awaited_, standby_.reached) != standby_.reached) {
        if (absl::Status status = LoadReached(/*whole=*/false); !status.ok())
          return status;
      }
      const absl::StatusOr<IntactPoint> found = FindIntactPoint(
          job_.repository, planner_.catalog(), LaterPoints(),
          [this](const FileName& point) { return CheckArrived(point); });
      if (!found.ok() || found->passed_over.ok()) return found.status();
      absl::Status status = WaitForFile(
          DescribeMiss(found->passed_over,
                       found->point ? found->point->number : standby_.number),
          deadline);
      if (status.ok()) status = Describe();
      if (status.ok()) status = List();
      if (!status.ok()) return status;
    }
    return absl::OkStatus();
  }

  // `intact` is the number of a point, or 0.
  static std::string DescribeMiss(const absl::Status& missed, uint64_t intact) {
    return absl::StrCat(
        missed.message(), "; ",
        intact != 0
            ? absl::StrCat("the newest intact restore point is ", intact)
            : "no restore point is intact");
  }

  absl::Status WaitForFile(const std::string& miss, uint64_t deadline) {
    if (cluster_.now() >= deadline) {
      return absl::DataLossError(
          miss +
          "; repeat this command when the file has arrived, or pass --force");
    }
    NoteOnce(miss + "; waiting for the file");
    return Pause();
  }

  // DATA_LOSS unless the standby then has the newest listed point. Only a
  // forced promotion does not wait for its files.
  absl::Status ReachLastPoint() {
    for (const uint64_t deadline = cluster_.Deadline();;) {
      absl::StatusOr<IntactPoint> found = ReachNewestIntact();
      // An earlier chain may still repair the unfinished step.
      if (found.ok() && !found->point && IsTorn() && planner_.List("").ok())
        found = ReachNewestIntact();
      if (!found.ok()) return found.status();
      absl::Status missed = found->passed_over;
      for (const FileName& notice : planner_.catalog().LoneNotices()) {
        if (job_.at_least == 0 && notice.unix_ms > standby_.unix_ms)
          missed.Update(MissingManifest(notice));
      }
      if (missed.ok()) return missed;
      culprit_ = kv::kDelayOfStorage;
      const std::string miss =
          DescribeMiss(missed, standby_.complete() ? standby_.number : 0);
      if (Insists()) return absl::DataLossError("passed over: " + miss);
      if (absl::Status status = WaitForFile(miss, deadline); !status.ok())
        return status;
    }
  }

  // Up to the newest point. Another cluster's points may have any serials.
  absl::StatusOr<const Chain*> OwnChain() {
    absl::StatusOr<const Chain*> chain = planner_.LoadUpTo(planner_.newest());
    if (!chain.ok() || (*chain)->head.generation == facts_.generation)
      return chain;
    return absl::FailedPreconditionError(
        "this is another cluster's backup; run this command at its primary");
  }

  absl::StatusOr<uint64_t> AwaitLastPoint() {
    CutMaker cuts(&cluster_);
    const absl::StatusOr<Cut> end = cuts.Make(std::nullopt);
    // A new term makes the backup program save a point, now that `end` is past.
    const uint64_t term = standby_.term + 1;
    absl::Status status =
        end.ok() ? Change({StandbyChange::kDemote}) : end.status();
    for (const uint64_t deadline = cluster_.Deadline(); status.ok();) {
      if (standby_.term != term || !standby_.demoted)
        return absl::AbortedError("another command has taken over");
      const absl::StatusOr<const Chain*> own = OwnChain();
      status = own.status();
      if (!status.ok()) break;
      const Chain& chain = **own;
      if (cuts.Describe().ok() &&
          !IsBehindInAnySlot(*chain.newest_point, *end) &&
          chain.tokens == cuts.facts().tokens &&
          chain.traits == cuts.traits() &&
          chain.namespaces == cuts.namespaces(chain.head.prefix)) {
        return planner_.newest().number;
      }
      status = cluster_.now() < deadline
                   ? Pause()
                   : absl::UnavailableError(
                         "`kv739 backup follow` saves no new restore point");
      if (status.ok()) status = planner_.List(planner_.newest().ToString());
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
  bool promotes_ = false;
  bool has_begun_ = false;
  std::optional<kv::Restore> inherited_;  // the step that it saw first
  uint64_t takeover_at_ = 0;
  uint64_t stuck_at_ = cluster_.After(kLatePointMs);  // without another step
  bool has_loaded_ = false;                           // LoadReached()
  std::vector<std::string> revocations_;  // the last ones that it has sent
  std::string last_note_;
  std::string awaited_;  // the point whose chain AwaitFiles() has loaded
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

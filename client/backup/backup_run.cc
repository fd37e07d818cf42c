#include "client/backup/backup_run.h"

#include <algorithm>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "client/backup/files/prune.h"
#include "kv/base/plural.h"
#include "kv/request/backup_status.h"
#include "raft/planted.h"

namespace kv739::backup {
namespace {

constexpr uint64_t kLongestWaitMs = 1000;
constexpr uint64_t kFirstWarningMs = 30'000;  // without progress
constexpr uint64_t kWarnEveryMs = 300'000;
constexpr uint64_t kListEveryMs = 60'000;
constexpr char kDatedAhead[] =
    "the last restore point has a date in the future";
constexpr char kOtherHistory[] =
    "the cluster's history is not the one that was saved, as after its data "
    "directories were replaced with older copies";

// Also true if the clock was set back.
bool IsOlderThan(uint64_t unix_ms, uint64_t age_ms, uint64_t now_unix_ms) {
  return (now_unix_ms >= unix_ms ? now_unix_ms - unix_ms
                                 : unix_ms - now_unix_ms) >= age_ms;
}

bool IsBehind(const Cut& cut, const Serials& read) {
  return absl::c_any_of(cut.groups, [&read](const auto& group) {
    return read.contains(group.first) &&
           group.second.serial < read.at(group.first);
  });
}

// A group's clock stands still while all its servers are down, and goes back
// with an older copy of their data. Its serials follow the date, and hide both.
bool HasLostTime(const Cut& before, const Cut& cut) {
  const std::vector<kv::Millis> clocks = before.SlotClocks();
  // A cut is dated up to one request later than its clocks are read.
  const auto lags = [&](const kv::SlotRun& run) {
    return run.clock + before.unix_ms + Cluster::kTimeoutMs <
           clocks[run.first] + cut.unix_ms;
  };
  return absl::c_any_of(cut.groups, [&lags](const auto& group) {
    return !group.second.served.empty() &&
           absl::c_all_of(group.second.served, lags);
  });
}

std::string NotPruned(const absl::Status& why) {
  return absl::StrCat("old restore points were not removed: ", why.message());
}

absl::Status OtherGeneration() {
  return absl::DataLossError("the cluster was recovered or created again");
}

absl::Status Mismatch(const ChainCheck& check) {
  const uint64_t files = check.of_files().all.keys;
  const uint64_t replicas = check.of_replicas().all.keys;
  return absl::DataLossError(absl::StrCat(
      "the backup's files do not match the replicas: ",
      files == replicas ? absl::StrCat("both have ", kv::Counted(files, "key"),
                                       ", but their checksums differ")
                        : absl::StrCat("they have ", kv::Counted(files, "key"),
                                       " instead of ", replicas),
      "; run `kv739 check` to find a corrupt replica"));
}

}  // namespace

BackupRun::ActiveChain::ActiveChain(BackupRun* run, std::string folder,
                                    Chain chain)
    : writer(&run->files_, std::move(folder), std::move(chain)),
      base(&run->cluster_, &writer,
           {run->options_.bytes_per_second, run->options_.page_keys,
            run->job_.from_leaders}) {}

BackupRun::BackupRun(BackupJob* job)
    : job_(*job),
      cluster_(*job->cluster),
      environment_(cluster_.environment()),
      options_(*job->options),
      continuous_(job->holder->info().mode ==
                  kv::BackupInfo::Mode::kContinuous),
      files_{job->repository, options_.file_bytes,
             static_cast<uint32_t>(environment_.Random())},
      cuts_(job->cluster) {}

absl::Status BackupRun::Run() {
  absl::Status status = Start();
  while (status.ok() && !done_) {
    status = Step();
    if (status.ok() && !done_) status = cluster_.Wait(WakeAt());
  }
  if (continuous_ && absl::IsCancelled(status)) CloseChain();
  job_.result.stored_bytes += files_.stored_bytes;
  return status;
}

// Groups keep a name's highest date, so a wrong one goes only with the name.
bool BackupRun::IsDatedAhead(const kv::ClusterFacts& facts) const {
  constexpr uint64_t kToleranceMs = 60'000;
  const kv::BackupInfo* const known =
      FindBackup(facts, job_.holder->info().name);
  return known != nullptr &&
         kv::BackupDate(*known) > environment_.WallMillis() + kToleranceMs;
}

// Neither a test copy nor the empty cluster that replaces a lost one may become
// the newest point. Returns whether this run takes the backup over.
absl::StatusOr<bool> BackupRun::CheckOwner(const kv::ClusterFacts& facts) {
  absl::StatusOr<bool> foreign =
      BelongsToAnother(&cluster_, job_.repository, facts.generation);
  if (!foreign.ok() || !*foreign) return foreign;
  // A service keeps its options. So it takes the backup over only for a
  // restored cluster, and not back for one that has saved points before.
  const kv::BackupInfo* const known =
      FindBackup(facts, job_.holder->info().name);
  const bool is_successor = facts.restore.begun > 0 &&
                            (known == nullptr || known->point_unix_ms == 0);
  if (options_.new_cluster && !job_.has_written &&
      (!continuous_ || is_successor)) {
    return true;
  }
  if (KV739_PLANTED(B3_clone_takes_over_a_live_backup) &&
      facts.restore.begun > 0) {
    return true;
  }
  if (continuous_) job_.holder->ReportRefusal(facts);
  return absl::FailedPreconditionError(absl::StrCat(
      job_.repository->storage().url(),
      " holds the backup of another cluster, so use another URL; if this "
      "cluster replaces that one, restore it first, and then run `kv739 backup "
      "create` once with --new-cluster"));
}

absl::Status BackupRun::CheckStillOwner() {
  const absl::StatusOr<bool> foreign =
      BelongsToAnother(&cluster_, job_.repository,
                       chains_.back().writer.chain().head.generation);
  if (!foreign.ok() || !*foreign) return foreign.status();
  return absl::FailedPreconditionError(absl::StrCat(
      "another cluster has taken over ", job_.repository->storage().url()));
}

// A wrong prefix or key must not disturb the subscription, so the files are
// read first. The name's last holder may add more until it is acquired.
absl::StatusOr<Resumption> BackupRun::PlanAndAcquire(
    const kv::ClusterFacts& facts) {
  const absl::StatusOr<bool> takes_over = CheckOwner(facts);
  if (!takes_over.ok()) return takes_over.status();
  // If two clusters have written here, any chain may have the highest number.
  const auto list = [&] {
    return *takes_over ? job_.repository->List()
                       : job_.repository->ListRecent();
  };
  absl::StatusOr<Catalog> catalog = list();
  if (!catalog.ok()) return catalog.status();
  absl::StatusOr<Resumption> plan =
      PlanResumption(job_.repository, *catalog, job_.holder->info(), facts);
  if (!plan.ok()) return plan;
  absl::Status status;
  if (IsDatedAhead(facts)) {
    job_.why_new_base = kDatedAhead;
    status = job_.holder->Forget();
  }
  if (status.ok()) status = job_.holder->Acquire();
  if (!status.ok()) return status;
  catalog = list();
  if (!catalog.ok()) return catalog.status();
  lone_notices_ = catalog->LoneNotices();
  if (catalog->HighestNumber() + 1 == plan->next_number) return plan;
  return PlanResumption(job_.repository, *catalog, job_.holder->info(), facts);
}

absl::Status BackupRun::Start() {
  const absl::StatusOr<kv::ClusterFacts> facts = cluster_.Describe();
  if (!facts.ok()) return facts.status();
  if (!std::exchange(job_.has_started, true)) {
    CheckDate(&environment_);
    job_.name_was_known =
        FindBackup(*facts, job_.holder->info().name) != nullptr;
  }
  absl::StatusOr<Resumption> plan = PlanAndAcquire(*facts);
  if (!plan.ok()) return plan.status();
  for (const std::string& line : plan->warnings) environment_.OnWarning(line);
  files_.next_number = plan->next_number;
  if (!job_.why_new_base.empty()) plan->chains.clear();
  for (Resumption::Resumed& one : plan->chains) {
    chains_.emplace_back(this, std::move(one.folder), std::move(one.chain));
  }
  job_.result.incremental = !chains_.empty() && chains_.back().has_point();
  if (chains_.empty()) {
    const std::string& why =
        job_.why_new_base.empty() ? plan->why_new_base : job_.why_new_base;
    if (!why.empty())
      environment_.OnNote(absl::StrCat("copying all keys: ", why));
    const absl::StatusOr<Cut> start = cuts_.Make(std::nullopt);
    if (!start.ok()) return start.status();
    if (cuts_.facts().generation != facts->generation) return OtherGeneration();
    BeginChain(*start);
  } else if (!chains_.back().has_point()) {
    environment_.OnNote("resuming the interrupted copy");
  }
  const Chain& newest = chains_.back().writer.chain();
  feed_.emplace(&cluster_, newest.head, newest.position);
  job_.holder->SetSaved(newest.position.saved);
  commit_at_ = cluster_.After(options_.point_every_ms);
  list_at_ = cluster_.After(kListEveryMs);
  Progressed();
  return absl::OkStatus();
}

// No event after `start` has been taken from the feed yet.
void BackupRun::BeginChain(const Cut& start) {
  Chain chain;
  chain.head = {job_.holder->info().name, options_.prefix,
                cuts_.facts().generation, cuts_.facts().function, start};
  for (const auto& [group, at] : start.groups) {
    chain.position.saved[group] = at.serial;
  }
  chains_.emplace_back(
      this,
      NewChainName(start.unix_ms, static_cast<uint32_t>(environment_.Random())),
      std::move(chain));
}

absl::Status BackupRun::Step() {
  absl::Status status = ReadsEvents() ? feed_->Advance() : absl::OkStatus();
  if (KV739_PLANTED(B2_trim_before_durable))
    job_.holder->SetSaved(feed_->read());
  if (status.ok()) status = chains_.back().base.Advance(feed_->clients_busy());
  if (status.ok()) HurryIfDemoted();
  if (status.ok() && cluster_.now() >= CutAt()) status = MakeCut();
  if (status.ok()) status = CommitIfDue();
  if (status.ok() && check_) status = AdvanceCheck();
  if (status.ok() && !point_ && !job_.to_delete.empty()) DeleteBatch();
  if (status.ok() && !done_) status = job_.holder->Advance(feed_->groups());
  return status.ok() && !done_ ? CheckPatience() : status;
}

uint64_t BackupRun::WakeAt() const {
  if (!point_ && !job_.to_delete.empty()) return 0;
  return std::min({cluster_.After(kLongestWaitMs), CutAt(),
                   ReadsEvents() ? feed_->wake_at() : kNever,
                   chains_.back().base.wake_at(), job_.holder->wake_at(),
                   check_ ? check_->wake_at() : kNever});
}

// ---- cuts ----

bool BackupRun::MakesPoints() const {
  return continuous_ && chains_.front().has_point() && !doubts_history_;
}

bool BackupRun::NeedsCheck() const {
  const ActiveChain& newest = chains_.back();
  if (check_ ||
      (!newest.writer.has_base() && !KV739_PLANTED(B1_cut_before_last_page))) {
    return false;
  }
  const std::optional<CountedCut>& counted =
      newest.writer.chain().newest_counted;
  return !MakesPoints() || !counted ||
         IsOlderThan(counted->cut.unix_ms, options_.verify_every_ms,
                     environment_.WallMillis());
}

bool BackupRun::NeedsBase() const {
  const ActiveChain& newest = chains_.back();
  return MakesPoints() && !check_ && newest.has_point() &&
         IsOlderThan(newest.writer.chain().head.start.unix_ms,
                     options_.base_every_ms, environment_.WallMillis());
}

uint64_t BackupRun::CutAt() const {
  if (point_) return kNever;
  // A backup that has points checks and starts its chains at their cuts.
  if (MakesPoints()) {
    return std::max(cuts_.next_attempt(), point_at_);
  }
  return NeedsCheck() ? cuts_.next_attempt() : kNever;
}

absl::Status BackupRun::MakeCut() {
  const bool begins_chain = NeedsBase();
  std::optional<kv::ChecksumScope> scope;
  if (!begins_chain && NeedsCheck()) {
    scope = {.prefix = options_.prefix, .all_replicas = all_replicas_count_};
  }
  const uint64_t next_point_at = cluster_.After(options_.point_every_ms);
  absl::StatusOr<Cut> cut = cuts_.Try(scope, /*for_point=*/true);
  if (absl::IsUnavailable(cut.status())) {
    last_failure_ = cut.status();
    return absl::OkStatus();
  }
  if (!cut.ok()) return cut.status();
  if (cuts_.facts().generation !=
      chains_.back().writer.chain().head.generation) {
    return OtherGeneration();
  }
  if (IsDatedAhead(cuts_.facts())) return absl::DataLossError(kDatedAhead);
  if (IsBehind(*cut, feed_->read())) return absl::DataLossError(kOtherHistory);
  if (MakesPoints() && !KV739_PLANTED(B1_other_history_continues) &&
      HasLostTime(*chains_.front().writer.chain().newest_point, *cut)) {
    environment_.OnNote(
        "the cluster was down; comparing the files with it before the next "
        "restore point");
    doubts_history_ = true;
    check_.reset();
    return absl::OkStatus();
  }
  feed_->Hurry(*cut);
  if (begins_chain) BeginChain(*cut);
  if (scope) check_.emplace(&cluster_, *cut, all_replicas_count_);
  if (MakesPoints()) point_ = *std::move(cut);
  if (KV739_PLANTED(B1_cut_by_version) && point_ && !scope) {
    const kv::Version version = point_->groups.begin()->second.serial;
    for (auto& [group, at] : point_->groups) {
      at.serial = std::min(at.serial, version);
    }
  }
  point_at_ = next_point_at;
  return absl::OkStatus();
}

// `kv739 standby demote` waits for the next point while the keys are closed. If
// this request fails, the periodic point will do.
void BackupRun::HurryIfDemoted() {
  if (!MakesPoints() || std::exchange(map_epoch_, feed_->newest_epoch()) ==
                            feed_->newest_epoch()) {
    return;
  }
  const auto answers = cluster_.AskOnce(
      {kMetadataGroup}, [](raft::GroupId) { return kv::ChangeStandby(); });
  if (!answers.ok()) return;
  const absl::StatusOr<kv::BackupAnswer>& answer = answers->begin()->second;
  if (!answer.ok() || !answer->facts) return;
  const kv::Standby& standby = answer->facts->restore.standby;
  if (standby.demoted &&
      std::exchange(demoted_term_, standby.term) != standby.term) {
    point_at_ = 0;
  }
}

// ---- files ----

// `create` needs none after its cut.
bool BackupRun::ReadsEvents() const {
  return continuous_ || !check_ || !check_->reading();
}

absl::Status BackupRun::CommitIfDue() {
  ActiveChain& newest = chains_.back();
  const bool has_point = point_ && feed_->HasReached(*point_);
  const bool can_check = check_ && !check_->reading() &&
                         newest.writer.has_base() &&
                         feed_->HasReached(check_->cut());
  const uint64_t buffered =
      std::max(feed_->buffered_bytes(), newest.writer.buffered_bytes());
  // The next point saves them anyway, unless its cut is overdue.
  const bool is_late = buffered > 0 && cluster_.now() >= commit_at_;
  if (!has_point && !can_check && !is_late && buffered < options_.file_bytes) {
    return absl::OkStatus();
  }
  Contents contents;
  if (has_point) contents.point = std::exchange(point_, std::nullopt);
  absl::Status status = Commit(&chains_.front(), std::move(contents));
  if (status.ok() && can_check) {
    check_->BeginReading(StateReader::Create(
        job_.repository, job_.scratch, newest.writer.chain(), check_->cut(),
        {.limits = options_.merge}));
  }
  return status.ok() && has_point ? AfterPoint() : status;
}

// Work that blocks, at the time when the next point is farthest away.
absl::Status BackupRun::AfterPoint() {
  if (cluster_.now() < list_at_ && !job_.prune_is_due) return absl::OkStatus();
  absl::Status status = CheckStillOwner();
  for (const ActiveChain& one : chains_) {
    if (status.ok()) status = job_.repository->CheckPresent(one.writer.chain());
  }
  list_at_ = cluster_.After(kListEveryMs);
  if (status.ok() && std::exchange(job_.prune_is_due, false)) PlanPruning();
  return status;
}

absl::Status BackupRun::Commit(ActiveChain* chain, Contents contents) {
  const EventBatch events = feed_->TakeEvents();
  const uint64_t unix_ms = contents.unix_ms = environment_.WallMillis();
  contents.tokens = cuts_.facts().tokens;
  contents.namespaces = cuts_.namespaces(options_.prefix);
  contents.traits = cuts_.traits();
  const bool verified = contents.counted.has_value();
  const bool repeats_point = continuous_ && contents.ends_run;
  const bool had_point = std::exchange(can_close_, false);
  std::optional<FileName> point;
  for (ActiveChain& one : chains_) {
    one.base.OnEventsSaved(events.bytes);
    absl::StatusOr<FileName> name = one.writer.Commit(
        events, *feed_,
        &one == chain ? std::exchange(contents, {}) : Contents{unix_ms});
    if (!name.ok()) return name.status();
    if (name->kind == FileName::Kind::kPoint) point = *std::move(name);
  }
  job_.has_written = true;
  job_.why_new_base.clear();
  job_.result.events += events.events.size();
  job_.holder->SetSaved(feed_->read());
  commit_at_ = cluster_.After(options_.point_every_ms * 5 / 4);
  can_close_ = had_point || point;
  if (!point || repeats_point) return absl::OkStatus();
  job_.result.point = {point->number, point->unix_ms, point->ToString(),
                       verified};
  job_.holder->SetPoint(point->unix_ms);
  environment_.OnPoint(job_.result.point);
  if (continuous_)
    environment_.OnProgress({.phase = Progress::Phase::kFollowing});
  Progressed();
  return absl::OkStatus();
}

// Saves the buffered events and repeats the last point, with a notice.
// Otherwise nothing would reveal that the chain's last manifest was removed.
void BackupRun::CloseChain() {
  if (!can_close_) return;
  ActiveChain& chain = chains_.front();
  const absl::Status status = Commit(
      &chain, {.point = chain.writer.chain().newest_point, .ends_run = true});
  if (!status.ok()) environment_.OnWarning(std::string(status.message()));
}

absl::Status BackupRun::AdvanceCheck() {
  absl::Status status = check_->Advance();
  if (!status.ok()) return status;
  if (!check_->count_failure().ok()) {
    last_failure_ = check_->count_failure();
    all_replicas_count_ = true;
    check_.reset();
    return absl::OkStatus();
  }
  if (!check_->done()) return absl::OkStatus();
  status = EndCheck();
  check_.reset();
  return status;
}

absl::Status BackupRun::EndCheck() {
  ActiveChain& newest = chains_.back();
  const bool has_points = newest.has_point();
  const bool doubted = std::exchange(doubts_history_, false);
  Contents contents{.counted = CountedCut{check_->cut(), check_->of_replicas()},
                    .ends_run = !continuous_};
  if (check_->of_files().all != check_->of_replicas().all) {
    // The points so far are states of the earlier history, and stay good.
    if (doubted) return absl::DataLossError(kOtherHistory);
    job_.from_leaders = !job_.from_leaders;
    // Its latest points may be wrong too, and `verify` will now say so.
    if (continuous_ && has_points) {
      contents.mismatch = true;
      Commit(&newest, std::move(contents)).IgnoreError();
    }
    return Mismatch(*check_);
  }
  absl::Status status = has_points ? absl::OkStatus() : CheckStillOwner();
  if (!status.ok()) return status;
  if (!continuous_ || !has_points || doubted) contents.point = check_->cut();
  // The older chain ends here. Its last point may be newer than the cut of the
  // check, and a point with a higher number must not lack any of its writes.
  const bool replaces = chains_.size() > 1;
  if (replaces && !doubted)
    contents.point = chains_.front().writer.chain().newest_point;
  if (replaces) chains_.pop_front();
  // A standby relies on each cut being later than its chain's previous point.
  if (replaces && std::exchange(point_, std::nullopt)) point_at_ = 0;
  status = Commit(&newest, std::move(contents));
  if (!status.ok()) return status;
  job_.result.keys = check_->of_files().all.keys;
  job_.result.bytes = check_->bytes();
  if (job_.result.keys == 0 && !options_.prefix.empty()) {
    environment_.OnWarning(absl::StrCat(
        "no key begins with \"", absl::Utf8SafeCHexEscape(options_.prefix),
        "\", so the backup is empty; --prefix has no wildcards"));
  }
  all_replicas_count_ = job_.from_leaders = false;
  done_ = !continuous_;
  RemoveLoneNotices();
  if (!has_points) job_.prune_is_due = options_.keep_ms != 0;
  return absl::OkStatus();
}

// A run that failed just before its last manifest would otherwise make `verify`
// fail for good, although there is a newer point now.
void BackupRun::RemoveLoneNotices() {
  if (lone_notices_.empty()) return;
  const absl::StatusOr<Catalog> catalog = job_.repository->List();
  if (!catalog.ok()) return;
  for (const FileName& notice : catalog->LoneNotices()) {
    const std::string name = notice.ToString();
    // Another program may be about to write the manifest of a new one.
    const bool is_old = absl::c_any_of(
        lone_notices_, [&](const FileName& x) { return x.ToString() == name; });
    if (!is_old || !job_.repository->storage().Delete(name).ok()) continue;
    environment_.OnWarning(absl::StrCat(
        "the backup of ", FormatDate(notice.unix_ms),
        " was interrupted, or its manifest was removed; deleted its notice ",
        name));
  }
  lone_notices_.clear();
}

void BackupRun::PlanPruning() {
  const Chain& verified = chains_.front().writer.chain();
  absl::StatusOr<PruneResult> plan =
      PlanPrune(job_.repository,
                {.now_unix_ms = environment_.WallMillis(),
                 .keep_ms = options_.keep_ms + CheckDate(&environment_),
                 .intact_chain = std::string(FolderOf(verified.last.name))});
  if (!plan.ok()) return environment_.OnWarning(NotPruned(plan.status()));
  for (const std::string& line : plan->warnings) environment_.OnWarning(line);
  for (const std::string& chain : plan->chains) {
    environment_.OnNote(absl::StrCat("removing the old chain ", chain));
  }
  job_.to_delete = std::move(plan->batches);
}

void BackupRun::DeleteBatch() {
  const absl::Status status =
      job_.repository->storage().DeleteMany(job_.to_delete.front());
  job_.to_delete.pop_front();
  if (status.ok()) return;
  environment_.OnWarning(NotPruned(status));
  job_.to_delete.clear();
}

// ---- patience ----

void BackupRun::Progressed() {
  progressed_at_ = cluster_.now();
  warn_at_ =
      cluster_.After(std::max(kFirstWarningMs, 3 * options_.point_every_ms));
  last_failure_ = absl::OkStatus();
}

absl::Status BackupRun::CheckPatience() {
  const BaseCopier& base = chains_.back().base;
  const bool awaits_points = continuous_ && chains_.front().has_point();
  if (continuous_ && !awaits_points) job_.holder->SetDelay(kv::kDelayOfCopy);
  if (!awaits_points &&
      (base.progressed_at() > progressed_at_ ||
       (last_failure_.ok() && feed_->progressed_at() > progressed_at_))) {
    Progressed();
  }
  // A check has its own timeouts, and may take long.
  const bool checks = check_ && check_->reading();
  if (checks && !awaits_points) {
    if (last_failure_.ok()) Progressed();
    return absl::OkStatus();
  }
  const uint64_t now = cluster_.now();
  const uint64_t ms = (now - progressed_at_) / kMicrosPerMilli;
  if (awaits_points && ms >= 2 * options_.point_every_ms) {
    const bool reads = feed_->progressed_at() > progressed_at_;
    job_.holder->SetDelay(
        absl::StrContains(last_failure_.message(), kv::CutRun::kTooRecent)
            ? kv::kDelayOfPauses
        : point_ && reads ? kv::kDelayOfChanges
                          : kv::kDelayOfGroups);
  }
  if (continuous_ ? now < warn_at_ : ms < options_.patience_ms) {
    return absl::OkStatus();
  }
  absl::Status why = last_failure_;
  if (!chains_.back().writer.has_base()) why.Update(base.last_failure());
  why.Update(feed_->last_failure());
  const std::string message = absl::StrCat(
      awaits_points ? "no new restore point" : "no progress", " for ",
      ms / 1000, " s: ",
      why.ok()
          ? "a server responds slowly, or keys are closed; see `kv739 status`"
          : why.message());
  if (!continuous_) return absl::UnavailableError(message);
  environment_.OnWarning(message);
  warn_at_ = cluster_.After(kWarnEveryMs);
  return absl::OkStatus();
}

}  // namespace kv739::backup

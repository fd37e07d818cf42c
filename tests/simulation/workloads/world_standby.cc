#include "tests/simulation/workloads/world_standby.h"

#include <algorithm>
#include <iterator>
#include <map>
#include <utility>
#include <variant>

#include "absl/algorithm/container.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "client/backup/files/verify.h"
#include "kv/base/page_key.h"
#include "kv/directory/field_codec.h"
#include "kv/format/control.h"
#include "tests/simulation/workloads/world_applications.h"
#include "tests/simulation/workloads/world_backups.h"
#include "tests/simulation/world.h"

namespace kv739::world {
namespace {

// Stands for a fault that makes the standby differ from its backup.
constexpr char kForeignKeyName[] = "foreign";

std::string ForeignKey(World* world) {
  return world->earlier()->backups()->prefix() + kForeignKeyName;
}

}  // namespace

Standby::Process::Process(Standby* owner, const char* name)
    : program(owner->world_, name, owner->random_.Next(),
              [owner](kv::Request request, uint64_t timeout,
                      SimProgram::Done done) {
                owner->Send(std::move(request), timeout, std::move(done));
              }),
      storage(owner->world_, &program, &owner->files_, owner->random_.Next(),
              [owner](const std::string& file) {
                owner->Fail(absl::StrCat("P51 a standby changes ", file));
              }) {}

Standby::Standby(World* world, uint64_t seed, SimProgram::Sender send)
    : world_(world), random_(seed), send_(std::move(send)) {
  for (const char* name : {"promote", "standby", "second standby"}) {
    processes_.push_back(std::make_unique<Process>(this, name));
  }
  files_.before = [this](backup::MemoryStorage::Call, const std::string&) {
    return storage_lost_ ? absl::UnavailableError("the storage is lost")
                         : absl::OkStatus();
  };
}

void Standby::Fail(const std::string& what) { world_->checks().Fail(what); }

Model& Standby::model() const { return world_->applications()->model(); }

const BackupChecks& Standby::source() const {
  return world_->earlier()->backups()->checks();
}

std::string Standby::Describe() const {
  return absl::StrCat("a standby is not promoted: ", last_failure_, "; ",
                      processes_[1]->program.last_warning());
}

// ---- its course ----

void Standby::Later(uint64_t most_ms, std::function<void()> task) {
  world_->queue().Add(world_->now() + random_.Below(most_ms) * kMillisecond,
                      std::move(task));
}

void Standby::Start() {
  for (const std::string& key : source().AllKeys()) {
    model().AddKey(std::string(kv::OwnerOfKey(key)));
  }
  model().AddKey(ForeignKey(world_));
  const std::vector<BackupChecks::FileChange>& history = source().history();
  while (!history[last_change_++].name.ends_with(".point")) {
  }
  first_point_ = last_change_;
  // It ends after the first point, and mostly late.
  const uint64_t rest = history.size() - last_change_ + 1;
  last_change_ += std::max(random_.Below(rest), random_.Below(rest));
  for (const auto& [changes, point] : source().demotions()) {
    if (random_.Chance(1, 2)) continue;
    last_change_ = changes;
    at_least_ = point;
  }
  disaster_at_ = random_.Between(12'000, 22'000) * kMillisecond;
  lag_ms_ = random_.Chance(1, 2) ? 0 : random_.Below(5'000);
  longest_delay_ms_ = random_.Chance(1, 3) ? 0 : random_.Between(200, 5'000);
  const Profile& p = world_->profile();
  for (const auto& process : processes_) {
    if (p.has(Fault::kProgramFaults)) process->program.MakeFaults();
    if (p.has(Fault::kStorageFaults)) process->storage.MakeFaults();
  }
  Replay();
  Follow(processes_[1].get());
  if (p.has(Fault::kProgramFaults)) Follow(processes_[2].get());
  if (random_.Chance(1, 2)) Later(2'000, [this] { Corrupt(); });
}

// The programs' date is that of the primary at the last change.
void Standby::Replay() {
  const BackupChecks::FileChange& change = source().history()[replayed_++];
  Replicate(change);
  for (const auto& process : processes_) {
    const uint64_t date = change.unix_ms + lag_ms_;
    const uint64_t now = process->program.WallMillis();
    if (date > now)
      process->program.clock().StepWall(static_cast<int64_t>(date - now));
  }
  if (replayed_ == last_change_) return Later(300, [this] { BeginDisaster(); });
  world_->queue().Add(
      std::max(world_->now(), disaster_at_ * replayed_ / last_change_),
      [this] { Replay(); });
}

// Some point always stays intact, so that the standby can be promoted.
void Standby::Replicate(const BackupChecks::FileChange& change) {
  const std::string& name = change.name;
  if (!change.bytes || !backup::FileName::Parse(name)) {  // of a prune
    if (has_lost_files_) return;
    DeliverAll();
    if (change.bytes) {
      files_.files[name] = *change.bytes;
    } else {
      files_.files.erase(name);
    }
    return;
  }
  in_transit_[name] = *change.bytes;
  if (longest_delay_ms_ == 0 || replayed_ == first_point_) return DeliverAll();
  if (random_.Chance(1, 8))
    files_.files[name] = change.bytes->substr(0, change.bytes->size() / 2);
  if (at_least_ == 0 && replayed_ > first_point_ &&
      random_.Chance(1, 3 * last_change_)) {
    world_->journal().Note("file is lost",
                           backup::FileName::Parse(name)->number);
    has_lost_files_ = true;
    in_transit_.erase(name);
    return;
  }
  // Manifests are small, so they tend to overtake their files.
  const bool is_small =
      backup::FileName::Parse(name)->IsManifest() && random_.Chance(3, 4);
  Later(longest_delay_ms_ / (is_small ? 10 : 1), [this, name] {
    if (auto file = in_transit_.extract(name))
      files_.files[name] = std::move(file.mapped());
  });
}

void Standby::DeliverAll() {
  for (auto& [name, bytes] : std::exchange(in_transit_, {}))
    files_.files[name] = std::move(bytes);
}

// In a planned switch the files in transit still arrive.
void Standby::BeginDisaster() {
  if (at_least_ == 0 && random_.Chance(1, 3)) DeliverAll();
  if (at_least_ == 0 && !std::exchange(in_transit_, {}).empty())
    has_lost_files_ = true;
  backup::MemoryStorage scratch;
  backup::Repository repository(&files_, world_->earlier()->backups()->key());
  const backup::Catalog catalog = *repository.List();
  const std::optional<backup::FileName> due =
      has_lost_files_ || !in_transit_.empty()
          ? backup::VerifyBackup(&repository, &scratch)->newest_whole_point
          : catalog.Newest(catalog.Points());
  if (due) due_ = due->ToString();
  Promote();
}

void Standby::Send(kv::Request request, uint64_t timeout,
                   SimProgram::Done done) {
  const uint64_t late = world_->now() + random_.Below(4'000) * kMillisecond;
  // As a write whose outcome was unknown, and which the program has repeated.
  if (request.restore != 0 && request.IsTransaction() &&
      late + 2 * kSecond < disaster_at_ && random_.Chance(1, 4)) {
    world_->queue().Add(late, [this, request] {
      send_(request, 200 * kMillisecond, [](const kv::Result& /*any*/) {});
    });
  }
  send_(std::move(request), timeout, std::move(done));
}

void Standby::Run(Process* process, backup::StandbyJob job,
                  std::function<void(const SimProgram::Ending&)> ended) {
  job.environment = &process->program;
  job.options.patience_ms =
      random_.Chance(1, 3) && !world_->calm() ? 2'000 : 20'000;
  job.options.batch_bytes = random_.Chance(1, 2) ? 4'000 : 1;
  job.options.progress_every_ms = random_.Between(1, 500);
  job.options.merge = DrawMergeLimits(&random_);
  job.poll_ms = random_.Between(20, 300);
  job.takeover_ms = random_.Between(100, 2'000);
  process->program.Start(
      [this, process, job]() mutable {
        backup::MemoryStorage scratch;
        backup::Repository repository(&process->storage,
                                      world_->earlier()->backups()->key());
        job.repository = &repository;
        job.scratch = &scratch;
        return process == processes_[0].get() ? backup::Promote(job).status()
                                              : backup::FollowAsStandby(job);
      },
      std::move(ended));
}

void Standby::Follow(Process* process) {
  const bool is_second = process == processes_[2].get();
  Later(is_second ? 12'000 : 1'000, [this, process, is_second] {
    if (state_.standby.promoted || (is_second && world_->calm())) return;
    Run(process, {}, [this, process](const SimProgram::Ending& ending) {
      if (!ending.crashed && ending.status.ok() && !state_.standby.promoted) {
        Fail("P51 `standby follow` ends before a promotion");
      }
      Follow(process);
    });
  });
}

void Standby::Corrupt() {
  if (promotes_ || world_->now() + 3 * kSecond > disaster_at_) return;
  // The key may survive the promotion, and applications must not see it.
  if (absl::StartsWith(ForeignKey(world_), kApplicationPrefix)) return;
  if (!state_.standby.complete()) return Later(300, [this] { Corrupt(); });
  kv::Transaction put;
  put.branches[kv::kThen] = {{kv::Action::kPut, ForeignKey(world_), "value"}};
  kv::Request request = *kv::TransactionRequest(put);
  request.restore = state_.begun;
  send_(std::move(request), 200 * kMillisecond, [](const kv::Result&) {});
}

void Standby::Promote() {
  if (!state_.standby.follows() && !opened_step_) {
    return Later(500, [this] { Promote(); });
  }
  backup::StandbyJob job;
  job.force = has_lost_files_ ||
              (at_least_ == 0 && !world_->calm() && random_.Chance(1, 2));
  job.at_least = job.force ? 0 : std::max<uint64_t>(at_least_, 1);
  forced_ = forced_ || job.force;
  if (!std::exchange(promotes_, true) && job.force &&
      (!has_lost_files_ || random_.Chance(1, 4))) {
    storage_lost_ = was_blind_ = true;
    for (size_t n = 1; n < processes_.size(); ++n) {
      if (processes_[n]->program.running())
        processes_[n]->program.CrashAfter(1);
    }
  }
  if (world_->profile().has(Fault::kProgramFaults) && !world_->calm() &&
      random_.Chance(1, 2)) {
    processes_[0]->program.CrashAfter(random_.Between(1, 60));
  }
  Run(processes_[0].get(), job,
      [this](const SimProgram::Ending& ending) { OnPromoted(ending); });
}

void Standby::OnPromoted(const SimProgram::Ending& ending) {
  storage_lost_ = false;
  if (ending.crashed || !ending.status.ok()) {
    last_failure_ = ending.status.ToString();
    return Later(1'000, [this] { Promote(); });
  }
  if (!opened_step_)
    return Fail("P51 a promotion succeeds, and keys are closed");
  finished_ = true;
  ++world_->result().promotions;
  const bool could_read =
      !was_blind_ && processes_[0]->storage.failed_calls() == 0;
  if ((forced_ && !could_read) || due_.empty()) return;
  const CheckedPoint& opened = source().all_points().at(state_.standby.reached);
  const CheckedPoint& due = source().all_points().at(due_);
  // A later point may be of an older copy of the primary's data.
  if (opened.manifest.number < at_least_ ||
      (opened.highest_serial < due.highest_serial &&
       (longest_delay_ms_ == 0 ||
        opened.manifest.number < due.manifest.number))) {
    Fail(absl::StrCat("P51 ", state_.standby.reached, " is opened instead of ",
                      due_));
  }
}

// ---- checks ----

void Standby::OnExecute(const kv::Request& request) {
  if (request.restore == 0 && !opened_step_) {
    Fail("P51 a client writes to a standby");
  }
  if (request.restore != 0 && opened_step_) {
    Fail("P51 a step writes keys that are open");
  }
}

bool Standby::Hides(uint64_t step, bool stale) const {
  return !opened_step_ || (!stale && step < *opened_step_);
}

void Standby::OnCommitted(const kv::Command& command,
                          const kv::ClusterMap* map) {
  if (map != nullptr)
    return OnChanged(std::exchange(state_, map->restore), *map);
  if (command.op != kv::Op::kControl || !state_.standby.follows()) return;
  const std::optional<kv::Control> control = kv::DecodeControl(command.value);
  if (control && std::holds_alternative<kv::CollectPages>(*control)) {
    Fail("P51 a standby collects pages that its primary may use again");
  }
}

void Standby::OnChanged(const kv::RestoreState& before,
                        const kv::ClusterMap& map) {
  const kv::Standby& was = before.standby;
  const kv::Standby& now = state_.standby;
  const bool is_corrupt = model().ValueOf(ForeignKey(world_)).exists();
  if (now.complete() && !was.complete()) {
    world_->journal().Note("standby reaches", now.number, was.number);
    ++(was.reached.empty() ? world_->result().rebuilds
                           : world_->result().steps);
    if (!was.reached.empty() &&
        backup::FolderOf(was.reached) != backup::FolderOf(now.reached)) {
      ++world_->result().chains_entered;
    }
    (is_corrupt ? corrupt_dates_ : sound_dates_).push_back(now.unix_ms);
    if (is_corrupt && was.reached.empty()) Fail("P51 a rebuild leaves a key");
    CheckKeys("reaches");
    if (state_.running->floor <
        source().all_points().at(now.reached).highest_serial) {
      Fail("P25 a standby's versions are not above its primary's");
    }
  } else if (now.verified_unix_ms != was.verified_unix_ms && is_corrupt &&
             absl::c_linear_search(corrupt_dates_, now.verified_unix_ms) &&
             !absl::c_linear_search(sound_dates_, now.verified_unix_ms)) {
    Fail("P51 a standby that differs from its backup is verified");
  }
  if (now.delay == kv::kKeysMismatch && was.delay != now.delay) {
    ++world_->result().mismatches;
    if (!is_corrupt) Fail("P51 a standby reports a mismatch without a cause");
  }
  if (was.follows() && !now.follows()) {
    opened_step_ = model().step();
    CheckKeys("opens");
  }
  if (now.complete() || opened_step_) CheckAccess(map);
}

void Standby::CheckAccess(const kv::ClusterMap& map) {
  const auto point = source().all_points().find(state_.standby.reached);
  if (point == source().all_points().end() || !map.stores_files()) return;
  std::vector<std::string> tokens;
  tokens.reserve(map.tokens.size());
  for (const kv::AccessToken& token : map.tokens)
    tokens.push_back(kv::Encode(token, kv::kTokenLayout));
  if (tokens == point->second.tokens &&
      std::ranges::includes(map.revocations, point->second.revocations)) {
    return;
  }
  Fail(absl::StrCat("P51 a standby lacks the tokens or revocations of point ",
                    state_.standby.number));
}

// A key keeps the date that it got at the step that wrote it.
bool Standby::MayHaveExpired(const std::string& key, const std::string& bytes) {
  const KeyHistory& history = model().HistoryOf(key);
  if (history.back().kind == kv::WatchEvent::Kind::kExpired &&
      history[history.size() - 2].after.bytes == bytes) {
    return true;
  }
  uint64_t now = 0;
  for (const auto& one : processes_)
    now = std::max(now, one->program.WallMillis());
  return absl::c_any_of(source().all_points(), [&](const auto& point) {
    const auto found = point.second.keys.find(key);
    return found != point.second.keys.end() && found->second.bytes == bytes &&
           found->second.time_left &&
           point.second.manifest.unix_ms + *found->second.time_left <= now;
  });
}

// A key that has expired at a point may have no event yet. Only then the
// standby keeps it, until its own clock reaches the key's date.
bool Standby::ExpiresByItself(const std::string& key, const ModelValue& has) {
  const auto& points = source().all_points();
  const auto reached = points.find(state_.standby.reached);
  const auto last = std::find_if(
      std::make_reverse_iterator(std::next(reached)), points.rend(),
      [&](const auto& point) { return point.second.keys.contains(key); });
  if (has.expiry == 0 || last == points.rend() ||
      reached->second.removed.contains(key))
    return false;
  const CheckedPoint::Value& had = last->second.keys.at(key);
  const uint64_t then = last->second.manifest.unix_ms;
  const uint64_t now = reached->second.manifest.unix_ms;
  // If the date has gone back, the points do not say how much time has passed.
  return had.bytes == has.bytes && had.time_left &&
         (then + *had.time_left <= now || then > now);
}

void Standby::CheckKeys(const char* when) {
  const std::string name =
      absl::StrCat("P51 a standby ", when, " point ", state_.standby.number);
  const auto point = source().all_points().find(state_.standby.reached);
  if (point == source().all_points().end()) {
    return Fail(absl::StrCat(name, ", which the backup never had"));
  }
  std::map<std::string, CheckedPoint::Value> due = point->second.keys;
  for (const std::string& key : model().Keys()) {
    const ModelValue& has = model().ValueOf(key);
    const auto value = due.extract(key);
    const bool is_right =
        has.exists()
            ? value && has.bytes == value.mapped().bytes &&
                  has.type == value.mapped().type &&
                  (has.expiry != 0) == value.mapped().time_left.has_value()
            : !value || (value.mapped().time_left &&
                         MayHaveExpired(key, value.mapped().bytes));
    if (is_right || key == ForeignKey(world_)) continue;
    if (!value && ExpiresByItself(key, has)) continue;
    return Fail(absl::StrCat(name, " with ", key, " as ", has.Describe(),
                             " instead of ",
                             value ? value.mapped().bytes : "nothing"));
  }
  if (!due.empty()) Fail(absl::StrCat(name, " without ", due.begin()->first));
}

}  // namespace kv739::world

#include "tests/simulation/workloads/world_restores.h"

#include <algorithm>
#include <iterator>
#include <utility>
#include <variant>

#include "absl/algorithm/container.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "client/backup/restore_source.h"
#include "kv/base/page_key.h"
#include "kv/directory/directory.h"
#include "tests/simulation/machine/sim_clients.h"
#include "tests/simulation/workloads/world_applications.h"
#include "tests/simulation/workloads/world_backups.h"
#include "tests/simulation/world.h"

namespace kv739::world {
namespace {

// In place of kApplicationPrefix. Clients ignore these keys.
constexpr absl::string_view kCopyPrefix = "filler/copy/";
constexpr int64_t kHourMs = 3'600'000;

std::string CopyOf(const std::string& key) {
  return absl::StrCat(kCopyPrefix, key.substr(kApplicationPrefix.size()));
}

bool Touches(const kv::Transaction& transaction, absl::string_view prefix) {
  const auto is_under = [prefix](const auto& part) {
    return absl::StartsWith(part.key, prefix);
  };
  return absl::c_any_of(transaction.comparisons, is_under) ||
         absl::c_any_of(transaction.branches[kv::kThen], is_under) ||
         absl::c_any_of(transaction.branches[kv::kElse], is_under);
}

const CheckedPoint* DrawPoint(const BackupChecks& checks,
                              sim::SimRandom* random) {
  const auto& points = checks.points();
  if (points.empty()) return nullptr;
  const auto n = static_cast<ptrdiff_t>(random->Below(points.size()));
  return &std::next(points.begin(), n)->second;
}

}  // namespace

Restores::Restores(World* world, Backups* backups, uint64_t seed)
    : world_(world),
      backups_(*backups),
      random_(seed),
      program_(
          world, "restore", random_.Next(),
          [this](kv::Request request, uint64_t timeout, SimProgram::Done done) {
            Send(std::move(request), timeout, std::move(done));
          }),
      storage_(world, &program_, &files_, random_.Next(),
               [this](const std::string& name) {
                 Fail(absl::StrCat("P24 a restore changes ", name));
               }) {}

void Restores::Fail(const std::string& what) { world_->checks().Fail(what); }

Model& Restores::model() const { return world_->applications()->model(); }

// ---- its course ----

void Restores::Start() {
  const Profile& p = world_->profile();
  if (p.is_standby) {
    standby_ = std::make_unique<Standby>(
        world_, random_.Next(),
        [this](kv::Request request, uint64_t timeout, SimProgram::Done done) {
          Send(std::move(request), timeout, std::move(done));
        });
    return standby_->Start();
  }
  if (world_->earlier() != nullptr) {
    PlanInheritance();
  } else if (p.has(Fault::kRestores)) {
    for (const std::string& key : world_->applications()->keys()) {
      model().AddKey(CopyOf(key));
    }
  } else {
    return;
  }
  if (p.has(Fault::kProgramFaults)) program_.MakeFaults();
  if (p.has(Fault::kStorageFaults)) storage_.MakeFaults();
  ActLater();
}

void Restores::ActLater() {
  const uint64_t most_ms = !busy() ? 6'000 : world_->now() == 0 ? 5'000 : 1'000;
  world_->queue().Add(world_->now() + random_.Below(most_ms) * kMillisecond,
                      [this] { Act(); });
}

void Restores::Act() {
  if (!busy() && !world_->calm() && world_->earlier() == nullptr) PlanInPlace();
  if (state_.running && !inheriting_ && (!job_ || random_.Chance(1, 2))) {
    return RunAbandon();
  }
  job_ ? RunRestore() : ActLater();
}

void Restores::Plan(const Backups& source, const CheckedPoint& point) {
  files_ = source.files();
  Job& job = job_.emplace(Job());
  job.options.point.number = point.manifest.number;
  job.options.ttl_as_then = random_.Chance(1, 2);
  job.options.patience_ms = random_.Chance(1, 3) ? 4'000 : 60'000;
  job.options.batch_bytes = random_.Chance(1, 4) ? 4'000 : 1;
  job.options.progress_every_ms = random_.Between(1, 100);
  job.options.merge = DrawMergeLimits(&random_);
  job.prefix = source.prefix();
  job.point_unix_ms = point.manifest.unix_ms;
  job.keys = point.keys;
  job.versions_above = point.highest_serial;
  constexpr int64_t kOffsets[] = {0, 0, 60'000, -100 * kHourMs,
                                  20'000 * kHourMs};
  program_.clock().SetWallOffset(kOffsets[random_.Below(std::size(kOffsets))]);
  job.began_unix_ms = program_.WallMillis();
}

void Restores::PlanInheritance() {
  const Backups& source = *world_->earlier()->backups();
  Plan(source, *DrawPoint(source.checks(), &random_));
  for (const auto& [key, value] : job_->keys) {
    model().AddKey(key);
    // The restore's check of the feature level may name a page's deleted owner.
    model().AddKey(std::string(kv::OwnerOfKey(key)));
  }
  inheriting_ = true;
  sessions_.insert(source.restores().random_sessions_.begin(),
                   source.restores().random_sessions_.end());
  // The last point is from after the last write.
  for (const auto& [name, point] : source.checks().points()) {
    inherited_version_ = std::max(inherited_version_, point.highest_serial);
  }
  job_->versions_above = inherited_version_;
  job_->options.replace = !world_->profile().await_restore;
  job_->options.open = true;  // the backup may have a prefix
  if (world_->profile().await_restore) closures_.emplace_back();
  if (random_.Chance(1, 2)) return;
  for (const auto& server : world_->servers()) {
    server->clock().SetWallOffset(-static_cast<int64_t>(random_.Below(50'000)) *
                                  kHourMs);
  }
}

// Only the applications' keys, since the model knows what a restore does to
// them.
void Restores::PlanInPlace() {
  const CheckedPoint* const point = DrawPoint(backups_.checks(), &random_);
  if (point == nullptr) return;
  Plan(backups_, *point);
  Job& job = *job_;
  if (job.prefix.empty()) job.prefix = std::string(kApplicationPrefix);
  job.options.prefix = job.prefix;
  // The operator may have added namespaces that conflict with the saved ones.
  job.options.without_namespaces = world_->ranges() != nullptr;
  std::erase_if(job.keys, [&job](const auto& key) {
    return !absl::StartsWith(key.first, job.prefix);
  });
  job.options.replace = random_.Chance(5, 6);
  if (random_.Chance(2, 3)) return;
  job.options.as = job.prefix = CopyOf(job.prefix);
  job.options.replace = random_.Chance(1, 2) && !job.keys.empty();
  for (auto& [key, value] : std::exchange(job.keys, {})) {
    job.keys[CopyOf(key)] = std::move(value);
  }
}

void Restores::RunRestore() {
  job_->opened = false;
  if (world_->profile().has(Fault::kProgramFaults) && !world_->calm() &&
      random_.Chance(1, 2)) {
    program_.CrashAfter(random_.Between(1, 200));
  }
  program_.Start(
      [this, options = job_->options] {
        backup::MemoryStorage scratch;
        backup::Repository repository(&storage_, backups_.key());
        return backup::RestoreBackup(&program_, &repository, &scratch, options)
            .status();
      },
      [this](const SimProgram::Ending& ending) { OnEnded(ending, false); });
}

void Restores::RunAbandon() {
  world_->journal().Note("abandon");
  program_.Start(
      [this] { return backup::AbandonRestore(&program_, 20'000).status(); },
      [this](const SimProgram::Ending& ending) { OnEnded(ending, true); });
}

bool Restores::IsExcused(const absl::Status& status) const {
  // The target has keys, a late request has begun or ended a restore, or the
  // disks are full.
  return absl::IsUnavailable(status) ||
         (absl::IsFailedPrecondition(status) &&
          (!job_ || !job_->options.replace ||
           world_->result().program_crashes > 0 ||
           world_->profile().has(Fault::kFullDisk)));
}

void Restores::OnEnded(const SimProgram::Ending& ending, bool abandoned) {
  const absl::Status& status = ending.status;
  const bool interrupted =
      ending.crashed || (ending.stopped && absl::IsCancelled(status));
  if (!interrupted && !status.ok() && !IsExcused(status) &&
      !(abandoned && absl::IsNotFound(status))) {
    return Fail(absl::StrCat("P24 a restore fails: ", status.ToString()));
  }
  if (!interrupted && status.ok() &&
      (abandoned ? state_.running.has_value() : !job_->opened)) {
    return Fail("P24 a restore reports success, and has not opened its keys");
  }
  const bool retries = interrupted || absl::IsUnavailable(status);
  if (!retries && !inheriting_) job_.reset();
  ActLater();
}

void Restores::Send(kv::Request request, uint64_t timeout,
                    SimProgram::Done done) {
  SimClient& client = *world_->clients().front();
  if (request.action != kv::Action::kTransaction) {
    return client.Execute(std::move(request), nullptr, std::move(done),
                          timeout);
  }
  // The one without an id asks whether the cluster takes hashes, and cannot
  // write.
  if (request.restore != 0) {
    RenumberCollections(request.restore);
    model().AddPagesOf(request);
    if (!standby_) CheckTimesToLive(*request.As<kv::Transaction>());
  }
  const Model::CallPointer call = model().Begin(request);
  client.Execute(
      std::move(request),
      [this, call](const client::WriteIdentity& identity) {
        model().OnSent(call, identity.session, identity.sequence);
      },
      [this, call, done = std::move(done)](kv::Result result) {
        model().End(call.get(), result, result.code == kv::Code::kUnknown);
        done(std::move(result));
      },
      timeout);
}

// ---- checks ----

void Restores::RenumberCollections(uint64_t restore) {
  if (!job_ || !job_->options.replace || job_->numbered == restore) return;
  if (std::exchange(job_->numbered, restore) == 0) job_->saved = job_->keys;
  job_->keys.clear();
  for (const auto& [saved_key, value] : job_->saved) {
    std::string key = saved_key;
    absl::string_view bytes = value.bytes;
    std::string root;
    backup::RenumberCollection(world_->NewestMap()->generation, restore,
                               value.type, &key, &bytes, &root);
    job_->keys[key] = {std::string(bytes), value.type, value.time_left};
  }
}

void Restores::CheckTimesToLive(const kv::Transaction& transaction) {
  for (const kv::Step& step : transaction.branches[kv::kThen]) {
    if (step.action != kv::Action::kPut) continue;
    const auto found = job_->keys.find(step.key);
    if (found == job_->keys.end()) {
      return Fail(absl::StrCat("P24 a restore writes the key ", step.key));
    }
    if (!found->second.time_left) continue;
    const kv::Millis left = *found->second.time_left;
    const kv::Millis ttl = step.options.Get(kv::Option::kTtl);
    const uint64_t date = job_->DateOf(found->second);
    if ((ttl < kv::kMaxTtl && program_.WallMillis() + ttl < date) ||
        (ttl > 1 && job_->began_unix_ms + ttl > date)) {
      Fail(absl::StrCat("P24 ", step.key, " had ", left, " ms left, and gets ",
                        ttl));
    }
  }
}

void Restores::OnExecute(const kv::Request& request) {
  if (standby_) return standby_->OnExecute(request);
  if (request.restore == 0) {
    backups_.OnClientWrite();
    if (closed() &&
        Touches(request.IsTransaction() ? *request.As<kv::Transaction>()
                                        : AsTransaction(request),
                closures_.back().prefix)) {
      Fail("P24 a client writes keys that are half restored");
    }
    return;
  }
  if (!state_.running || state_.running->id != request.restore) {
    return Fail("P24 a restore writes keys that are open");
  }
  if (!closed()) {
    closures_.push_back({state_.running->prefix, model().step() + 1});
  }
  inherited_step_ = std::min(inherited_step_, model().step());
}

bool Restores::Hides(const kv::Transaction& reads, uint64_t step,
                     bool stale) const {
  if (standby_) return standby_->Hides(step, stale);
  // A replica that lags may be at any earlier step once the keys are open.
  return absl::c_any_of(closures_, [&](const Closure& closure) {
    return closure.from <= step && step < closure.until &&
           (!stale || closure.until == kOpenEnd) &&
           Touches(reads, closure.prefix);
  });
}

void Restores::OnCommitted(const LogFollower& log, const kv::Command& command,
                           const kv::ApplyResult& applied) {
  if (command.op == kv::Op::kOpenSession &&
      applied.code == kv::ApplyCode::kOk) {
    if (!sessions_.insert(applied.session).second) {
      Fail(absl::StrCat("P25 session ", applied.session, " is opened twice"));
    }
    if (command.sessions_from != 0) random_sessions_.push_back(applied.session);
  }
  const auto map =
      command.op == kv::Op::kDirectory ? log.machine().directory() : nullptr;
  if (standby_) return standby_->OnCommitted(command, map.get());
  if (map == nullptr) return;
  const kv::RestoreState before = std::exchange(state_, map->restore);
  if (!before.running || state_.running) return;
  OnOpened(*before.running, std::get<kv::ChangeRestore>(
                                *kv::DecodeDirectoryChange(command.value))
                                    .step == kv::ChangeRestore::Step::kFinish);
}

void Restores::OnOpened(const kv::Restore& restore, bool finished) {
  world_->journal().Note("restore opens", restore.id, finished);
  const uint64_t first_step = closed() ? closures_.back().from : kOpenEnd;
  if (closed() && !state_.awaited) closures_.back().until = model().step();
  if (finished && !job_) return Fail("P24 a restore that has failed finishes");
  for (const std::string& key : model().Keys()) {
    if (!absl::StartsWith(key, restore.prefix)) continue;
    const KeyChange& last = model().HistoryOf(key).back();
    if (finished) {
      CheckRestored(key);
    } else if (!restore.replaces && last.after.exists() &&
               last.step >= first_step) {
      Fail(absl::StrCat("P24 an abandoned restore leaves ", key));
    }
  }
  ++(finished ? world_->result().restores : world_->result().abandoned);
  if (!finished) return;
  job_->opened = true;
  inheriting_ = false;
}

void Restores::CheckRestored(const std::string& key) {
  const KeyHistory& history = model().HistoryOf(key);
  const auto found = job_->keys.find(key);
  const CheckedPoint::Value* const due =
      found == job_->keys.end() ? nullptr : &found->second;
  const bool expires = due != nullptr && due->time_left;
  const bool has_expired =
      expires && history.back().kind == kv::WatchEvent::Kind::kExpired &&
      history[history.size() - 2].after.bytes == due->bytes;
  const bool date_passed =
      expires && job_->DateOf(*due) <= program_.WallMillis();
  const ModelValue& has = history.back().after;
  if (has.exists() ? due == nullptr || has.bytes != due->bytes ||
                         has.type != due->type || (has.expiry != 0) != expires
                   : due != nullptr && !has_expired && !date_passed) {
    Fail(absl::StrCat("P24 ", key, " is restored as ", has.Describe(),
                      " instead of ", due == nullptr ? "nothing" : due->bytes));
  }
  if (has.exists() && has.version <= job_->versions_above) {
    Fail(absl::StrCat("P25 ", key, " is restored with version ", has.version,
                      " after ", job_->versions_above));
  }
}

void Restores::CheckVersions() {
  for (const std::string& key : model().Keys()) {
    for (const KeyChange& change : model().HistoryOf(key)) {
      if (change.step <= inherited_step_ ||
          change.kind != kv::WatchEvent::Kind::kPut ||
          !absl::StartsWith(key, backups_.prefix()) ||
          change.after.version > inherited_version_) {
        continue;
      }
      Fail(absl::StrCat("P25 ", key, " gets version ", change.after.version,
                        " after ", inherited_version_));
    }
  }
}

}  // namespace kv739::world

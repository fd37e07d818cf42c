#include "tests/simulation/workloads/world_backups.h"

#include <cstdlib>
#include <iterator>
#include <utility>

#include "absl/strings/str_cat.h"
#include "kv/net/tls.h"
#include "kv/net/x509.h"
#include "tests/simulation/machine/sim_clients.h"
#include "tests/simulation/workloads/world_requests.h"
#include "tests/simulation/world.h"

namespace kv739::world {
namespace {

constexpr char kBackupName[] = "nightly";
// These keys change so seldom that no later event covers up one that is lost.
constexpr absl::string_view kColdPrefix = "filler/cold/";
constexpr uint64_t kColdKeys = 40;

std::string DrawPrefix(const World& world, sim::SimRandom* random) {
  if (world.earlier() != nullptr) return world.earlier()->backups()->prefix();
  if (world.profile().has(Fault::kHiddenKeys) || random->Chance(2, 3)) {
    return "";
  }
  return std::string(random->Chance(1, 3) ? kTaggedPrefix : kApplicationPrefix);
}

std::optional<backup::EncryptionKey> DrawEncryptionKey(const World& world,
                                                       sim::SimRandom* random) {
  if (world.earlier() != nullptr) return world.earlier()->backups()->key();
  if (random->Chance(3, 4)) return std::nullopt;
  return backup::EncryptionKey{std::string(32, 'k')};
}

}  // namespace

backup::MergeLimits DrawMergeLimits(sim::SimRandom* random) {
  if (random->Chance(1, 2)) return {};
  return {random->Between(1, 4'000),
          static_cast<uint32_t>(random->Between(2, 6))};
}

Backups::Backups(World* world, uint64_t seed)
    : world_(world),
      random_(seed),
      access_random_(world->SeedOf("tokens")),
      prefix_(DrawPrefix(*world, &random_)),
      key_(DrawEncryptionKey(*world, &random_)),
      checks_(world, &files_, key_),
      program_(
          world, "backup", random_.Next(),
          [this](kv::Request request, uint64_t timeout, SimProgram::Done done) {
            cuts_.Send(std::move(request), timeout, std::move(done));
          }),
      storage_(world, &program_, &files_, random_.Next(),
               [this](const std::string& name) {
                 world_->meetings().Note(Meetings::Event::kBackup);
                 checks_.OnFileChanged(name, program_.WallMillis() - kept_ms_);
                 if (restores_.inheriting() && checks_.points_made() > 0) {
                   Fail("P22 a cluster that is not restored yet has a point");
                 }
               }),
      cuts_(world, &program_, &checks_, random_.Next()),
      restores_(world, this, random_.Next()),
      usual_(random_.Chance(1, 2) ? Command::kFollow
                                  : static_cast<Command>(random_.Below(2))) {}

void Backups::Fail(const std::string& what) { world_->checks().Fail(what); }

// ---- its course ----

void Backups::Start() {
  const Profile& p = world_->profile();
  if (world_->earlier() != nullptr) {
    // A promoted standby needs a new URL.
    if (!p.is_standby) files_ = world_->earlier()->backups()->files();
  } else {
    WriteColdKey();
    if (p.has(Fault::kHiddenKeys)) HideKeys();
    if (p.has(Fault::kStandby)) ChangeAccess();
  }
  date_offset_ms_ = static_cast<int64_t>(random_.Below(4'000)) - 2'000;
  if (p.has(Fault::kProgramFaults)) program_.MakeFaults();
  if (p.has(Fault::kStorageFaults)) storage_.MakeFaults();
  cuts_.CheckFeeds();
  restores_.Start();
  if (p.has(Fault::kDemotions))
    demotions_.emplace(world_, &files_, random_.Next()).Start();
  RunLater();
}

void Backups::ContinueFrom(const Backups* lost, int64_t later_ms) {
  lost_ = lost;
  date_offset_ms_ += later_ms;
  if (program_.running()) program_.CrashAfter(1);
}

void Backups::SetDate() {
  constexpr int64_t kErrorsMs[] = {-3'600'000, -30'000, 30'000, 31'536'000'000};
  const bool wrong = world_->profile().has(Fault::kWrongDates) &&
                     !world_->calm() && random_.Chance(1, 2);
  const int64_t error =
      wrong ? kErrorsMs[random_.Below(std::size(kErrorsMs))] : 0;
  program_.clock().SetWallOffset(date_offset_ms_ + error);
  program_.survey().clock_skew_ms = std::abs(error);
}

void Backups::RunLater() {
  const uint64_t most_ms = stopping_              ? 300
                           : random_.Chance(1, 8) ? 15'000
                                                  : 3'000;
  world_->queue().Add(world_->now() + random_.Below(most_ms) * kMillisecond,
                      [this] { Run(); });
}

backup::BackupOptions Backups::DrawOptions() {
  backup::BackupOptions options;
  options.name = kBackupName;
  options.holder = "the simulator";
  options.prefix = prefix_;
  options.new_cluster = world_->earlier() != nullptr && !restores_.inheriting();
  options.keep_feed = command_ == Command::kKeepFeed;
  if (random_.Chance(1, 4)) {
    options.bytes_per_second = random_.Between(2'000, 20'000);
  }
  if (!world_->calm() && random_.Chance(1, 3)) options.patience_ms = 5'000;
  options.point_every_ms = random_.Between(200, 3'000);
  options.verify_every_ms = random_.Between(2'000, 20'000);
  options.base_every_ms = random_.Between(5'000, 40'000);
  if (command_ == Command::kFollow && random_.Chance(2, 3)) {
    options.keep_ms = random_.Between(1, 5'000);
    options.base_every_ms /= 5;  // only a chain with a successor is pruned
  }
  options.file_bytes = random_.Between(300, 10'000);
  options.page_keys = static_cast<uint32_t>(random_.Between(1, 12));
  options.merge = DrawMergeLimits(&random_);
  return options;
}

void Backups::Run() {
  // Until the end, idle clusters have nothing new to save.
  if (stopping_ && !points_before_end_) return RunLater();
  if (const Backups* const lost = std::exchange(lost_, nullptr)) {
    files_ = lost->files();
    checks_.ContinueFrom(lost->checks());
    // Meanwhile the serials of the groups may pass the saved ones.
    world_->queue().Add(world_->now() + random_.Below(10'000) * kMillisecond,
                        [this] { Run(); });
    return;
  }
  SetDate();
  may_be_rejected_ = restores_.inheriting();
  began_after_end_ = points_before_end_.has_value();
  command_ = began_after_end_ || random_.Chance(5, 6)
                 ? usual_
                 : static_cast<Command>(random_.Below(4));
  const backup::BackupOptions options = DrawOptions();
  kept_ms_ = options.keep_ms;
  program_.Start([this, options] { return Execute(options); },
                 [this](const SimProgram::Ending& ending) { OnEnded(ending); });
  world_->journal().Note("backup command", static_cast<uint64_t>(command_));
  if (command_ != Command::kFollow || usual_ == Command::kFollow) return;
  world_->queue().Add(world_->now() + 5 * kSecond, [this] {
    if (command_ == Command::kFollow) program_.RequestStop();
  });
}

absl::Status Backups::Execute(const backup::BackupOptions& options) {
  if (command_ == Command::kForget) {
    return backup::ForgetBackup(&program_, options.name, options.patience_ms);
  }
  backup::MemoryStorage scratch;
  backup::Repository repository(&storage_, key_);
  if (command_ == Command::kFollow) {
    return backup::FollowBackup(&program_, &repository, &scratch, options);
  }
  const uint64_t failed_before = storage_.failed_calls();
  const absl::StatusOr<backup::BackupResult> result =
      backup::CreateBackup(&program_, &repository, &scratch, options);
  if (result.ok()) {
    checks_.OnSuccess(result->point.manifest, result->keys,
                      storage_.failed_calls() > failed_before);
    ++(result->incremental ? world_->result().incremental_backups
                           : world_->result().full_backups);
  }
  return result.status();
}

bool Backups::IsExcused(const absl::Status& status) const {
  const Profile& p = world_->profile();
  if (command_ == Command::kForget && absl::IsNotFound(status)) return true;
  if (may_be_rejected_ && absl::IsFailedPrecondition(status)) return true;
  if (began_after_end_) return false;
  // DATA_LOSS: it has lost several chains in a row.
  return absl::IsUnavailable(status) || absl::IsDataLoss(status) ||
         (absl::IsResourceExhausted(status) && p.has(Fault::kStorageFaults));
}

void Backups::OnEnded(const SimProgram::Ending& ending) {
  const absl::Status& status = ending.status;
  // A retry of its last request would make it seem alive to its successor.
  const bool interrupted = ending.stopped && absl::IsCancelled(status);
  if (ending.crashed || interrupted) world_->clients().front()->Crash();
  if (!ending.crashed && !status.ok()) {
    last_failure_ = status.ToString();
    if (!interrupted && !IsExcused(status)) {
      return Fail(absl::StrCat("P27 a backup fails: ", last_failure_));
    }
  }
  if (points_before_end_ && checks_.points_made() > *points_before_end_) {
    // Groups that keep events never come to rest.
    ended_ = began_after_end_ && command_ == Command::kForget;
    usual_ = Command::kForget;
  }
  if (!ended_) RunLater();
}

std::string Backups::Unfinished() {
  if (restores_.busy()) return restores_.WhyBusy();
  if (demotions_ && demotions_->busy()) return "a demotion is not undone";
  if (!points_before_end_) {
    points_before_end_ = checks_.points_made();
    restores_.CheckVersions();
  }
  if (ended_) return "";
  if (checks_.points_made() == *points_before_end_) {
    return absl::StrCat(
        "there is no new restore point: ",
        program_.running() ? program_.last_warning() : last_failure_);
  }
  if (command_ == Command::kFollow) program_.RequestStop();
  return "a backup does not end";
}

// Adds, replaces or removes a token, or revokes a certificate.
void Backups::ChangeAccess() {
  sim::SimRandom& random = access_random_;
  world_->queue().Add(
      world_->now() + random.Below(3'000) * kMillisecond, [this, &random] {
        if (world_->calm()) return;
        ChangeAccess();
        const auto map = world_->NewestMap();
        if (map == nullptr || !map->stores_files()) return;
        const std::string name = absl::StrCat("token", random.Below(3));
        const std::string text = absl::StrCat(random.Next());
        const uint64_t lot = random.Below(4);
        if (lot == 0) return ProposeChange(world_, kv::RemoveToken{name});
        if (lot == 1) {
          return ProposeChange(world_,
                               kv::AddRevocations{{HashToken(text).substr(
                                   0, x509::kRevocationIdBytes)}});
        }
        ProposeChange(world_,
                      kv::SetToken{{name, HashToken(text), {{Role::kReader}}}});
      });
}

// ---- keys ----

void Backups::WriteColdKey() {
  if (stopping_) return;
  const bool fills = cold_writes_ < kColdKeys;
  kv::Request request;
  request.key = absl::StrCat(kColdPrefix,
                             fills ? cold_writes_ : random_.Below(kColdKeys));
  request.action =
      !fills && random_.Chance(1, 4) ? kv::Action::kDelete : kv::Action::kPut;
  if (request.action == kv::Action::kPut) {
    request.value = absl::StrCat("cold ", cold_writes_);
  }
  const uint64_t pause = fills ? 0 : random_.Below(300) * kMillisecond;
  world_->clients().back()->Execute(
      std::move(request), nullptr, [this, pause](const kv::Result& result) {
        cold_writes_ += result.ok() ? 1 : 0;
        world_->queue().Add(world_->now() + pause, [this] { WriteColdKey(); });
      });
}

void Backups::HideKeys() {
  const auto& servers = world_->servers();
  SimServer* const server = servers[random_.Below(servers.size())].get();
  const bool hides = server->running() && world_->CanLoseDisk(*server);
  if (hides) {
    world_->journal().Note("hides keys", server->index());
    // Mostly one key, so that a page and a count can lack the same ones.
    server->HideKeys(absl::StrCat(kColdPrefix, random_.Below(kColdKeys)));
  }
  const uint64_t ms = random_.Between(500, hides ? 8'000 : 1'000);
  world_->queue().Add(world_->now() + ms * kMillisecond, [this, server] {
    server->HideKeys("");
    // What it has handed on is repaired before another server begins.
    world_->queue().Add(world_->now() + kSecond, [this] {
      if (!world_->calm()) HideKeys();
    });
  });
}

}  // namespace kv739::world

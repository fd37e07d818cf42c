#include "tests/fault/model/backup/source.h"

#include <algorithm>
#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <iterator>
#include <map>
#include <set>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/time/clock.h"
#include "tests/fault/model/calls.h"
#include "tests/support/bulk.h"

namespace kv739::test {
namespace {

constexpr size_t kBulkValueBytes = 1000;
constexpr int kFewestKills = 2;
// How much longer than planned the faults may take to do enough.
constexpr absl::Duration kSourceOvertime = absl::Minutes(10);
// A cut is dated when its response arrives, and its last round has this
// timeout.
constexpr int64_t kLongestCutMs = 2000;
// Each process has its own estimate of absl::Now().
constexpr int64_t kClockErrorMs = 5;

ClusterOptions SourceCluster(const SourceOptions& options,
                             std::function<bool()> failed) {
  return {.extra = options.servers - 5,
          .groups_per_five = options.groups_per_five,
          .settings = absl::StrCat(kTestSettings, "membership:\n  calm_s: 2\n"),
          .failed = std::move(failed)};
}

}  // namespace

BackupSource::BackupSource(const SourceOptions& options,
                           std::function<bool()> failed)
    : options_(options), cluster_(SourceCluster(options, std::move(failed))) {}

absl::Status BackupSource::Run() {
  KV739_RETURN_IF_FAILED(Start());
  KV739_RETURN_IF_FAILED(RunFaults());
  PrintFigures();
  if (options_.undoes_delete) KV739_RETURN_IF_FAILED(UndoDelete());
  return Finish();
}

bool BackupSource::WasSplitAt(const RestorePoint& point) const {
  return split_ms_ && point.unix_ms > *split_ms_ + kLongestCutMs;
}

absl::StatusOr<size_t> BackupSource::CheckRestored(const RestorePoint& point,
                                                   Client& target) const {
  KV739_RETURN_IF_FAILED(CheckSumOfAccounts(target.handle()));
  KV739_RETURN_IF_FAILED(
      Bulk(target, kBulkValueBytes).Verify(0, options_.bulk_keys, 1));
  return row_.CheckRestored(target, point.unix_ms - kLongestCutMs,
                            point.unix_ms + kClockErrorMs);
}

std::string BackupSource::PathOf(const std::string& name) const {
  return absl::StrCat(cluster_.dir(), "/", name);
}

absl::Status BackupSource::Start() {
  KV739_RETURN_IF_FAILED(StartForDataModel(cluster_));
  if (options_.groups_per_five > 1) split_ms_ = 0;
  KV739_RETURN_IF_FAILED(OpenClients(cluster_.config(), 2, &clients_));
  KV739_RETURN_IF_FAILED(
      Bulk(*clients_[0], kBulkValueBytes).Put(0, options_.bulk_keys, 1));
  transfer_options_ = {cluster_.config(), cluster_.dir(),
                       absl::Milliseconds(50)};
  transfers_ = NewTransferCheck(transfer_options_);
  KV739_RETURN_IF_FAILED(transfers_->Start());
  row_writer_.Add([this] { return row_.WriteNext(*clients_[1]); },
                  absl::Milliseconds(5));
  KV739_RETURN_IF_FAILED(StartFollow());
  return AwaitNewPoint();
}

absl::Status BackupSource::StartFollow() {
  auto follow = StartKv739(
      cluster_,
      {"--json", "backup", "follow", PathOf("follow"), "--point-every",
       options_.point_every, "--verify-every", "20s"},
      PathOf("follow.log"));
  if (!follow.ok()) return follow.status();
  follow_ = *std::move(follow);
  return absl::OkStatus();
}

// The dates of the points that `follow` has reported.
std::vector<int64_t> BackupSource::Reported() const {
  const Words parts =
      absl::StrSplit(ReadFile(PathOf("follow.log")), "\"unix_ms\":");
  std::vector<int64_t> dates;
  for (size_t i = 1; i < parts.size(); ++i) {
    dates.push_back(std::strtoll(parts[i].c_str(), nullptr, 10));
  }
  return dates;
}

bool BackupSource::HasPointAfter(int64_t unix_ms) const {
  const std::vector<int64_t> dates = Reported();
  return !dates.empty() && dates.back() > unix_ms;
}

absl::Status BackupSource::AwaitNewPoint() {
  const int64_t now_ms = UnixMillisNow() + kClockErrorMs;
  Eventually([&] { return HasPointAfter(now_ms) || !follow_->running(); },
             kCommandTimeout);
  if (HasPointAfter(now_ms)) return absl::OkStatus();
  return absl::InternalError("no new restore point:\n" +
                             ReadFile(PathOf("follow.log")));
}

// ---- faults ----

absl::Status BackupSource::RunFaults() {
  begin_ = next_create_ = Elapsed();
  next_kill_ = begin_ + options_.kill_every / 2;
  const absl::Duration end = begin_ + options_.duration;
  while (Elapsed() < end || killed_ >= 0 || !Lacking().empty()) {
    if (Elapsed() > end + kSourceOvertime) {
      return absl::DeadlineExceededError(absl::StrCat(
          "too little happened:", Lacking(), "\n",
          ReadFile(PathOf("follow.log")), ReadFile(PathOf("create.log"))));
    }
    absl::SleepFor(absl::Milliseconds(100));
    KV739_RETURN_IF_FAILED(transfers_->Poll());
    KV739_RETURN_IF_FAILED(row_writer_.status());
    KV739_RETURN_IF_FAILED(Observe());
    KV739_RETURN_IF_FAILED(Grow());
    KV739_RETURN_IF_FAILED(KillLeaders());
    KV739_RETURN_IF_FAILED(KeepFollowing());
    KV739_RETURN_IF_FAILED(KeepCreating());
  }
  mover_->Stop();
  if (create_) {
    KV739_RETURN_IF_FAILED(AwaitSuccess(*create_, PathOf("create.log")));
  }
  auto followed = ListPoints(cluster_, PathOf("follow"));
  if (!followed.ok()) return followed.status();
  followed_ = *std::move(followed);
  auto created = ListPoints(cluster_, PathOf("create"));
  if (!created.ok()) return created.status();
  created_ = *std::move(created);
  return absl::OkStatus();
}

std::string BackupSource::Lacking() const {
  std::string lacking;
  if (!mover_) lacking += " growth";
  if (!mover_ || mover_->moved() == 0) lacking += " moves";
  if (killed_leaders_ < kFewestKills) lacking += " kills";
  if (!transfers_->HasEnough()) lacking += " transfers";
  if (Reported().size() < options_.points) lacking += " points";
  return lacking;
}

absl::Status BackupSource::Observe() {
  for (int i = 0; i < (growing_ ? cluster_.total() : cluster_.size()); ++i) {
    if (i == killed_ || cluster_.running(i)) continue;
    return absl::InternalError(absl::StrCat("server ", i, " has ended"));
  }
  const auto map = cluster_.NewestMap();
  if (!map.ok() || map->slots().empty() || map->epoch() <= epoch_) {
    return absl::OkStatus();
  }
  epoch_ = map->epoch();
  SlotOwners owners = OwnersIn(*map);
  for (size_t slot = 0; slot < owners_.size(); ++slot) {
    moved_slots_ += owners[slot] != owners_[slot];
  }
  owners_ = std::move(owners);
  std::map<uint64_t, size_t> held;
  for (const uint64_t owner : owners_) ++held[owner];
  if (held.size() > 1 && !split_ms_) split_ms_ = UnixMillisNow();
  const size_t groups = options_.servers / 5 * options_.groups_per_five;
  balanced_ = held.size() == groups &&
              std::all_of(held.begin(), held.end(), [&](const auto& group) {
                return group.second * groups >= owners_.size() * 9 / 10;
              });
  return absl::OkStatus();
}

// The cluster moves slots to the new servers. Afterwards they move at random.
absl::Status BackupSource::Grow() {
  if (mover_) return absl::OkStatus();
  if (balanced_) {
    KV739_RETURN_IF_FAILED(RunKv739(cluster_, {"rebalance", "pause"}));
    KV739_RETURN_IF_FAILED(cluster_.RefreshGroups());
    mover_.emplace(cluster_, std::set<uint32_t>());
    std::printf("after %.0f s: %zu groups, %d slots moved\n",
                absl::ToDoubleSeconds(Elapsed() - begin_),
                cluster_.groups().size(), moved_slots_);
  } else if (!growing_ && Elapsed() > begin_ + options_.duration / 10) {
    growing_ = true;
    for (int i = cluster_.size(); i < cluster_.total(); ++i) {
      KV739_RETURN_IF_FAILED(cluster_.StartNew(i));
    }
    return RunKv739(cluster_, {"rebalance", "resume"});
  }
  return absl::OkStatus();
}

// On a slow machine, kills must leave time for restore points between them.
bool BackupSource::IsKillDue() const {
  if (Elapsed() > begin_ + options_.duration && mover_ &&
      killed_leaders_ >= kFewestKills) {
    return false;
  }
  return Elapsed() >= next_kill_ + (HasPointAfter(killed_ms_)
                                        ? absl::ZeroDuration()
                                        : absl::Seconds(10));
}

absl::Status BackupSource::KillLeaders() {
  if (killed_ >= 0) {
    return Elapsed() < restart_ ? absl::OkStatus()
                                : cluster_.Restart(std::exchange(killed_, -1));
  }
  if (!IsKillDue() || !cluster_.RefreshGroups().ok()) {
    return absl::OkStatus();
  }
  const auto& groups = cluster_.groups();
  killed_ = cluster_.LeaderOf(
      std::next(groups.begin(), RandomBelow(static_cast<int>(groups.size())))
          ->first);
  if (killed_ < 0) return absl::OkStatus();
  cluster_.KillHard(killed_);
  ++killed_leaders_;
  killed_ms_ = UnixMillisNow();
  restart_ = Elapsed() + absl::Milliseconds(200 + RandomBelow(800));
  next_kill_ = Elapsed() + options_.kill_every;
  return absl::OkStatus();
}

// It is killed while the new groups get their slots, so that they have events
// that the next run must find.
absl::Status BackupSource::KeepFollowing() {
  if (!follow_->running()) {
    return absl::InternalError("backup follow has ended:\n" +
                               ReadFile(PathOf("follow.log")));
  }
  if (!options_.kills_follow || follow_killed_ms_ || moved_slots_ == 0) {
    return absl::OkStatus();
  }
  follow_.reset();
  follow_killed_ms_ = UnixMillisNow();
  return StartFollow();
}

// Every other backup is incremental.
absl::Status BackupSource::KeepCreating() {
  if (create_) {
    if (create_->running()) return absl::OkStatus();
    KV739_RETURN_IF_FAILED(AwaitSuccess(*create_, PathOf("create.log")));
    create_.reset();
    ++creates_;
    next_create_ = Elapsed() + absl::Seconds(10);
  }
  if (Elapsed() < next_create_) return absl::OkStatus();
  Words words = {"backup", "create", PathOf("create")};
  if (creates_ % 2 == 0) words.emplace_back("--keep-feed");
  auto create = StartKv739(cluster_, words, PathOf("create.log"));
  if (!create.ok()) return create.status();
  create_ = *std::move(create);
  return absl::OkStatus();
}

// ---- after the faults ----

// The values change first, so that no older point would do.
absl::Status BackupSource::UndoDelete() {
  Bulk bulk(*clients_[0], kBulkValueBytes);
  KV739_RETURN_IF_FAILED(bulk.Put(0, options_.bulk_keys, 2));
  KV739_RETURN_IF_FAILED(AwaitNewPoint());
  const std::string before =
      absl::FormatTime(absl::RFC3339_full, absl::Now(), absl::UTCTimeZone());
  KV739_RETURN_IF_FAILED(
      RunKv739(cluster_, {"del", "--prefix", "bulk/", "--yes"}));
  KV739_RETURN_IF_FAILED(AwaitNewPoint());
  KV739_RETURN_IF_FAILED(RunKv739(
      cluster_, {"restore", PathOf("follow"), "--prefix", "bulk/", "--dry-run"},
      0, {"would restore 0 keys"}));
  KV739_RETURN_IF_FAILED(RunKv739(
      cluster_,
      {"restore", PathOf("follow"), "--prefix", "bulk/", "--at", before}));
  KV739_RETURN_IF_FAILED(bulk.Verify(0, options_.bulk_keys, 2));
  std::printf("a deleted prefix was restored beside running clients\n");
  return absl::OkStatus();
}

absl::Status BackupSource::Finish() {
  follow_->Signal(SIGTERM);
  KV739_RETURN_IF_FAILED(AwaitSuccess(*follow_, PathOf("follow.log")));
  row_writer_.Stop();
  KV739_RETURN_IF_FAILED(row_writer_.status());
  KV739_RETURN_IF_FAILED(transfers_->Finish());
  cluster_.KillHardAll();
  if (followed_.front().chain != followed_.back().chain) {
    return absl::InternalError("backup follow has lost its chain:\n" +
                               ReadFile(PathOf("follow.log")));
  }
  KV739_RETURN_IF_FAILED(
      RunKv739(cluster_, {"backup", "verify", PathOf("follow")}));
  return RunKv739(cluster_, {"backup", "verify", PathOf("create")});
}

void BackupSource::PrintFigures() const {
  int64_t gap_ms = 0;
  int64_t restart_gap_ms = 0;
  for (size_t i = 1; i < followed_.size(); ++i) {
    const int64_t from = followed_[i - 1].unix_ms;
    const int64_t to = followed_[i].unix_ms;
    const bool restarted = follow_killed_ms_ && from <= *follow_killed_ms_ &&
                           *follow_killed_ms_ < to;
    int64_t& largest = restarted ? restart_gap_ms : gap_ms;
    largest = std::max(largest, to - from);
  }
  const auto seconds = [](int64_t ms) { return static_cast<double>(ms) / 1e3; };
  std::printf("%d leaders killed, %d slots moved, a row of %zu keys, %s\n",
              killed_leaders_, moved_slots_, row_.size(),
              transfers_->Counts().c_str());
  std::printf("create: %zu points\nfollow: %zu points in %.0f s, ",
              created_.size(), followed_.size(),
              seconds(followed_.back().unix_ms - followed_.front().unix_ms));
  std::printf("at most %.1f s apart", seconds(gap_ms));
  if (follow_killed_ms_) {
    std::printf(", and %.1f s when it was killed", seconds(restart_gap_ms));
  }
  std::printf("\n");
}

}  // namespace kv739::test

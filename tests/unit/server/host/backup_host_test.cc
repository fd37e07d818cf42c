// Backups and restores on real hosts with three groups: the program's code
// against the replicas', one situation at a time.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "client/backup/backup.h"
#include "client/backup/base_copier.h"
#include "client/backup/files/chain_list.h"
#include "client/backup/files/prune.h"
#include "client/backup/files/verify.h"
#include "client/backup/restore.h"
#include "client/backup/standby.h"
#include "kv/cluster/slot_route.h"
#include "kv/collection/root.h"
#include "kv/directory/directory.h"
#include "kv/format/records.h"
#include "kv/request/backup_status.h"
#include "kv/request/redis_key_names.h"
#include "kv/request/transaction.h"
#include "server/replica/backup/checksum_message.h"
#include "server/replica/backup/pause_budget.h"
#include "tests/support/host_cluster.h"
#include "tests/support/storage/memory_storage.h"

namespace kv739::server {
namespace {

using ::testing::HasSubstr;

// A cluster as a program sees it.
class BackupSite : public backup::Environment {
 public:
  using Keys = std::map<std::string, std::string>;

  explicit BackupSite(uint64_t generation, uint32_t groups = 3,
                      const HostOptions& options = {})
      : hosts(5, options, groups, generation) {
    for (uint64_t group = 0; group < groups; ++group) {
      hosts.ElectLeader(raft::GroupId(group));
    }
    hosts.Tick(20);
  }

  testing::HostCluster hosts;
  std::function<void()> on_wait;
  std::vector<std::string> lines;
  std::vector<backup::PointInfo> points;
  bool stopped = false;
  int writes_left = -1;  // of a restore, which then stops; -1: no limit
  backup::ServerSurvey survey;

  uint64_t NowMicros() override {
    return hosts.clock().MonotonicNanos() / 1000;
  }
  uint64_t WallMillis() override { return date + NowMicros() / 1000; }
  uint64_t Random() override {
    return random_ = random_ * 0x5851f42d4c957f2d + 1;
  }
  void Send(uint64_t id, kv::Request request,
            uint32_t /*timeout_ms*/) override {
    if (request.IsTransaction() && request.restore != 0 && writes_left >= 0) {
      stopped = writes_left == 0;
      if (stopped) return;
      --writes_left;
    }
    open_[id] = Submit(std::move(request));
  }
  std::vector<Completion> Wait(uint64_t until_micros) override {
    if (on_wait) on_wait();
    std::vector<Completion> done;
    while (true) {
      std::erase_if(open_, [&](const auto& call) {
        if (!hosts.answers()->Has(call.second)) return false;
        done.push_back({call.first, hosts.answers()->Of(call.second)});
        return true;
      });
      if (!done.empty() || stopped || NowMicros() >= until_micros) return done;
      hosts.Tick();
    }
  }
  bool stop_requested() override { return stopped; }
  backup::ServerSurvey SurveyServers() override { return survey; }
  void OnPoint(const backup::PointInfo& point) override {
    points.push_back(point);
  }
  void OnNote(const std::string& line) override { lines.push_back(line); }
  void OnWarning(const std::string& line) override { lines.push_back(line); }

  uint64_t Submit(kv::Request request) {
    const auto map = hosts.newest_map();
    const kv::Slot slot =
        request.IsScan() ? request.scan->slot : map->SlotOf(request.key);
    const int leader = hosts.ElectLeader(request.to_group ? request.group
                                                          : map->OwnerOf(slot));
    const int node = request.stale && stale_node ? *stale_node : leader;
    Operation operation{std::move(request)};
    operation.tag = ++tag_;
    hosts.Submit(node, std::move(operation));
    return tag_;
  }
  kv::Result Do(kv::Request request) {
    const uint64_t tag = Submit(std::move(request));
    for (int n = 0; n < 1000 && !hosts.answers()->Has(tag); ++n) hosts.Tick();
    return hosts.answers()->Of(tag);
  }
  kv::BackupAnswer Ask(uint64_t group, const kv::BackupRequest& request) {
    const kv::Result result =
        Do(kv::BackupRequestFor(raft::GroupId(group), request));
    EXPECT_TRUE(result.ok()) << result.message;
    return kv::DecodeBackupAnswer(result.value).value_or(kv::BackupAnswer());
  }

  void SetRedisPrefix(kv::RedisPrefix prefix) {
    Ask(0, kv::AdoptRedisPrefix{prefix});
  }
  kv::RedisPrefix redis_prefix() {
    return Ask(0, kv::AskTraits()).traits.redis_prefix;
  }

  kv::Result Put(std::string key, std::string value, kv::Millis ttl = 0) {
    kv::Step step{kv::Action::kPut, std::move(key), std::move(value)};
    if (ttl != 0) step.options.Set(kv::Option::kTtl, ttl);
    return Do({std::move(step)});
  }
  kv::Result Get(std::string key) {
    return Do({{kv::Action::kGet, std::move(key)}});
  }
  void Delete(std::string key) {
    EXPECT_TRUE(Do({{kv::Action::kDelete, std::move(key)}}).ok());
  }
  void Fill(absl::string_view prefix, int count,
            const std::string& value = "v") {
    for (int n = 0; n < count; ++n) {
      ASSERT_TRUE(Put(absl::StrCat(prefix, n), absl::StrCat(value, n)).ok());
    }
  }
  Keys All() {
    Keys keys;
    for (kv::ScanRequest scan; scan.slot < kv::kSlotCount;) {
      kv::Request request{{kv::Action::kScan}};
      request.scan = std::make_shared<kv::ScanRequest>(scan);
      const kv::Result result = Do(std::move(request));
      if (!result.ok()) return {{"error", result.message}};
      for (const auto& entry : result.page->entries)
        keys[entry.key] = entry.value;
      scan.slot = result.page->next_slot;
      scan.from = result.page->next_from;
    }
    return keys;
  }
  std::string KeyIn(uint64_t group) const {
    for (int n = 0;; ++n) {
      std::string key = absl::StrCat("in", n);
      if (hosts.map().OwnerOf(kv::HashSlotOf(key)).value() == group) return key;
    }
  }
  ReplicaStats StatsOf(uint64_t group) {
    return hosts.Stats(hosts.ElectLeader(raft::GroupId(group)))
        .replicas.at(group);
  }

  uint64_t date = 1'700'000'000'000;
  std::optional<int> stale_node;  // answers all stale reads

 private:
  uint64_t random_ = 1;
  uint64_t tag_ = 0;
  std::map<uint64_t, uint64_t> open_;
};

class BackupHostTest : public ::testing::Test {
 protected:
  using Round = kv::CutRound::Round;

  absl::StatusOr<backup::BackupResult> Create(BackupSite& site) {
    return backup::CreateBackup(&site, &repository_, &scratch_, options_);
  }
  absl::StatusOr<backup::RestoreResult> Restore(
      BackupSite& site, const backup::RestoreOptions& options = {}) {
    return backup::RestoreBackup(&site, &repository_, &scratch_, options);
  }
  void ExpectRestoresTo(const BackupSite::Keys& keys,
                        const backup::RestoreOptions& options = {}) {
    BackupSite target(99, 1);
    const auto restored = Restore(target, options);
    ASSERT_TRUE(restored.ok()) << restored.status();
    EXPECT_EQ(target.All(), keys);
  }
  // Runs `at_point` after each restore point, until it returns false.
  absl::Status Follow(BackupSite& site,
                      const std::function<bool(size_t)>& at_point) {
    size_t seen = site.points.size();
    site.on_wait = [&] {
      if (std::exchange(seen, site.points.size()) != site.points.size()) {
        site.stopped = site.stopped || !at_point(seen);
      }
    };
    absl::Status status =
        backup::FollowBackup(&site, &repository_, &scratch_, options_);
    site.on_wait = nullptr;
    site.stopped = false;
    return status;
  }

  backup::MemoryStorage storage_;
  backup::MemoryStorage scratch_;
  backup::Repository repository_{&storage_, std::nullopt};
  backup::BackupOptions options_{.name = "b", .holder = "the test"};
};

TEST_F(BackupHostTest, RestoresIntoAnotherShapeWithHigherVersions) {
  BackupSite source(1);
  source.Fill("k", 40);
  ASSERT_TRUE(source.Put("short", "s", 30'000).ok());
  ASSERT_TRUE(source.Put("long", "l", 3'600'000).ok());
  const kv::Version old_version = source.Put("k1", "newer").version;
  const auto made = Create(source);
  ASSERT_TRUE(made.ok()) << made.status();
  EXPECT_EQ(made->keys, 42u);
  EXPECT_TRUE(made->point.verified);
  // It leaves only its name behind.
  EXPECT_EQ(source.StatsOf(1).data_model.subscriptions, 0u);
  EXPECT_EQ(source.StatsOf(1).backup.named.at(0).point_unix_ms,
            made->point.unix_ms);

  BackupSite target(2, 1);
  target.date += 600'000;
  const auto restored = Restore(target);
  ASSERT_TRUE(restored.ok()) << restored.status();
  EXPECT_EQ(restored->expired, 1u);
  BackupSite::Keys expected = source.All();
  expected.erase("short");
  EXPECT_EQ(target.All(), expected);
  EXPECT_NEAR(target.Get("long").ttl_ms, 3'000'000, 10'000);
  EXPECT_GT(target.Get("k1").version,
            old_version + (uint64_t{86'000'000} << kv::kVersionCounterBits));
}

// Later manifests decide the version floor, and whether the point is suspect.
TEST_F(BackupHostTest, RestoreSkipsNoFileThatIsUnavailable) {
  BackupSite source(1, 1);
  source.Fill("k", 3);
  options_.keep_feed = true;
  const backup::RestoreOptions first{
      .point = {.number = Create(source).value().point.number},
      .dry_run = true};
  source.Fill("later", 3);
  ASSERT_TRUE(Create(source).ok());

  BackupSite target(2, 1);
  int reads = 0;
  int failing = 0;
  storage_.before = [&](backup::MemoryStorage::Call, const std::string& name) {
    return ++reads == failing ? absl::UnavailableError(name) : absl::OkStatus();
  };
  ASSERT_TRUE(Restore(target, first).ok());
  for (failing = reads; failing > 0; --failing) {
    reads = 0;
    EXPECT_TRUE(absl::IsUnavailable(Restore(target, first).status()))
        << failing;
  }
}

TEST_F(BackupHostTest, IncrementalBackupOutlastsTheRetentionAndAMove) {
  HostOptions options;
  options.feed.keep_ms = 1000;
  BackupSite source(1, 3, options);
  source.Fill("k", 20);
  options_.keep_feed = true;
  ASSERT_TRUE(Create(source).ok());
  source.Delete("k1");
  const std::string moved = source.KeyIn(1);
  ASSERT_TRUE(source.Put(moved, "before").ok());
  ASSERT_TRUE(
      source.hosts
          .Change(kv::StartMove{{kv::HashSlotOf(moved)}, raft::GroupId(2)})
          .ok());
  source.hosts.Tick(200);
  ASSERT_TRUE(source.Put(moved, "after").ok());
  source.hosts.Tick(200);
  const auto second = Create(source);
  ASSERT_TRUE(second.ok()) << second.status();
  EXPECT_TRUE(second->incremental);
  EXPECT_EQ(second->events, 3u);
  ExpectRestoresTo(source.All());
  // What is saved is trimmed.
  source.hosts.Tick(300);
  EXPECT_EQ(source.StatsOf(1).data_model.feed_bytes, 0u);
}

TEST_F(BackupHostTest, FeedBeyondItsBoundEndsTheChainAndNotTheWrites) {
  HostOptions options;
  options.feed.keep_ms = 1000;
  options.feed.backup_bytes = 4096;
  BackupSite source(1, 1, options);
  options_.keep_feed = true;
  ASSERT_TRUE(Create(source).ok());
  source.Fill("k", 20, std::string(500, 'x'));
  source.hosts.Tick(300);
  EXPECT_TRUE(source.StatsOf(0).backup.named.at(0).chain_lost);
  EXPECT_EQ(source.StatsOf(0).data_model.feed_bytes, 0u);

  const auto second = Create(source);
  ASSERT_TRUE(second.ok()) << second.status();
  EXPECT_FALSE(second->incremental);
  EXPECT_THAT(source.lines.back(), HasSubstr("no longer has the events"));
  EXPECT_FALSE(source.StatsOf(0).backup.named.at(0).chain_lost);
  ExpectRestoresTo(source.All());
}

TEST_F(BackupHostTest, DamagedChainIsNotContinued) {
  BackupSite source(1, 1);
  source.Fill("k", 3);
  options_.keep_feed = true;
  ASSERT_TRUE(Create(source).ok());
  const auto whole = storage_.files;
  for (const auto& [name, bytes] : whole) {
    storage_.files = whole;
    storage_.files[name][bytes.size() / 2] ^= 1;
    const auto second = Create(source);
    ASSERT_TRUE(second.ok()) << second.status();
    EXPECT_FALSE(second->incremental) << name;
    EXPECT_TRUE(Restore(source, {.replace = true, .dry_run = true}).ok())
        << name;
  }
}

TEST_F(BackupHostTest, PruneKeepsTheOnlyIntactChain) {
  BackupSite source(1, 1);
  source.Fill("k", 3);
  ASSERT_TRUE(Create(source).ok());
  source.date += 60'000;
  ASSERT_TRUE(Create(source).ok());
  const auto newest =
      repository_.LoadChain(repository_.List()->Points().back());
  storage_.files[newest->base.at(0).name][30] ^= 1;
  const auto pruned =
      backup::Prune(&repository_, {source.WallMillis() + 60'000, 1});
  ASSERT_TRUE(pruned.ok()) << pruned.status();
  EXPECT_TRUE(pruned->chains.empty());
}

TEST_F(BackupHostTest, WrongPrefixLeavesTheSubscriptionAlone) {
  BackupSite source(1, 1);
  options_.keep_feed = true;
  ASSERT_TRUE(Create(source).ok());
  options_.prefix = "typo";
  EXPECT_TRUE(absl::IsFailedPrecondition(Create(source).status()));
  source.Fill("k", 3);
  options_.prefix = "";
  EXPECT_TRUE(Create(source)->incremental);
}

TEST_F(BackupHostTest, UnrelatedClusterIsSavedOnlyOnRequest) {
  BackupSite lost(1, 1);
  lost.Fill("k", 3);
  const uint64_t good = Create(lost).value().point.number;
  BackupSite empty(2, 1);
  ASSERT_THAT(Create(empty).status().message(), HasSubstr("--new-cluster"));
  EXPECT_THAT(Follow(empty, [](size_t) { return false; }).message(),
              HasSubstr("--new-cluster"));
  EXPECT_THAT(empty.StatsOf(0).backup.named.at(0).holder, HasSubstr("refuses"));

  options_.new_cluster = true;
  ASSERT_TRUE(Create(empty).ok());
  EXPECT_THAT(Restore(empty).status().message(),
              HasSubstr(absl::StrCat("before it is --cut ", good)));
  ASSERT_TRUE(Restore(empty, {.point = {.number = good}}).ok());
  EXPECT_EQ(empty.All(), lost.All());
}

TEST_F(BackupHostTest, ACloneDoesNotContinueABackupUnlessItIsToldTo) {
  BackupSite production(1, 1);
  production.Fill("k", 3);
  ASSERT_TRUE(Create(production).ok());
  BackupSite clone(2, 1);
  ASSERT_TRUE(Restore(clone).ok());
  EXPECT_THAT(Create(clone).status().message(), HasSubstr("--new-cluster"));
  ASSERT_TRUE(Create(production).ok());

  options_.new_cluster = true;
  ASSERT_TRUE(Create(clone).ok());
  options_.new_cluster = false;
  EXPECT_TRUE(Create(clone).ok());
  EXPECT_THAT(Create(production).status().message(),
              HasSubstr("--new-cluster"));
}

TEST_F(BackupHostTest, AReplacedClusterStopsDespiteItsOldOption) {
  BackupSite replaced(1, 1);
  BackupSite successor(2, 1);
  successor.date += 60'000;
  options_.new_cluster = true;
  size_t waits = 0;
  replaced.on_wait = [&] {
    if (replaced.points.size() == 1 && successor.points.empty()) {
      EXPECT_TRUE(Create(successor).ok());
    }
    replaced.stopped =
        ++waits > 5000 ||
        (!replaced.lines.empty() &&
         absl::StrContains(replaced.lines.back(), "--new-cluster"));
  };
  ASSERT_TRUE(
      backup::FollowBackup(&replaced, &repository_, &scratch_, options_).ok());
  EXPECT_THAT(replaced.lines, ::testing::Contains(HasSubstr("has taken over")));
  EXPECT_LE(replaced.points.size(), 8u);
  replaced.stopped = false;
  EXPECT_THAT(Follow(replaced, [](size_t) { return false; }).message(),
              HasSubstr("another cluster"));
}

TEST_F(BackupHostTest, AnEmptyClusterTakesNoBackupOverByAccident) {
  BackupSite lost(1, 1);
  ASSERT_TRUE(Create(lost).ok());
  BackupSite empty(2, 1);
  options_.new_cluster = true;  // left in a service's settings
  empty.on_wait = [&] { empty.stopped = empty.NowMicros() > 20'000'000; };
  backup::FollowBackup(&empty, &repository_, &scratch_, options_).IgnoreError();
  EXPECT_TRUE(empty.points.empty());

  options_.new_cluster = false;
  for (auto& [name, bytes] : storage_.files) {
    if (name.ends_with(".manifest")) bytes.clear();
  }
  BackupSite stranger(3, 1);
  EXPECT_THAT(Create(stranger).status().message(), HasSubstr("--new-cluster"));
  EXPECT_TRUE(Create(lost).ok());
}

TEST_F(BackupHostTest, RecoveredClusterContinuesTheBackup) {
  BackupSite lost(1, 1);
  ASSERT_TRUE(Create(lost).ok());
  BackupSite recovered(3, 1);
  recovered.survey.earlier_generations = {lost.hosts.newest_map()->generation};
  EXPECT_TRUE(Create(recovered).ok());
}

TEST_F(BackupHostTest, ARestoreKeepsCertificatesRevoked) {
  BackupSite lost(1, 1);
  const std::vector ids = {std::string(16, 'r')};
  lost.Ask(0, kv::RestoreRevocations{ids});
  ASSERT_TRUE(Create(lost).ok());
  BackupSite restored(2, 1);
  ASSERT_TRUE(Restore(restored).ok());
  EXPECT_EQ(restored.Ask(0, kv::AskTraits()).traits.revocations, ids);
}

TEST_F(BackupHostTest, ARestoreKeepsKeysInTheirRedisDatabases) {
  const std::string of_database = "\xff\x03k";
  BackupSite old(1, 1);
  old.SetRedisPrefix(kv::RedisPrefix::kShort);
  old.Fill("plain", 1);
  old.Fill(of_database, 1);
  ASSERT_TRUE(Create(old).ok());

  BackupSite target(2, 1);
  target.SetRedisPrefix(kv::RedisPrefix::kLong);
  ASSERT_TRUE(Restore(target, {.prefix = "plain"}).ok());
  EXPECT_EQ(target.redis_prefix(), kv::RedisPrefix::kLong);
  target.Fill(redis::StoredKey({.number = 1}, "own"), 1);
  EXPECT_THAT(Restore(target, {.prefix = of_database}).status().message(),
              HasSubstr("another prefix"));
  ASSERT_TRUE(Restore(target, {.replace = true}).ok());
  EXPECT_EQ(target.redis_prefix(), kv::RedisPrefix::kShort);
  EXPECT_EQ(target.All(), old.All());
}

class StandbyHostTest : public BackupHostTest {
 protected:
  StandbyHostTest() { options_.keep_feed = true; }

  // Returns the file with the point's events.
  std::string SavePoint(const std::string& value) {
    EXPECT_TRUE(primary_.Put("k", value).ok());
    primary_.date += 40'000;  // so that a follower need not stop at each point
    const std::string point = Create(primary_).value().point.manifest;
    std::string events;
    for (const auto& [name, bytes] : storage_.files) {
      if (name.ends_with(".events") && name < point) events = name;
    }
    return events;
  }
  backup::StandbyJob Job(BackupSite& site) {
    return {.environment = &site,
            .repository = &repository_,
            .scratch = &scratch_,
            .options = {.replace = true, .patience_ms = 3000}};
  }
  // Until the standby has made a step.
  absl::Status Step(const backup::StandbyJob& job) {
    const size_t seen = standby_.points.size();
    const uint64_t end = standby_.NowMicros() + 10'000'000;
    standby_.on_wait = [&] {
      standby_.stopped =
          standby_.points.size() > seen || standby_.NowMicros() > end;
    };
    const absl::Status status = backup::FollowAsStandby(job);
    standby_.on_wait = nullptr;
    standby_.stopped = false;
    return standby_.points.size() > seen ? absl::OkStatus() : status;
  }
  absl::Status Promote(bool force) {
    backup::StandbyJob job = Job(standby_);
    job.force = force;
    job.at_least = force ? 0 : 1;
    return backup::Promote(job).status();
  }
  absl::Status Demote() { return backup::Demote({&standby_}).status(); }

  BackupSite primary_{1, 1};
  BackupSite standby_{2, 1};
};

TEST_F(StandbyHostTest, FollowsAndOpensTheNewestIntactPoint) {
  SavePoint("first");
  ASSERT_TRUE(Step(Job(standby_)).ok());
  SavePoint("second");
  const uint64_t second = primary_.points.back().number;
  auto late = storage_.files.extract(SavePoint("third"));
  const uint64_t third = primary_.points.back().number;
  ASSERT_TRUE(Step(Job(standby_)).ok());
  EXPECT_EQ(standby_.points.back().number, second);

  storage_.files.insert(std::move(late));
  const std::string corrupt = SavePoint("fourth");
  SavePoint("fifth");
  storage_.files[corrupt].pop_back();
  const std::string intact = absl::StrCat("intact restore point is ", third);
  EXPECT_THAT(Promote(/*force=*/false).message(), HasSubstr(intact));
  EXPECT_FALSE(standby_.Get("k").ok());
  ASSERT_TRUE(Promote(/*force=*/true).ok());
  EXPECT_THAT(standby_.lines.back(), HasSubstr("passed over"));
  EXPECT_EQ(standby_.Get("k").value, "third");
}

TEST_F(StandbyHostTest, HasTheRedisPrefixOfItsKeys) {
  const auto follow = [this](kv::RedisPrefix prefix) {
    primary_.Fill(redis::StoredKey({1, prefix}, "k"), 1);
    SavePoint("v");
    EXPECT_TRUE(Step(Job(standby_)).ok());
    return standby_.redis_prefix();
  };
  constexpr auto kOld = kv::RedisPrefix::kShort;
  constexpr auto kNew = kv::RedisPrefix::kLong;
  // Its points then look like those that 0.6.0 has written.
  primary_.SetRedisPrefix(kOld);
  standby_.SetRedisPrefix(kNew);
  SavePoint("first");
  ASSERT_TRUE(Step(Job(standby_)).ok());
  EXPECT_EQ(standby_.redis_prefix(), kNew);
  EXPECT_EQ(follow(kOld), kOld);
  EXPECT_EQ(follow(kNew), kNew);
  EXPECT_EQ(follow(kOld), kNew) << "a binary key of database 0";
}

TEST_F(StandbyHostTest, APromotionWaitsForALateFile) {
  SavePoint("first");
  ASSERT_TRUE(Step(Job(standby_)).ok());
  auto late = storage_.files.extract(SavePoint("second"));
  standby_.on_wait = [&] {
    if (late && absl::StrContains(standby_.lines.back(), "waiting"))
      storage_.files.insert(std::move(late));
  };
  ASSERT_TRUE(Promote(/*force=*/false).ok());
  EXPECT_EQ(standby_.Get("k").value, "second");
}

TEST_F(StandbyHostTest, FollowsOnAfterAPromotionHasWaitedInVain) {
  SavePoint("first");
  ASSERT_TRUE(Step(Job(standby_)).ok());
  auto late = storage_.files.extract(SavePoint("second"));
  EXPECT_THAT(Promote(/*force=*/false).message(), HasSubstr("is missing"));
  storage_.files.insert(std::move(late));
  ASSERT_TRUE(Step(Job(standby_)).ok());
  EXPECT_EQ(standby_.points.back().number, primary_.points.back().number);
}

TEST_F(StandbyHostTest, AForcedPromotionPassesOverOnlyAnUnreadablePoint) {
  SavePoint("first");
  ASSERT_TRUE(Step(Job(standby_)).ok());
  SavePoint("second");
  const std::string denied = SavePoint("third");
  storage_.before = [&](backup::MemoryStorage::Call, const std::string& name) {
    return name == denied ? absl::PermissionDeniedError("denied")
                          : absl::OkStatus();
  };
  ASSERT_TRUE(Promote(/*force=*/true).ok());
  EXPECT_EQ(standby_.Get("k").value, "second");
}

TEST_F(StandbyHostTest, GoesBackToAnObsoleteBackupOnlyOnRequest) {
  for (int n = 0; n < 3; ++n) SavePoint("obsolete");
  auto obsolete = std::exchange(storage_.files, {});
  SavePoint("current");
  backup::StandbyJob job = Job(standby_);
  ASSERT_TRUE(Step(job).ok());
  const uint64_t current = standby_.points.back().number;
  storage_.files = std::move(obsolete);
  Step(job).IgnoreError();
  EXPECT_EQ(standby_.points.size(), 1u);
  job.discard_after = current;
  EXPECT_TRUE(Step(job).ok());
  EXPECT_EQ(standby_.points.size(), 2u);
}

TEST_F(StandbyHostTest, AnOlderPointRepairsAStepWhoseFileWasLost) {
  SavePoint("first");
  ASSERT_TRUE(Step(Job(standby_)).ok());
  const std::string events = SavePoint("second");
  standby_.writes_left = 0;
  EXPECT_FALSE(backup::FollowAsStandby(Job(standby_)).ok());
  standby_.writes_left = -1;
  standby_.stopped = false;
  ASSERT_FALSE(standby_.hosts.newest_map()->restore.standby.complete());
  storage_.files.erase(events);
  ASSERT_TRUE(Promote(/*force=*/true).ok());
  EXPECT_EQ(standby_.Get("k").value, "first");
}

TEST_F(StandbyHostTest, ALeftoverReplaceDestroysNothing) {
  SavePoint("first");
  ASSERT_TRUE(standby_.Put("own", "key").ok());
  EXPECT_THAT(Step(Job(standby_)).message(), HasSubstr("standby demote"));
  ASSERT_TRUE(Demote().ok());
  const kv::BackupInfo own{"own", "", kv::BackupInfo::Mode::kContinuous};
  standby_.Ask(0, kv::HoldFeed{.info = own, .holder_id = 1, .sequence = 1});
  EXPECT_THAT(Step(Job(standby_)).message(), HasSubstr("backup forget own"));
  ASSERT_TRUE(backup::ForgetBackup(&standby_, "own", 3000).ok());
  ASSERT_TRUE(Step(Job(standby_)).ok());
  ASSERT_TRUE(Promote(/*force=*/true).ok());

  backup::StandbyJob job = Job(standby_);
  const uint64_t promoted_at = standby_.points.back().number;
  SavePoint("later");
  ASSERT_TRUE(Demote().ok());
  EXPECT_THAT(Step(job).message(),
              HasSubstr(absl::StrCat("--discard-after ", promoted_at)));
  job.discard_after = promoted_at;
  EXPECT_TRUE(Step(job).ok());
}

TEST_F(StandbyHostTest, APromotionReadsOnlyTheLastManifests) {
  options_.point_every_ms = 100;
  ASSERT_TRUE(Follow(primary_, [](size_t points) { return points < 40; }).ok());
  ASSERT_TRUE(Step(Job(standby_)).ok());
  SavePoint("last");
  size_t reads = 0;
  storage_.before = [&reads](backup::MemoryStorage::Call, const std::string&) {
    ++reads;
    return absl::OkStatus();
  };
  ASSERT_TRUE(Promote(/*force=*/false).ok());
  EXPECT_EQ(standby_.Get("k").value, "last");
  EXPECT_LT(reads, 30u);
}

TEST_F(BackupHostTest, BaseFromAReplicaThatLacksAKeyIsCopiedAgain) {
  BackupSite source(1, 1);
  source.Fill("k", 10);
  source.stale_node = (source.hosts.ElectLeader(raft::GroupId(0)) + 1) % 5;
  kv::Engine& engine = *source.hosts.engine(*source.stale_node);
  const auto batch = engine.NewBatch();
  std::string key;
  kv::SetDataKey(raft::GroupId(0), kv::SlotFunction::kHash, "k3", &key);
  batch->Delete(key);
  ASSERT_TRUE(engine.Apply(batch.get()).ok());

  const auto made = Create(source);
  ASSERT_TRUE(made.ok()) << made.status();
  EXPECT_THAT(source.lines.back(), HasSubstr("9 keys instead of 10"));
  EXPECT_EQ(source.points.size(), 1u);
  ExpectRestoresTo(source.All());
}

TEST_F(BackupHostTest, CopyYieldsToClientsUntilTheirEventsOutgrowIt) {
  BackupSite site(7, 1);
  site.Fill("k", 12, std::string(20'000, 'v'));
  backup::Cluster cluster(&site, 1000);
  backup::FileSequence files{&repository_};
  backup::ChainWriter writer(&files, "chain", {});
  backup::BaseCopier copier(&cluster, &writer,
                            {.page_keys = 2, .from_leaders = true});
  const auto pauses_after_next_page = [&] {
    for (const uint64_t before = copier.progressed_at();
         copier.progressed_at() == before && !writer.has_base();) {
      site.hosts.Tick();
      EXPECT_TRUE(cluster.Wait(0).ok());
      EXPECT_TRUE(copier.Advance(/*clients_busy=*/true).ok());
    }
    EXPECT_FALSE(writer.has_base());
    return copier.wake_at() != backup::kNever;  // no page is in flight
  };
  EXPECT_TRUE(pauses_after_next_page());
  copier.OnEventsSaved(400'000);  // as much as ten pages
  EXPECT_FALSE(pauses_after_next_page());
  EXPECT_FALSE(pauses_after_next_page());
  EXPECT_TRUE(pauses_after_next_page());
}

TEST_F(BackupHostTest, FollowGivesEachPointAcrossANewBase) {
  BackupSite source(1);
  options_.point_every_ms = 1200;
  options_.verify_every_ms = 2000;
  options_.base_every_ms = 5000;
  ASSERT_TRUE(Follow(source, [&](size_t points) {
                EXPECT_TRUE(source.Put("n", absl::StrCat(points)).ok());
                return points < 8;
              }).ok());
  const auto verified = backup::VerifyBackup(&repository_, &scratch_);
  ASSERT_TRUE(verified.ok());
  EXPECT_TRUE(verified->problems.empty());
  EXPECT_GE(verified->chains, 2u);
  EXPECT_GE(verified->comparisons, 3u);
  ExpectRestoresTo({}, {.point = {.number = source.points[0].number}});
  ExpectRestoresTo({{"n", "2"}},
                   {.point = {.at_unix_ms = source.points[3].unix_ms - 1}});

  const std::string last = repository_.List()->Points().back().ToString();
  storage_.files.erase(last);
  EXPECT_THAT(Restore(source, {.replace = true}).status().message(),
              HasSubstr(last));
}

TEST_F(BackupHostTest, FollowOutlastsItsStorage) {
  BackupSite source(1, 1);
  options_.point_every_ms = 500;
  int failures = 0;
  storage_.before = [&](auto /*call*/, const std::string& /*name*/) {
    return failures-- > 0 ? absl::UnavailableError("away") : absl::OkStatus();
  };
  ASSERT_TRUE(Follow(source, [&](size_t points) {
                source.Fill(absl::StrCat("p", points, "-"), points < 3 ? 2 : 0);
                if (points == 1) failures = 4;
                return points < 3;
              }).ok());
  EXPECT_THAT(source.lines.back(), HasSubstr("away"));
  EXPECT_EQ(repository_.List()->LastManifests().size(), 1u);
  ExpectRestoresTo(source.All());
}

TEST_F(BackupHostTest, FollowReplacesAChainThatHasLostAFile) {
  BackupSite source(1, 1);
  source.Fill("k", 3);
  std::string base;
  ASSERT_TRUE(Follow(source, [&](size_t points) {
                if (points == 1)
                  base = storage_.files.extract(storage_.files.begin()).key();
                return points < 9;  // 80 s
              }).ok());
  EXPECT_EQ(
      backup::ListChains(&repository_, *repository_.List())->at(0).missing_file,
      base);
  ExpectRestoresTo(source.All());
}

TEST_F(BackupHostTest, DateInTheFutureDoesNotHideTheAge) {
  constexpr uint64_t kDayMs = 86'400'000;
  BackupSite source(1, 1);
  const auto age = [&] {
    return kv::BackupAgeSeconds(source.StatsOf(0).backup.named.at(0),
                                source.WallMillis());
  };
  options_.keep_feed = true;
  source.date += kDayMs;
  source.survey.clock_skew_ms = kDayMs;
  ASSERT_TRUE(Create(source).ok());
  EXPECT_THAT(source.lines.at(0), HasSubstr("by 86400 s"));
  source.date -= kDayMs;
  EXPECT_NEAR(age(), 86'400, 10);
  ASSERT_TRUE(Create(source).ok());
  EXPECT_NEAR(age(), 0, 10);

  // The date jumps ahead and back while `follow` runs, which prunes nothing.
  options_.keep_ms = kDayMs / 2;
  options_.base_every_ms = kDayMs / 2;
  ASSERT_TRUE(Follow(source, [&](size_t points) {
                if (points == 3) source.date += kDayMs;
                if (points == 8) source.date -= kDayMs;
                return points < 11;
              }).ok());
  EXPECT_NEAR(age(), 0, 10);
  EXPECT_TRUE(storage_.files.contains(source.points[1].manifest));
}

TEST_F(BackupHostTest, FollowSavesPointsWhileItPrunes) {
  BackupSite source(1, 1);
  const std::string old(
      backup::FolderOf(Create(source).value().point.manifest));
  for (uint32_t part = 0; part < 10 * backup::kMaxBatchFiles; ++part) {
    storage_.files[backup::FileName{old, 1, 1, 1, part,
                                    backup::FileName::Kind::kEvents}
                       .ToString()];
  }
  storage_.before = [&](auto call, const std::string& /*name*/) {
    if (call == backup::MemoryStorage::Call::kDelete)
      source.hosts.clock().Advance(5'000'000);
    return absl::OkStatus();
  };
  options_.point_every_ms = 1000;
  options_.keep_ms = 1;
  ASSERT_TRUE(Follow(source, [&](size_t points) { return points < 9; }).ok());
  for (const auto& file : storage_.files) {
    EXPECT_NE(backup::FolderOf(file.first), old);
  }
  for (size_t n = 2; n < source.points.size(); ++n) {
    EXPECT_LT(source.points[n].unix_ms - source.points[n - 1].unix_ms, 2000u);
  }
}

TEST_F(BackupHostTest, FollowNoticesAnotherHistoryBeforeItsNextPoint) {
  const auto once = [](size_t /*points*/) { return false; };
  // The copy's serial stays below the saved one, or passes it.
  for (const int later_writes : {0, 9}) {
    BackupSite source(1, 1);
    BackupSite copy(1, 1);
    for (BackupSite* site : {&copy, &source}) {
      storage_.files.clear();
      ASSERT_TRUE(Follow(*site, once).ok());
    }
    source.Fill("bad", 3);
    ASSERT_TRUE(Follow(source, once).ok());
    copy.date += 60'000;
    copy.Fill("good", later_writes);
    ASSERT_TRUE(Follow(copy, once).ok());
    EXPECT_THAT(copy.lines, ::testing::Contains(HasSubstr("history")));
    ExpectRestoresTo(copy.All(),
                     {.point = {.number = copy.points.back().number}});
    EXPECT_TRUE(
        backup::VerifyBackup(&repository_, &scratch_)->problems.empty());

    // After a mere restart, the chain continues.
    copy.date += 60'000;
    ASSERT_TRUE(Follow(copy, once).ok());
    EXPECT_TRUE(copy.points.back().verified);
    EXPECT_EQ(repository_.List()->LastManifests().size(), 2u);
  }
}

TEST_F(BackupHostTest, NameIsHeldByOneProgramAtATime) {
  BackupSite source(1, 1);
  kv::HoldFeed other{.info = {.name = "b", .holder = "the other"},
                     .holder_id = 7,
                     .sequence = 1,
                     .lease_ms = 2000,
                     .lifetime_ms = 60'000};
  source.on_wait = [&] {
    ++other.sequence;
    source.Ask(0, other);
  };
  source.Ask(0, other);
  EXPECT_THAT(Create(source).status().message(),
              HasSubstr("held by the other"));
  source.on_wait = nullptr;  // it dies
  EXPECT_TRUE(Create(source).ok());
  EXPECT_TRUE(backup::ForgetBackup(&source, "b", 1000).ok());
  EXPECT_TRUE(source.StatsOf(0).backup.named.empty());
  EXPECT_TRUE(absl::IsNotFound(backup::ForgetBackup(&source, "b", 1000)));
}

TEST_F(BackupHostTest, PauseHoldsWritesServesReadsAndEndsByItself) {
  BackupSite site(1);
  site.hosts.HoldTimers(true);
  const std::string key = site.KeyIn(1);
  ASSERT_EQ(site.Ask(1, kv::CutRound{Round::kPause, 5, 100}).rejection, "");
  const uint64_t write = site.Submit({{kv::Action::kPut, key, "v"}});
  EXPECT_FALSE(site.Get(key).found);
  site.hosts.Tick(3);
  EXPECT_FALSE(site.hosts.answers()->Has(write));
  site.hosts.HoldTimers(false);
  site.hosts.Tick(3);
  EXPECT_TRUE(site.hosts.answers()->Has(write));
  EXPECT_NE(site.Ask(1, kv::CutRound{Round::kRead, 5}).rejection, "");
  EXPECT_EQ(site.StatsOf(1).backup.broken_pauses, 1u);
  EXPECT_GT(site.Ask(1, kv::CutRound{Round::kPause, 6, 100}).retry_after_ms,
            0u);
}

TEST(BackgroundScanTest, ACountMakesOneStepInEachTickWhileClientsAreBusy) {
  BackupSite site(77, /*groups=*/1);
  site.Fill("k", 8, std::string(600'000, 'v'));  // two in each small step
  const raft::GroupId group(0);
  const int leader = site.hosts.ElectLeader(group);
  bool done = false;
  site.hosts.SetArrivalHook([&](const NodeMessage& message) {
    if (message.kind != NodeMessage::Kind::kBackup) return true;
    done = DecodeChecksumMessage(message.payload)->reply->state ==
           kv::ReplicaChecksum::State::kDone;
    return true;
  });
  for (const bool clients_busy : {false, true}) {
    const kv::CutRound round{.round = kv::CutRound::Round::kAlone,
                             .id = site.Random(),
                             .checksum = {{.all_replicas = true}}};
    const ChecksumMessage question{site.Ask(0, round).cut->counted_at,
                                   clients_busy};
    site.hosts.Tick(10);
    const auto is_done = [&] {
      site.hosts.host((leader + 1) % 5)
          ->OnNodeMessage(site.hosts.map().nodes[leader].id,
                          {NodeMessage::Kind::kBackup,
                           EncodeChecksumMessage(group, question)});
      site.hosts.Settle();
      return done;
    };
    ASSERT_FALSE(is_done()) << "the first question starts it";
    int ticks = 0;
    for (; !is_done() && ticks < 100; ++ticks) site.hosts.Tick();
    EXPECT_EQ(ticks, clients_busy ? 3 : 0);
  }
}

TEST(PauseBudgetTest, KeepsPausesToTheirShare) {
  constexpr uint64_t kHour = 3600'000'000'000;
  constexpr uint64_t kLongest = uint64_t{kv::kMaxPauseMs} * 1'000'000;
  PauseBudget budget;
  uint64_t paused = 0;
  for (uint64_t now = 1; now < kHour; now += budget.NanosToWait(now)) {
    budget.Spend(now, kLongest);
    paused += kLongest;
    ASSERT_GE(budget.NanosToWait(now), PauseBudget::kIntervalNanos);
  }
  EXPECT_GE(paused, kHour / 200);
  EXPECT_LE(paused, kHour / 200 + PauseBudget::kCreditNanos + kLongest);
}

TEST(PauseBudgetTest, OnlyABurstOfShortPausesNeedsNoInterval) {
  constexpr uint64_t kPause = 2'000'000;
  PauseBudget budget;
  uint64_t now = 1;
  for (; budget.NanosToWait(now) == 0; now += kPause) budget.Spend(now, kPause);
  EXPECT_NEAR(now, PauseBudget::kBurstNanos, 2 * kPause);
  EXPECT_EQ(budget.NanosToWait(now), PauseBudget::kIntervalNanos - kPause);
}

class InterruptedRestoreTest : public BackupHostTest {
 protected:
  // Stops a restore of "a/" when it has written some keys.
  void SetUp() override {
    source_.Fill("a/", 30);
    ASSERT_TRUE(Create(source_).ok());
    ASSERT_TRUE(target_.Put("b", "mine").ok());
    target_.on_wait = [this] {
      const auto& running = target_.hosts.newest_map()->restore.running;
      target_.stopped = running && running->next_slot > 1000;
    };
    const absl::Status status = Restore(target_, restore_).status();
    ASSERT_TRUE(absl::IsCancelled(status)) << status;
    EXPECT_THAT(status.message(), HasSubstr("stay closed"));
    target_.on_wait = nullptr;
    target_.stopped = false;
  }

  BackupSite source_{1, 1};
  BackupSite target_{2};
  backup::RestoreOptions restore_{.prefix = "a/", .progress_every_ms = 0};
};

TEST_F(InterruptedRestoreTest, ClosesOnlyItsPrefixAndGoesOn) {
  EXPECT_THAT(target_.Get("a/1").message, HasSubstr("being restored"));
  EXPECT_EQ(target_.Put("a/x", "").code, kv::Code::kUnavailable);
  EXPECT_TRUE(target_.All().contains("error"));
  EXPECT_EQ(
      target_
          .Do(*kv::TransactionRequest({{{kv::Comparison::Kind::kAbsent, "a/1"}},
                                       {{{{kv::Action::kPut, "b", "x"}}, {}}}}))
          .code,
      kv::Code::kUnavailable);
  EXPECT_EQ(target_.Get("b").value, "mine");
  EXPECT_THAT(Restore(target_, {.prefix = "c"}).status().message(),
              HasSubstr("another restore is in progress"));

  // A newer point does not change which one the same command restores.
  BackupSite::Keys expected = source_.All();
  expected["b"] = "mine";
  source_.Delete("a/1");
  ASSERT_TRUE(Create(source_).ok());
  const auto restored = Restore(target_, restore_);
  ASSERT_TRUE(restored.ok()) << restored.status();
  EXPECT_TRUE(restored->resumed);
  EXPECT_EQ(target_.All(), expected);
}

TEST_F(InterruptedRestoreTest, AbandonDeletesWhatItWrote) {
  const auto abandoned = backup::AbandonRestore(&target_, 1000);
  ASSERT_TRUE(abandoned.ok()) << abandoned.status();
  EXPECT_GT(abandoned->deleted, 0u);
  EXPECT_EQ(target_.All(), (BackupSite::Keys{{"b", "mine"}}));
  EXPECT_TRUE(
      absl::IsNotFound(backup::AbandonRestore(&target_, 1000).status()));
}

// A collection whose root and pages all end with `mark`.
void PutCollection(BackupSite& site, const std::string& key, uint64_t id,
                   char mark, uint64_t pages) {
  kv::Transaction write;
  std::vector<kv::Step>& steps = write.branches[kv::kThen];
  steps.push_back(
      {kv::Action::kPut, key,
       kv::EncodeFields(kv::RootHeader{.id = id, .size = pages}) + mark});
  steps[0].options.Set(kv::Option::kHash);
  for (uint64_t page = 1; page <= pages; ++page) {
    steps.push_back({kv::Action::kPut, kv::PageKey(key, id, page), {mark}});
  }
  const kv::Result result =
      site.Do(*kv::TransactionRequest(write, kv::Extend()));
  ASSERT_TRUE(result.ok()) << result.message;
}

// The marks of its root and its pages.
std::string ReadCollection(BackupSite& site, const std::string& key) {
  const auto get = [&site](std::string name) {
    kv::Request request{{kv::Action::kGet, std::move(name)}};
    request.extension = kv::Extend();
    const kv::Result result = site.Do(std::move(request));
    EXPECT_TRUE(result.ok()) << result.message;
    return result.value;
  };
  const std::string root = get(key);
  if (root.empty()) return "";
  const kv::RootHeader header = kv::ReadRootHeader(root).value();
  std::string marks(1, root.back());
  for (uint64_t page = 1; page <= header.size; ++page) {
    marks += get(kv::PageKey(key, header.id, page));
  }
  return marks;
}

TEST_F(BackupHostTest, AnAbandonedRestoreLeavesEachCollectionWhole) {
  using ::testing::AnyOf;
  BackupSite site(1, 1);
  site.hosts.Tick(20);
  PutCollection(site, "changed", 10, 'b', 3);
  ASSERT_TRUE(Create(site).ok());
  // Each restore gets one more write through than the one before.
  for (int writes = 0;; ++writes) {
    PutCollection(site, "changed", 10, 'p', 2);
    PutCollection(site, "added", 12, 'p', 2);
    site.writes_left = writes;
    const auto restored = Restore(site, {.replace = true, .batch_bytes = 1});
    site.writes_left = -1;
    site.stopped = false;
    if (restored.ok()) {
      EXPECT_EQ(restored->deleted, 1u);
      break;
    }
    ASSERT_TRUE(backup::AbandonRestore(&site, 1000).ok());
    EXPECT_THAT(ReadCollection(site, "changed"), AnyOf("ppp", "bbbb"))
        << writes;
    EXPECT_THAT(ReadCollection(site, "added"), AnyOf("ppp", "")) << writes;
    site.hosts.Tick(100);  // the unused pages are collected
    ASSERT_LT(writes, 100) << restored.status();
  }
  EXPECT_EQ(ReadCollection(site, "changed"), "bbbb");
  EXPECT_EQ(ReadCollection(site, "added"), "");
}

TEST_F(BackupHostTest, NewestPointDoesNotResumeTheRestoreOfAnother) {
  BackupSite site(1, 1);
  const backup::RestoreOptions wrong{
      .point = {.number = Create(site).value().point.number}};
  ASSERT_TRUE(Create(site).ok());
  site.on_wait = [&] {
    site.stopped = site.hosts.newest_map()->restore.running.has_value();
  };
  ASSERT_TRUE(absl::IsCancelled(Restore(site, wrong).status()));
  site.on_wait = nullptr;
  site.stopped = false;
  EXPECT_THAT(Restore(site).status().message(), HasSubstr("another restore"));
  EXPECT_TRUE(Restore(site, wrong).value().resumed);
}

TEST_F(BackupHostTest, NoPointIsSavedDuringARestore) {
  BackupSite site(1, 1);
  options_.keep_feed = true;
  options_.patience_ms = 3000;
  ASSERT_TRUE(Create(site).ok());
  site.Ask(0, kv::ChangeRestore{.restore = {.id = 1, .prefix = "a/"}});
  EXPECT_THAT(Create(site).status().message(), HasSubstr("keys are closed"));
  EXPECT_EQ(repository_.List()->Points().size(), 1u);
  ASSERT_TRUE(backup::AbandonRestore(&site, 1000).ok());
  EXPECT_TRUE(Create(site).value().incremental);
}

TEST_F(BackupHostTest, RestoresBesideAndInPlace) {
  BackupSite site(1);
  site.Fill("a/", 5);
  site.Fill("b/", 1);
  ASSERT_TRUE(Create(site).ok());
  BackupSite::Keys expected = site.All();
  site.Delete("a/1");
  site.Fill("a/new", 3);
  expected["b/0"] = "later";
  const kv::Version latest = site.Put("b/0", "later").version;

  EXPECT_THAT(Restore(site, {.prefix = "a/"}).status().message(),
              HasSubstr("--replace"));
  EXPECT_THAT(Restore(site, {.prefix = "a/", .as = std::string(256, 'q')})
                  .status()
                  .message(),
              HasSubstr("257 bytes"));
  EXPECT_EQ(
      Restore(site, {.prefix = "a/", .replace = true, .dry_run = true})->keys,
      5u);
  EXPECT_FALSE(site.Get("a/1").found);
  EXPECT_EQ(Restore(site, {.prefix = "a/", .replace = true})->deleted, 3u);
  EXPECT_EQ(site.All(), expected);
  EXPECT_GT(site.Get("a/0").version, latest);
  ASSERT_TRUE(Restore(site, {.prefix = "b/", .as = "old/"}).ok());
  EXPECT_EQ(site.Get("old/0").value, "v0");
}

TEST_F(BackupHostTest, PrefixThatMatchesNothingIsReported) {
  BackupSite site(1, 1);
  site.Fill("orders/", 2);
  ASSERT_TRUE(Create(site).ok());
  EXPECT_THAT(
      Restore(site, {.prefix = "order/", .as = "orders/", .replace = true})
          .status()
          .message(),
      HasSubstr("would only delete"));
  EXPECT_TRUE(Restore(site, {.prefix = "order/", .replace = true}).ok());
  EXPECT_THAT(site.lines.back(), HasSubstr("no keys with the prefix"));
  storage_.files.clear();
  options_.prefix = "orders/*";
  EXPECT_TRUE(Create(site).ok());
  EXPECT_THAT(site.lines.back(), HasSubstr("no wildcards"));
}

TEST_F(BackupHostTest, DeletesMoreThanATransactionMayTouch) {
  BackupSite site(1, 1);
  site.Fill("k", 1);
  ASSERT_TRUE(Create(site).ok());
  const BackupSite::Keys expected = site.All();
  site.Fill("k", 70, std::string(1'000'000, 'x'));
  const auto restored = Restore(site, {.replace = true});
  ASSERT_TRUE(restored.ok()) << restored.status();
  EXPECT_EQ(site.All(), expected);
}

TEST_F(BackupHostTest, DamagedBackupWritesNothing) {
  BackupSite source(1, 1);
  source.Fill("k", 5);
  ASSERT_TRUE(Create(source).ok());
  BackupSite target(2, 1);
  for (auto& [name, bytes] : storage_.files) {
    bytes[bytes.size() / 2] ^= 1;
    const absl::Status status = Restore(target).status();
    EXPECT_THAT(status.message(), HasSubstr(name));
    bytes[bytes.size() / 2] ^= 1;
  }
  EXPECT_EQ(target.hosts.newest_map()->restore.begun, 0u);
}

TEST_F(BackupHostTest, ClusterThatAwaitsARestoreServesNothingBeforeIt) {
  BackupSite source(1, 1);
  source.Fill("k", 5);
  ASSERT_TRUE(Create(source).ok());
  HostOptions options;
  options.await_restore = true;
  BackupSite target(2, 3, options);
  EXPECT_THAT(target.Get("k1").message, HasSubstr("waiting to be restored"));
  EXPECT_TRUE(
      absl::IsFailedPrecondition(Restore(target, {.prefix = "typo"}).status()));
  ASSERT_TRUE(Restore(target).ok());
  EXPECT_EQ(target.All(), source.All());
}

TEST_F(BackupHostTest, PartialBackupsOpenAWaitingClusterOnlyOnRequest) {
  BackupSite source(1, 1);
  HostOptions options;
  options.await_restore = true;
  BackupSite target(2, 1, options);
  for (const bool last : {false, true}) {
    options_.prefix = last ? "orders/" : "users/";
    source.Fill(options_.prefix, 2);
    storage_.files.clear();
    ASSERT_TRUE(Create(source).ok());
    EXPECT_THAT(Restore(target).status().message(), HasSubstr("--keep-closed"));
    EXPECT_THAT(target.Get("users/1").message,
                HasSubstr("waiting to be restored"));
    ASSERT_EQ(Restore(target, {.keep_closed = !last, .open = last}).status(),
              absl::OkStatus());
  }
  EXPECT_EQ(target.All(), source.All());
  EXPECT_THAT(Restore(target, {.keep_closed = true}).status().message(),
              HasSubstr("open already"));
}

TEST_F(BackupHostTest, ReplicaThatMissesTheClosingMapServesNothing) {
  BackupSite site(1);
  const std::string key = site.KeyIn(1);
  const uint64_t epoch = site.hosts.newest_map()->epoch;
  // An epoch that does not exist would close the group for good.
  EXPECT_EQ(site.Do(kv::BackupRequestFor(raft::GroupId(1),
                                         kv::RaiseFloor{0, epoch + 1}))
                .code,
            kv::Code::kUnavailable);
  EXPECT_TRUE(site.Get(key).ok());
  // The entry itself, as a leader with a newer map would have made it.
  kv::Request entry{{kv::Action::kControl, "",
                     kv::EncodeControl(kv::RaiseFloor{0, epoch + 1})}};
  entry.to_group = true;
  entry.group = raft::GroupId(1);
  site.Submit(std::move(entry));
  site.hosts.Tick(2);
  EXPECT_THAT(site.Get(key).message, HasSubstr("not yet learned of a restore"));
  ASSERT_TRUE(site.hosts.Change(kv::SetBalancing{kv::Balancing::kPaused}).ok());
  site.hosts.Tick(2);
  EXPECT_TRUE(site.Get(key).ok());
}

// A large transaction, of which two pieces are prepared.
class PiecesTest : public BackupHostTest {
 protected:
  using enum kv::Extension::Reserve;

  void SetUp() override {
    site.hosts.Tick(20);
    for (const char* key : {"page", "root"}) {
      const kv::Transaction put{{}, {{{{kv::Action::kPut, key, "new"}}}}};
      ASSERT_TRUE(Succeeds(Next(kPiece, put)));
    }
  }
  kv::Request Next(kv::Extension::Reserve reserve,
                   const kv::Transaction& transaction = {
                       {{kv::Comparison::Kind::kPresent, "page"}}}) {
    kv::Request request = *kv::TransactionRequest(
        transaction,
        kv::Extend({.reserve = reserve, .holder = 7, .pieces = pieces++}));
    request.key = "page";
    return request;
  }
  bool Succeeds(kv::Request request) {
    const kv::Result result = site.Do(std::move(request));
    EXPECT_TRUE(result.ok()) << result.message;
    return result.ok() && result.transaction->succeeded;
  }

  BackupSite site{1, 1};
  uint64_t pieces = 0;
};

TEST_F(PiecesTest, AFalseComparisonFailsItsPiece) {
  EXPECT_FALSE(
      Succeeds(Next(kPiece, {{{kv::Comparison::Kind::kPresent, "missing"}},
                             {{{{kv::Action::kPut, "third", "new"}}}}})));
}

TEST_F(PiecesTest, ANewLeaderCommitsNone) {
  site.hosts.Crash(site.hosts.ElectLeader(testing::kGroup));
  EXPECT_FALSE(Succeeds(Next(kCommitPieces)));
  EXPECT_FALSE(site.Get("page").found);
}

TEST_F(PiecesTest, NoCutAndNoDirectReadFallsBetweenPieces) {
  // The logs stall at the first entry after the decision.
  std::optional<raft::Index> decision;
  site.hosts.SetSendHook([&](int, int, const GroupMessage& sent) {
    const auto* append = std::get_if<raft::AppendEntries>(&sent.message);
    if (append == nullptr || append->entries.empty()) return;
    if (!decision) decision = append->entries.back().index;
    for (int node = 0; node < site.hosts.size(); ++node) {
      site.hosts.StallLog(node, append->entries.back().index > *decision);
    }
  });
  site.Submit(Next(kCommitPieces));
  Host* const leader = site.hosts.host(site.hosts.ElectLeader(testing::kGroup));
  EXPECT_FALSE(leader->ReadReplica({{"page"}, {"root"}}, /*may_wait=*/true));
  EXPECT_THAT(site.Ask(0, kv::CutRound{Round::kAlone, 5}).rejection,
              HasSubstr("finishing a large transaction"));

  site.hosts.SetSendHook(nullptr);
  for (int node = 0; node < site.hosts.size(); ++node) {
    site.hosts.StallLog(node, false);
  }
  site.hosts.Tick(5);
  EXPECT_TRUE(leader->ReadReplica({{"page"}, {"root"}}, /*may_wait=*/true));
  EXPECT_EQ(site.Ask(0, kv::CutRound{Round::kAlone, 6}).rejection, "");
  EXPECT_EQ(site.All(), (BackupSite::Keys{{"page", "new"}, {"root", "new"}}));
}

}  // namespace
}  // namespace kv739::server

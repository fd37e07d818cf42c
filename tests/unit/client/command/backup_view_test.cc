// Backups and closed keys in the status, from what the servers report.
#include "client/admin/report/backup_view.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>

#include "absl/strings/str_cat.h"
#include "client/admin/report/status_json.h"
#include "client/command/report/status_view.h"
#include "kv/request/backup_status.h"

namespace kv739::command {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::Not;

// Two healthy groups on three servers. Server 0 leads both.
class BackupViewTest : public ::testing::Test {
 protected:
  static constexpr uint64_t kNow = 1'800'000'000;

  BackupViewTest() {
    v1::GetMapResponse& map = answers_.map.emplace();
    map.add_groups();
    map.add_groups()->set_id(1);
    for (uint64_t node = 1; node <= 3; ++node) {
      admin::ServerAnswer& server = answers_.servers.emplace_back();
      server.address = absl::StrCat("db", node, ":1");
      server.response.set_node(node);
      server.response.set_healthy(true);
      v1::Node* const mapped = map.add_nodes();
      mapped->set_id(node);
      mapped->set_address(server.address);
      for (v1::Group& group : *map.mutable_groups()) {
        group.add_members(node);
        v1::ReplicaStatus* const replica = server.response.add_replicas();
        replica->set_group(group.id());
        replica->set_leader(1);
        if (node == 1) {
          replica->set_role(v1::LEADER);
          continue;
        }
        v1::PeerStatus* const peer =
            Replica(0, static_cast<int>(group.id()))->add_peers();
        peer->set_node(node);
        peer->set_active(true);
      }
    }
  }

  v1::ReplicaStatus* Replica(size_t server, int group) {
    return answers_.servers[server].response.mutable_replicas(group);
  }
  static v1::BackupStatus* Add(v1::ReplicaStatus* replica,
                               const std::string& name,
                               v1::BackupStatus::Mode mode, uint32_t age_s) {
    v1::BackupStatus* const backup = replica->add_backups();
    backup->set_name(name);
    backup->set_mode(mode);
    backup->set_point_unix_ms((kNow - age_s) * 1000);
    backup->set_age_seconds(age_s);
    return backup;
  }
  admin::ClusterView View() const { return admin::BuildView(answers_, {}); }
  std::string Text() const { return StatusText(View(), /*use_color=*/false); }

  admin::ClusterAnswers answers_;
};

TEST_F(BackupViewTest, AClusterWithoutBackupsShowsNothingOfThem) {
  EXPECT_EQ(View().verdict, admin::Verdict::kOk) << Text();
  EXPECT_THAT(Text(), Not(HasSubstr("BACKUP")));
  EXPECT_FALSE(admin::StatusJson(View()).contains("backups"));
  EXPECT_FALSE(admin::StatusJson(View()).contains("closed"));
}

TEST_F(BackupViewTest, TheNewestPointOfAnyLeaderCounts) {
  constexpr auto kContinuous = v1::BackupStatus::CONTINUOUS;
  Add(Replica(0, 0), "main", kContinuous, 5000)->set_chain_lost(true);
  Add(Replica(0, 1), "main", kContinuous, 8);
  Add(Replica(1, 1), "forgotten", kContinuous, 5000);
  ASSERT_EQ(View().backups.size(), 1u);
  EXPECT_EQ(View().backups[0].age_seconds, 8);
  EXPECT_EQ(View().verdict, admin::Verdict::kOk) << Text();

  Replica(0, 0)->clear_backups();
  Add(Replica(0, 0), "main", kContinuous, 8)->set_chain_lost(true);
  EXPECT_THAT(View().problems, ElementsAre("backup main has lost its chain"));
  EXPECT_THAT(Text(), HasSubstr("`kv739 backup forget main`"));

  Replica(0, 0)->clear_backups();
  Add(Replica(0, 0), "main", kContinuous, 8)->set_holder(kv::kBackupRefuses);
  EXPECT_THAT(View().problems, ElementsAre(HasSubstr("of another cluster")));
}

TEST_F(BackupViewTest, ALateBackupSaysWhy) {
  Add(Replica(0, 0), "main", v1::BackupStatus::CONTINUOUS, 1200)
      ->set_delay(kv::kDelayOfPauses);
  EXPECT_THAT(
      View().problems,
      ElementsAre("backup main is 20 min behind (pause budget exhausted)"));
}

TEST_F(BackupViewTest, AStandbyIsHealthyUntilItIsFifteenMinutesBehind) {
  v1::ClosedKeys* const closed = answers_.map->mutable_closed();
  closed->mutable_restore()->set_source("s3://west/main");
  v1::StandbyStatus* const standby = closed->mutable_standby();
  standby->set_point(812);
  standby->set_age_seconds(7);
  EXPECT_EQ(View().verdict, admin::Verdict::kOk) << Text();
  EXPECT_THAT(Text(),
              HasSubstr("standby of s3://west/main: point 812, 7 s old\n"));
  EXPECT_EQ(admin::StatusJson(View())["closed"]["standby"]["point"], 812);

  standby->set_age_seconds(900);
  standby->set_delay(kv::kDelayOfBackup);
  EXPECT_THAT(
      View().problems,
      ElementsAre("the standby is 15 min behind (no new restore point)"));
  standby->set_point(0);
  EXPECT_THAT(View().problems, ElementsAre(HasSubstr("being rebuilt")));
  standby->set_promoting(true);
  EXPECT_THAT(View().problems, ElementsAre(HasSubstr("promotion")));
}

TEST_F(BackupViewTest, BackupsAreListedWithoutALeader) {
  Add(Replica(1, 0), "main", v1::BackupStatus::ONCE, 60);
  Replica(1, 0)->set_applied(1);
  answers_.servers[0].status = absl::UnavailableError("down");
  answers_.servers[0].response.Clear();
  EXPECT_EQ(View().backups.size(), 1u);
}

TEST_F(BackupViewTest, OnlyAContinuousBackupMakesTheClusterDegraded) {
  v1::ReplicaStatus* const leader = Replica(0, 0);
  Add(leader, "once", v1::BackupStatus::ONCE, 900'000);
  Add(leader, "weekly", v1::BackupStatus::INCREMENTAL, 900'000)
      ->set_chain_lost(true);
  Add(leader, "almost", v1::BackupStatus::CONTINUOUS, 899);
  EXPECT_EQ(View().verdict, admin::Verdict::kOk) << Text();
  Add(leader, "late", v1::BackupStatus::CONTINUOUS, 900);
  Add(leader, "new", v1::BackupStatus::CONTINUOUS, 7200)->clear_point_unix_ms();
  EXPECT_THAT(View().problems,
              ElementsAre("backup late is 15 min behind",
                          "backup new has no restore point after 2 h"));
}

TEST_F(BackupViewTest, TheTextShowsTheNewestFewOfTheSingleBackups) {
  for (uint32_t day = 1; day <= 60; ++day) {
    Add(Replica(0, 0), absl::StrCat("day-", day, "."), v1::BackupStatus::ONCE,
        day * 86'400);
  }
  Add(Replica(0, 0), "weekly", v1::BackupStatus::INCREMENTAL, 99 * 86'400)
      ->set_prefix("a\x1b/");
  const std::string text = Text();
  for (const char* shown :
       {"weekly", "a\\x1b/*", "99 d", "day-3.", "57 more backups not shown"}) {
    EXPECT_THAT(text, HasSubstr(shown));
  }
  EXPECT_THAT(text, Not(HasSubstr("day-4.")));
  EXPECT_EQ(admin::StatusJson(View())["backups"].size(), 61u);
}

TEST_F(BackupViewTest, LostSlotsDegradeTheClusterButDoNotDelayARestore) {
  v1::ClosedKeys* const closed = answers_.map->mutable_closed();
  closed->add_lost_slots(7);
  closed->add_lost_slots(9);
  EXPECT_EQ(View().verdict, admin::Verdict::kDegraded);
  EXPECT_TRUE(View().Settled());
  EXPECT_THAT(Text(), HasSubstr("the keys of 2 slots were lost"));
  EXPECT_THAT(Text(), HasSubstr("--slots lost"));
  EXPECT_EQ(admin::StatusJson(View())["closed"]["lost_slots"].dump(), "[7,9]");

  closed->mutable_restore()->set_source("/b\n");
  closed->mutable_restore()->add_slots(7);
  closed->mutable_restore()->set_point(3);
  EXPECT_THAT(Text(), HasSubstr("restoring all keys in 1 slot from restore "
                                "point 3 of /b\\n\n"));
}

}  // namespace
}  // namespace kv739::command

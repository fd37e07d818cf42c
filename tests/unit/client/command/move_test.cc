// move, and what status says of moves, against servers in this process.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <memory>
#include <nlohmann/json.hpp>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "client/admin/report/move_view.h"
#include "client/command/report/wait_view.h"
#include "tests/support/fake_kv_server.h"
#include "tests/unit/client/command/fake_cluster.h"
#include "tests/unit/client/command/harness.h"

namespace kv739::command {
namespace {

using nlohmann::json;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::SizeIs;

TEST(MoveViewTest, SlotsAreNumbersAndRanges) {
  EXPECT_THAT(*admin::ParseSlots("17"), ElementsAre(17));
  EXPECT_THAT(*admin::ParseSlots("3-5,4,0"), ElementsAre(0, 3, 4, 5));
  EXPECT_THAT(*admin::ParseSlots("0-4095"), SizeIs(4096));
  for (const char* wrong : {"", "x", "1,", "1-", "-1", "1-2-3", "1 2", "5-3"}) {
    EXPECT_THAT(admin::ParseSlots(wrong).status().message(),
                HasSubstr("invalid slots: "))
        << wrong;
  }
  EXPECT_EQ(admin::ParseSlots("0,5000").status().message(),
            "no such slot: 5000; slots are numbered 0 to 4095");
}

TEST(MoveViewTest, SaysHowFastAMoveIsAndWhyItIsNot) {
  MoveView move;
  move.id = 12;
  move.to = 3;
  move.slots.resize(64);
  EXPECT_EQ(MoveText(move), "move 12: 64 slots, group 0 -> 3, queued");
  move.begun = true;
  move.bytes = 6 << 20;
  std::vector<MoveView> later = {move};
  later[0].bytes = 18 << 20;
  AddRates({move}, 0.5, &later);
  EXPECT_EQ(MoveText(later[0]),
            "move 12: 64 slots, group 0 -> 3, 18.0 MiB, 24.0 MiB/s");
  EXPECT_EQ(MoveJson(later[0])["seconds_left"], nullptr);
  later[0].left_bytes = 54 << 20;
  EXPECT_EQ(MoveText(later[0]),
            "move 12: 64 slots, group 0 -> 3, 18.0 MiB (25 %), 24.0 MiB/s, 3s "
            "left");
  EXPECT_EQ(MoveJson(later[0])["done"], 0.25);
  EXPECT_EQ(MoveJson(later[0])["seconds_left"], 2.25);
  later[0].left_bytes = 0;
  MoveView chasing = later[0];
  chasing.changes = true;
  EXPECT_EQ(MoveText(chasing),
            "move 12: 64 slots, group 0 -> 3, 18.0 MiB, catching up on new "
            "writes, 24.0 MiB/s");
  EXPECT_EQ(MoveJson(chasing)["done"], nullptr);
  later[0].stalled_seconds = 42.7;
  later[0].problem = "group 0 has no leader";
  EXPECT_EQ(MoveText(later[0]),
            "move 12: 64 slots, group 0 -> 3, 18.0 MiB, stalled for 42s: "
            "group 0 has no leader");
}

class MoveTest : public ::testing::Test {
 protected:
  MoveTest() {
    kv::ClusterMap map = cluster_.map();
    map.feature_level = kv::kFeatureLevel;
    cluster_.SetMap(std::move(map));
  }
  Ran Kv739(std::vector<std::string> words) {
    words.insert(words.begin(), {"-c", cluster_.config_file()});
    return RunCommand(words);
  }
  json Json(std::vector<std::string> words, int exit) {
    words.push_back("--json");
    const Ran ran = Kv739(words);
    EXPECT_EQ(ran.exit, exit) << ran.out << ran.err;
    return json::parse(ran.out);
  }
  // One of the groups 0 and 1.
  uint64_t OwnerOf(kv::Slot slot) {
    return cluster_.map().OwnerOf(slot).value();
  }

  testing::FakeCluster cluster_{10};
};

TEST_F(MoveTest, WaitsAndSaysWhatBecameOfEachMove) {
  const uint64_t from = OwnerOf(0);
  const uint64_t to = 1 - from;
  std::string slots;
  int chosen = 0;
  for (kv::Slot slot = 0; chosen < 200; ++slot) {
    if (OwnerOf(slot) != from) continue;
    absl::StrAppend(&slots, chosen++ == 0 ? "" : ",", slot);
  }
  const Ran ran = Kv739({"move", slots, absl::StrCat(to)});
  EXPECT_EQ(ran.exit, kOk) << ran.err;
  EXPECT_EQ(
      ran.err,
      absl::StrCat("move 1: 128 slots moved, group ", from, " -> ", to,
                   "\nmove 2: 72 slots moved, group ", from, " -> ", to, "\n"));
  EXPECT_EQ(OwnerOf(0), to);
  const Ran again = Kv739({"move", slots, absl::StrCat(to)});
  EXPECT_EQ(again.exit, kOk);
  EXPECT_EQ(again.err,
            absl::StrCat("group ", to, " already has these slots\n"));
  EXPECT_THAT(Json({"move", "0", absl::StrCat(to)}, kOk)["moves"], IsEmpty());
  const json back = Json({"move", "0", absl::StrCat(from)}, kOk);
  EXPECT_EQ(back["moves"][0]["state"], "moved");
  EXPECT_EQ(back["moves"][0]["slots"], json::array({0}));
}

TEST_F(MoveTest, GoesOnWithoutAWaiterAndCanBeCancelled) {
  cluster_.SetMapsUntilMoved(-1);
  const uint64_t from = OwnerOf(7);
  const std::string to = absl::StrCat(1 - from);
  const json begun = Json({"move", "7", to, "--no-wait"}, kOk);
  EXPECT_EQ(begun["moves"][0]["state"], "open");
  kv::Slot other = 8;
  while (OwnerOf(other) != from) ++other;
  Ran ran = Kv739({"--timeout", "300", "move", absl::StrCat(other), to});
  EXPECT_EQ(ran.exit, kUnknown);
  EXPECT_THAT(
      ran.err,
      HasSubstr("1 move is still running in the background (move 2: 1 slot"));
  ran = Kv739({"move", "7", to});
  EXPECT_EQ(ran.exit, kNo);
  EXPECT_THAT(ran.err,
              HasSubstr("cannot move the slots: slot 7 is on its way"));

  EXPECT_EQ(Json({"move", "cancel", "1"}, kOk)["cancelled"], json::array({1}));
  EXPECT_TRUE(cluster_.map().moves[0].cancelled);
  ran = Kv739({"move", "cancel", "99"});
  EXPECT_EQ(ran.exit, kUsage);
  EXPECT_THAT(ran.err, HasSubstr("there is no move 99"));
  EXPECT_EQ(Kv739({"move", "cancel", "all"}).exit, kOk);
  cluster_.SetMapsUntilMoved(0);
  while (!cluster_.map().moves.empty()) Kv739({"ring"});
  EXPECT_EQ(OwnerOf(7), from);
  EXPECT_EQ(Kv739({"move", "cancel", "all"}).err, "no move is in progress\n");
}

TEST_F(MoveTest, RefusesWhatThereIsNot) {
  EXPECT_THAT(Kv739({"move", "0-9", "7"}).err, HasSubstr("no such group: 7"));
  EXPECT_EQ(Kv739({"move", "0-9", "7"}).exit, kUsage);
  EXPECT_EQ(Kv739({"move", "5000", "1"}).exit, kUsage);
  EXPECT_EQ(Kv739({"move", "5", "b"}).exit, kUsage);
  EXPECT_EQ(Kv739({"move", "5"}).exit, kUsage);
  EXPECT_EQ(Kv739({"move", "cancel", "none"}).exit, kUsage);
  EXPECT_EQ(Kv739({"move", "cancel", "all", "--force"}).exit, kUsage);
  EXPECT_EQ(Kv739({"move", "5", "1", "--force"}).exit, kUsage);
  EXPECT_EQ(cluster_.map().moves_started, 0u);
}

// Group 0 is led by the first server, group 1 by the sixth.
TEST(StatusOfMovesTest, HasALineForEachAndMindsThoseThatStandStill) {
  FakeCluster cluster(
      std::vector<FakeCluster::Kind>(10, FakeCluster::Kind::kUp));
  for (uint64_t id = 12; id < 14; ++id) {
    v1::Move* move = cluster.map()->add_moves();
    move->set_id(id);
    move->set_to(1);
    move->add_slots(id);
  }
  v1::MoveStatus* status = cluster.status(5)->mutable_replicas(0)->add_moves();
  status->set_id(12);
  status->set_bytes(18 << 20);
  const TempDir dir;
  const std::string config = dir.Write("cluster.conf", cluster.ConfigText());
  Ran ran = RunCommand({"-c", config, "status"});
  EXPECT_EQ(ran.exit, kOk) << ran.out;
  EXPECT_THAT(
      ran.out,
      HasSubstr("\nmove 12: 1 slot, group 0 -> 1, 18.0 MiB, 0 B/s\n"
                "move 13: 1 slot, group 0 -> 1, queued after move 12\n"));

  status->set_stalled_seconds(601);
  status->set_problem("group 0 has no leader");
  ran = RunCommand({"-c", config, "status", "--json"});
  EXPECT_EQ(ran.exit, kDegraded);
  const json view = json::parse(ran.out);
  EXPECT_EQ(view["problems"],
            json::array({"move 12: 1 slot, group 0 -> 1, 18.0 MiB, stalled for "
                         "10m1s: group 0 has no leader"}));
  EXPECT_EQ(view["moves"][0]["problem"], "group 0 has no leader");
  EXPECT_EQ(view["moves"][1]["begun"], false);
}

// Move 12 takes two slots from group 0, which owns all slots, to group 1.
class OutageTest : public ::testing::Test {
 protected:
  void Start(int lost_of_destination) {
    std::vector<FakeCluster::Kind> kinds(10, FakeCluster::Kind::kUp);
    std::fill_n(kinds.rbegin(), lost_of_destination, FakeCluster::Kind::kDown);
    cluster_ = std::make_unique<FakeCluster>(kinds);
    if (lost_of_destination >= 3) Destination()->set_role(v1::CANDIDATE);
    cluster_->map()->clear_slots();
    cluster_->map()->add_slots()->set_last(kv::kSlotCount - 1);
    v1::Move* move = cluster_->map()->add_moves();
    move->set_id(12);
    move->set_to(1);
    move->add_slots(5);
    move->add_slots(6);
    config_ = dir_.Write("cluster.conf", cluster_->ConfigText());
  }
  v1::ReplicaStatus* Source() {
    return cluster_->status(0)->mutable_replicas(0);
  }
  v1::ReplicaStatus* Destination() {
    return cluster_->status(5)->mutable_replicas(0);
  }
  void Fence(double seconds) {
    Source()->clear_fenced();
    v1::FencedMove* fence = Source()->add_fenced();
    fence->set_id(12);
    fence->set_seconds(seconds);
  }
  Ran Kv739(std::vector<std::string> words) {
    words.insert(words.begin(), {"-c", config_});
    return RunCommand(words);
  }
  json Health(int exit) {
    const Ran ran = Kv739({"status", "--json"});
    EXPECT_EQ(ran.exit, exit) << ran.out;
    return json::parse(ran.out);
  }
  ClusterAnswers Answers() {
    return ClusterClient(*kv::ParseClusterFile(cluster_->ConfigText(), config_))
        .Ask(absl::Seconds(30));
  }

  std::unique_ptr<FakeCluster> cluster_;
  TempDir dir_;
  std::string config_;
};

TEST_F(OutageTest, AFenceIsAnOutageFromOneSecondUntilTheCutover) {
  Start(0);
  Fence(0.02);
  EXPECT_EQ(Health(kOk)["unserved_slots"], 0);

  Fence(1.5);
  const json status = Health(kDegraded);
  EXPECT_EQ(status["unserved_slots"], 2);
  EXPECT_EQ(status["problems"], json::array({"2 slots are not served"}));
  EXPECT_EQ(status["outages"][0]["move"], 12);
  EXPECT_EQ(status["moves"][0]["phase"], "fenced");
  const Ran ran = Kv739({"status", "--wait", "--timeout", "200"});
  EXPECT_EQ(ran.exit, kDegraded);
  EXPECT_THAT(ran.out, HasSubstr("group 0 -> 1, not served for 1s\n"));
  EXPECT_EQ(ran.err,
            "stopped waiting: move 12 from group 0 to group 1 is fenced\n");

  Destination()->add_taken_moves(12);
  EXPECT_EQ(Health(kOk)["moves"][0]["phase"], "cut over");
}

TEST_F(OutageTest, ALostGroupWithoutSlotsIsAnOutageOnlyAfterTheFence) {
  Start(3);
  const json status = Health(kDegraded);
  EXPECT_EQ(status["unserved_slots"], 0);
  EXPECT_EQ(status["moves"][0]["phase"], "blocked");
  EXPECT_EQ(status["moves"][0]["problem"],
            "group 1 has no majority (2 of 5 voters reachable)");

  Fence(40);
  EXPECT_THAT(Kv739({"status"}).out,
              HasSubstr("run `kv739 move cancel 12 --force`"));

  v1::SlotRange* own = cluster_->map()->add_slots();
  cluster_->map()->mutable_slots(0)->set_last(3999);
  own->set_first(4000);
  own->set_last(kv::kSlotCount - 1);
  own->set_group(1);
  EXPECT_EQ(Health(kDegraded)["unserved_slots"], 2 + 96);
  EXPECT_THAT(Kv739({"status"}).out, ::testing::Not(HasSubstr("--force")));
}

TEST_F(OutageTest, ASourceThatMissedTheAbortStillServesNothing) {
  Start(0);
  Fence(40);
  ClusterAnswers answers = Answers();
  answers.map->clear_moves();
  EXPECT_EQ(BuildView(answers, {}).UnservedSlots(), 2u);
  answers.map->mutable_slots(0)->set_group(1);  // it has succeeded instead
  EXPECT_EQ(BuildView(answers, {}).UnservedSlots(), 0u);
}

TEST_F(OutageTest, AMembershipChangeNamesWhatItWaitsFor) {
  Start(1);
  v1::Group* group = cluster_->map()->mutable_groups(0);
  *group->mutable_target() = group->members();
  group->add_target(10);
  const ClusterView view = BuildView(Answers(), {});
  const std::string why = WhyChanging(view, {0});
  EXPECT_THAT(why, HasSubstr(cluster_->address(9) + " is unreachable"));
  EXPECT_EQ(WhyNotJoined(view, cluster_->address(9)), why);
  EXPECT_EQ(WhyNotJoined(view, "new:1"),
            "new:1 has not joined the cluster yet");
}

}  // namespace
}  // namespace kv739::command

// status, server list, ring, leader move and ping against servers in this
// process: all up, one down, one that hangs, none.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <nlohmann/json.hpp>
#include <set>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "absl/time/clock.h"
#include "client/admin/report/outages.h"
#include "client/command/report/status_view.h"
#include "kv/base/types.h"
#include "kv/text/text.h"
#include "tests/unit/client/command/fake_cluster.h"
#include "tests/unit/client/command/harness.h"

namespace kv739::command {
namespace {

using nlohmann::json;
using ::testing::ContainsRegex;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::Not;
using ::testing::StartsWith;
using Kind = FakeCluster::Kind;

constexpr Kind kUp = Kind::kUp;
constexpr Kind kDown = Kind::kDown;
constexpr Kind kHangs = Kind::kHangs;

class StatusTest : public ::testing::Test {
 protected:
  void Start(const std::vector<Kind>& kinds) {
    cluster_ = std::make_unique<FakeCluster>(kinds);
    config_ = dir_.Write("cluster.conf", cluster_->ConfigText());
  }
  Ran Kv739(std::vector<std::string> words) {
    words.insert(words.begin(), {"-c", config_});
    return RunCommand(words);
  }
  json StatusJson(int exit) {
    const Ran ran = Kv739({"status", "--json"});
    EXPECT_EQ(ran.exit, exit) << ran.out << ran.err;
    return json::parse(ran.out);
  }

  TempDir dir_;
  std::unique_ptr<FakeCluster> cluster_;
  std::string config_;
};

TEST_F(StatusTest, AllUp) {
  Start({kUp, kUp, kUp, kUp, kUp});
  const Ran ran = Kv739({"status"});
  EXPECT_EQ(ran.exit, kOk);
  EXPECT_THAT(ran.err, IsEmpty());
  EXPECT_THAT(ran.out, StartsWith("cluster 000000000000c3f1 · epoch 42 · 5 "
                                  "servers · 1 group · OK: every group can "
                                  "lose 2 servers\n"));
  EXPECT_THAT(ran.out, ContainsRegex("0  127.0.0.1:[0-9]+ +7 +99 +90 +2.0 "
                                     "KiB +4096 +- +- +2\n"));
  EXPECT_THAT(ran.out, Not(HasSubstr("\x1b")));

  const json status = StatusJson(kOk);
  EXPECT_EQ(status["verdict"], "ok");
  EXPECT_EQ(status["problems"], json::array());
  ASSERT_EQ(status["groups"].size(), 1u);
  EXPECT_EQ(status["groups"][0]["leader"], cluster_->address(0));
  EXPECT_EQ(status["groups"][0]["commit"], 99);
  EXPECT_EQ(status["groups"][0]["members"].size(), 5u);
  EXPECT_EQ(status["groups"][0]["members"][1]["lag"], 0);
  EXPECT_EQ(status["servers"][4]["pid"], 1004);
  EXPECT_EQ(status["headline"], "All 5 servers are up");
  // These servers report no sizes, like those of older versions.
  EXPECT_EQ(status["keys"], nullptr);
  EXPECT_EQ(status["servers"][4]["keys"], nullptr);
  EXPECT_EQ(status["servers"][4]["disk_free_bytes"], nullptr);
}

TEST(OutagesTest, ALeaderWithoutAMajorityDoesNotCount) {
  admin::ClusterView view;
  admin::GroupView& group = view.groups.emplace_back();
  group.leader = "db1:50051";
  group.members.resize(5);
  group.members[0].running = group.members[1].running = true;
  EXPECT_EQ(admin::WhyLeaderless(view, 0),
            "group 0 has no majority (2 of 5 voters reachable)");
  group.members[2].running = true;
  EXPECT_EQ(admin::WhyLeaderless(view, 0), "");
}

TEST_F(StatusTest, ServersThatOthersHearAreNotDown) {
  Start({kDown, kDown, kDown, kUp, kUp});
  for (const size_t server : {3, 4}) {
    v1::GetStatusResponse* const said = cluster_->status(server);
    said->mutable_replicas(0)->set_role(v1::FOLLOWER);
    said->mutable_replicas(0)->set_leader(1);
    for (const uint64_t peer : {1, 2, 3}) said->add_heard_peers(peer);
  }
  const json status = StatusJson(kDegraded);
  EXPECT_EQ(status["headline"], "3 servers cannot be reached from this host");
  EXPECT_EQ(status["unserved_slots"], 0);
  EXPECT_EQ(status["servers"][0]["heard_by_peers"], true);
  EXPECT_THAT(Kv739({"status"}).out, Not(HasSubstr("recover")));
  EXPECT_THAT(Kv739({"check", "--timeout", "1000"}).out,
              HasSubstr("cannot be reached from this host"));
}

TEST_F(StatusTest, SizesCountEachGroupOnceAndFitTheScreen) {
  constexpr size_t kServers = 50;
  Start(std::vector<Kind>(kServers, kUp));
  for (size_t i = 0; i < kServers; ++i) {
    v1::GetStatusResponse* const said = cluster_->status(i);
    said->mutable_resources()->set_disk_free_bytes(uint64_t{300} << 30);
    said->mutable_resources()->set_disk_total_bytes(uint64_t{400} << 30);
    said->mutable_resources()->set_memory_bytes((i == 5 ? 600 : 512) << 20);
    v1::DataSize* const size = said->mutable_replicas(0)->mutable_size();
    size->set_keys(i < 5        ? 3
                   : i % 5 == 0 ? 1'234'567
                                : 1);  // the leader's counts
    size->set_bytes(uint64_t{100} << 30);
    size->set_exact(i < 5);
  }
  const json status = StatusJson(kOk);
  EXPECT_EQ(status["keys"], 3 + 9 * 1'234'567);
  EXPECT_EQ(status["keys_exact"], false);
  EXPECT_EQ(status["groups"][0]["keys_exact"], true);
  EXPECT_EQ(status["servers"][1]["keys"], 3);
  EXPECT_EQ(status["servers"][1]["memory_bytes"], 512 << 20);

  const std::string text = Kv739({"status"}).out;
  EXPECT_THAT(text,
              HasSubstr("\nAll 50 servers are up · ~11M keys · ~1000.0 GiB\n"));
  EXPECT_THAT(text,
              ContainsRegex("up +~1.2M +~100.0 GiB +- +300.0 GiB .75 %."));
  const std::vector<std::string> lines = absl::StrSplit(text, '\n');
  EXPECT_THAT(text, HasSubstr("48 healthy servers with more room not shown"));
  EXPECT_LT(lines.size(), 30u) << text;
  for (const std::string& line : lines) {
    EXPECT_LE(DisplayWidth(line), 100) << line;
  }
}

TEST_F(StatusTest, SlowRequestsOfAllServersComeInOneOrder) {
  Start({kUp, kUp, kDown});
  EXPECT_THAT(Kv739({"slow"}).out, StartsWith("no slow requests"));
  for (const int server : {0, 1}) {
    v1::SlowRequest* const slow = cluster_->status(server)->add_slow_requests();
    slow->set_unix_ms(2000 - server);
    slow->set_key(server == 0 ? "new\x1b" : "old");
    slow->set_micros(300'500);
    v1::SlowRequest::Phase* const phase = slow->add_phases();
    phase->set_name("disk");
    phase->set_micros(300'000);
  }
  const Ran ran = Kv739({"slow", "-n", "1"});
  EXPECT_EQ(ran.exit, kOk);
  EXPECT_THAT(ran.out,
              ContainsRegex("300  disk 300 +new.x1b\nno response from "));
  EXPECT_THAT(ran.out, Not(HasSubstr("old")));
  const json slow = json::parse(Kv739({"slow", "--json"}).out);
  EXPECT_EQ(slow["requests"][0]["key"], "old");
  EXPECT_EQ(slow["requests"][1]["ms"], 300.5);
  EXPECT_EQ(slow["unreachable"], json::array({cluster_->address(2)}));
}

TEST_F(StatusTest, ADeadServerIsARowAndTheClusterDegraded) {
  Start({kUp, kUp, kDown, kUp, kUp});
  const Ran ran = Kv739({"status"});
  EXPECT_EQ(ran.exit, kDegraded);
  EXPECT_THAT(ran.out,
              HasSubstr(absl::StrCat("DEGRADED: ", cluster_->address(2),
                                     " is unreachable: connection refused\n")));
  EXPECT_THAT(ran.out, ContainsRegex(absl::StrCat("0  ", cluster_->address(2),
                                                  " +unreachable +- +- +- +40 +"
                                                  "connection refused\n")));
  const json status = StatusJson(kDegraded);
  EXPECT_EQ(status["verdict"], "degraded");
  EXPECT_EQ(status["headline"], "1 server is down");
  const json& member = status["groups"][0]["members"][2];
  EXPECT_EQ(member["server"], cluster_->address(2));
  EXPECT_EQ(member["reachable"], false);
  EXPECT_EQ(member["reason"], "connection refused");
  EXPECT_EQ(member["lag"], 40);
  EXPECT_EQ(status["groups"][0]["can_lose"], 1);
  EXPECT_EQ(status["servers"][2]["reachable"], false);
}

TEST_F(StatusTest, KeysThatWaitForATransactionDegradeTheCluster) {
  Start({kUp, kUp, kUp});
  v1::OpenTransaction* const open =
      cluster_->status(0)->mutable_replicas(0)->mutable_oldest_transaction();
  open->set_home(2);
  open->set_keys(3);
  open->set_key("a\nb");
  open->set_others(4);
  open->set_seconds(1);
  EXPECT_EQ(StatusJson(kOk)["stuck_transactions"], json::array());

  open->set_seconds(12);
  const Ran ran = Kv739({"status"});
  EXPECT_EQ(ran.exit, kDegraded);
  EXPECT_THAT(
      ran.out,
      HasSubstr("DEGRADED: 3 keys of group 0 wait for a transaction of group "
                "2\nKeys wait for a stuck transaction\n"
                "3 keys of group 0 wait for a transaction of group 2 (for "
                "12 s; first key \"a\\nb\"; 4 more open transactions): group 2 "
                "has not reported the outcome; check the network between the "
                "servers of groups 0 and 2\n"));
  const json stuck = StatusJson(kDegraded)["stuck_transactions"][0];
  EXPECT_EQ(stuck["home"], 2);
  EXPECT_EQ(stuck["keys"], 3);
  EXPECT_EQ(stuck["key"], "a\nb");
}

TEST_F(StatusTest, AnExpiryBacklogThatRejectsWritesDegradesTheCluster) {
  Start({kUp, kUp, kUp});
  v1::ReplicaStatus* const leader = cluster_->status(0)->mutable_replicas(0);
  leader->set_expiry_backlog_seconds(2);
  EXPECT_EQ(Kv739({"status"}).exit, kOk);
  leader->set_expiry_backlog_seconds(11);
  EXPECT_THAT(Kv739({"status"}).out,
              HasSubstr("DEGRADED: group 0 is 11 s behind in removing"));
}

TEST_F(StatusTest, TheLagOfADeadFormerLeaderIsUnknown) {
  Start({kDown, kUp, kUp});
  cluster_->status(1)->mutable_replicas(0)->mutable_peers(0)->set_match(0);
  EXPECT_EQ(StatusJson(kDegraded)["groups"][0]["members"][0]["lag"], nullptr);
}

TEST_F(StatusTest, AHungServerCostsItsOwnDeadlineAndNoMore) {
  Start({kUp, kHangs, kUp, kHangs, kUp});
  const absl::Time start = absl::Now();
  const json status = StatusJson(kDegraded);
  // Two that hang one after the other would take 2 s, each with two questions
  // 4 s.
  EXPECT_LT(absl::Now() - start, absl::Seconds(1.9));
  EXPECT_EQ(status["servers"][1]["reason"], "no response within 1s");
  EXPECT_EQ(status["servers"][3]["reachable"], false);
  EXPECT_EQ(status["groups"][0]["can_lose"], 0);
}

TEST_F(StatusTest, ManyDeadServersOfALargeClusterShareARow) {
  std::vector<Kind> kinds(45, kDown);
  kinds[0] = kUp;
  Start(kinds);
  EXPECT_THAT(Kv739({"status"}).out, HasSubstr("with such a note not shown"));
}

// A busy server may return its map in time, but not its status.
TEST_F(StatusTest, TheVerdictStaysShortIfOnlyAMapArrives) {
  Start(std::vector(45, kDown));
  admin::ClusterAnswers answers{*cluster_->map(), {}};
  for (size_t i = 0; i < 45; ++i) {
    answers.servers.push_back(
        {cluster_->address(i), absl::DeadlineExceededError("no response"), {}});
  }
  const std::string text = StatusText(admin::BuildView(answers, {}), false);
  EXPECT_THAT(text, StartsWith("UNREACHABLE: "));
  EXPECT_LT(text.find('\n'), 300u) << text;
}

TEST_F(StatusTest, NobodyAnswers) {
  Start({kDown, kDown, kDown});
  const Ran ran = Kv739({"status"});
  EXPECT_EQ(ran.exit, kUnreachable);
  EXPECT_THAT(ran.out,
              StartsWith("UNREACHABLE: no server responded (tried 3)\n"));
  EXPECT_THAT(ran.out, HasSubstr(cluster_->address(1)));
  const json status = StatusJson(kUnreachable);
  EXPECT_EQ(status["verdict"], "unreachable");
  EXPECT_EQ(status["servers"].size(), 3u);
}

TEST_F(StatusTest, GroupWithoutLeaderIsDegraded) {
  Start({kUp, kUp, kDown, kDown, kDown});
  for (int i : {0, 1}) {
    v1::ReplicaStatus* replica = cluster_->status(i)->mutable_replicas(0);
    replica->set_role(v1::CANDIDATE);
    replica->clear_leader();
  }
  const json status = StatusJson(kDegraded);
  EXPECT_EQ(status["groups"][0]["leader"], nullptr);
  EXPECT_EQ(status["groups"][0]["can_lose"], 0);
  EXPECT_EQ(status["groups"][0]["members"][0]["lag"], nullptr);
  EXPECT_EQ(status["groups"][0]["members"][0]["state"], "candidate");
  EXPECT_EQ(status["problems"].back(),
            "group 0 has no leader (2 of 5 members reachable)");
  EXPECT_EQ(status["unserved_slots"], 4096);
  EXPECT_EQ(status["headline"], "No keys are served; 3 servers are down");
  // Waiting for a leader ends with the timeout.
  EXPECT_EQ(Kv739({"status", "--wait", "--timeout", "300"}).exit, kDegraded);
}

TEST_F(StatusTest, WaitIsContentWithLeaders) {
  Start({kUp, kUp, kDown});
  EXPECT_EQ(Kv739({"status"}).exit, kDegraded);
  EXPECT_EQ(Kv739({"status", "--wait"}).exit, kOk);
}

TEST_F(StatusTest, OfTwoLeadersTheHigherTermLeads) {
  Start({kUp, kUp, kUp});
  // Server 1 was elected in term 8; server 0 has not noticed.
  v1::ReplicaStatus* replica = cluster_->status(1)->mutable_replicas(0);
  *replica->mutable_peers() = cluster_->status(0)->replicas(0).peers();
  replica->mutable_peers(0)->set_node(1);
  replica->set_role(v1::LEADER);
  replica->set_term(8);
  const json group = StatusJson(kOk)["groups"][0];
  EXPECT_EQ(group["leader"], cluster_->address(1));
  EXPECT_EQ(group["term"], 8);
  EXPECT_EQ(group["members"][0]["state"], "deposed leader");
}

TEST_F(StatusTest, WhatServersSayOfThemselvesCounts) {
  Start({kUp, kUp, kUp});
  cluster_->status(0)->set_healthy(false);
  cluster_->status(1)->set_stopping(true);
  cluster_->status(2)->set_cluster_id(5);
  const json problems = StatusJson(kDegraded)["problems"];
  ASSERT_EQ(problems.size(), 3u);
  EXPECT_EQ(problems[0],
            cluster_->address(0) + " has a group without a leader");
  EXPECT_EQ(problems[1], cluster_->address(1) + " is stopping");
  EXPECT_EQ(
      problems[2],
      cluster_->address(2) +
          " belongs to another cluster, 0000000000000005-0000000000000000");
}

TEST_F(StatusTest, AMissingReplicaAndADeafPeerAreProblems) {
  Start({kUp, kUp, kUp, kUp, kUp});
  cluster_->status(4)->clear_replicas();
  cluster_->status(0)->mutable_replicas(0)->mutable_peers(0)->set_active(false);
  const json status = StatusJson(kDegraded);
  EXPECT_EQ(status["groups"][0]["members"][4]["state"], "missing");
  EXPECT_EQ(status["problems"][0],
            cluster_->address(4) + " has no replica of group 0");
  EXPECT_EQ(
      status["problems"][1],
      "the leader of group 0 gets no response from " + cluster_->address(1));
}

TEST_F(StatusTest, WhatAServerSaysIsWrongWithItIsTold) {
  Start({kUp, kUp, kUp, kUp, kUp});
  const std::string full = "the disk is full: only deletes are taken";
  cluster_->status(1)->add_problems(full);
  cluster_->status(1)->set_healthy(false);
  const Ran ran = Kv739({"status"});
  EXPECT_EQ(ran.exit, kDegraded);
  EXPECT_THAT(ran.out,
              HasSubstr(absl::StrCat("DEGRADED: ", cluster_->address(1), ": ",
                                     full, "\n")));
  const json status = StatusJson(kDegraded);
  EXPECT_EQ(status["problems"].size(), 1u);
  EXPECT_EQ(status["servers"][1]["problems"], json::array({full}));
  EXPECT_EQ(status["servers"][0]["problems"], json::array());
  EXPECT_EQ(status["groups"][0]["can_lose"], 1);
}

TEST_F(StatusTest, AMemberThatStandsStillIsNoSurvivor) {
  Start({kUp, kUp, kUp});
  v1::ReplicaStatus* leader = cluster_->status(0)->mutable_replicas(0);
  leader->mutable_peers(1)->set_match(60);
  const absl::Time start = absl::Now();
  const json status = StatusJson(kDegraded);
  EXPECT_LT(absl::Now() - start, absl::Seconds(6));
  EXPECT_EQ(
      status["problems"],
      json::array({cluster_->address(2) +
                   " is stalled in group 0: its Raft log ends at entry 60 "
                   "of 99"}));
  EXPECT_EQ(status["groups"][0]["can_lose"], 0);
  EXPECT_EQ(status["groups"][0]["members"][2]["behind"],
            "its Raft log ends at entry 60 of 99");
}

// The file says localhost where the servers call themselves 127.0.0.1.
TEST_F(StatusTest, AServerWithTwoNamesCountsOnce) {
  Start({kUp, kUp, kDown, kUp, kUp});
  config_ = dir_.Write("names.conf",
                       absl::StrReplaceAll(cluster_->ConfigText(),
                                           {{"127.0.0.1", "localhost"}}));
  const json status = StatusJson(kDegraded);
  ASSERT_EQ(status["servers"].size(), 5u);
  std::set<std::string> servers;
  for (const json& server : status["servers"]) {
    servers.insert(server["server"].get<std::string>());
  }
  for (size_t i = 0; i < 5; ++i) {
    EXPECT_TRUE(servers.contains(cluster_->address(i))) << i;
  }
  EXPECT_EQ(status["problems"],
            json::array({cluster_->address(2) +
                         " is unreachable: connection refused"}));
  EXPECT_EQ(status["groups"][0]["can_lose"], 1);
}

TEST_F(StatusTest, OneServerInTheFileIsEnough) {
  Start({kUp, kUp, kUp});
  config_ = dir_.Write("one.conf", cluster_->address(1) + "\n");
  EXPECT_EQ(StatusJson(kOk)["servers"].size(), 3u);
  config_ = dir_.Write("none.conf", "# none\n");
  const Ran none = Kv739({"status"});
  EXPECT_EQ(none.exit, kUsage);
  EXPECT_THAT(none.err, HasSubstr("0 servers; at least 1 is needed"));
}

TEST_F(StatusTest, ServersThatOnlyTheMapNamesAreAskedToo) {
  Start({kUp, kUp, kUp, kUp, kUp});
  // The file names three of the five.
  std::string three;
  for (size_t i = 0; i < 3; ++i) {
    absl::StrAppend(&three, cluster_->address(i), "\n");
  }
  config_ = dir_.Write("three.conf", three);
  const json status = StatusJson(kOk);
  EXPECT_EQ(status["servers"].size(), 5u);
}

TEST_F(StatusTest, MembersComeInTheOrderOfTheMap) {
  Start({kUp, kUp, kUp});
  cluster_->ReverseMembers();
  const json members = StatusJson(kOk)["groups"][0]["members"];
  for (size_t i = 0; i < 3; ++i) {
    EXPECT_EQ(members[i]["server"], cluster_->address(i));
  }
}

TEST_F(StatusTest, SpareServers) {
  Start({kUp, kUp, kUp, kUp, kUp, kUp});
  EXPECT_THAT(Kv739({"status"}).out, HasSubstr("1 group, 1 spare"));
  EXPECT_EQ(StatusJson(kOk)["servers"][5]["spare"], true);
}

TEST_F(StatusTest, SparesAreExplained) {
  Start(std::vector<Kind>(9, kUp));
  const json status = StatusJson(kOk);
  EXPECT_EQ(status["group_size"], 5);
  EXPECT_THAT(status["notices"].dump(),
              HasSubstr("4 spares can replace failed voters; 1 more server "
                        "would form another group, or group_size=3 (`kv739 "
                        "group size 3`) would make 3 groups"));
}

TEST_F(StatusTest, ASpareThatIsDownReplacesNobody) {
  Start({kUp, kUp, kUp, kUp, kUp, kUp, kDown});
  EXPECT_THAT(Kv739({"status"}).out, HasSubstr("1 spare can replace"));
}

TEST_F(StatusTest, ServerList) {
  Start({kUp, kDown, kUp});
  const Ran ran = Kv739({"server", "list"});
  EXPECT_EQ(ran.exit, kOk);
  EXPECT_THAT(ran.out, HasSubstr("http://127.0.0.1:9091/metrics"));
  const json list = json::parse(Kv739({"server", "list", "--json"}).out);
  EXPECT_EQ(list[1]["state"], "unreachable");
  EXPECT_EQ(list[2]["state"], "up");
}

TEST_F(StatusTest, RingOfAKeyAndOfAll) {
  Start(std::vector<Kind>(10, kUp));
  const json all = json::parse(Kv739({"ring", "--json"}).out);
  ASSERT_EQ(all["groups"].size(), 2u);
  EXPECT_EQ(all["groups"][1]["slots"], 2048);
  EXPECT_EQ(all["groups"][1]["leader"], cluster_->address(5));
  for (const std::string key : {"a", "b", "c", "d"}) {
    const json one = json::parse(Kv739({"ring", key, "--json"}).out);
    const int slot = one["slot"];
    EXPECT_EQ(slot, kv::HashSlotOf(key));
    EXPECT_EQ(one["group"], slot < 2048 ? 0 : 1);
    EXPECT_EQ(one["leader"], cluster_->address(slot < 2048 ? 0 : 5));
  }
  EXPECT_EQ(Kv739({"ring", ""}).exit, kUsage);
  EXPECT_EQ(Kv739({"ring", std::string(257, 'k')}).exit, kUsage);
}

TEST_F(StatusTest, LeaderMove) {
  Start({kUp, kUp, kUp});
  const std::string target = cluster_->address(2);
  const Ran moved = Kv739({"leader", "move", "0", target});
  EXPECT_EQ(moved.exit, kOk) << moved.err;
  EXPECT_EQ(moved.out,
            absl::StrCat("group 0: leadership moved from ",
                         cluster_->address(0), " to ", target, "\n"));
  EXPECT_EQ(cluster_->last_transfer(),
            absl::StrCat(cluster_->address(0), " 0 ", target));
  const Ran leads = Kv739({"leader", "move", "0", cluster_->address(0)});
  EXPECT_EQ(leads.exit, kOk);
  EXPECT_EQ(leads.out, absl::StrCat("group 0: ", cluster_->address(0),
                                    " is already the leader\n"));
  const Ran refused = Kv739({"leader", "move", "0", "nowhere:1"});
  EXPECT_EQ(refused.exit, kNo);
  EXPECT_THAT(refused.err, HasSubstr("it did not happen"));
  EXPECT_EQ(Kv739({"leader", "move", "9"}).exit, kUsage);
}

TEST_F(StatusTest, LeaderMoveTakesTheNamesOfTheFile) {
  Start({kUp, kUp, kUp});
  const auto spelled = [](const std::string& text) {
    return absl::StrReplaceAll(text, {{"127.0.0.1", "localhost"}});
  };
  config_ = dir_.Write("names.conf", spelled(cluster_->ConfigText()));
  const Ran moved =
      Kv739({"leader", "move", "0", spelled(cluster_->address(2))});
  EXPECT_EQ(moved.exit, kOk) << moved.err;
  EXPECT_EQ(cluster_->last_transfer(),
            absl::StrCat(cluster_->address(0), " 0 ", cluster_->address(2)));
  EXPECT_THAT(Kv739({"leader", "move", "0", spelled(cluster_->address(0))}).out,
              HasSubstr("is already the leader"));
}

TEST_F(StatusTest, LeaderMoveWithoutServersOrLeader) {
  Start({kDown, kDown, kDown});
  EXPECT_EQ(Kv739({"leader", "move", "0"}).exit, kUnreachable);
  EXPECT_EQ(Kv739({"ring"}).exit, kUnreachable);
  EXPECT_EQ(Kv739({"server", "list"}).exit, kUnreachable);
}

TEST_F(StatusTest, Ping) {
  Start({kUp, kUp, kDown});
  const Ran all = Kv739({"ping", "--json"});
  EXPECT_EQ(all.exit, kNo);
  json stats = json::parse(all.out);
  EXPECT_EQ(stats["sent"], 3);
  EXPECT_EQ(stats["answered"], 2);
  EXPECT_THAT(all.err,
              HasSubstr(cluster_->address(2) + ": connection refused"));

  const Ran one = Kv739({"ping", cluster_->address(1), "--mode", "continuous",
                         "--requests", "20", "--delay", "0", "--json"});
  EXPECT_EQ(one.exit, kOk) << one.err;
  stats = json::parse(one.out);
  EXPECT_EQ(stats["sent"], 20);
  EXPECT_EQ(stats["success_rate"], 1.0);
  EXPECT_GT(stats["p50_ms"], 0.0);
  EXPECT_THAT(Kv739({"ping", "--addr", cluster_->address(0)}).out,
              StartsWith("1 of 1 answered (100.0 %): mean "));
}

TEST_F(StatusTest, PingWithoutAClusterFile) {
  Start({kUp, kUp, kUp});
  const Ran one =
      RunCommand({"ping", "--addr", cluster_->address(0), "--id", "client-1",
                  "--mode=continuous", "--requests=3", "--delay=1ms"});
  EXPECT_EQ(one.exit, kOk) << one.err;
  EXPECT_THAT(one.out, StartsWith("client-1: 3 of 3 answered (100.0 %)"));
  EXPECT_THAT(one.err, StartsWith("client-1: " + cluster_->address(0) +
                                  " answered in "));
  EXPECT_EQ(json::parse(RunCommand({"ping", cluster_->address(0), "--id", "a",
                                    "--json"})
                            .out)["id"],
            "a");
  EXPECT_EQ(RunCommand({"ping", "nowhere"}).exit, kUsage);
}

}  // namespace
}  // namespace kv739::command

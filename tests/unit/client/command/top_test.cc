// top, against servers in this process.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <nlohmann/json.hpp>

#include "tests/unit/client/command/fake_cluster.h"
#include "tests/unit/client/command/harness.h"

namespace kv739::command {
namespace {

using ::testing::HasSubstr;
using ::testing::Not;

void Set(v1::Rates* rates, double reads, double writes) {
  rates->set_reads(reads);
  rates->set_writes(writes);
}

TEST(TopTest, LargeWritesAreBlamedInsteadOfASmallKey) {
  FakeCluster cluster(
      std::vector<FakeCluster::Kind>(5, FakeCluster::Kind::kUp));
  v1::GroupLoad* const load =
      cluster.status(0)->mutable_replicas(0)->mutable_load();
  Set(load->mutable_rates(), 50, 10);
  load->mutable_rates()->set_bytes(10 << 20);
  load->add_slots();
  v1::Rates* const small = load->add_keys()->mutable_rates();
  Set(small, 50, 0);
  small->set_bytes(1000);
  const auto add = [&](int server, const char* name, double keys,
                       double bytes) {
    v1::NamespaceLoad* const used =
        cluster.status(server)->add_namespace_load();
    used->set_name(name);
    used->set_keys(keys);
    used->set_bytes(bytes);
  };
  add(0, "shop", 50, 1000);
  add(0, "batch", 4, 4 << 20);
  add(1, "batch", 6, 6 << 20);
  const TempDir dir;
  const std::string file = dir.Write("cluster.conf", cluster.ConfigText());
  const Ran ran = RunCommand({"-c", file, "top"});
  EXPECT_THAT(ran.out,
              ::testing::ContainsRegex("batch +10 +10.0 MiB .*\nshop "));
  EXPECT_THAT(ran.out, Not(HasSubstr("Hot key")));
}

TEST(TopTest, TheBusiestComeFirstAndAHotKeyIsNamed) {
  FakeCluster cluster(
      std::vector<FakeCluster::Kind>(10, FakeCluster::Kind::kUp));
  for (int group = 0; group < 2; ++group) {
    v1::GroupLoad* const load =
        cluster.status(5 * group)->mutable_replicas(0)->mutable_load();
    Set(load->mutable_rates(), 100 + 900 * group, 0.5);
    v1::SlotLoad* const slot = load->add_slots();
    slot->set_slot(7 + group);
    Set(slot->mutable_rates(), 90 + 800 * group, 0);
    v1::KeyLoad* const key = load->add_keys();
    key->set_key(group == 0 ? "cool" : "hot\n");
    Set(key->mutable_rates(), group == 0 ? 20 : 600, 0);
  }
  const TempDir dir;
  const std::string file = dir.Write("cluster.conf", cluster.ConfigText());
  const Ran ran = RunCommand({"-c", file, "top", "-n", "1"});
  ASSERT_EQ(ran.exit, kOk) << ran.err;
  EXPECT_LT(ran.out.find("1000"), ran.out.find("100 "));
  EXPECT_THAT(ran.out, HasSubstr("\n   8      890"));
  EXPECT_THAT(ran.out, Not(HasSubstr("\n   7 ")));
  EXPECT_THAT(ran.out, HasSubstr("Hot key: hot\\n (slot 0) causes 60 %"));
  EXPECT_THAT(ran.out, Not(HasSubstr("cool")));

  const auto report =
      nlohmann::json::parse(RunCommand({"-c", file, "top", "--json"}).out);
  EXPECT_EQ(report["groups"][0]["id"], 1);
  EXPECT_EQ(report["groups"][0]["writes_per_second"], 0.5);
  EXPECT_EQ(report["slots"].size(), 2u);
  EXPECT_EQ(report["keys"][0]["key"], "hot\n");
}

}  // namespace
}  // namespace kv739::command

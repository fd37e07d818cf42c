// Fifteen servers in three zones, each server on its own network.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <functional>
#include <memory>
#include <nlohmann/json.hpp>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "tests/fault/network.h"
#include "tests/integration/cluster/cluster_test.h"
#include "tests/support/process/private_world.h"
#include "tests/support/process/process.h"

namespace kv739::test {
namespace {

class ZoneLossTest : public ::testing::Test {
 protected:
  // By server. The last two join later.
  static constexpr absl::string_view kZones = "aaaaabbbbbcccccac";
  static constexpr int kListed = 15;
  static constexpr int kAll = kZones.size();

  void SetUp() override {
    const absl::Status world = EnterPrivateWorld(true);
    if (!world.ok()) GTEST_SKIP() << world.message();
    auto network = Network::Create(kAll);
    if (!network.ok()) GTEST_SKIP() << network.status().message();
    network_ = *std::move(network);
    ClusterOptions options{
        .servers = kListed,
        .extra = kAll - kListed,
        .settings = absl::StrCat("tls.mode: off\n", kSoonReplaced),
        .failed = ProgramFailed};
    for (int i = 0; i < kAll; ++i) {
      options.places[i] = {
          .host = Network::Host(i),
          .network = network_->Namespace(i),
          .attributes = absl::StrCat("zone=", kZones.substr(i, 1))};
    }
    cluster_ = std::make_unique<Cluster>(std::move(options));
  }

  std::string Address(int i) const { return cluster_->address(i); }
  absl::Status Join(int i) {
    return cluster_->LaunchWith(
        i, {"--join", "--zone", std::string(1, kZones[i])});
  }
  CommandResult Command(std::vector<std::string> words) {
    words.insert(words.begin(), {CommandProgram(), "-c", cluster_->config()});
    return RunCommand(words).value_or(CommandResult{.code = -1});
  }
  // Until the JSON status satisfies `holds`.
  ::testing::AssertionResult Await(
      const std::function<bool(nlohmann::json&)>& holds) {
    nlohmann::json status;
    const bool reached = Eventually([&] {
      status = nlohmann::json::parse(Command({"--json", "status"}).output,
                                     nullptr, false);
      return status.contains("zones") && holds(status);
    });
    if (reached) return ::testing::AssertionSuccess();
    return ::testing::AssertionFailure() << Command({"status"}).output;
  }
  // The zones of the group's voters, sorted.
  std::string Letters(const nlohmann::json& group) {
    std::string letters;
    for (int i = 0; i < kAll; ++i) {
      for (const auto& member : group["members"]) {
        if (member["server"] == Address(i)) letters += kZones[i];
      }
    }
    std::sort(letters.begin(), letters.end());
    return letters;
  }
  bool LeadersAreIn(char zone, const nlohmann::json& status) {
    size_t found = 0;
    for (int i = 0; i < kAll; ++i) {
      for (const auto& group : status["groups"]) {
        found += kZones[i] == zone && group["leader"] == Address(i) ? 1 : 0;
      }
    }
    return found == status["groups"].size();
  }
  void CutOff(char zone) {
    for (int inside = 0; inside < kAll; ++inside) {
      for (int other = 0; other <= kAll && kZones[inside] == zone; ++other) {
        if (other < kAll && kZones[other] == zone) continue;
        network_->Both(inside, other, {.cut = true});
      }
    }
  }

  std::unique_ptr<Network> network_;
  std::unique_ptr<Cluster> cluster_;
};

TEST_F(ZoneLossTest, EveryGroupServesAndAReplacementKeepsTheSpread) {
  const auto survives = [](nlohmann::json& status) {
    return status["zones"]["survives_any_zone"] == true &&
           status["verdict"] == "ok";
  };
  ASSERT_EQ(cluster_->Start(), absl::OkStatus());
  ASSERT_TRUE(Await(survives));
  EXPECT_THAT(Command({"status"}).output,
              ::testing::HasSubstr("survives the loss of any one zone"));
  EXPECT_EQ(Command({"leader", "prefer", "d"}).code, kUsage);
  ASSERT_EQ(Command({"leader", "prefer", "b"}).code, kOk);
  ASSERT_TRUE(Await([&](auto& status) { return LeadersAreIn('b', status); }));

  const auto client = Client::Open(cluster_->config(), 30'000);
  ASSERT_TRUE(client.ok()) << client.status();
  // Enough keys to reach every group.
  constexpr int kSpreadKeys = 60;
  for (int i = 0; i < kSpreadKeys; ++i) {
    ASSERT_TRUE((*client)->Put(absl::StrCat("k", i), "before").ok());
  }
  CutOff('b');
  for (int i = 0; i < kSpreadKeys; ++i) {
    const std::string key = absl::StrCat("k", i);
    EXPECT_EQ((*client)->Get(key).seen, "before");
    ASSERT_TRUE((*client)->Put(key, "during").ok());
  }
  EXPECT_THAT(Command({"status"}).output,
              ::testing::HasSubstr("zone b is down"));
  network_->Heal();
  ASSERT_TRUE(Await(survives));

  // The only voter of group 0 in zone c must be replaced from there.
  constexpr int kDoomed = 12;
  ASSERT_TRUE(Join(kListed).ok());
  ASSERT_TRUE(Join(kListed + 1).ok());
  ASSERT_TRUE(Await([&](nlohmann::json& status) {
    size_t spares = 0;
    for (const auto& server : status["servers"]) {
      spares += server["spare"] == true && server.contains("zone") ? 1 : 0;
    }
    return spares == 2;
  }));
  cluster_->KillHard(kDoomed);
  ASSERT_TRUE(Await([&](nlohmann::json& status) {
    return status["groups"][0].dump().find(Address(kDoomed)) ==
               std::string::npos &&
           status["groups"][0]["changing"] == false &&
           Letters(status["groups"][0]) == "aabbc" &&
           status["zones"]["survives_any_zone"] == true;
  }));
  EXPECT_EQ((*client)->Get("k0").seen, "during");
}

}  // namespace
}  // namespace kv739::test

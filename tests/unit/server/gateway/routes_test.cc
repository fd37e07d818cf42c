// The description of the routes against the routes, and what they make of a
// cluster map.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <nlohmann/json.hpp>
#include <set>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "server/frontend/http/admin/cluster_state.h"
#include "server/frontend/http/compat/workers.h"
#include "server/frontend/http/gateway.h"
#include "server/frontend/http/keys/actions.h"

namespace kv739::gateway {

void PrintTo(const RouteName& route, std::ostream* out) {
  *out << route.method << " " << route.path;
}

namespace {

using ::testing::ElementsAre;
using ::testing::ElementsAreArray;

kv::ClusterMap MapOf(int servers) {
  std::string text;
  for (int i = 0; i < servers; ++i) {
    absl::StrAppend(&text, "db", i + 1, ".example.com:50051\n");
  }
  return kv::InitialClusterMap(*kv::ParseClusterFile(text, "test"));
}

TEST(OpenApi, DescribesEveryRouteAndNoOther) {
  const auto json = nlohmann::json::parse(OpenApiText());
  std::set<RouteName> described;
  for (const auto& [path, operations] : json["paths"].items()) {
    for (const auto& [method, operation] : operations.items()) {
      described.insert({absl::AsciiStrToUpper(method), path});
      EXPECT_FALSE(operation["summary"].get<std::string>().empty()) << path;
      EXPECT_FALSE(operation["responses"].empty()) << path;
    }
  }
  const std::vector<RouteName> routes = Gateway({}, {}).Routes();
  EXPECT_THAT(described, ElementsAreArray(std::set<RouteName>(routes.begin(),
                                                              routes.end())));
}

TEST(OpenApi, SaysWhichRoutesNeedCredentials) {
  const auto json = nlohmann::json::parse(OpenApiText());
  EXPECT_EQ(json["components"]["securitySchemes"]["bearer"]["scheme"],
            "bearer");
  const std::set<std::string> open = {"/livez", "/readyz", "/openapi.json",
                                      "/v1/whoami"};
  for (const auto& [path, operations] : json["paths"].items()) {
    for (const auto& operation : operations) {
      EXPECT_EQ(operation.contains("security"), open.contains(path)) << path;
      EXPECT_NE(operation["responses"].contains("401"), open.contains(path))
          << path;
    }
  }
}

TEST(Workers, SayWhereAKeyIs) {
  const IsUp all = [](raft::NodeId) { return true; };
  const kv::ClusterMap three = MapOf(3);
  const Placement placement =
      PlacementOf(three, "my-key", "db1.example.com:50051", all);
  EXPECT_THAT(placement.synchronous, ElementsAre("w1", "w2"));
  EXPECT_THAT(placement.asynchronous, ElementsAre("w3"));

  const kv::ClusterMap five = MapOf(5);
  const Placement led_by_4 =
      PlacementOf(five, "my-key", "db4.example.com:50051", all);
  EXPECT_THAT(led_by_4.synchronous, ElementsAre("w4", "w1", "w2"));
  EXPECT_THAT(led_by_4.asynchronous, ElementsAre("w3", "w5"));
  const Placement without_1 =
      PlacementOf(five, "my-key", "db4.example.com:50051",
                  [&five](raft::NodeId id) { return id != five.nodes[0].id; });
  EXPECT_THAT(without_1.synchronous, ElementsAre("w4", "w2", "w3"));
  EXPECT_THAT(without_1.asynchronous, ElementsAre("w5"));
  EXPECT_EQ(WorkerAt(five, "db5.example.com:50051"), "w5");
  EXPECT_EQ(WorkerAt(five, "elsewhere:1"), "elsewhere:1");
}

TEST(Workers, HaveTheSlotsOfTheirGroups) {
  const kv::ClusterMap map = MapOf(11);
  const std::vector<Worker> workers = WorkersOf(map);
  ASSERT_EQ(workers.size(), 11u);
  const auto count = [&](const Worker& worker) {
    const std::vector<bool> slots = SlotsOf(map, worker);
    return std::count(slots.begin(), slots.end(), true);
  };
  EXPECT_EQ(count(workers[0]) + count(workers[5]), 4096);
  EXPECT_EQ(count(workers[0]), count(workers[4]));
  EXPECT_EQ(count(workers[10]), 0) << "a spare";
}

TEST(Map, NamesTheOwnerOfEverySlot) {
  const kv::ClusterMap map = MapOf(10);
  const Json json = MapJson(map);
  EXPECT_EQ(json["servers"].size(), 10u);
  ASSERT_EQ(json["groups"].size(), 2u);
  EXPECT_EQ(json["groups"][1]["members"].size(), 5u);
  int next = 0;
  for (const Json& range : json["slots"]) {
    EXPECT_EQ(range[0], next);
    for (int slot = range[0]; slot <= range[1]; ++slot) {
      EXPECT_EQ(map.slots[slot].value(), range[2].get<uint64_t>());
    }
    next = range[1].get<int>() + 1;
  }
  EXPECT_EQ(next, 4096);
}

}  // namespace
}  // namespace kv739::gateway

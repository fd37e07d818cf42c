// The description of the routes against the routes, and what they make of a
// cluster map.
#include "server/frontend/http/routes.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <nlohmann/json.hpp>
#include <set>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "server/frontend/http/admin/cluster_state.h"
#include "server/frontend/http/compat/workers.h"
#include "server/frontend/http/openapi.h"

namespace kv739::http_frontend {
namespace {

using ::testing::ElementsAre;

kv::ClusterMap MapOf(int servers) {
  std::string text;
  for (int i = 0; i < servers; ++i) {
    absl::StrAppend(&text, "db", i + 1, ".example.com:50051\n");
  }
  return kv::InitialClusterMap(*kv::ParseClusterFile(text, "test"));
}

class OpenApi : public ::testing::Test {
 protected:
  Services services_{{}, {}};
  const std::vector<Route> routes_ = ApiRoutes(&services_, {});
  const nlohmann::json json_ = nlohmann::json::parse(OpenApiText(routes_));
};

TEST_F(OpenApi, DescribesEveryRouteOnce) {
  std::set<std::string> seen;
  for (const Route& route : routes_) {
    SCOPED_TRACE(route.method + " " + route.path);
    EXPECT_TRUE(seen.insert(route.method + route.path).second);
    const nlohmann::json& operation =
        json_.at("paths")
            .at(route.path)
            .at(absl::AsciiStrToLower(route.method));
    EXPECT_NE(operation.at("summary"), "");
    EXPECT_LT(operation.at("responses").begin().key(), "300");
    EXPECT_EQ(std::ranges::count(route.parameters, Parameter::In::kPath,
                                 &Parameter::in),
              std::ranges::count(route.path, '{'));
  }
}

TEST_F(OpenApi, UsesEverySchemaAndNoOther) {
  std::set<std::string> used;
  const nlohmann::json leaves = json_.flatten();
  for (const auto& [pointer, value] : leaves.items()) {
    if (absl::EndsWith(pointer, "/$ref")) used.insert(value.get<std::string>());
  }
  std::set<std::string> defined;
  for (const auto& schema : json_["components"]["schemas"].items()) {
    defined.insert("#/components/schemas/" + schema.key());
  }
  EXPECT_EQ(used, defined);
}

TEST_F(OpenApi, SaysWhichRoutesNeedCredentials) {
  EXPECT_EQ(json_["components"]["securitySchemes"]["bearer"]["scheme"],
            "bearer");
  const std::set<std::string> open = {"/livez", "/readyz", "/primaryz",
                                      "/openapi.json", "/v1/whoami"};
  for (const auto& [path, operations] : json_["paths"].items()) {
    for (const auto& operation : operations) {
      EXPECT_EQ(operation.contains("security"), open.contains(path)) << path;
      EXPECT_NE(operation["responses"].contains("401"), open.contains(path))
          << path;
    }
  }
}

TEST(Route, ChecksTheQueryAsItsRowSays) {
  const auto run = [](Route::Query rule, const char* query) {
    const Route route = {
        .path = "/a/{key}",
        .handler =
            [](const RouteRequest& request, http::Reply reply) {
              reply({.body = std::string(request.Tail())});
            },
        .query = rule};
    std::string outcome;
    route.Run({.path = "/a/b/c", .query = query},
              [&](const http::Response& response) {
                outcome = response.status == 400 ? "rejected" : response.body;
              });
    return outcome;
  };
  EXPECT_EQ(run(Route::Query::kChecked, ""), "b/c");
  EXPECT_EQ(run(Route::Query::kChecked, "x=1"), "rejected");
  EXPECT_EQ(run(Route::Query::kIgnored, "ttl=%"), "b/c");
  EXPECT_EQ(run(Route::Query::kIgnoredExceptTtl, "x=%"), "b/c");
  EXPECT_EQ(run(Route::Query::kIgnoredExceptTtl, "x&ttl_ms=1"), "rejected");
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
}  // namespace kv739::http_frontend

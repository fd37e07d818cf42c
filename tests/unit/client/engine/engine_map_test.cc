// How the engine comes to a map that its servers have, from one of a file.
#include <gtest/gtest.h>

#include <memory>
#include <optional>
#include <set>
#include <vector>

#include "client/engine/engine.h"
#include "kv/watch/watcher.h"
#include "tests/support/requests.h"
#include "tests/unit/client/engine/maps.h"

namespace kv739::client {
namespace {

// The same epoch says nothing while the map is the file's.
TEST(EngineMapTest, TheFirstAnswerFetchesTheMap) {
  Engine engine(MapOf(5), {.seed = 1});
  engine.AdoptIfNew(kv::IdentityOf(MapOf(5)));
  kv::Request request;
  request.key = "k";
  for (int round = 0; round < 2; ++round) {
    auto get = std::make_shared<Operation>(kv::Request(request));
    get->deadline = kSecond;
    ASSERT_EQ(engine.Submit(get, round), KV739_OK);
    const NodeIndex node = engine.TakeEffects().send.at(0);
    std::vector<kv::Result> answers(1);
    answers[0].tag = engine.TakeBatch(node).at(0).tag;
    engine.OnAnswers(node, std::move(answers), 1, round);
    const std::optional<NodeIndex> asked = engine.TakeEffects().fetch_map;
    EXPECT_EQ(asked, round == 0 ? std::optional(node) : std::nullopt);
    if (asked) {
      engine.OnMap(std::make_unique<kv::ClusterMap>(MapOf(5)), round);
    }
  }
}

// Returns the server that is asked for the map after a connection has failed.
NodeIndex FailFirstConnection(Engine& engine) {
  engine.AdoptIfNew(kv::IdentityOf(MapOf(5)));
  kv::Request request;
  request.key = "k";
  auto get = std::make_shared<Operation>(std::move(request));
  get->deadline = kSecond;
  EXPECT_EQ(engine.Submit(get, 0), KV739_OK);
  engine.OnBroken(engine.TakeEffects().send.at(0), "no response", 0);
  return engine.TakeEffects().fetch_map.value();
}

TEST(EngineMapTest, AFailedFetchIsRetriedAtTheServerThatReportsANewerMap) {
  Engine engine(MapOf(5), {.seed = 1});
  const NodeIndex responder = (FailFirstConnection(engine) + 3) % 5;
  engine.OnAnswers(responder, {}, 1, 0);
  engine.OnMap(nullptr, 0);
  engine.Tick(kMapPause);
  EXPECT_EQ(engine.TakeEffects().fetch_map, responder);

  engine.OnAnswers(responder, {}, 1, kMapPause);
  engine.OnMap(nullptr, kMapPause);
  engine.Tick(2 * kMapPause);
  EXPECT_NE(engine.TakeEffects().fetch_map.value(), responder)
      << "its own fetch has failed";
}

// One that answers all the time is not asked again and again meanwhile.
TEST(EngineMapTest, AllServersOfTheFileAreAskedWhileOneAnswers) {
  Engine engine(MapOf(5), {.seed = 1});
  kv::ClusterMap stranger = MapOf(7);
  for (kv::NodeInfo& node : stranger.nodes) node.address.host = "db";
  std::set<NodeIndex> asked;
  Instant now = 0;
  for (int round = 0; round < 6; ++round) {
    engine.OnAnswers(0, {}, 1, ++now);
    const std::optional<NodeIndex> node = engine.TakeEffects().fetch_map;
    if (!node) break;
    asked.insert(*node);
    engine.OnMap(std::make_unique<kv::ClusterMap>(stranger), now);
  }
  EXPECT_EQ(asked.size(), 5u);
  EXPECT_EQ(engine.router().map(), stranger);
}

kv::ClusterMap GenerationMap(uint64_t generation, uint64_t epoch) {
  kv::ClusterMap map = MapOf(5);
  map.generation = generation;
  map.epoch = epoch;
  return map;
}

// Gives each server's map when the engine asks for it, for two seconds.
void ServeMaps(Engine& engine, const std::vector<kv::ClusterMap>& maps,
               Instant* now) {
  for (const Instant end = *now + 2 * kSecond; *now < end; *now += kMapPause) {
    engine.Tick(*now);
    if (const auto node = engine.TakeEffects().fetch_map) {
      engine.OnMap(std::make_unique<kv::ClusterMap>(maps.at(*node)), *now);
    }
  }
}

TEST(EngineMapTest, FollowsMostServersToANewGenerationAndNeverReturns) {
  const kv::ClusterMap earlier = GenerationMap(11, 90);
  const kv::ClusterMap later = GenerationMap(22, 2);
  Engine engine(MapOf(5), {.seed = 1});
  engine.LearnMap(earlier);
  Instant now = 0;

  // One server may be a leftover, whatever its epoch.
  engine.OnHello(0, kv::IdentityOf(GenerationMap(33, 500)), now);
  ServeMaps(engine,
            {GenerationMap(33, 500), earlier, earlier, earlier, earlier}, &now);
  EXPECT_EQ(engine.router().map(), earlier);
  EXPECT_FALSE(engine.HasTimers()) << "the polling ends";

  engine.OnHello(1, kv::IdentityOf(later), now);
  ServeMaps(engine, {earlier, later, later, earlier, later}, &now);
  EXPECT_EQ(engine.router().map(), later);

  engine.OnHello(0, kv::IdentityOf(earlier), now);
  for (NodeIndex node = 0; node < 5; ++node) {
    engine.LearnMap(earlier, engine.router().AddressOf(node));
  }
  EXPECT_EQ(engine.router().map(), later);
}

TEST(EngineMapTest, StaysWithTheClusterOfItsListedServers) {
  kv::ClusterMap earlier = MapOf(7);
  earlier.generation = 11;
  kv::ClusterMap later = earlier;
  later.generation = 22;
  Engine engine(MapOf(3), {.seed = 1});
  engine.LearnMap(earlier);
  std::vector<kv::ClusterMap> maps;
  for (NodeIndex node = 0; node < 7; ++node) {
    const auto address = kv::Address::Parse(engine.router().AddressOf(node));
    maps.push_back(MapOf(3).FindNode(*address) != nullptr ? earlier : later);
  }
  Instant now = 0;
  engine.OnHello(4, kv::IdentityOf(later), now);
  ServeMaps(engine, maps, &now);
  EXPECT_EQ(engine.router().map(), earlier);
}

TEST(EngineMapTest, FollowsANewGenerationAtTheAddressesOfRemovedServers) {
  kv::ClusterMap earlier = GenerationMap(11, 90);
  earlier.nodes[0].state = earlier.nodes[1].state = kv::NodeState::kLeft;
  kv::ClusterMap later = MapOf(3);
  later.generation = 22;
  Engine engine(MapOf(5), {.seed = 1});
  engine.LearnMap(earlier);
  ASSERT_EQ(engine.router().map(), earlier);
  for (Instant now = 0; now < 20 * kMapPause; now += kMapPause) {
    engine.OnHello(2, kv::IdentityOf(later), now);
    const auto node = engine.TakeEffects().fetch_map;
    if (!node) continue;
    const auto address = kv::Address::Parse(engine.router().AddressOf(*node));
    const bool runs = later.FindNode(*address) != nullptr;
    engine.OnMap(runs ? std::make_unique<kv::ClusterMap>(later) : nullptr, now);
  }
  EXPECT_EQ(engine.router().map(), later);
}

// The request to group 1 of a watch that is starting in this generation.
std::shared_ptr<Operation> SubscriptionToGroupOne(uint64_t generation) {
  using raft::GroupId;
  const auto watcher = *kv::Watcher::Create({.prefix = "k"});
  const kv::Topology topology{.generation = generation,
                              .next_group = GroupId(2),
                              .groups = {{GroupId(0)}, {GroupId(1)}}};
  kv::Result located;
  kv::AppendFeedAnswer(
      {.group = GroupId(0), .map_epoch = 2, .topology = topology},
      &located.value);
  watcher->OnResult(watcher->TakeCalls().at(0).id, located);
  auto operation = std::make_shared<Operation>(
      kv::Request(watcher->TakeCalls().back().request));
  operation->deadline = 10 * kSecond;
  return operation;
}

TEST(EngineMapTest, AGroupIsClosedOnlyForWatchesOfItsGeneration) {
  kv::ClusterMap earlier = GenerationMap(11, 90);
  earlier.next_group = 2;
  Engine engine(MapOf(5), {.seed = 1});
  engine.LearnMap(earlier);
  const auto same = SubscriptionToGroupOne(11);
  const auto later = SubscriptionToGroupOne(22);
  ASSERT_EQ(engine.Submit(same, 0), KV739_OK);
  ASSERT_EQ(engine.Submit(later, 0), KV739_OK);
  EXPECT_EQ(same->result.code, kv::Code::kWrongGroup);
  EXPECT_NE(later->result.code, kv::Code::kWrongGroup);
  EXPECT_TRUE(engine.TakeEffects().fetch_map.has_value());
}

TEST(EngineMapTest, AWatchDoesNotWaitForAGroupOfAnEarlierGeneration) {
  Engine engine(MapOf(5), {.seed = 1});
  engine.LearnMap(GenerationMap(11, 2));
  for (NodeIndex node = 0; node < 3; ++node) {
    engine.LearnMap(GenerationMap(22, 2), engine.router().AddressOf(node));
  }
  const auto watch = SubscriptionToGroupOne(11);
  ASSERT_EQ(engine.Submit(watch, 0), KV739_OK);
  EXPECT_EQ(watch->result.code, kv::Code::kWrongGroup);
}

TEST(EngineMapTest, ANewGenerationGetsANewSession) {
  Engine engine(MapOf(5), {.seed = 1});
  engine.LearnMap(GenerationMap(11, 2));
  // What a put sends first, which is answered with session 7.
  const auto first_sent = [&engine] {
    auto put =
        std::make_shared<Operation>(kv::Request{{kv::Action::kPut, "k"}});
    EXPECT_EQ(engine.Submit(put, 0), KV739_OK);
    const NodeIndex node = engine.TakeEffects().send.at(0);
    const Outgoing sent = engine.TakeBatch(node).back();
    engine.OnAnswers(node, {kv::Result{.tag = sent.tag, .session = 7}}, 2, 0);
    return kv::Label::Of(sent.operation->request);
  };
  EXPECT_EQ(first_sent(), label::kOpenSession);
  EXPECT_EQ(first_sent(), label::kPut);
  for (NodeIndex node = 0; node < 3; ++node) {
    engine.LearnMap(GenerationMap(22, 2), engine.router().AddressOf(node));
  }
  EXPECT_EQ(first_sent(), label::kOpenSession);
}

}  // namespace
}  // namespace kv739::client

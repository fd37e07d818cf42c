// kv739-large-cluster [SERVERS]: simulates the first start of a cluster, the
// loss of a zone, and growth by a half to that size. Prints what each costs,
// and fails if one does not end or loses a write.
#include <algorithm>
#include <cstdlib>
#include <ctime>
#include <functional>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_format.h"
#include "kv/cluster/slot_plan.h"
#include "kv/directory/directory.h"
#include "server/log/logging.h"
#include "tests/simulation/large/large_cluster.h"

namespace kv739::world {
namespace {

constexpr double kMega = 1e6;

double CpuSeconds() {
  return static_cast<double>(std::clock()) / CLOCKS_PER_SEC;
}

void RunPhase(const char* name, uint64_t most_seconds, LargeCluster* cluster,
              const std::function<bool()>& done) {
  const uint64_t start = cluster->now();
  const uint64_t epoch = cluster->newest_map()->epoch;
  if (!cluster->RunUntil(most_seconds, done)) {
    absl::FPrintF(stderr, "%s: not finished after %d simulated seconds\n", name,
                  most_seconds);
    std::_Exit(1);
  }
  Traffic sum;
  uint64_t most_bytes = 0;
  for (const Traffic& one : cluster->TakeTraffic()) {
    sum.messages += one.messages;
    sum.bytes += one.bytes;
    sum.map_bytes += one.map_bytes;
    most_bytes = std::max(most_bytes, one.bytes);
  }
  absl::PrintF("| %s | %.1f | %d | %d | %.0f | %.0f %% | %.1f | %d |\n", name,
               static_cast<double>(cluster->now() - start) / kSecond,
               cluster->newest_map()->epoch - epoch, sum.messages,
               static_cast<double>(sum.bytes) / kMega,
               100.0 * static_cast<double>(sum.map_bytes) /
                   static_cast<double>(sum.bytes),
               static_cast<double>(most_bytes) / kMega,
               cluster->CountConnections());
  fflush(stdout);
}

bool IsSettled(const LargeCluster& cluster) {
  const kv::ClusterMap& map = *cluster.newest_map();
  return map.AllServersHaveRun() && map.moves.empty() &&
         std::ranges::none_of(
             map.nodes,
             [](const kv::NodeInfo& node) { return node.zone.empty(); }) &&
         std::ranges::none_of(map.groups,
                              [](const kv::GroupInfo& group) {
                                return group.changing() ||
                                       group.state != kv::GroupState::kServing;
                              }) &&
         cluster.AllHaveNewestMap();
}

void StartAndLoseZone(int servers) {
  LargeCluster cluster(servers);
  RunPhase("first start", 120, &cluster,
           [&] { return IsSettled(cluster) && cluster.WriteEverywhere(); });
  cluster.RunUntil(10, [] { return false; });
  cluster.TakeTraffic();
  const uint64_t end = cluster.now() + 10 * kSecond;
  RunPhase("idle", 10, &cluster, [&] { return cluster.now() >= end; });
  cluster.Isolate(0, true);
  RunPhase("loss of a zone", 10, &cluster, [&] {
    return cluster.WriteEverywhere() && cluster.ReadEverything();
  });
  cluster.Isolate(0, false);
  RunPhase("its return", 10, &cluster, [&] {
    return cluster.WriteEverywhere() && cluster.ReadEverything() &&
           IsSettled(cluster);
  });
}

void Grow(int servers) {
  const int before = servers * 2 / 3;
  LargeCluster cluster(before);
  cluster.RunUntil(
      120, [&] { return IsSettled(cluster) && cluster.WriteEverywhere(); });
  cluster.TakeTraffic();
  for (int n = before; n < servers; ++n) cluster.AddServer();
  uint64_t planned_epoch = 0;
  bool balanced = false;
  double longest_plan = 0;
  RunPhase("growth by a half", 3600, &cluster, [&] {
    const LargeCluster::Map map = cluster.newest_map();
    if (map->moves.empty() &&
        std::exchange(planned_epoch, map->epoch) != map->epoch) {
      const double start = CpuSeconds();
      balanced = kv::PlanSlots(*map).empty();
      longest_plan = std::max(longest_plan, CpuSeconds() - start);
    }
    return balanced && map->groups.size() == servers / map->group_size &&
           IsSettled(cluster) && cluster.ReadEverything() &&
           cluster.WriteEverywhere();
  });
  const kv::ClusterMap& map = *cluster.newest_map();
  absl::PrintF(
      "\n%d moves; the longest plan took %.1f ms; a map has %d bytes\n",
      map.moves_started, 1000 * longest_plan, kv::EncodeClusterMap(map).size());
}

}  // namespace
}  // namespace kv739::world

int main(int argc, char** argv) {
  constexpr int kLeast = 30;
  constexpr int kMost = kv739::kv::kMaxNodes;
  int servers = kMost;
  if (argc > 2 || (argc == 2 && !absl::SimpleAtoi(argv[1], &servers)) ||
      servers < kLeast || servers > kMost) {
    absl::FPrintF(stderr, "usage: %s [SERVERS], from %d to %d\n", argv[0],
                  kLeast, kMost);
    return 2;
  }
  kv739::server::LogOptions log;
  log.level = "error";
  if (!kv739::server::StartLogging(log).ok()) return 1;
  absl::PrintF(
      "| %d servers | seconds | map changes | messages | MB | maps | MB of the "
      "busiest | connections |\n"
      "|---|---|---|---|---|---|---|---|\n",
      servers);
  kv739::world::StartAndLoseZone(servers);
  kv739::world::Grow(servers);
  return 0;
}

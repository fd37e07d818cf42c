// What the leader of group 0 does for the balance of a cluster of many groups:
// a look at a map that it knows, and the plan for a new one. `map` is what a
// change of the map writes to the log of group 0 and sends to every server,
// `fetched` what a client gets.
#include <benchmark/benchmark.h>

#include <cstdlib>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "kv/cluster/cluster_file.h"
#include "kv/cluster/slot_plan.h"
#include "kv/directory/directory.h"
#include "server/membership/cluster_planner.h"
#include "server/rpc/cluster_service.h"

namespace kv739::server {
namespace {

kv::ClusterMap MapOf(int64_t groups) {
  kv::ClusterFile file;
  for (int64_t i = 0; i < 5 * groups; ++i) {
    kv::ServerLine line;
    line.address = {absl::StrCat("server", i, ".example.com"), 5000};
    file.servers.push_back(line);
  }
  kv::ClusterMap map = kv::InitialClusterMap(file);
  map.feature_level = kv::kFeatureLevel;
  return map;
}

void SetSizes(const kv::ClusterMap& map, benchmark::State* state) {
  v1::GetMapResponse fetched;
  EncodeMap(map, &fetched);
  state->counters["map"] =
      static_cast<double>(kv::EncodeClusterMap(map).size());
  state->counters["fetched"] = static_cast<double>(fetched.ByteSizeLong());
}

void BM_LookAtTheMap(benchmark::State& state) {
  const kv::ClusterMap map = MapOf(state.range(0));
  ClusterPlanner planner((PlannerOptions()));
  const auto is_there = [](raft::NodeId) { return true; };
  const auto sizes = [] { return std::vector<uint64_t>(); };
  const auto works = [] { return std::vector<kv::GroupWork>(); };
  uint64_t now = 1;
  WaitTimes waits(PlannerOptions().tick_ms);
  waits.Observe(map, is_there, now);
  for (auto _ : state) {
    const auto change = planner.Decide(
        {raft::Term(1), map, is_there, ++now, sizes, works, waits});
    if (change) std::abort();
  }
  SetSizes(map, &state);
}
BENCHMARK(BM_LookAtTheMap)->Arg(1)->Arg(10)->Arg(50);

// One group more has no slots yet.
void BM_PlanForANewGroup(benchmark::State& state) {
  const int64_t groups = state.range(0);
  kv::ClusterMap map = MapOf(groups + 1);
  const raft::GroupId fresh = map.groups.back().id;
  for (size_t slot = 0; slot < map.slots.size(); ++slot) {
    if (map.slots[slot] == fresh) {
      map.slots[slot] = map.groups[slot % groups].id;
    }
  }
  for (auto _ : state) {
    std::vector<kv::SlotSet> plan = kv::PlanSlots(map);
    if (plan.empty()) std::abort();
    benchmark::DoNotOptimize(plan);
  }
  SetSizes(map, &state);
}
BENCHMARK(BM_PlanForANewGroup)->Arg(1)->Arg(10)->Arg(50);

}  // namespace
}  // namespace kv739::server

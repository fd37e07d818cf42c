// P38, which every world checks:
//
//   - a batch holds no more large values than its budget, and one more
//   - the pages of all watchers fit their pool, or there is only one
//   - a leader whose disk is full trims its feed to a part of the reserve
#ifndef KV739_TESTS_SIMULATION_CHECKS_WORLD_BUDGETS_H_
#define KV739_TESTS_SIMULATION_CHECKS_WORLD_BUDGETS_H_

#include <cstdint>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <utility>

#include "kv/watch/watcher.h"
#include "server/replica/replica.h"
#include "tests/simulation/checks/sim_checks.h"
#include "tests/simulation/workloads/world_workload.h"

namespace kv739::world {

class Budgets {
 public:
  static constexpr size_t kBatchBytes = 16 << 10;
  static constexpr size_t kPoolBytes = 12 << 10;

  explicit Budgets(Checks* checks) : checks_(checks) {}

  const std::shared_ptr<kv::PagePool>& pool() const { return pool_; }
  void CheckLentBytes(size_t bytes);
  // After each of its results.
  void CheckPages(const kv::Watcher& watcher);
  // At each tick of its server.
  void CheckFeed(const server::Replica& replica, const kv::SpaceLedger& disk);

 private:
  // A round lasts some ticks, and until its first entries are applied.
  struct Excess {
    int rounds = 0;
    int ticks = 0;
    raft::Index last;
  };

  Checks* const checks_;
  const std::shared_ptr<kv::PagePool> pool_ =
      std::make_shared<kv::PagePool>(kPoolBytes);
  std::set<std::weak_ptr<const std::string>, std::owner_less<>> pages_;
  std::map<std::pair<raft::GroupId, raft::Term>, Excess> excesses_;
};

// Presses on these budgets with large values that are renewed and then expire
// together, under watchers that do not read. At times it fills all disks.
std::unique_ptr<Workload> NewPressure(World* world, uint64_t seed);

}  // namespace kv739::world

#endif  // KV739_TESTS_SIMULATION_CHECKS_WORLD_BUDGETS_H_

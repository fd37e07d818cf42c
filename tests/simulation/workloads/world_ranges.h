// An operator who adds, changes and removes namespaces over the applications'
// keys, and programs that read ranges of these keys. Session reads and a quota
// run beside them. With the index of all keys, they also count ranges and scan
// prefixes.
//
//   P28 a page of a range is in order and within its bounds and limits, and
//       its cursor advances; each key that it covers was, at some instant of
//       its call, as the page shows or omits it; a count is that of such a page
//   P30 see sim_index_checks.h
#ifndef KV739_TESTS_SIMULATION_WORKLOADS_WORLD_RANGES_H_
#define KV739_TESTS_SIMULATION_WORKLOADS_WORLD_RANGES_H_

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "tests/simulation/checks/sim_model.h"
#include "tests/simulation/workloads/world_quota.h"
#include "tests/simulation/workloads/world_session_reads.h"
#include "tests/support/raft/sim_random.h"

namespace kv739::world {

class World;

class Ranges {
 public:
  Ranges(World* world, uint64_t seed);

  SessionReads& sessions() { return sessions_; }

  void Start();
  void Stop();
  // `state` has just applied the command.
  void OnCommitted(const kv::StateMachine& state, const kv::Command& command);
  // After Stop() and the faults, until it returns nothing: what has not ended.
  std::string Settle();

 private:
  void OperateLater();
  void ChangeNamespace(const kv::ClusterMap& map);
  void MoveSomeKeys(const kv::ClusterMap& map);

  void ReadLater();
  void ReadNow();
  std::string DrawBound(const std::string& prefix, std::string outermost);
  kv::Request DrawRange();
  // `repeats`: another range follows the last page.
  void ReadPages(const kv::Request& request, bool repeats);
  void CountPages(kv::ScanRequest range, bool stale);
  void ScanPages(kv::ScanRequest scan, bool stale);
  // Calls `then` unless the request fails.
  void Read(
      const kv::Request& request,
      std::function<std::string(const Model::Call&, const kv::ScanPage&)> then);
  // These return what is wrong; empty: nothing.
  std::string CheckKeys(const Model::Call& call,
                        const kv::ScanPage& page) const;
  std::string CheckCount(const Model::Call& call,
                         const kv::ScanPage& page) const;
  std::string CheckScan(const Model::Call& call,
                        const kv::ScanPage& page) const;
  std::string CheckKey(const Model::Call& call, const std::string& key,
                       const kv::ScanPage::Entry* entry) const;

  World* const world_;
  Model& model_;
  const std::vector<std::string>& keys_;
  sim::SimRandom random_;
  const std::vector<std::string> prefixes_;  // of namespaces; some overlap
  SessionReads sessions_;
  QuotaUser quota_;
  bool stopping_ = false;
  bool changed_last_ = false;
};

}  // namespace kv739::world

#endif  // KV739_TESTS_SIMULATION_WORKLOADS_WORLD_RANGES_H_

// Programs that use transactions, times to live and watches, on keys of their
// own and through the world's clients. The model checks all that they are told.
#ifndef KV739_TESTS_SIMULATION_WORKLOADS_WORLD_APPLICATIONS_H_
#define KV739_TESTS_SIMULATION_WORKLOADS_WORLD_APPLICATIONS_H_

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "tests/simulation/checks/sim_model.h"
#include "tests/simulation/faults/world_strikes.h"
#include "tests/simulation/workloads/world_watcher.h"
#include "tests/support/raft/sim_random.h"

namespace kv739::world {

class World;

class SimServer;

class Applications {
 public:
  Applications(World* world, uint64_t seed);

  const std::vector<std::string>& keys() const { return keys_; }
  Model& model() { return model_; }
  Strikes& strikes() { return strikes_; }

  void Start();
  // The faults have ended.
  void BeginCalm();
  // Each worker ends with a transaction on all keys, which must succeed.
  void Stop();
  // After Stop(): what has not ended or been delivered; empty: nothing.
  std::string Unfinished();
  void CloseWatches();
  // Sends stale gets to a server while it installs a snapshot of the group.
  void ReadDuringInstallation(SimServer* server, raft::GroupId group);

  std::vector<std::string> DrawKeys(uint64_t most);
  kv::Step DrawWrite(const std::string& key);

 private:
  void Next();
  void Submit(kv::Request request, std::function<void(bool ok)> done);
  void SubmitLast();
  void CheckOverdue(uint64_t calm_since);

  const std::string& DrawKey();
  std::string DrawValue();
  kv::Millis DrawTtl();
  kv::Comparison DrawComparison(const std::string& key);
  kv::Transaction DrawTransaction(bool writes);
  kv::Transaction DrawTransfer();
  kv::Request DrawLockRequest();
  kv::Request DrawRead();
  kv::Request DrawRequest();

  World* const world_;
  sim::SimRandom random_;
  const std::vector<std::string> keys_;
  const uint64_t think_ms_;
  Model model_;
  Strikes strikes_;
  std::vector<std::unique_ptr<SimWatcher>> watchers_;
  uint64_t next_value_ = 0;
  uint64_t workers_ = 0;  // that have not ended
  bool stopping_ = false;
};

}  // namespace kv739::world

#endif  // KV739_TESTS_SIMULATION_WORKLOADS_WORLD_APPLICATIONS_H_

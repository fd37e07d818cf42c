// Programs that use one feature through the world's clients, and check one
// property. Each runs in rounds, and after Stop() until a round succeeds.
#ifndef KV739_TESTS_SIMULATION_WORKLOADS_WORLD_WORKLOAD_H_
#define KV739_TESTS_SIMULATION_WORKLOADS_WORLD_WORKLOAD_H_

#include <cstdint>
#include <functional>
#include <map>
#include <string>

#include "tests/simulation/checks/sim_model.h"
#include "tests/simulation/world_queue.h"
#include "tests/support/raft/sim_random.h"

namespace kv739::world {

class SimClient;
class SimServer;
class World;

class Workload {
 public:
  Workload(World* world, uint64_t seed, const char* property)
      : world_(world), random_(seed), property_(property) {}
  virtual ~Workload() = default;

  virtual void Start() = 0;
  // In the calm, until it returns "": what must be over before all else ends.
  virtual std::string Recover() { return ""; }
  void Stop() { stopping_ = true; }
  bool finished() const { return running_ == 0; }
  // Within a step of the server, which appends to its log.
  virtual void OnWrite(const SimServer& /*server*/,
                       const wal::GroupWrite& /*write*/) {}
  // Within a step of the server; as HostOptions::take_redis_batch.
  virtual bool TakeRedisBatch(SimServer* /*server*/,
                              server::Operation* /*batch*/) {
    return false;
  }
  // The world is about to be destroyed.
  virtual void Close() {}
  void Fail(const std::string& what);

 protected:
  friend class SimRedisListener;

  Model& model() const;
  SimClient* DrawClient();
  void After(uint64_t nanos, Task task);
  // Runs `task` within `most_ms`, or after the clients' lull. Tasks often start
  // together, so that their requests meet.
  void Think(uint64_t most_ms, Task task);
  // For the keys of the model, which checks the result.
  using Done = std::function<void(const Model::Call&, kv::Result)>;
  void Execute(SimClient* client, kv::Request request, uint64_t timeout_nanos,
               Done done);

  World* const world_;
  sim::SimRandom random_;
  bool stopping_ = false;
  size_t running_ = 1;  // programs

 private:
  struct Pieces {
    kv::Transaction whole;
    std::vector<kv::StepResult> results;
  };

  void ExecutePiece(SimClient* client, const kv::Request& request,
                    uint64_t timeout_nanos, Done done);

  const char* const property_;
  std::map<uint64_t, Pieces> pieces_;  // by holder
};

}  // namespace kv739::world

#endif  // KV739_TESTS_SIMULATION_WORKLOADS_WORLD_WORKLOAD_H_

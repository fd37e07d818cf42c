// Session reads of the applications' keys. They follow the applications'
// requests at once, while followers still lag.
//
//   P29 a session read returns a value that the key has had, and none that is
//       older than what its client has read, written or been handed
#ifndef KV739_TESTS_SIMULATION_WORKLOADS_WORLD_SESSION_READS_H_
#define KV739_TESTS_SIMULATION_WORKLOADS_WORLD_SESSION_READS_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <utility>

#include "tests/simulation/checks/sim_model.h"
#include "tests/support/raft/sim_random.h"

namespace kv739::world {

class SimClient;
class World;

class SessionReads {
 public:
  SessionReads(World* world, const Model* model, uint64_t seed)
      : world_(world), model_(*model), random_(seed) {}

  void Stop() { stopping_ = true; }
  // A request of the applications has ended, and its client has not crashed.
  void OnEnd(SimClient* client, const Model::Call& call,
             const kv::Result& result);
  // Only the leader has the newest change of the key so far.
  void OnStored(const std::string& key);

 private:
  // By key: the oldest position in its history that a read may return.
  using Floors = std::map<std::string, size_t>;
  // Reads of one key, one after the other.
  struct Series {
    SimClient* client = nullptr;
    std::string key;
    uint64_t left = 0;
    bool pauses = true;
    // Passed on by hand instead of a token, and the position that it stands
    // for.
    kv::Version at_least = 0;
    size_t floor = 0;
  };

  SimClient* DrawClient();
  Floors& FloorsOf(const SimClient* client);
  void Raise(const SimClient* client, const std::string& key, size_t floor);
  void HandOver(SimClient* from, SimClient* to);
  void Read(Series series);
  // Returns the position that the result shows.
  size_t Check(const std::string& key, size_t floor, const kv::Result& result);
  void Continue(Series series, size_t shown, const kv::Result& result);

  World* const world_;
  const Model& model_;
  sim::SimRandom random_;
  std::map<std::pair<const SimClient*, uint64_t>, Floors> floors_;  // and life
  bool stopping_ = false;
};

}  // namespace kv739::world

#endif  // KV739_TESTS_SIMULATION_WORKLOADS_WORLD_SESSION_READS_H_

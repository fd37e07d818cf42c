// A program that fills and empties a namespace with a quota, on keys that are
// in no model.
//
//   P31 only puts to a full namespace are rejected; after the faults, that
//       begins within 3 s of the last put that fits, and ends within 3 s of a
//       delete
#ifndef KV739_TESTS_SIMULATION_WORKLOADS_WORLD_QUOTA_H_
#define KV739_TESTS_SIMULATION_WORKLOADS_WORLD_QUOTA_H_

#include <cstdint>
#include <deque>
#include <functional>
#include <optional>
#include <string>

#include "kv/cluster/namespaces.h"
#include "kv/request/request.h"
#include "tests/support/raft/sim_random.h"

namespace kv739::world {

class World;

class QuotaUser {
 public:
  QuotaUser(World* world, uint64_t seed);

  // Random requests, until Stop().
  void Start();
  void Stop() { stopping_ = true; }
  // After Stop() and the faults, until it returns true: empties the namespace,
  // fills it, and makes it accept a put again.
  bool Settle();

 private:
  // The request is repeated until it gets this code.
  struct Expected {
    kv::Request request;
    kv::Code code = kv::Code::kOk;
  };

  // False if it is not in the map yet.
  bool AddNamespace();
  void Submit(const kv::Request& request, std::function<void(kv::Code)> done);
  void WriteScript();
  void RunScript();

  World* const world_;
  sim::SimRandom random_;
  const uint64_t fitting_;  // keys
  kv::NamespaceSettings settings_;
  bool stopping_ = false;
  bool stopped_ = false;
  std::optional<std::deque<Expected>> script_;
  std::optional<uint64_t> wrong_since_;  // the answers to its first request
};

}  // namespace kv739::world

#endif  // KV739_TESTS_SIMULATION_WORKLOADS_WORLD_QUOTA_H_

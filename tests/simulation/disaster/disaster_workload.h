// Clients that live through a disaster: they put keys, alone and in
// transactions, while the slots of these keys move. No key is ever deleted.
#ifndef KV739_TESTS_SIMULATION_DISASTER_DISASTER_WORKLOAD_H_
#define KV739_TESTS_SIMULATION_DISASTER_DISASTER_WORKLOAD_H_

#include <cstdint>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "kv/request/request.h"
#include "tests/simulation/world.h"

namespace kv739::world {

class DisasterWorkload {
 public:
  explicit DisasterWorkload(World* world);

  const std::vector<std::string>& keys() const { return keys_; }
  void Start();
  void StopMoves() { moves_ = false; }
  void Stop() { stopped_ = true; }
  kv::Version highest_acknowledged() const { return highest_; }
  void ExpectVersionsAbove(kv::Version floor) { floor_ = floor; }
  // The highest session id that any client has used in the group.
  kv::SessionId LastSession(raft::GroupId group) const;

 private:
  void Write();
  void Move();
  const std::string& DrawKey();

  World* const world_;
  std::vector<std::string> keys_;
  bool moves_ = true;
  bool stopped_ = false;
  uint64_t writes_ = 0;
  kv::Version highest_ = 0;
  kv::Version floor_ = 0;
  std::map<std::pair<kv::SessionId, kv::Sequence>, uint64_t> identities_;
};

}  // namespace kv739::world

#endif  // KV739_TESTS_SIMULATION_DISASTER_DISASTER_WORKLOAD_H_

// A world in which groups lose their majority for good, at any step of moves
// and transactions, and an operator runs `kv739 recover`.
//
//   P32 after a recovery each slot has one owner, replicas are equal, nothing
//       is missing that the best survivor had, no version or session id comes
//       twice, lost servers are rejected, and groups get back their voters
#ifndef KV739_TESTS_SIMULATION_DISASTER_DISASTER_H_
#define KV739_TESTS_SIMULATION_DISASTER_DISASTER_H_

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "client/recovery/apply.h"
#include "client/recovery/plan.h"
#include "server/replica/replica.h"
#include "tests/simulation/disaster/disaster_operator.h"
#include "tests/simulation/disaster/disaster_workload.h"
#include "tests/simulation/world.h"

namespace kv739::world {

struct DisasterShape {
  int servers = 5;
  int groups_per_five = 1;
  std::vector<int> lost;  // by their lines in the cluster file
  bool lagging = false;   // all survivors miss moves, each at another time
  int group_size = 5;
};
// The seed chooses among all kinds.
DisasterShape DrawDisaster(uint64_t seed);

class Disaster {
 public:
  Disaster(uint64_t seed, DisasterShape shape, bool trace = false);

  // All steps below, with faults that the seed decides. Returns the failure.
  std::string Run();

  void RunUntilLoss();
  absl::StatusOr<recovery::Plan> MakePlan();
  void Pass(uint64_t nanos) { world_.RunUntil(world_.now() + nanos); }
  // Fails the run unless `missing` returns "" in time.
  void Await(uint64_t nanos, const std::function<std::string()>& missing);
  // Whether the put succeeded, or why not.
  kv::Result Put(SimClient* client, const std::string& key);

  World& world() { return world_; }
  DisasterOperator& command() { return operator_; }
  std::vector<std::string> Addresses(bool lost) const;
  const recovery::Report& report() const { return report_; }

 private:
  struct Expected {
    kv::Version version = 0;
    bool may_be_released = false;  // to a move whose destination lost it
    // The latest, without fenced copies that their log may be about to release.
    // The destination may still have this one from before it gave the slot
    // away.
    kv::Version kept = 0;
  };

  void Fail(const std::string& what);
  bool IsLost(int server) const;
  void ForEachReplica(
      const std::function<void(SimServer&, const server::Replica&)>& visit);
  void Isolate(int server, bool blocked);
  void Recover();
  void LoseTheSeedToo(const recovery::Plan& plan);
  void NoteWhatSurvives();
  void CheckOwners();
  void CheckKeys();
  void CheckSessions(const recovery::Plan& plan);
  void CompareReplicas(bool only_renewed = false);
  void OpenLostSlots();
  void CheckLostAreIgnored();
  void BringBackLost();
  std::string Unfinished();

  DisasterShape shape_;
  World world_;
  sim::SimRandom random_;
  DisasterOperator operator_;
  DisasterWorkload workload_;
  std::vector<raft::NodeId> lost_ids_;
  bool wiped_early_ = false;
  std::map<std::string, Expected> expected_;
  std::map<raft::GroupId, kv::SessionId> last_sessions_;  // before the loss
  std::map<std::pair<raft::GroupId, raft::Index>, uint64_t> hashes_;
  recovery::Report report_;
};

}  // namespace kv739::world

#endif  // KV739_TESTS_SIMULATION_DISASTER_DISASTER_H_

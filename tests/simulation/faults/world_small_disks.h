// Servers that start as spares have less disk space than the data needs.
//
// P16: no move or snapshot takes a server below its reserve. Only a snapshot
// that replaces a replica may borrow from it, until it is installed.
//
// The data is ballast (sim_store.h), which is written once, before the cluster
// changes. So all later growth of a store is the cluster's own doing.
#ifndef KV739_TESTS_SIMULATION_FAULTS_WORLD_SMALL_DISKS_H_
#define KV739_TESTS_SIMULATION_FAULTS_WORLD_SMALL_DISKS_H_

#include <string>

#include "absl/strings/string_view.h"
#include "kv/cluster/cluster_map.h"

namespace kv739::world {

class World;

class SmallDisks {
 public:
  explicit SmallDisks(World* world) : world_(world) {}
  void Start();
  bool loading() const { return loading_; }
  // As an operator does when the planner's status has this complaint.
  void EnlargeIf(absl::string_view complaint, const kv::ClusterMap& map);
  // Why the groups do not have their final shares; empty if they have.
  std::string Unfinished(const kv::ClusterMap& map);

 private:
  void Tick();
  // Writes the ballast that is missing. False if none is.
  bool Load();
  void CheckReserves();
  bool IsTight(raft::NodeId id) const;

  World* const world_;
  bool loading_ = false;
};

}  // namespace kv739::world

#endif  // KV739_TESTS_SIMULATION_FAULTS_WORLD_SMALL_DISKS_H_

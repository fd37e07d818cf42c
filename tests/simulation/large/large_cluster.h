// Up to 1,024 servers in one thread, for counting what they send. They run the
// real hosts with the default settings, on disks in memory. Unlike World, it
// has no random faults and no clients, so that its cost per server is small.
//
// To save time, servers share each decoded cluster map.
#ifndef KV739_TESTS_SIMULATION_LARGE_LARGE_CLUSTER_H_
#define KV739_TESTS_SIMULATION_LARGE_LARGE_CLUSTER_H_

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "kv/cluster/cluster_map.h"
#include "server/host/host.h"
#include "tests/simulation/world_queue.h"

namespace kv739::world {

struct Traffic {
  uint64_t messages = 0;
  uint64_t bytes = 0;
  uint64_t map_bytes = 0;  // of those
};

class LargeCluster {
 public:
  using Map = server::MapHolder::Map;
  static constexpr int kZones = 3;

  // Starts the servers of a cluster file.
  explicit LargeCluster(int servers);
  ~LargeCluster();

  // One more server asks to join.
  void AddServer();
  // Cuts the servers of a zone off from all others, or ends that.
  void Isolate(int zone, bool isolated);
  // False if `done` is still false after `seconds` of simulated time.
  bool RunUntil(uint64_t seconds, const std::function<bool()>& done);

  // These are false until all groups that own slots have done it.
  bool WriteEverywhere();
  // Each key that was written has its value, in the group that owns it now.
  bool ReadEverything();

  bool AllHaveNewestMap() const;
  const Map& newest_map() const { return newest_; }
  uint64_t now() const { return queue_.now(); }
  // By server, since the last call.
  std::vector<Traffic> TakeTraffic();
  size_t CountConnections() const;

 private:
  class Server;

  Server* Find(raft::NodeId id) const;
  Server* LeaderOf(raft::GroupId group) const;
  void Inquire(Server* server);
  void AskToJoin(Server* server);
  void Call(kv::Action action, const std::string& key,
            std::function<void(const kv::Result&)> done);
  Map Decode(const std::string& encoded);

  EventQueue queue_;
  Map first_;
  Map newest_;
  std::map<uint64_t, Map> decoded_;  // the latest, by epoch
  std::vector<std::unique_ptr<Server>> servers_;
  absl::flat_hash_map<raft::NodeId, Server*> by_id_;
  std::vector<std::string> written_;
  uint64_t next_key_ = 0;
};

}  // namespace kv739::world

#endif  // KV739_TESTS_SIMULATION_LARGE_LARGE_CLUSTER_H_

// Up to 1,024 servers in one thread, for counting what they send. They run the
// real start and hosts with the default settings, on disks in memory. Unlike
// World, it has no random faults and no clients, so that its cost per server is
// small.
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
#include "tests/simulation/machine/sim_disk_directory.h"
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

  // Starts the servers of a cluster file, which are numbered in its order. The
  // voucher is server 0.
  explicit LargeCluster(int servers,
                        uint32_t group_size = kv::kDefaultGroupSize);
  ~LargeCluster();

  // Ends the server's process.
  void Kill(int number);
  // Starts a killed server again. Unless the server gets a new disk, it must
  // not have served before.
  void Restart(int number, bool new_disk, bool new_cluster = false);
  void IsolateServer(int number, bool isolated);
  // Calls `event` once, just after the given number of replies to inquiries.
  void AfterReplies(int number, int replies, std::function<void()> event);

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

  bool Serves(int number) const;
  int CountServing() const;
  // Whether the server has taken another id than that of its line.
  bool HasNewId(int number) const;
  // By all servers, since the start.
  uint64_t inquiries() const { return inquiries_; }
  bool AllHaveNewestMap() const;
  const Map& newest_map() const { return newest_; }
  uint64_t now() const { return queue_.now(); }
  // By server, since the last call.
  std::vector<Traffic> TakeTraffic();
  size_t CountConnections() const;

 private:
  class Server;

  Server* Find(raft::NodeId id) const;  // null: it does not serve
  Server* LeaderOf(raft::GroupId group) const;
  void Launch(size_t number, SimDirectory directory, bool new_cluster);
  void Call(kv::Action action, const std::string& key,
            std::function<void(const kv::Result&)> done);
  Map Decode(const std::string& encoded);

  EventQueue queue_;
  kv::ClusterFile file_;
  Map first_;
  Map newest_;
  std::map<uint64_t, Map> decoded_;  // the latest, by epoch
  std::vector<std::unique_ptr<Server>> servers_;
  std::vector<std::unique_ptr<Server>> killed_;  // events still refer to them
  absl::flat_hash_map<raft::NodeId, Server*> by_id_;
  absl::flat_hash_map<std::string, size_t> by_host_;
  uint64_t disks_ = 0;
  uint64_t inquiries_ = 0;
  std::vector<std::string> written_;
  uint64_t next_key_ = 0;
};

}  // namespace kv739::world

#endif  // KV739_TESTS_SIMULATION_LARGE_LARGE_CLUSTER_H_
